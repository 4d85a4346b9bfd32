// Runs the app in the frame of a `<quorum-scope>` element. ../app-player.js is the other end of the message channel,
// and web/src/embed/app.rs calls `Host`.
//
// Any site may be the parent. It sends only data, and learns only about the run that it has requested.

/** @import { Cluster } from "../api.js" */
import { compileApp, startApp } from "./laboratory/start.js";

/** @typedef {Record<string, unknown>} Options The options that `web/src/embed/app.rs` reads. */
/** @typedef {{ type: "quorum-scope:open", options: Options }} OpenMessage */
/** @typedef {{ type: "call", method: string }} CallMessage */
/** @typedef {{ type: "display", theme: string, visible: boolean }} DisplayMessage */

/** The shell's commands that make no sense without its header. */
const DISABLED_COMMANDS = ["share", "help", "theme", "lecture", "blank"];

/** Escape closes these first. If none is shown, it returns the keyboard to the embedding page. */
const CLOSABLE =
  "dialog[open], :popover-open, .tip, .action-menu, .app:not(.challenges) .choosing, .learning .side-panel";

/** @param {string} name */
const send = (name, value = "") =>
  document.dispatchEvent(new CustomEvent("shell-command", { detail: { name, value } }));

class Host {
  isHidden = false;
  #options;
  #port;

  /**
   * @param {Options} options
   * @param {MessagePort} port
   */
  constructor(options, port) {
    this.#options = options;
    this.#port = port;
    /** @param {MessageEvent<CallMessage | DisplayMessage>} event */
    port.onmessage = ({ data }) => (data.type === "call" ? send("host-call", data.method) : this.#display(data));
    addEventListener("keydown", (event) => this.#onKey(event), { capture: true });
  }

  /** @param {KeyboardEvent} event */
  #onKey(event) {
    if (event.key !== "Escape" || document.querySelector(CLOSABLE)) return;
    event.stopPropagation();
    this.#post("leave");
  }

  /** @param {DisplayMessage} message */
  #display({ theme, visible }) {
    document.documentElement.dataset.theme = theme;
    this.isHidden = !visible;
    // The app resumes its animation frames after any command.
    send("host-display");
  }

  /**
   * @param {"ready" | "error" | "playback" | "response" | "answer" | "solved" | "leave"} type
   * @param {object} [detail]
   */
  #post(type, detail) {
    this.#port.postMessage({ type, detail });
  }

  /** @param {string} name */
  option(name) {
    return String(this.#options[name] ?? "");
  }

  /**
   * @param {string} name
   * @param {string} cluster A `Cluster` as JSON.
   */
  ready(name, cluster) {
    /** @type {Cluster} */
    const { protocol, nodes } = JSON.parse(cluster);
    this.#post("ready", { name, protocol, nodes: nodes.map(({ id }) => id) });
  }

  /** @param {string} message */
  fail(message) {
    this.#post("error", { message });
  }

  /**
   * @param {boolean} isPlaying
   * @param {number} at In milliseconds.
   */
  playback(isPlaying, at) {
    this.#post("playback", { isPlaying, at });
  }

  /** @param {string} cluster A `Cluster` as JSON. */
  respond(cluster) {
    this.#post("response", JSON.parse(cluster));
  }

  /**
   * @param {string} name
   * @param {number} page
   * @param {number} pages
   * @param {number} choice
   * @param {boolean} correct
   */
  answered(name, page, pages, choice, correct) {
    this.#post("answer", { name, page, pages, choice, correct });
  }

  /**
   * @param {string} name
   * @param {number} moves
   * @param {string} link
   */
  solved(name, moves, link) {
    this.#post("solved", { name, moves, link });
  }
}

/** @param {MessageEvent<OpenMessage | null>} event */
async function onMessage({ source, data, ports: [port] }) {
  if (source !== parent || data?.type !== "quorum-scope:open" || !port) return;
  removeEventListener("message", onMessage);
  const host = new Host(data.options, port);
  port.postMessage({ type: "connected" });
  try {
    // `frameElement` is null under a parent of another origin, which therefore cannot supply code.
    const shared = /** @type {{ appModule?: Promise<WebAssembly.Module> } | null} */ (frameElement)?.appModule;
    await startApp(shared ?? compileApp(), host);
  } catch (error) {
    host.fail(/** @type {Error} */ (error).message);
  }
}

/** Scrolls only the panels of this document. The browser's own method would also scroll the embedding page. */
Element.prototype.scrollIntoView = function () {
  for (let panel = this.parentElement; panel; panel = panel.parentElement) {
    const style = getComputedStyle(panel);
    if (style.overflowY !== "auto") continue;
    const target = this.getBoundingClientRect();
    const bounds = panel.getBoundingClientRect();
    const overhang = target.bottom - bounds.bottom + (parseFloat(style.scrollPaddingBottom) || 0);
    panel.scrollTop += Math.min(target.top - bounds.top, Math.max(overhang, 0));
  }
};

// The app focuses a result when its run ends. The reader may be typing or reading elsewhere by then.
for (const { prototype } of [HTMLElement, SVGElement]) {
  const { focus } = prototype;
  prototype.focus = function (options) {
    if (document.hasFocus()) focus.call(this, { ...options, preventScroll: true });
    if (!options?.preventScroll) this.scrollIntoView();
  };
}

/** @param {WindowEventMap["shell-command"]} event */
function filterCommand(event) {
  if (DISABLED_COMMANDS.includes(event.detail.name)) event.stopPropagation();
}

addEventListener("shell-command", filterCommand, { capture: true });
addEventListener("message", onMessage);
