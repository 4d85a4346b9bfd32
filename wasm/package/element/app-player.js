// Shows the default cluster, a lesson, a challenge or the debugger in a frame of the app. It has the interface of
// `Player`. All messages use a private channel, which only the app's origin can receive. Read next: app/frame.js.

import { download, exerciseIn, foreignOption, isBlank } from "./content.js";
import { make } from "./dom.js";
import { milliseconds } from "./options.js";

/** @import { Cluster } from "./api.js" */
/** @import { AppKind, EventDetail, EventName, Fail, FrameMessage, Host, Method } from "./types.js" */

/** @typedef {{ method: Method, resolve: (cluster: Cluster) => void, reject: (reason: unknown) => void }} PendingCall */
/** @typedef {(detail: EventDetail<"ready">) => void} OnReady */

/** A frame that has loaded responds at once. After this time, it is taken to be an error page. */
const CONNECT_TIMEOUT_MS = 10_000;

/**
 * The compiled app. All frames of the page's own origin share it, whatever the server says about caching.
 * @type {Promise<WebAssembly.Module> | undefined}
 */
let appModule;

/** @param {URL} appUrl */
function sharedModule(appUrl) {
  appModule ??= download(new URL("laboratory/quorumscope_web_bg.wasm", appUrl))
    .then((response) => response.arrayBuffer())
    .then((bytes) => WebAssembly.compile(bytes));
  appModule.catch(() => (appModule = undefined));
  return appModule;
}

/** @param {AppKind} kind */
const isExercise = (kind) => kind === "lesson" || kind === "challenge";

/**
 * @param {Method} method
 * @param {AppKind} kind
 */
function checkMethod(method, kind) {
  // Only the reader advances a lesson or a challenge.
  const methods = ["cluster", "reset", ...(isExercise(kind) ? [] : ["play", "pause"])];
  if (methods.includes(method)) return;
  const remedy = kind === "cluster" ? ` For ${method}(), make it a figure: set scenario, or end="5s".` : "";
  throw new Error(`A ${kind} has no ${method}(), only ${methods.join("(), ")}().${remedy}`);
}

/**
 * Validates and returns the options that web/src/embed/app.rs reads.
 * @param {Host} host
 * @param {AppKind} kind
 * @param {string} source
 */
function optionsOf(host, kind, source) {
  const foreign = foreignOption(host, kind);
  if (foreign) throw new Error(`The option ${foreign} does not apply to a ${kind}. Remove it.`);
  const exercise = exerciseIn(source);
  if (exercise && exercise !== kind)
    throw new Error(`This file is a ${exercise}. Use the option ${exercise} instead of ${kind}.`);
  if (isExercise(kind) && isBlank(source))
    throw new Error(`The option ${kind} needs a built-in name or the URL of a file.`);
  for (const name of /** @type {const} */ (["nodes", "seed"])) {
    if (!/^\d+$/.test(/** @type {string} */ (host[name] ?? 0))) throw new Error(`${name} must be a whole number.`);
  }
  return {
    kind,
    source: isBlank(source) ? "" : source,
    protocol: host.protocol ?? "raft",
    base: document.baseURI,
    nodes: host.nodes,
    seed: host.seed,
    debugger: host.debugger === "true" ? "" : host.debugger,
    start: host.start && `${Math.round(milliseconds(host.start) * 1000)}us`,
  };
}

export class AppPlayer {
  /** @type {"paused" | "playing"} */
  state = "paused";
  time = 0;
  #host;
  #frame;
  #kind;
  /** @type {HTMLIFrameElement & { appModule?: Promise<WebAssembly.Module> }} */
  #iframe = make("iframe", { inert: "" });
  /** @type {MessagePort | undefined} */
  #port;
  /** @type {number | undefined} */
  #timer;
  #visible = false;
  /** @type {EventDetail<"ready"> | undefined} */
  #info;
  /** @type {AbortSignal | undefined} */
  #signal;
  /** @type {Promise<unknown>} */
  #queue = Promise.resolve();
  /**
   * The call that awaits its response. A frame that loads again receives it again.
   * @type {PendingCall | undefined}
   */
  #pending;

  /**
   * @param {Host} host
   * @param {HTMLElement} frame
   * @param {AppKind} kind
   * @param {string} source
   */
  constructor(host, frame, kind, source) {
    this.source = source;
    this.#host = host;
    this.#frame = frame;
    this.#kind = kind;
  }

  /**
   * Loads the app from the directory `appUrl`. Resolves to true once its run has opened, or to false if the site does
   * not serve the app or forbids it in a frame.
   * @param {URL} appUrl
   * @param {AbortSignal} signal
   * @param {Fail} fail
   */
  async open(appUrl, signal, fail) {
    const options = optionsOf(this.#host, this.#kind, this.source);
    this.#signal = signal;
    const url = new URL("frame.html", appUrl);
    this.#iframe.src = url.href;
    this.refresh();
    this.#frame.append(this.#iframe);
    this.#info = await new Promise((resolve, reject) => {
      const onMissing = () => {
        this.#remove();
        if (this.#info) fail(new Error(`${url} did not start again.`));
        resolve(undefined);
      };
      // A frame loads again if its element is moved in the document.
      this.#iframe.onload = () => {
        if (url.origin === origin) {
          if (!this.#iframe.contentDocument?.getElementById("embedded")) return onMissing();
          this.#iframe.appModule = sharedModule(appUrl);
          this.#iframe.appModule.catch(fail);
        }
        this.#connect(url, options, resolve, fail);
        // The document of another origin cannot be inspected.
        this.#timer = setTimeout(onMissing, CONNECT_TIMEOUT_MS);
      };
      signal.addEventListener("abort", () => {
        this.#remove();
        this.#pending?.reject(signal.reason);
        reject(signal.reason);
      });
    });
    return Boolean(this.#info);
  }

  #remove() {
    this.#disconnect();
    this.#iframe.remove();
  }

  /**
   * @param {URL} url
   * @param {ReturnType<typeof optionsOf>} options
   * @param {OnReady} onReady
   * @param {Fail} fail
   */
  #connect(url, options, onReady, fail) {
    this.#disconnect();
    const { port1, port2 } = new MessageChannel();
    this.#port = port1;
    /** @param {MessageEvent<FrameMessage>} event */
    port1.onmessage = ({ data: { type, detail } }) => {
      if (type === "connected") clearTimeout(this.#timer);
      else if (type === "ready") this.#onReady(detail, onReady);
      else if (type === "error") fail(new Error(detail.message));
      else if (type === "response") /** @type {PendingCall} */ (this.#pending).resolve(detail);
      else if (type === "leave") this.#releaseFocus();
      else if (type === "playback") this.#onPlayback(detail);
      else this.#emit(type, detail);
    };
    /** @type {Window} */ (this.#iframe.contentWindow).postMessage({ type: "quorum-scope:open", options }, url.origin, [
      port2,
    ]);
    this.refresh();
  }

  /**
   * @param {EventDetail<"ready">} detail
   * @param {OnReady} resolve
   */
  #onReady(detail, resolve) {
    this.#iframe.inert = false;
    this.#sendPending();
    resolve(detail);
  }

  #sendPending() {
    if (this.#pending && !this.#iframe.inert)
      /** @type {MessagePort} */ (this.#port).postMessage({ type: "call", method: this.#pending.method });
  }

  #releaseFocus() {
    this.#iframe.blur();
    window.focus();
  }

  #disconnect() {
    clearTimeout(this.#timer);
    this.#port?.close();
    this.#iframe.inert = true;
  }

  /** @param {{ isPlaying: boolean, at: number }} playback */
  #onPlayback({ isPlaying, at }) {
    const before = this.state;
    this.state = isPlaying ? "playing" : "paused";
    this.time = at;
    if (this.#info && this.state !== before) this.#emit(isPlaying ? "play" : "pause", { at });
  }

  /**
   * @template {EventName} Name
   * @param {Name} type
   * @param {EventDetail<Name>} detail
   */
  #emit(type, detail) {
    this.#host.dispatchEvent(new CustomEvent(`qs-${type}`, { detail, bubbles: true, composed: true }));
  }

  begin() {
    this.#emit("ready", /** @type {EventDetail<"ready">} */ (this.#info));
  }

  /** @param {boolean} visible */
  setVisible(visible) {
    this.#visible = visible;
    this.refresh();
  }

  refresh() {
    this.#iframe.title = this.#host.label ?? `Quorumscope ${this.#kind}`;
    this.#port?.postMessage({ type: "display", theme: this.#frame.style.colorScheme, visible: this.#visible });
  }

  /**
   * Queues a method call after all earlier ones.
   * @param {Method} method
   */
  call(method) {
    checkMethod(method, this.#kind);
    const result = this.#queue.then(() => this.#execute(method));
    this.#queue = result.catch(() => {});
    return result;
  }

  /** @param {Method} method */
  async #execute(method) {
    /** @type {AbortSignal} */ (this.#signal).throwIfAborted();
    if (method === "reset") {
      this.#disconnect();
      // Inserting the frame again reloads it, without an entry in the page's history.
      this.#frame.append(this.#iframe);
    }
    /** @type {Cluster} */
    const cluster = await new Promise((resolve, reject) => {
      this.#pending = { method, resolve, reject };
      this.#sendPending();
    });
    this.#pending = undefined;
    return method === "cluster" ? cluster : undefined;
  }
}
