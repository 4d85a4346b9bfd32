// The controls around the engine's SVG. Each frame keeps the SVG's unchanged elements, and the buttons over its nodes,
// which thus keep keyboard focus. Until the first frame, the view lies over the poster and shows only its buttons.

import { stylesheet } from "engine";
import { TRANSPORT_ICONS } from "../../../web/static/shell/parts.js";
import CONTROL_CSS from "./control.css";
import VIEW_CSS from "./view.css";
import { ControlView } from "./control-view.js";
import { make, sheetOf } from "./dom.js";
import { pictureSize } from "./poster.js";
import { STRINGS } from "./strings.js";

/** @import { Theme } from "./api.js" */
/** @import { Player, PlayerMethod } from "./player.js" */
/** @import { Control, Host, Patch, Poster, Scene, Span, ViewParts } from "./types.js" */

/** @typedef {{ [Name in PlayerMethod]: [Name, ...Parameters<Player[Name]>] }[PlayerMethod]} PlayerCall */

/** The URL at which `./run` serves Quorumscope. */
const LOCAL_PAGE = "http://127.0.0.1:8080/";
/** Only a page on one of these hosts links to `LOCAL_PAGE` by default. */
const LOCAL_HOSTS = ["localhost", "127.0.0.1", "[::1]"];
/** The minimum interval between screen reader announcements during playback. */
const ANNOUNCE_MS = 3000;
/** The minimum interval between updates of the slider and the clock during playback. Each costs a layout and a paint. */
const PROGRESS_MS = 100;
const SLIDER_STEPS = 500;
const TICKS_MAX = 100;

/** @type {Record<string, string>} */
const ICONS = {
  ...TRANSPORT_ICONS,
  reset: "M2.7 9a5.4 5.4 0 1 0 .8-4M3 2v3.4h3.4",
  open: "M9.5 2.5h4v4M13.5 2.5l-6 6M11.5 10v3.5h-9v-9H6",
};
/** @param {keyof typeof ICONS} name */
const icon = (name) => `<svg class="icon" viewBox="0 0 16 16" aria-hidden="true"><path d="${ICONS[name]}"/></svg>`;
/** @param {"write" | "partition" | "heal"} name */
const tool = (name) => `<button id="${name}" title="${STRINGS[name][1]}">${STRINGS[name][0]}</button>`;
/** @param {"previous" | "next"} id */
const jump = (id) =>
  `<button id="${id}" title="${STRINGS[id]}" aria-label="${STRINGS[id]}">${icon(`${id}-mark`)}</button>`;

const MARKUP = `
  <div id="head" part="head">
    <strong id="title"></strong>${tool("write")}${tool("partition")}${tool("heal")}
  </div>
  <div id="stage" class="stage"><div id="picture"></div><div id="nodes"></div></div>
  <div id="caption" part="caption"><p id="text"></p><button id="offer"></button></div>
  <div id="bar" part="controls">
    ${jump("previous")}
    <button id="toggle">${icon("play")}${icon("pause")}</button>
    ${jump("next")}
    <div id="track">
      <div id="ticks"></div>
      <div id="cursor"></div>
      <input id="slider" type="range" max="${SLIDER_STEPS}" aria-label="${STRINGS.time}">
    </div>
    <span id="clock"></span>
    <button id="reset" title="${STRINGS.reset}" aria-label="${STRINGS.reset}">${icon("reset")}</button>
    <a id="open" target="_blank" rel="noopener" aria-label="${STRINGS.open}"><span>${STRINGS.open}</span>${icon("open")}</a>
  </div>
  <div id="announcer" aria-live="polite"></div>`;

/** @type {CSSStyleSheet | undefined} */
let viewSheet;
/** @type {CSSStyleSheet | undefined} */
let pictureSheet;

/**
 * The engine has checked each link's URL.
 * @param {Span} span
 */
function renderSpan({ text, code, strong, emphasis, href }) {
  /** @type {Node | string} */
  let node = text;
  if (code) node = make("code", {}, node);
  if (emphasis) node = make("em", {}, node);
  if (strong) node = make("strong", {}, node);
  return href ? make("a", { href, target: "_blank", rel: "noopener noreferrer" }, node) : node;
}

/**
 * Changes the SVG document in `container` into the next frame.
 * @param {HTMLElement} container
 * @param {Patch} patch
 */
function applyPatch(container, { document: replacement, label, children, motions }) {
  if (replacement) container.innerHTML = replacement;
  const svg = /** @type {Element} */ (container.firstElementChild);
  if (svg.ariaLabel !== label) svg.setAttribute("aria-label", label);
  const previous = [...svg.children];
  for (const [index, name, value] of motions) previous[index].setAttribute(name, value);
  const kept = new Set(children);
  for (const [index, element] of previous.entries()) {
    if (!kept.has(index)) element.remove();
  }

  // One call of the parser is much faster than one for each element.
  const parsed = /** @type {Element} */ (svg.cloneNode());
  parsed.innerHTML = children.filter((child) => typeof child === "string").join("");
  let next = svg.firstChild;
  for (const child of children) {
    const element = typeof child === "string" ? /** @type {ChildNode} */ (parsed.firstChild) : previous[child];
    if (element === next) next = element.nextSibling;
    else svg.insertBefore(element, next);
  }
}

export class View {
  /**
   * The size of the picture in CSS pixels. The constructor measures it.
   * @type {{ width: number, height: number }}
   */
  size = /** @type {never} */ (undefined);
  /**
   * The size of the poster's picture. The figure keeps it at first, so that nothing moves when the engine takes over.
   * @type {{ width: number, height: number } | undefined}
   */
  #posterSize;
  #root = make("div", { id: "player", class: "waiting", "data-state": "paused", tabindex: -1, lang: "en" });
  #parts = /** @type {ViewParts} */ ({});
  /** @type {Record<string, unknown>} */
  #shown = {};
  #resizes = new ResizeObserver(() => this.#onResize());
  #stageSize = "";
  #announcedAt = -Infinity;
  #progressShownAt = -Infinity;
  /** @type {number | undefined} */
  #progressTimer;
  /** @type {number | undefined} */
  #announceTimer;
  #writes = 0;
  #actions = Promise.resolve();
  /** @type {Poster | undefined} */
  #poster;
  #host;
  #player;
  /**
   * Set by `show`.
   * @type {Scene}
   */
  #scene = /** @type {never} */ (undefined);
  /**
   * The slider or switch, if the figure has a control.
   * @type {ControlView | undefined}
   */
  #control;

  /**
   * @param {Host} host
   * @param {HTMLElement} frame
   * @param {Player} player
   * @param {Control} [control]
   * @param {Poster} [poster]
   */
  constructor(host, frame, player, control, poster) {
    this.#host = host;
    this.#player = player;
    viewSheet ??= sheetOf(VIEW_CSS + CONTROL_CSS);
    this.#adopt(viewSheet);
    this.#root.innerHTML = MARKUP;
    for (const part of this.#root.querySelectorAll("[id]")) {
      /** @type {ViewParts & Record<string, Element>} */ (this.#parts)[part.id] = part;
    }
    if (control) this.#addControl(control);
    if (poster) this.#coverPoster(poster);
    else this.#root.style.visibility = "hidden";
    frame.append(this.#root);
    this.#listen();
    this.#onResize();
    this.#resizes.observe(this.#parts.stage);
  }

  /** @param {Poster} poster */
  #coverPoster(poster) {
    const { offer, clock } = this.#parts;
    this.#poster = poster;
    offer.textContent = poster.isOpening ? STRINGS.fromStart : "";
    this.#showFilmState();
    if (this.#player.film) this.#player.film.onchange = () => this.#showFilmState();
    clock.textContent = STRINGS.loading;
    this.#showLink("");
    const takeClick = () => {
      const { clicked } = poster.element.dataset;
      delete poster.element.dataset.clicked;
      if (clicked && !this.#control) this.#act(["toggleNode", clicked], ["play"]);
    };
    poster.element.onchange = takeClick;
    takeClick();
  }

  #showFilmState() {
    if (this.#scene) return;
    const { film } = this.#player;
    const isPlaying = film?.isRunning && !film.isPaused;
    this.#root.dataset.state = isPlaying ? "playing" : "paused";
    this.#parts.toggle.title = this.#parts.toggle.ariaLabel = isPlaying ? STRINGS.pause : STRINGS.play;
  }

  /** Plays or pauses the figure, or its film. An impatient second click on a still poster must not pause the figure. */
  #toggle() {
    const { film } = this.#player;
    if (film?.isRunning) film.toggle();
    else this.#act([this.#scene ? "toggle" : "play"]);
  }

  /** @param {CSSStyleSheet} sheet */
  #adopt(sheet) {
    const root = this.#host.shadowRoot;
    root.adoptedStyleSheets = [...new Set([...root.adoptedStyleSheets, sheet])];
  }

  /** Draws the following frames at the size of the stage, instead of the poster's. */
  fitPicture() {
    if (!this.#posterSize) return;
    this.#posterSize = undefined;
    this.#measure();
  }

  get theme() {
    return /** @type {Theme} */ (/** @type {HTMLElement} */ (this.#root.parentElement).style.colorScheme);
  }

  remove() {
    this.#resizes.disconnect();
    this.#root.remove();
    if (this.#poster) this.#poster.element.onchange = null;
  }

  /** @param {Scene} scene */
  show(scene) {
    if (!this.#scene) {
      pictureSheet ??= sheetOf(stylesheet());
      this.#adopt(pictureSheet);
      this.#root.classList.remove("waiting");
      this.#root.style.visibility = "";
    }
    this.#scene = scene;
    const { title, picture, toggle } = this.#parts;
    const { state } = this.#player;
    // A new caption forces a layout. Update it first, so that the layout does not also include the new SVG.
    this.#showCaption();
    this.#update("title", this.#host.label ?? scene.info.name, (text) => (title.textContent = text));
    applyPatch(picture, scene.picture);
    this.#update("nodes", JSON.stringify(scene.nodes), () => this.#showNodes());
    this.#update("marks", scene.marks, () => this.#showTicks());
    this.#update("page", this.#host.page, () => this.#showLink(""));
    this.#update("state", state, () => (this.#root.dataset.state = state));
    this.#update("toggle", this.#toggleLabel(), (label) => (toggle.title = toggle.ariaLabel = label));
    if (scene.info.control) this.#control?.show(scene.info.control.selected);
    this.#showProgress();
  }

  #showProgress() {
    const { slider, clock, track } = this.#parts;
    const { state, time } = this.#player;
    const wait = this.#progressShownAt + PROGRESS_MS - performance.now();
    if (state === "playing" && wait > 0) {
      // The picture may come to rest, and then no further frame is drawn.
      this.#progressTimer ??= setTimeout(() => {
        this.#progressTimer = undefined;
        this.#showProgress();
      }, wait);
      return;
    }
    this.#progressShownAt = performance.now();
    slider.value = this.#fraction(time) * SLIDER_STEPS;
    track.style.setProperty("--done", `${this.#fraction(time) * 100}%`);
    clock.textContent = slider.ariaValueText = `${(time / 1000).toFixed(3)} s`;
  }

  /** @param {Control} control */
  #addControl(control) {
    const { head, bar, open } = this.#parts;
    this.#control = new ControlView(control, (value) => this.#act(["select", value]));
    this.#root.classList.add("controlled");
    bar.prepend(this.#control.element);
    head.append(open);
  }

  #toggleLabel() {
    if (this.#player.state === "playing") return STRINGS.pause;
    // A figure with a control has no separate button for resuming.
    return this.#control && this.#scene.offer === STRINGS.resume ? STRINGS.resume : STRINGS.play;
  }

  /**
   * Calls `apply` if `value` has changed since the last call with this `name`.
   * @template T
   * @param {string} name
   * @param {T} value
   * @param {(value: T) => void} apply
   */
  #update(name, value, apply) {
    if (this.#shown[name] !== value) apply(value);
    this.#shown[name] = value;
  }

  /** @param {number} time */
  #fraction(time) {
    const { start, end } = this.#scene.info;
    return (time - start) / (end - start || 1);
  }

  #onResize() {
    const { clientWidth, clientHeight } = this.#parts.stage;
    const stageSize = `${clientWidth} ${clientHeight}`;
    if (stageSize === this.#stageSize) return;
    this.#stageSize = stageSize;
    this.#posterSize = this.#poster && !this.#scene ? pictureSize(this.#poster) : undefined;
    this.#measure();
  }

  #measure() {
    const { clientWidth, clientHeight } = this.#parts.stage;
    const fitted = { width: Math.min(Math.max(clientWidth, 280), 4000), height: Math.max(clientHeight, 120) };
    this.size = this.#posterSize ?? fitted;
    // A smaller stage scales the picture down, and the buttons over its nodes must follow.
    const scale = Math.min(clientWidth / this.size.width, clientHeight / this.size.height, 1);
    Object.assign(this.#parts.nodes.style, { width: `${this.size.width}px`, height: `${this.size.height}px` });
    this.#parts.stage.style.setProperty("--scale", /** @type {string} */ (/** @type {unknown} */ (scale)));
    this.#player.refresh();
  }

  #showCaption() {
    const { caption, text, offer, toggle } = this.#parts;
    const scene = this.#scene;
    const focused = this.#host.shadowRoot.activeElement;
    caption.classList.toggle("stressed", scene.stressed);
    caption.classList.toggle("final", Boolean(scene.outcome));
    caption.classList.toggle("violated", Boolean(scene.outcome?.violated));
    this.#update("caption", JSON.stringify(scene.text) + scene.offer + this.#stageSize, () => {
      if (focused === offer && !scene.offer) toggle.focus({ preventScroll: true });
      offer.textContent = scene.offer;
      text.replaceChildren(make("span", {}, ...scene.text.map(renderSpan)));
      text.tabIndex = text.scrollHeight > text.clientHeight ? 0 : -1;
    });
    this.#announce();
  }

  /** Passes the caption to screen readers, if the figure has the focus. */
  #announce() {
    const { text, announcer } = this.#parts;
    clearTimeout(this.#announceTimer);
    if (!this.#host.shadowRoot.activeElement || announcer.textContent === text.textContent) return;
    const wait = this.#announcedAt + ANNOUNCE_MS - performance.now();
    if (this.#player.state === "playing" && wait > 0) {
      // A resting picture draws no frame that could do this later.
      this.#announceTimer = setTimeout(() => this.#announce(), wait);
      return;
    }
    announcer.textContent = text.textContent;
    this.#announcedAt = performance.now();
  }

  #showNodes() {
    const { nodes } = this.#parts;
    while (nodes.children.length > this.#scene.nodes.length) /** @type {ChildNode} */ (nodes.lastChild).remove();
    this.#scene.nodes.forEach(({ id, name, x, y, r, up, label }, index) => {
      const button =
        /** @type {HTMLButtonElement | undefined} */ (nodes.children[index]) ?? nodes.appendChild(make("button"));
      const verb = up ? STRINGS.crash : STRINGS.restart;
      button.dataset.tip = `${verb} ${name}`;
      button.ariaLabel = `${verb} ${label}`;
      button.onclick = () => this.#act(["toggleNode", id], ["play"]);
      Object.assign(button.style, { width: `${2 * r}px`, height: `${2 * r}px`, translate: `${x - r}px ${y - r}px` });
    });
  }

  #showTicks() {
    const { marks, info } = this.#scene;
    const inside = marks.filter(({ at }) => at >= info.start && at <= info.end);
    const ticks = inside.slice(0, TICKS_MAX).map(({ at, kind }) => {
      const tick = make("i", { "data-kind": kind });
      tick.style.left = `${this.#fraction(at) * 100}%`;
      return tick;
    });
    this.#parts.ticks.replaceChildren(...ticks);
  }

  /** @param {string} fragment */
  #showLink(fragment) {
    const { open } = this.#parts;
    const page = this.#host.page ?? document.querySelector('meta[name="quorum-scope-page"]')?.getAttribute("content");
    open.href = (page ?? LOCAL_PAGE).split("#")[0] + fragment;
    open.title = page ? STRINGS.open : STRINGS.openLocal;
    const hasTarget = page ? page !== "none" : LOCAL_HOSTS.includes(location.hostname);
    open.hidden = !hasTarget || !["http:", "https:"].includes(open.protocol);
    if (open.hidden) open.removeAttribute("href");
  }

  /**
   * Calls player methods in sequence, after those of the reader's earlier actions. If one fails, shows the error in the
   * caption.
   * @param {PlayerCall[]} calls
   */
  #act(...calls) {
    this.#player.film?.stop();
    if (!this.#scene) this.#parts.offer.textContent = STRINGS.loading;
    const run = async () => {
      for (const call of calls) {
        await /** @type {(...call: PlayerCall) => Promise<unknown>} */ (this.#player.call)(...call);
      }
    };
    this.#actions = this.#actions.then(run).catch((error) => this.#player.showError(error));
    return this.#actions;
  }

  #listen() {
    const { toggle, offer, reset, write, partition, heal, slider, open } = this.#parts;
    toggle.onclick = offer.onclick = () => this.#toggle();
    this.#parts.previous.onclick = () => this.#act(["jump", -1]);
    this.#parts.next.onclick = () => this.#act(["jump", 1]);
    reset.onclick = () => this.#act(["reset"]);
    write.onclick = () => this.#act(["propose", "x", ++this.#writes], ["play"]);
    partition.onclick = () => this.#act(["partition", ["leader"], ["rest"]], ["play"]);
    heal.onclick = () => this.#act(["heal"], ["play"]);
    slider.oninput = () => this.#act(["scrub", Number(slider.value) / SLIDER_STEPS]);
    // A slide deck would interpret dragging a slider as a swipe.
    for (const type of ["pointerdown", "pointermove", "touchstart", "touchmove"]) {
      (this.#control?.element ?? slider).addEventListener(type, (event) => event.stopPropagation(), { passive: true });
    }
    // Encode the link on demand instead of on every frame.
    const link = () =>
      this.#player.call("link").then(
        (fragment) => this.#showLink(fragment),
        () => {},
      );
    open.oncontextmenu = open.onpointerdown = link;
    open.onclick = async (event) => {
      event.preventDefault();
      await link();
      window.open(open.href, "_blank", "noopener");
    };
    this.#root.onkeydown = (event) => this.#onKey(event);
  }

  /** @param {KeyboardEvent} event */
  #onKey(event) {
    const { key, target } = /** @type {KeyboardEvent & { target: HTMLElement }} */ (event);
    if (event.altKey || event.ctrlKey || event.metaKey) return;
    const direction = { ArrowLeft: -1, ArrowRight: 1 }[key];
    if (key === "Escape") target.blur();
    else if (key === " " && !target.matches("button")) this.#toggle();
    else if (direction && !target.matches("input")) this.#act(["jump", direction]);
    else return;
    event.preventDefault();
  }
}
