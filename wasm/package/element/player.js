// Plays one run: manages the clock, pause points, commands and events. It computes only while the figure is visible or
// a method call is pending. Read next: view.js.

import { exportFigure } from "./export.js";
import { listOf, milliseconds } from "./options.js";
import { describeOutcome } from "./outcome.js";
import { isTrap } from "./run.js";
import { cancelFrame, nextTask, requestFrame } from "./slices.js";
import { View } from "./view.js";
import { STRINGS } from "./strings.js";

/** @import { Cluster, ExportOptions, Format, NodeName, Time } from "./api.js" */
/** @import { Control } from "./control.js" */
/** @import { Run } from "./run.js" */
/** @import { EventName, Fail, Figure, FigureInfo, FrameOptions, Host, Mark, Method } from "./types.js" */

/** @typedef {Method | "mount" | "restore" | "toggle" | "jump" | "link"} PlayerMethod A method that `call` can queue. */

/** The maximum real time that one frame can advance playback by, so that a slow frame skips nothing. */
const FRAME_MS_MAX = 100;
/** Determines how long a caption is shown if playback does not pause for it. */
const READING_MS_PER_LETTER = 60;
/** Below this width in CSS pixels, a figure shows its `narrow-panels`. */
const NARROW_WIDTH = 480;

/** @param {NodeName} node */
const nodeName = (node) => (typeof node === "number" ? `n${node}` : node);
const quote = JSON.stringify;

export class Player {
  /** @type {"paused" | "playing"} */
  state = "paused";
  time = 0;
  #host;
  #run;
  #signal;
  #fail;
  /**
   * Set by `mount`.
   * @type {View}
   */
  #view = /** @type {never} */ (undefined);
  /**
   * Set by `mount`.
   * @type {FigureInfo}
   */
  #info = /** @type {never} */ (undefined);
  /** @type {Mark[]} */
  #marks = [];
  /** Whether the run has been simulated to its end. */
  #complete = false;
  /** Whether the figure still shows its initial preview frame. If so, `play` first seeks to the start. */
  #opening = false;
  /**
   * The caption that replaces the narration. `remaining` is in real milliseconds.
   * @type {{ text: string, remaining: number } | undefined}
   */
  #caption;
  #visible = false;
  /** @type {number | undefined} */
  #lastFrame;
  /** @type {Promise<unknown>} */
  #queue = Promise.resolve();
  #pending = 0;
  #reducedMotion = matchMedia("(prefers-reduced-motion: reduce)");

  /** @param {{ host: Host, source: string, control: Control | null, run: Run, signal: AbortSignal, fail: Fail }} parts */
  constructor({ host, source, control, run, signal, fail }) {
    this.source = source;
    this.control = control;
    this.#host = host;
    this.#run = run;
    this.#signal = signal;
    this.#fail = fail;
    signal.addEventListener("abort", () => {
      cancelFrame(this.#tick);
      this.#view?.remove();
    });
  }

  /** Undefined while the run has no figure. Only `call` and `restore` can observe that. */
  get #figure() {
    return /** @type {Figure} */ (this.#run.figure);
  }

  /**
   * Simulates up to the first frame and shows it. The browser compiles each wasm function lazily on its first call,
   * so each stage runs in a separate task.
   * @param {HTMLElement} frame
   */
  async mount(frame) {
    const pause = () => nextTask(this.#signal);
    this.#run.reset();
    await pause();
    this.#info = this.#figure.info();
    this.#opening = !this.#autoplays() && (this.#host.start === null || this.control !== null);
    await (this.#opening ? this.#moveToPreview() : this.#moveTo(this.#info.start));
    await pause();
    // Warm-up: compiles the rendering code. The result is discarded, so this task causes no layout.
    this.#figure.frame(this.time, { width: 720, height: 490, panels: this.#panels(), theme: "page" });
    await pause();
    this.#view ??= new View(this.#host, frame, this);
    await pause();
  }

  /** Starts playback if `autoplay` applies, and dispatches `qs-ready`. */
  begin() {
    if (this.#autoplays()) this.call("play").catch(this.#fail);
    const { name, protocol, nodes, start, end } = this.#info;
    this.#emit("ready", { name, protocol, nodes, start, end });
  }

  /** @param {boolean} visible */
  setVisible(visible) {
    this.#visible = visible;
    this.#lastFrame = undefined;
    this.refresh();
  }

  /** Requests an animation frame, or cancels the request if the figure is hidden, busy or removed. */
  refresh() {
    if (!this.#visible || this.#pending || this.#signal.aborted) cancelFrame(this.#tick);
    else requestFrame(this.#tick);
  }

  /** @param {number} now */
  #tick = (now) => {
    try {
      this.#onFrame(now);
    } catch (error) {
      if (this.#run.canRecover(error)) this.call("restore", this.#figure).catch(this.#fail);
      else this.#fail(/** @type {Error} */ (error));
    }
  };

  /**
   * Queues a method call after all earlier ones. Playback is suspended meanwhile, as a call may span several tasks.
   * @template {PlayerMethod} Name
   * @param {Name} method
   * @param {Parameters<Player[Name]>} values
   */
  call(method, ...values) {
    this.#pending++;
    this.refresh();
    const result = this.#queue.then(async () => {
      const before = this.#figure;
      try {
        this.#signal.throwIfAborted();
        const value = await this.#run.attempt(this.time, () =>
          /** @type {(...values: Parameters<Player[Name]>) => ReturnType<Player[Name]>} */ (this[method])(...values),
        );
        await this.#run.attempt(this.time, () => this.#draw());
        return value;
      } catch (error) {
        if (isTrap(error) || !this.#figure) this.#fail(/** @type {Error} */ (error));
        throw error;
      } finally {
        // A rebuilt figure has been simulated only up to the current time.
        if (this.#figure !== before) this.#complete = false;
        this.#pending--;
        this.refresh();
      }
    });
    this.#queue = result.catch(() => {});
    return /** @type {Promise<Awaited<ReturnType<Player[Name]>>>} */ (result);
  }

  /**
   * Rebuilds the `corrupt` figure, unless a retry has done so already.
   * @param {Figure} corrupt
   */
  async restore(corrupt) {
    if (this.#figure === corrupt) await this.#run.restore(this.time);
  }

  async play() {
    if (this.#opening || this.time >= this.#info.end) await this.seek(this.#info.start);
    else if (this.time > this.#info.start) this.#caption = undefined;
    this.#setState("playing");
  }

  pause() {
    this.#setState("paused");
  }

  toggle() {
    return this.state === "playing" ? this.pause() : this.play();
  }

  /** @param {Time} time */
  async seek(time) {
    await this.#moveTo(milliseconds(time));
    this.#opening = false;
  }

  /**
   * Pauses at the next mark (+1) or the previous one (-1).
   * @param {number} direction
   */
  async jump(direction) {
    await this.#run.prepare(this.#info.end);
    const times = this.#figure.marks().map(({ at }) => at);
    const next = Math.min(this.#info.end, ...times.filter((at) => at > this.time));
    const previous = Math.max(this.#info.start, ...times.filter((at) => at < this.time));
    await this.seek(direction > 0 ? next : previous);
    this.pause();
  }

  async reset() {
    this.#run.reset();
    this.#runChanged();
    await this.seek(this.#info.start);
    this.pause();
  }

  /** @param {string | number} value */
  async select(value) {
    if (!this.control) throw new Error(STRINGS.noControl);
    this.control.select(value);
    this.pause();
    this.#run.reset();
    this.#runChanged();
    this.#opening = true;
    await this.#moveToPreview();
  }

  /**
   * @param {string} key
   * @param {string | number} value
   */
  propose(key, value) {
    const set = `{ key = ${quote(String(key))}, value = ${quote(String(value))} }`;
    return this.#command(`propose = { to = "leader", set = ${set} }`);
  }

  /** @param {NodeName} node */
  crash(node) {
    return this.#command(`crash = ${quote(nodeName(node))}`);
  }

  /** @param {NodeName} node */
  restart(node) {
    return this.#command(`restart = ${quote(nodeName(node))}`);
  }

  /** @param {NodeName[][] | [NodeName[][]]} groups */
  partition(...groups) {
    // Also accept a single array of groups, as `Simulation.partition` does.
    const lists = /** @type {NodeName[][]} */ (Array.isArray(groups[0]?.[0]) ? groups[0] : groups);
    return this.#command(`partition = ${quote(lists.map((group) => [group].flat().map(nodeName)))}`);
  }

  heal() {
    return this.#command("heal = true");
  }

  /** @returns {Cluster} */
  cluster() {
    return JSON.parse(this.#figure.cluster(this.time));
  }

  /**
   * @param {Format} format
   * @param {ExportOptions} options
   */
  export(format = "svg", options = {}) {
    const { start: from, end: to } = this.#info;
    const defaults = { at: this.time, from, to, speed: this.#speed(), panels: this.#panels(), theme: this.#view.theme };
    return exportFigure(this.#figure, format, { ...defaults, ...options }, this.#signal);
  }

  /**
   * Shows `text` in place of the narration.
   * @param {string} text
   */
  showMessage(text) {
    this.#caption = { text, remaining: text.length * READING_MS_PER_LETTER };
  }

  /** Returns the URL fragment that opens the run at the current time in Quorumscope. */
  link() {
    return this.#figure.link(this.time);
  }

  /** @param {string} step */
  async #command(step) {
    await this.#run.command(this.time, step);
    const known = new Set(this.#marks.map((mark) => quote(mark)));
    this.#runChanged();
    await this.seek(this.time);
    // Playback only emits events after the current time, so emit the new fault here.
    for (const mark of this.#marks.filter(({ at, kind }) => kind === "fault" && at <= this.time)) {
      if (!known.has(quote(mark))) this.#emit("fault", { at: mark.at, text: mark.caption });
    }
  }

  #runChanged() {
    this.#info = this.#figure.info();
    this.#complete = false;
  }

  /** A figure with a control rests on its outcome. Others rest on a moment at which something happens. */
  async #moveToPreview() {
    if (this.control) return this.#moveTo(this.#info.end);
    await this.#moveTo(this.#info.poster);
    await this.#moveTo(this.#figure.opening());
  }

  /** @param {number} wanted */
  async #moveTo(wanted) {
    const time = Math.min(Math.max(wanted, this.#info.start), this.#info.end);
    await this.#run.prepare(time);
    this.time = time;
    this.#marks = this.#figure.marks();
    this.#caption = undefined;
    const mark = this.#marks.find(({ at, kind }) => at === time && kind === "caption");
    if (mark) this.showMessage(mark.caption);
  }

  /** @param {number} now */
  #onFrame(now) {
    const elapsed = Math.min(now - (this.#lastFrame ?? now), FRAME_MS_MAX);
    this.#lastFrame = now;
    const playing = this.state === "playing";
    const next = playing ? this.#figure.advance(this.time, elapsed * this.#speed()) : this.time;
    if (!this.#complete) {
      this.#complete = this.#figure.prepare(this.#info.end);
      this.#marks = this.#figure.marks();
      this.#info = this.#figure.info();
    }
    if (playing) this.#advance(next, elapsed);
    this.#draw();
    if (this.state === "playing" || !this.#complete) this.refresh();
  }

  /**
   * @param {number} next
   * @param {number} elapsed
   */
  #advance(next, elapsed) {
    if (this.#caption) this.#caption.remaining -= elapsed;
    // Without a caption, this compares undefined, which is false.
    if (/** @type {number} */ (this.#caption?.remaining) < 0) this.#caption = undefined;
    const events = this.#eventsUpTo(next);
    const stops = listOf(this.#host.pauseAt ?? "caption");
    const stop = events.find(({ type }) => stops.includes(type));
    this.time = stop?.at ?? next;
    if (stop) this.showMessage(stop.text);
    for (const { type, ...detail } of events.filter(({ at }) => at <= this.time)) {
      if (type === "caption") this.showMessage(detail.text);
      this.#emit(type, detail);
    }
    const ended = this.time >= this.#info.end;
    if (stop || (ended && !this.#host.loop)) this.pause();
    else if (ended) this.call("seek", this.#info.start).catch(this.#fail);
    if (ended) this.#emit("end", { at: this.time });
  }

  /** @param {number} next */
  #eventsUpTo(next) {
    const marks = this.#marks
      .filter(({ at, kind }) => at > this.time && at <= next && kind === "caption")
      .map(({ at, kind, caption }) => ({ type: kind, at, text: caption }));
    return [...this.#figure.events(this.time, next), ...marks].sort((first, second) => first.at - second.at);
  }

  /** @param {Player["state"]} state */
  #setState(state) {
    if (state === this.state) return;
    this.state = state;
    this.#lastFrame = undefined;
    this.#emit(state === "playing" ? "play" : "pause", { at: this.time });
  }

  #draw() {
    // An event listener may have changed the scenario, which frees this run.
    if (this.#signal.aborted) return;
    /** @type {FrameOptions} */
    const style = {
      ...this.#view.size,
      panels: this.#visiblePanels(),
      theme: "page",
      still: this.#reducedMotion.matches,
    };
    const outcome = this.#outcome();
    const text =
      outcome?.text || this.#caption?.text || (this.#opening && this.#info.about) || this.#figure.narration(this.time);
    this.#view.show({
      info: this.#info,
      marks: this.#marks,
      svg: this.#figure.frame(this.time, { ...style, playing: this.state === "playing" }),
      nodes: this.#figure.nodes(this.time, style),
      text: text || (this.control ? "" : STRINGS.hint),
      stressed: Boolean(this.#caption) && !this.#opening && !outcome,
      outcome,
      offer: this.#offer(),
    });
  }

  /** Describes the result of the run if the figure has a control and has reached its end. */
  #outcome() {
    const { protocol, start, end } = this.#info;
    if (!this.control || this.time < end) return undefined;
    const { requests, ...state } = this.#figure.state(end);
    return describeOutcome(this.control.facts, {
      ...state,
      protocol,
      end,
      events: this.#figure.events(start, end),
      requests: requests.filter(({ sent }) => sent >= start),
    });
  }

  /** Returns the label of the button next to the caption, or "" if the figure is not waiting for the user. */
  #offer() {
    if (this.state === "playing") return "";
    if (this.#opening) return STRINGS.fromStart;
    if (this.time >= this.#info.end) return STRINGS.again;
    return this.#caption ? STRINGS.resume : "";
  }

  #autoplays() {
    return this.#host.autoplay && !this.#reducedMotion.matches;
  }

  #speed() {
    return Number(this.#host.speed ?? 1);
  }

  #panels() {
    return listOf(this.#host.panels).join(" ") || "ring";
  }

  #visiblePanels() {
    const narrow = this.#view.size.width < NARROW_WIDTH && listOf(this.#host.narrowPanels).join(" ");
    return narrow || this.#panels();
  }

  /**
   * @param {EventName} type
   * @param {object} detail
   */
  #emit(type, detail) {
    if (this.#signal.aborted) return;
    this.#host.dispatchEvent(new CustomEvent(`qs-${type}`, { detail, bubbles: true, composed: true }));
  }
}
