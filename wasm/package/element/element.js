// The `<quorum-scope>` element: options, poster and lifecycle. It loads the player once it scrolls into view.
// This file is part of the loader bundle, so keep it small. Read next: content.js, then player.js and app-player.js.

import FRAME_CSS from "./frame.css";
import { kindOf, sourceOf } from "./content.js";
import { make, sheetOf } from "./dom.js";
import {
  COMMON_OPTIONS,
  FLAGS,
  OPTIONS,
  RUN_OPTIONS,
  checkOptions,
  heightRules,
  isSet,
  propertyOf,
} from "./options.js";
import { notePosterClick, posterOf, requestFilm } from "./poster.js";

/** @import { Caption, Options, QuorumScopeElement } from "./api.js" */
/** @import { AppKind, ContentPlayer, FilmRequest, Kind, Method, Open, ReflectedOptions } from "./types.js" */

/**
 * @typedef {object} LoadAttempt
 * @property {AbortController} stop
 * @property {Promise<void> | undefined} ready Resolves once `player` or `error` is set, or the attempt has been stopped.
 * @property {Kind} [kind]
 * @property {boolean} [isFramed] Whether the content runs in a frame of the app.
 * @property {FilmRequest} [film] The poster's film, which plays until `player` begins.
 * @property {ContentPlayer} [player]
 * @property {Error} [error]
 */

/** @typedef {Record<string, unknown>} Properties An element whose properties are accessed by name. */

export const TAG = "quorum-scope";
/** @type {Method[]} */
const METHODS = [
  "play",
  "pause",
  "seek",
  "reset",
  "select",
  "propose",
  "crash",
  "restart",
  "partition",
  "heal",
  "export",
  "cluster",
];

/**
 * Each entry point provides its own loader.
 * @type {() => Promise<{ open: Open }>}
 */
let loadPlayer;
/** @type {() => Promise<typeof import("./app-player.js")>} */
let loadAppPlayer;
/**
 * Resolves to the URL of a file next to `quorum-scope.app`. Undefined if the script is bundled or standalone.
 * @type {(() => Promise<string>) | undefined}
 */
let locateFiles;

/** @type {(value?: unknown) => void} */
let onEngineStarted;
/** The queue of the figures that start out of view, one at a time. It waits until another figure has needed the engine. */
let backgroundStarts = new Promise((resolve) => (onEngineStarted = resolve));

/** Resolves to the URL of the app's directory, if it is known. */
async function locateApp() {
  const declared = document.querySelector('meta[name="quorum-scope-app"]')?.getAttribute("content");
  if (declared) return new URL(declared.replace(/\/?$/, "/"), document.baseURI);
  return locateFiles && new URL("quorum-scope.app/", await locateFiles());
}

/**
 * The members that the static block of `QuorumScope` defines, and the shadow root that its constructor attaches.
 * @typedef {ReflectedOptions & Pick<QuorumScopeElement, Method> & { shadowRoot: ShadowRoot }} AddedMembers
 */

// HTMLElement is undefined during server-side rendering, but importing this file must still work.
const Base = /** @type {new () => HTMLElement & AddedMembers} */ (globalThis.HTMLElement ?? Object);

/** @implements {QuorumScopeElement} */
class QuorumScope extends Base {
  static observedAttributes = OPTIONS;

  #probe = make("span", { class: "probe" }, make("span"));
  #slot = make("slot");
  #poster = make("div", { class: "poster" }, this.#slot);
  #status = make("p", { class: "status", role: "status" });
  #frame = make("div", { class: "frame", part: "frame", role: "figure" }, this.#poster, this.#status);
  #size = sheetOf("");
  /** @type {Caption[]} */
  #captions = [];
  /** @type {IntersectionObserver | undefined} */
  #observer;
  #visible = false;
  /** Whether the element has its initial options. An upgrade reports them as changes. */
  #hasConnected = false;
  /** @type {LoadAttempt | undefined} */
  #run;

  constructor() {
    super();
    const root = this.attachShadow({ mode: "open" });
    root.adoptedStyleSheets = [sheetOf(FRAME_CSS), this.#size];
    root.append(this.#probe, this.#frame);
    this.#probe.addEventListener("transitionend", () => this.#followTheme());
    this.#slot.addEventListener("click", ({ target }) => {
      if (notePosterClick(this, /** @type {Element} */ (target))) this.#run?.film?.stop.abort();
    });
    // Documentation sites use arrow and letter keys for navigation, and ignore preventDefault().
    for (const type of ["keydown", "keypress", "keyup"]) {
      this.addEventListener(type, (event) => event.stopPropagation());
    }
    // Jupyter captures keys before they arrive here, unless this attribute is set. Setting it earlier would break hydration.
    this.addEventListener("focusin", () => this.setAttribute("data-lm-suppress-shortcuts", "true"));
  }

  connectedCallback() {
    // A framework may have set properties before the element was upgraded. They would shadow the accessors.
    for (const name of [...OPTIONS.map(propertyOf), "captions"].filter((name) => Object.hasOwn(this, name))) {
      const value = /** @type {Properties} */ (this)[name];
      delete (/** @type {Properties} */ (this)[name]);
      // Instant navigation in MkDocs Material assigns `src` to itself, which must not remove the attribute.
      if (value !== undefined) /** @type {Properties} */ (this)[name] = value;
    }
    // `quorumscope embed` passes the captions of a code block that refers to its scenario by name or URL.
    if (!this.#hasConnected && this.dataset.captions) this.#captions = JSON.parse(this.dataset.captions);
    this.#hasConnected = true;
    this.#showFrame();
    if (!globalThis.IntersectionObserver) return;
    backgroundStarts = backgroundStarts.then(() => this.#startForPrint()).catch(() => {});
    this.#observer ??= new IntersectionObserver((entries) => {
      this.#visible = /** @type {IntersectionObserverEntry} */ (entries.at(-1)).isIntersecting;
      this.#followTheme();
      this.#wake();
    });
    this.#observer.observe(this);
  }

  disconnectedCallback() {
    // Deferred so that an element that is only moved within the DOM keeps its run.
    queueMicrotask(() => {
      if (this.isConnected) return;
      this.#observer?.disconnect();
      this.#visible = false;
      this.#discard();
    });
  }

  /**
   * @param {string} name
   * @param {string | null} before
   * @param {string | null} after
   */
  attributeChangedCallback(name, before, after) {
    if (before === after || !this.isConnected) return;
    if (this.#hasConnected && RUN_OPTIONS.includes(name)) posterOf(this)?.element.remove();
    this.#showFrame();
    const changesRun = this.#run?.isFramed ? !COMMON_OPTIONS.includes(name) : RUN_OPTIONS.includes(name);
    if (changesRun || this.#run?.error) return this.#discard();
    try {
      if (this.#run) checkOptions(this);
      this.#run?.player?.refresh();
    } catch (error) {
      this.#fail(/** @type {LoadAttempt} */ (this.#run), /** @type {Error} */ (error));
    }
  }

  get captions() {
    return this.#captions;
  }

  set captions(captions) {
    // React passes a new but equal array on every render.
    if (JSON.stringify(captions ?? []) === JSON.stringify(this.#captions)) return;
    this.#captions = captions ?? [];
    this.#discard();
  }

  get state() {
    if (!this.#run) return "idle";
    return this.#run.error ? "error" : (this.#run.player?.state ?? "loading");
  }

  get time() {
    return this.#run?.player?.time ?? 0;
  }

  get source() {
    return this.#run?.player?.source ?? null;
  }

  get selected() {
    return this.#run?.player?.selected ?? null;
  }

  get ready() {
    return this.#player().then(() => {});
  }

  #showFrame() {
    this.#size.replaceSync?.(heightRules(this, this.#run?.kind ?? kindOf(this, this.scenario ?? "")));
    this.#frame.setAttribute("aria-label", this.label ?? "Live figure of a cluster");
    const showsImage = this.poster && !posterOf(this);
    const image = showsImage && make("img", { loading: "lazy", alt: this.label ?? "", src: `${this.poster}` });
    this.#poster.replaceChildren(image || this.#slot);
    this.#followTheme();
  }

  /** Infers the theme from the text colour. Sites signal dark mode in different ways, but all use light text. */
  #followTheme() {
    // color-mix() converts any colour to sRGB. Chromium does not update a mix of `currentColor`, so pass the value.
    const { color } = getComputedStyle(this);
    /** @type {HTMLElement} */ (this.#probe.firstChild).style.color = `color-mix(in srgb, ${color}, ${color})`;
    const [red, green, blue] =
      getComputedStyle(/** @type {HTMLElement} */ (this.#probe.firstChild))
        .color.match(/[\d.]+(e-\d+)?/g)
        ?.map(Number) ?? [];
    const pageTheme = 0.3 * red + 0.6 * green + 0.1 * blue > 0.55 ? "dark" : "light";
    this.#frame.style.colorScheme = ["light", "dark"].includes(/** @type {string} */ (this.theme))
      ? /** @type {string} */ (this.theme)
      : pageTheme;
    if (this.#run?.isFramed) this.#run.player?.refresh();
  }

  /** @param {string} text */
  #showStatus(text) {
    this.#status.textContent = text;
    this.#poster.hidden = Boolean(this.#run?.player);
    this.#frame.classList.toggle("failed", this.state === "error");
    // A figure with a poster has been checked, so its error is likely that of a download.
    const canRetry = this.state === "error" && Boolean(posterOf(this));
    this.#frame.classList.toggle("retry", canRetry);
    if (canRetry)
      this.#status.prepend(Object.assign(make("button", {}, "Try again"), { onclick: () => this.#discard() }));
  }

  #wake() {
    if (this.#visible) this.#start();
    this.#run?.player?.setVisible(this.#visible);
  }

  /** Printing cannot wait for a figure, so one without a poster starts in advance. A frame would download the app. */
  async #startForPrint() {
    if (this.#run || !this.isConnected || this.poster || posterOf(this)) return;
    const source = await sourceOf(this, new AbortController().signal);
    if (this.isConnected && kindOf(this, source) === "figure") await this.#start().ready;
  }

  #start() {
    if (!this.#run) {
      /** @type {LoadAttempt} */
      const run = { stop: new AbortController(), ready: undefined };
      this.#run = run;
      run.ready = this.#load(run).catch((error) => this.#fail(run, error));
    }
    return this.#run;
  }

  /** @param {LoadAttempt} run */
  async #load(run) {
    this.#showStatus(posterOf(this) ? "" : "Loading the figure…");
    if (this.autoplay) run.film = requestFilm(this, () => this.#visible);
    run.player = await this.#open(run);
    run.stop.signal.throwIfAborted();
    this.#showStatus("");
    this.#wake();
    run.player.begin();
    if (!run.isFramed) onEngineStarted();
  }

  /**
   * Resolves to the player for the element's content.
   * @param {LoadAttempt} run
   * @returns {Promise<ContentPlayer>}
   */
  async #open(run) {
    const { signal } = run.stop;
    /** @param {Error} error */
    const fail = (error) => this.#fail(run, error);
    checkOptions(this);
    const source = await sourceOf(this, signal);
    run.kind = kindOf(this, source);
    this.#showFrame();
    const appUrl = run.kind !== "figure" && (await locateApp());
    signal.throwIfAborted();
    if (appUrl) {
      run.isFramed = true;
      const { AppPlayer } = await loadAppPlayer();
      signal.throwIfAborted();
      const player = new AppPlayer(this, this.#frame, /** @type {AppKind} */ (run.kind), source);
      if (await player.open(appUrl, signal, fail)) return player;
      if (run.kind !== "cluster") {
        throw new Error(`${appUrl}frame.html did not start. The site must serve it and allow it in a frame.`);
      }
      run.isFramed = false;
    }
    // Without a frame of the app, a figure shows the default cluster.
    if (run.kind !== "figure" && run.kind !== "cluster") {
      throw new Error(
        `A ${run.kind} needs the directory quorum-scope.app. Serve it, and add <meta name="quorum-scope-app" content="URL">.`,
      );
    }
    const { open } = await loadPlayer();
    checkOptions(this);
    return open(this, source, this.#frame, signal, fail, run.film);
  }

  /** @returns {Promise<ContentPlayer>} */
  async #player() {
    if (!this.isConnected) throw new Error("Add the figure to the document first.");
    const run = this.#start();
    await run.ready;
    if (run !== this.#run) return this.#player();
    if (run.error) throw run.error;
    return /** @type {ContentPlayer} */ (run.player);
  }

  /**
   * @param {LoadAttempt} run
   * @param {Error} error
   */
  #fail(run, error) {
    if (run.stop.signal.aborted) return;
    run.stop.abort();
    Object.assign(run, { error, player: undefined });
    this.#showStatus(`This figure cannot run.\n${error.message}`);
    const detail = { message: error.message };
    this.dispatchEvent(new CustomEvent("qs-error", { detail, bubbles: true, composed: true }));
  }

  #discard() {
    this.#run?.stop.abort();
    this.#run = undefined;
    this.#showFrame();
    this.#showStatus("");
    queueMicrotask(() => this.#wake());
  }

  static {
    for (const name of METHODS) {
      /** @type {Record<Method, (this: QuorumScope, ...values: unknown[]) => Promise<unknown>>} */ (
        QuorumScope.prototype
      )[name] = async function (...values) {
        const player = this.#player();
        if (name !== "play") this.#run?.film?.stop.abort();
        return (await player).call(name, ...values);
      };
    }
    for (const name of OPTIONS) {
      Object.defineProperty(QuorumScope.prototype, propertyOf(name), {
        /** @this {QuorumScope} */
        get() {
          return FLAGS.includes(name) ? isSet(this, name) : this.getAttribute(name);
        },
        /**
         * @this {QuorumScope}
         * @param {Options[keyof Options]} value
         */
        set(value) {
          if ((value ?? false) === false) this.removeAttribute(name);
          else this.setAttribute(name, value === true ? "" : /** @type {string} */ (value));
        },
      });
    }
  }
}

/**
 * Registers the element. Returns false on a server, or if another copy of this script has already registered it.
 * @param {typeof loadPlayer} load
 * @param {typeof loadAppPlayer} loadApp
 * @param {typeof locateFiles} [locate]
 */
export function register(load, loadApp, locate) {
  if (!globalThis.customElements || customElements.get(TAG)) return false;
  loadPlayer = load;
  loadAppPlayer = loadApp;
  locateFiles = locate;
  customElements.define(TAG, QuorumScope);
  return true;
}

/**
 * Appends a new figure to `parent` and returns it.
 * @param {Element | ShadowRoot} parent
 * @param {Options} options
 * @returns {QuorumScopeElement}
 */
export function create(parent, options = {}) {
  if (!parent?.appendChild) throw new TypeError("create() needs an element to put the figure in.");
  const known = [...OPTIONS.map(propertyOf), "captions"];
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown) throw new TypeError(`Unknown option "${unknown}". The options are ${known.join(", ")}.`);
  return parent.appendChild(Object.assign(make(TAG), options));
}
