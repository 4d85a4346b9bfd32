// Plays one run: manages the clock, pause points, commands and events. It computes only while the figure is visible or
// a method call is pending. Read next: view.js.

import { spans } from "engine";
import { FILM_FRAME_MS } from "../../../web/static/shell/film.js";
import { exportFigure } from "./export.js";
import { listOf, milliseconds } from "./options.js";
import { posterOf } from "./poster.js";
import { cancelFrame, inSlices, nextTask, requestFrame } from "./slices.js";
import { View } from "./view.js";
import { STRINGS } from "./strings.js";

/** @import { Film } from "../../../web/static/shell/film.js" */
/** @import { Cluster, ExportOptions, Format, NodeName, Time } from "./api.js" */
/** @import { EventName, Fail, Figure, FigureInfo, FrameOptions, Host, Mark, Method, Span } from "./types.js" */

/** @typedef {Method | "toggle" | "toggleNode" | "scrub" | "jump" | "link"} PlayerMethod A method that `call` can queue. */

/** The maximum real time that one frame can advance playback by, so that a slow frame skips nothing. */
const FRAME_MS_MAX = 100;
/** Determines how long a caption is shown if playback does not pause for it. `pacing.rs` has the same value. */
const READING_MS_PER_WORD = 250;
/** Below this width in CSS pixels, a figure shows its `narrow-panels`. */
const NARROW_WIDTH = 480;

/** @param {NodeName} node */
const nodeName = (node) => (typeof node === "number" ? `n${node}` : node);
const quote = JSON.stringify;
/** @param {Span[]} parts */
const plainText = (parts) => parts.map(({ text }) => text).join("");

/** @typedef {(selected?: string) => Figure} Build Creates the engine's figure, with its control at this value. */

export class Player {
  /** @type {"paused" | "playing"} */
  state = "paused";
  time = 0;
  #host;
  #build;
  #signal;
  #fail;
  /**
   * Set by `mount`.
   * @type {Figure}
   */
  #figure = /** @type {never} */ (undefined);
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
   * The caption that replaces the narration. `remaining` is in real milliseconds. The picture does not rest for the
   * author's caption at the start.
   * @type {{ spans: Span[], remaining: number, isError?: boolean, isOpening?: boolean } | undefined}
   */
  #caption;
  #visible = false;
  /** Whether something other than playback may have changed the frame since it was drawn. */
  #isStale = true;
  /** @type {number | undefined} */
  #lastFrame;
  /** @type {(value?: unknown) => void} */
  #startQueue = () => {};
  /** The reader's early clicks wait here until `begin`. */
  #queue = new Promise((resolve) => (this.#startQueue = resolve));
  #pending = 0;
  #reducedMotion = matchMedia("(prefers-reduced-motion: reduce)");

  /** @param {{ host: Host, source: string, build: Build, signal: AbortSignal, fail: Fail, film?: Film }} parts */
  constructor({ host, source, build, signal, fail, film }) {
    this.source = source;
    this.film = film;
    this.#host = host;
    this.#build = build;
    this.#signal = signal;
    this.#fail = fail;
    signal.addEventListener("abort", () => {
      cancelFrame(this.#tick);
      this.#view?.remove();
      this.#startQueue();
      try {
        this.#figure?.free();
      } catch {
        // A call that has trapped still borrows the object.
      }
    });
  }

  /** The value of the figure's control, if it has one. */
  get selected() {
    return this.#info.control?.selected;
  }

  /**
   * Waits for `engine`, simulates up to the first frame and shows it. A figure with a poster shows its buttons at once.
   * The browser compiles each wasm function lazily on its first call, so each stage runs in a separate task.
   * @param {HTMLElement} frame
   * @param {Promise<unknown>} engine
   */
  async mount(frame, engine) {
    const pause = () => nextTask(this.#signal);
    const poster = posterOf(this.#host);
    if (poster) this.#view = new View(this.#host, frame, this, poster.control, poster);
    await engine;
    await pause();
    this.#restart();
    await pause();
    const hasPreview = this.#host.start === null || this.#info.hasChosenMoment || Boolean(this.#info.control);
    this.#opening = hasPreview && !this.#autoplays();
    await (this.#opening ? this.#moveToPreview() : this.#moveTo(this.#info.start));
    await this.#prepare(this.film?.file?.until ?? this.time);
    await pause();
    // Warm-up: compiles the rendering code. The result is discarded, so this task causes no layout.
    this.#figure.frame(this.time, { width: 720, height: 490, panels: this.#panels(), theme: "page" });
    await pause();
    this.#view ??= new View(this.#host, frame, this, this.#info.control);
    await pause();
    this.#draw();
  }

  /** Dispatches `qs-ready`, and carries out the early clicks, or else starts playback if `autoplay` applies. */
  begin() {
    this.film?.stop();
    if (!this.film?.file && this.#autoplays() && !this.#pending) this.call("play").catch(this.#fail);
    const { name, protocol, nodes, start, end } = this.#info;
    this.#emit("ready", { name, protocol, nodes, start, end });
    if (this.film?.file) this.#takeOver(this.film);
    this.#startQueue();
  }

  /**
   * Repeats the frames that `film` has shown, so that the picture, the caption and its reading time continue.
   * @param {Film} film
   */
  #takeOver({ elapsed, isPaused }) {
    this.#setState("playing");
    for (let left = elapsed; left > 0 && !this.#signal.aborted; left -= FILM_FRAME_MS) {
      this.#step(Math.min(left, FILM_FRAME_MS));
    }
    if (isPaused) this.pause();
    this.#draw();
  }

  /** @param {boolean} visible */
  setVisible(visible) {
    this.#visible = visible;
    this.#lastFrame = undefined;
    this.refresh();
  }

  /** Draws the figure again in the next animation frame. */
  refresh() {
    this.#isStale = true;
    this.#requestFrame();
  }

  /** Requests an animation frame, or cancels the request if the figure is hidden, busy or removed. */
  #requestFrame() {
    if (!this.#visible || this.#pending || this.#signal.aborted) cancelFrame(this.#tick);
    else requestFrame(this.#tick);
  }

  /** @param {number} now */
  #tick = (now) => {
    try {
      this.#onFrame(now);
    } catch (error) {
      this.#fail(/** @type {Error} */ (error));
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
      try {
        this.#signal.throwIfAborted();
        const run = /** @type {(...values: Parameters<Player[Name]>) => ReturnType<Player[Name]>} */ (this[method]);
        const value = await run.apply(this, values);
        this.#draw();
        return value;
      } catch (error) {
        if (error instanceof WebAssembly.RuntimeError) this.#fail(error);
        throw error;
      } finally {
        this.#pending--;
        this.refresh();
      }
    });
    this.#queue = result.catch(() => {});
    return /** @type {Promise<Awaited<ReturnType<Player[Name]>>>} */ (result);
  }

  async play() {
    if (this.#opening || this.time >= this.#info.end) await this.seek(this.#info.start);
    else if (!this.#caption?.isOpening) this.#caption = undefined;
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
    const before = this.time;
    await this.#moveTo(milliseconds(time));
    if (this.time !== before) this.#view.fitPicture();
    this.#opening = false;
  }

  /**
   * Pauses at a position between the start (0) and the end (1).
   * @param {number} fraction
   */
  async scrub(fraction) {
    const { start, end } = this.#info;
    await this.seek(start + (end - start) * fraction);
    this.pause();
  }

  /**
   * Pauses at the next step (+1) or the previous one (-1). The author's captions are the steps of a figure that has any.
   * @param {number} direction
   */
  async jump(direction) {
    await this.#prepare(this.#info.end);
    const marks = this.#figure.marks();
    const hasCaptions = marks.some(({ kind }) => kind === "caption");
    const step = hasCaptions ? undefined : this.#figure.step(this.time, direction);
    const times = step === undefined ? marks.map(({ at }) => at) : [step];
    const next = Math.min(this.#info.end, ...times.filter((at) => at > this.time));
    const previous = Math.max(this.#info.start, ...times.filter((at) => at < this.time));
    await this.seek(direction > 0 ? next : previous);
    this.pause();
  }

  async reset() {
    this.#restart(this.selected);
    await this.seek(this.#info.start);
    this.pause();
  }

  /** @param {string | number} value */
  async select(value) {
    this.#restart(String(value));
    this.pause();
    this.#opening = true;
    await this.#moveTo(this.#info.end);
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

  /**
   * Crashes a node, or restarts it if it is down.
   * @param {string} id
   */
  toggleNode(id) {
    const isDown = this.cluster().nodes.some((node) => node.id === id && !["up", "paused"].includes(node.liveness));
    return isDown ? this.restart(id) : this.crash(id);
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
   * Shows why a reader's action has failed, in place of the narration or the outcome.
   * @param {Error} error
   */
  showError({ message }) {
    this.#showMessage([{ text: message }], { isError: true });
    this.refresh();
  }

  /**
   * @param {Span[]} parts
   * @param {{ isError?: boolean, isOpening?: boolean }} [kind]
   */
  #showMessage(parts, kind) {
    this.#caption = { spans: parts, remaining: plainText(parts).split(" ").length * READING_MS_PER_WORD, ...kind };
  }

  /** Returns the URL fragment that opens the run at the current time in Quorumscope. */
  link() {
    return this.#figure.link(this.time);
  }

  /** @param {string} step */
  async #command(step) {
    await inSlices(this.#signal, () => this.#figure.command(this.time, step));
    const known = new Set(this.#marks.map((mark) => quote(mark)));
    this.#runChanged();
    await this.seek(this.time);
    // Playback only emits events after the current time, so emit the new fault here.
    for (const mark of this.#marks.filter(({ at, kind }) => kind === "fault" && at <= this.time)) {
      if (!known.has(quote(mark))) this.#emit("fault", { at: mark.at, text: mark.caption });
    }
  }

  /**
   * Replaces the run with a new one that has no commands. If that fails, the old run stays.
   * @param {string} [selected]
   */
  #restart(selected) {
    const figure = this.#build(selected);
    this.#figure?.free();
    this.#figure = figure;
    this.#runChanged();
  }

  /**
   * Simulates up to `time`.
   * @param {number} time
   */
  #prepare(time) {
    return inSlices(this.#signal, () => this.#figure.prepare(time));
  }

  #runChanged() {
    this.#info = this.#figure.info();
    this.#complete = false;
  }

  async #moveToPreview() {
    await inSlices(this.#signal, () => this.#figure.preview() !== undefined);
    await this.#moveTo(/** @type {number} */ (this.#figure.preview()));
  }

  /** @param {number} wanted */
  async #moveTo(wanted) {
    const time = Math.min(Math.max(wanted, this.#info.start), this.#info.end);
    await this.#prepare(time);
    this.time = time;
    this.#marks = this.#figure.marks();
    this.#caption = undefined;
    const mark = this.#marks.find(({ at, kind }) => at === time && kind === "caption");
    if (mark) this.#showMessage(spans(mark.caption), { isOpening: time === this.#info.start });
  }

  /** @param {number} now */
  #onFrame(now) {
    const elapsed = Math.min(now - (this.#lastFrame ?? now), FRAME_MS_MAX);
    this.#lastFrame = now;
    const { time, state } = this;
    const caption = this.#caption;
    if (!this.#complete) {
      this.#complete = this.#figure.prepare(this.#info.end);
      this.#marks = this.#figure.marks();
      this.#info = this.#figure.info();
      this.#isStale = true;
    }
    if (state === "playing") this.#step(elapsed);
    if (this.#isStale || this.time !== time || this.state !== state || this.#caption !== caption) this.#draw();
    if (this.state === "playing" || !this.#complete) this.#requestFrame();
  }

  /**
   * Plays `elapsed` real milliseconds. cli/author/src/embed/film.rs does the same for a poster's film.
   * @param {number} elapsed
   */
  #step(elapsed) {
    const bySteps = this.#playsBySteps();
    const rests = bySteps && this.#caption && !this.#caption.isOpening;
    const next = rests ? this.time : this.#figure.advance(this.time, elapsed * this.#speed(), bySteps);
    if (this.#caption) this.#caption.remaining -= elapsed;
    // Without a caption, this compares undefined, which is false.
    if (/** @type {number} */ (this.#caption?.remaining) < 0) this.#caption = undefined;
    const events = this.#eventsUpTo(next);
    const stops = listOf(this.#host.pauseAt ?? "caption");
    const stop = events.find(({ type }) => stops.includes(type));
    this.time = stop?.at ?? next;
    if (stop) this.#showMessage([{ text: stop.text }]);
    for (const { type, ...detail } of events.filter(({ at }) => at <= this.time)) {
      if (type === "caption") {
        const parts = spans(detail.text);
        this.#showMessage(parts);
        detail.text = plainText(parts);
      }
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
    this.#isStale = false;
    /** @type {FrameOptions} */
    const style = {
      ...this.#view.size,
      panels: this.#visiblePanels(),
      theme: "page",
      still: this.#reducedMotion.matches,
    };
    const showsOutcome = this.time >= this.#info.end && !this.#caption?.isError;
    const outcome = showsOutcome ? this.#figure.outcome() : undefined;
    const playing = this.state === "playing";
    this.#view.show({
      info: this.#info,
      marks: this.#marks,
      picture: this.#figure.patch(this.time, { ...style, playing, bySteps: this.#showsStep() }),
      nodes: this.#figure.nodes(this.time, style),
      text: outcome?.text ? [{ text: outcome.text }] : this.#captionText(),
      stressed: Boolean(this.#caption) && !this.#caption?.isOpening && !this.#opening && !outcome,
      outcome,
      offer: this.#offer(),
    });
  }

  /**
   * Only the author's text has markup. The narration contains names, keys and values, which may look like it.
   * @returns {Span[]}
   */
  #captionText() {
    const { about, control } = this.#info;
    if (this.#caption) return this.#caption.spans;
    if (this.#opening && about) return spans(about);
    // The episode's sentence would last only until the next frame.
    const startsBySteps = this.#host.autoplay && this.#playsBySteps() && this.time < this.#info.end && !this.#opening;
    return [
      { text: this.#figure.narration(this.time, startsBySteps || this.#showsStep()) || (control ? "" : STRINGS.hint) },
    ];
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

  /** With a `speed`, playback is continuous, and captions name whole episodes. */
  #playsBySteps() {
    return this.#host.speed === null;
  }

  /** The first frame must equal the poster. The author's captions and the outcome are not about the narrator's step. */
  #showsStep() {
    const isInside = this.time > this.#info.start && this.time < this.#info.end;
    return this.#playsBySteps() && isInside && !this.#opening && !this.#caption;
  }

  #speed() {
    return Number(this.#host.speed ?? 1);
  }

  #panels() {
    return listOf(this.#host.panels).join(" ") || this.#info.panels;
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
