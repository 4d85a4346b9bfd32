// Shows the default cluster, a lesson, a challenge or the debugger in a frame of the app. It has the interface of
// `Player`. All messages use a private channel, which only the app's origin can receive. Read next: app/frame.js.

import { download, exerciseIn, foreignOption, isBlank } from "./content.js";
import { make } from "./dom.js";
import { milliseconds } from "./options.js";

/** A frame that has loaded responds at once. After this time, it is taken to be an error page. */
const CONNECT_TIMEOUT_MS = 20_000;

/** The compiled app. All frames of the page's own origin share it, whatever the server says about caching. */
let appModule;

function sharedModule(appUrl) {
  appModule ??= download(new URL("laboratory/quorumscope_web_bg.wasm", appUrl))
    .then((response) => response.arrayBuffer())
    .then((bytes) => WebAssembly.compile(bytes));
  appModule.catch(() => (appModule = undefined));
  return appModule;
}

const isExercise = (kind) => kind === "lesson" || kind === "challenge";

function checkMethod(method, kind) {
  // Only the reader advances a lesson or a challenge.
  const methods = ["cluster", "reset", ...(isExercise(kind) ? [] : ["play", "pause"])];
  if (methods.includes(method)) return;
  const remedy = kind === "cluster" ? ` For ${method}(), make it a figure: set scenario, or end="5s".` : "";
  throw new Error(`A ${kind} has no ${method}(), only ${methods.join("(), ")}().${remedy}`);
}

/** Validates and returns the options that web/src/app/embed.rs reads. */
function optionsOf(host, kind, source) {
  const foreign = foreignOption(host, kind);
  if (foreign) throw new Error(`The option ${foreign} does not apply to a ${kind}. Remove it.`);
  const exercise = exerciseIn(source);
  if (exercise && exercise !== kind)
    throw new Error(`This file is a ${exercise}. Use the option ${exercise} instead of ${kind}.`);
  if (isExercise(kind) && isBlank(source))
    throw new Error(`The option ${kind} needs a built-in name or the URL of a file.`);
  for (const name of ["nodes", "seed"]) {
    if (!/^\d+$/.test(host[name] ?? 0)) throw new Error(`${name} must be a whole number.`);
  }
  return {
    kind,
    source: isBlank(source) ? "" : source,
    protocol: host.protocol ?? "raft",
    nodes: host.nodes,
    seed: host.seed,
    debugger: host.debugger === "true" ? "" : host.debugger,
    start: host.start && `${Math.round(milliseconds(host.start) * 1000)}us`,
  };
}

export class AppPlayer {
  state = "paused";
  time = 0;
  #host;
  #frame;
  #kind;
  #iframe = make("iframe", { inert: "" });
  #port;
  #timer;
  #visible = false;
  /** The detail of `qs-ready`. */
  #info;
  #signal;
  #queue = Promise.resolve();
  /** The `{ method, resolve, reject }` of the call that awaits its response. A frame that loads again receives it again. */
  #pending;

  constructor(host, frame, kind, source) {
    this.source = source;
    this.#host = host;
    this.#frame = frame;
    this.#kind = kind;
  }

  /** Loads the app from the directory `appUrl`, and resolves to this player once its run has opened. */
  async open(appUrl, signal, fail) {
    const options = optionsOf(this.#host, this.#kind, this.source);
    this.#signal = signal;
    const url = new URL("frame.html", appUrl);
    if (url.origin === origin) {
      this.#iframe.appModule = sharedModule(appUrl);
      this.#iframe.appModule.catch(fail);
    }
    this.#iframe.src = url;
    this.refresh();
    this.#frame.append(this.#iframe);
    this.#info = await new Promise((resolve, reject) => {
      // A frame loads again if its element is moved in the document.
      this.#iframe.onload = () => this.#connect(url, options, resolve, fail);
      signal.addEventListener("abort", () => {
        this.#disconnect();
        this.#iframe.remove();
        this.#pending?.reject(signal.reason);
        reject(signal.reason);
      });
    });
    return this;
  }

  #connect(url, options, onReady, fail) {
    this.#disconnect();
    const { port1, port2 } = new MessageChannel();
    this.#port = port1;
    this.#timer = setTimeout(
      () => fail(new Error(`${url} did not start. The site must serve it and allow it in a frame.`)),
      CONNECT_TIMEOUT_MS,
    );
    port1.onmessage = ({ data: { type, detail } }) => {
      if (type === "connected") clearTimeout(this.#timer);
      else if (type === "ready") this.#onReady(detail, onReady);
      else if (type === "error") fail(new Error(detail.message));
      else if (type === "response") this.#pending.resolve(detail);
      else if (type === "leave") this.#releaseFocus();
      else if (type === "playback") this.#onPlayback(detail);
      else this.#emit(type, detail);
    };
    this.#iframe.contentWindow.postMessage({ type: "quorum-scope:open", options }, url.origin, [port2]);
    this.refresh();
  }

  #onReady(detail, resolve) {
    this.#iframe.inert = false;
    this.#sendPending();
    resolve(detail);
  }

  #sendPending() {
    if (this.#pending && !this.#iframe.inert) this.#port.postMessage({ type: "call", method: this.#pending.method });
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

  #onPlayback({ isPlaying, at }) {
    const before = this.state;
    this.state = isPlaying ? "playing" : "paused";
    this.time = at;
    if (this.#info && this.state !== before) this.#emit(isPlaying ? "play" : "pause", { at });
  }

  #emit(type, detail) {
    this.#host.dispatchEvent(new CustomEvent(`qs-${type}`, { detail, bubbles: true, composed: true }));
  }

  begin() {
    this.#emit("ready", this.#info);
  }

  setVisible(visible) {
    this.#visible = visible;
    this.refresh();
  }

  refresh() {
    this.#iframe.title = this.#host.label ?? `Quorumscope ${this.#kind}`;
    this.#port?.postMessage({ type: "display", theme: this.#frame.style.colorScheme, visible: this.#visible });
  }

  /** Queues a method call after all earlier ones. */
  call(method) {
    checkMethod(method, this.#kind);
    const result = this.#queue.then(() => this.#execute(method));
    this.#queue = result.catch(() => {});
    return result;
  }

  async #execute(method) {
    this.#signal.throwIfAborted();
    if (method === "reset") {
      this.#disconnect();
      // Inserting the frame again reloads it, without an entry in the page's history.
      this.#frame.append(this.#iframe);
    }
    const cluster = await new Promise((resolve, reject) => {
      this.#pending = { method, resolve, reject };
      this.#sendPending();
    });
    this.#pending = undefined;
    return method === "cluster" ? cluster : undefined;
  }
}
