// Runs a Raft or PBFT node in a browser tab. `join.d.ts` in the npm package documents the API.
//
// The node's worker is terminated when the page is frozen or left, so a suspended tab is a crashed node.

/** @import { Attack } from "../../../wasm/package/src/join" */
/** @import { ExitReason, Operation, PageMessage, Problem, State, WorkerMessage, WorkerOptions } from "../../tab" */

/**
 * The user-facing message for each exit reason.
 *
 * @type {Record<ExitReason, string>}
 */
const EXIT_MESSAGES = {
  "no-invitation": "The invitation link is incomplete. Scan the code again, or copy the whole link.",
  "no-storage": "This browser cannot store the node's log. Allow site data, free some space, or use another browser.",
  "other-tab": "This node is running in another tab. Use that tab, or close it and reload this page.",
  "taken-over": "Another tab has taken over this node. Use that tab.",
  "not-running": "The node failed to start. Check your network, enable WebAssembly, and reload this page.",
};
const UNKNOWN = "The node stopped before a response arrived. A write may still take effect.";
const STOPPED = "The node is not running.";
/**
 * After these errors, a tab does not rejoin automatically.
 *
 * @type {(string | undefined)[]}
 */
const FINAL = ["left", "removed"];
/** `join` rejects on these errors. Others may be transient. */
const FATAL = [
  ...Object.keys(EXIT_MESSAGES),
  ...FINAL,
  "expired",
  "no-room",
  "other-version",
  "other-protocol",
  "full",
  "class-full",
];
/** A node restarts after a storage failure, at most this often. This recovers from cleared site data. */
const RETRY_INTERVAL_MS = 30_000;

/** @type {Attack[]} */
const ATTACKS = ["silent", "equivocate", "forge", "false-reply", "collude"];

/**
 * Whether an invitation is to a PBFT cluster.
 *
 * @param {string} link
 */
export const isPbft = (link) => /^[^#]*[?&]pbft\b/.test(link);

/** @param {Problem} problem */
const failure = ([code, message]) => Object.assign(new Error(message), { code });

/** A node in this tab. Dispatches `change` whenever `state` is updated. */
export class Tab extends EventTarget {
  /** @type {State} */
  state = { node: null, role: "joining", problem: null, runs: false };
  /** With the option `draws`: the SVG of the cluster, of the cluster after this node has stopped, and of the log. */
  pictures = ["", "", ""];
  /** @type {WorkerOptions} */
  #options;
  /** @type {Worker | undefined} */
  #worker;
  /** @type {Map<number, { resolve: (value: string | null) => void, reject: (error: Error) => void }>} */
  #pending = new Map();
  #lastRequestId = 0;
  #retriedAt = -Infinity;
  #listening = new AbortController();

  /**
   * @param {string | URL} invitation
   * @param {{ store?: string, draws?: boolean }} [options]
   */
  constructor(invitation, { store = "", draws = false } = {}) {
    super();
    this.#options = { link: String(invitation).trim(), store, draws };
    /** @type {(target: EventTarget, names: string[], action: () => void) => void} */
    const on = (target, names, action) => {
      for (const name of names) target.addEventListener(name, action, { signal: this.#listening.signal });
    };
    on(window, ["pagehide"], () => this.#stop());
    on(document, ["freeze"], () => this.#stop());
    on(window, ["pageshow"], () => this.#resume());
    on(document, ["resume", "visibilitychange"], () => this.#resume());
    this.#resume();
  }

  /** @param {string} key */
  get = (key) => this.#execute("get", key, "");
  /** @type {(key: string, value: string) => Promise<string | null>} */
  set = (key, value) => this.#execute("set", key, value);
  /** @param {string} key */
  delete = (key) => this.#execute("delete", key, "");
  /** @param {string} name */
  setName = (name) => this.#send(0, "name", name);
  /** @param {number} choice */
  predict = (choice) => this.#send(0, "predict", choice);
  leave = () => this.#send(0, "leave");

  /** @param {Attack | null} name */
  async attack(name, value = "Mallory") {
    if (name !== null && !ATTACKS.includes(name))
      throw new TypeError(`An attack must be null or one of ${ATTACKS.join(", ")}.`);
    await this.#execute("attack", name ?? "", value);
  }

  /** Stops the node like a crash. Stored data is kept. */
  close() {
    this.#listening.abort();
    this.#stop();
  }

  /** Starts the worker. In class mode, a hidden tab stops it. */
  #resume() {
    if (document.hidden && this.state.isClass) return this.#stop();
    if (this.#worker || FINAL.includes(this.state.problem?.[0])) return;
    const worker = isPbft(this.#options.link)
      ? new Worker(new URL("./worker-pbft.js", import.meta.url), { type: "module" })
      : new Worker(new URL("./worker-raft.js", import.meta.url), { type: "module" });
    /** @param {MessageEvent<WorkerMessage>} event */
    worker.onmessage = ({ data }) => this.#worker === worker && this.#onMessage(data);
    worker.onerror = () => this.#worker === worker && this.#onMessage({ ended: "not-running" });
    worker.postMessage(this.#options);
    this.#worker = worker;
  }

  /** @param {{ frame?: number, problem?: Problem | null }} [changes] */
  #stop(changes = {}) {
    this.#worker?.terminate();
    this.#worker = undefined;
    for (const { reject } of this.#pending.values()) reject(failure(["unknown", UNKNOWN]));
    this.#pending.clear();
    this.#setState(/** @type {State} */ ({ ...this.state, ...changes, runs: false }));
  }

  /** @param {WorkerMessage} message */
  #onMessage({ state, outcomes, pictures, ended, frame }) {
    if (ended) {
      const retries =
        ended === "no-storage" && this.state.runs && performance.now() - this.#retriedAt > RETRY_INTERVAL_MS;
      this.#stop({ frame, problem: retries ? null : [ended, EXIT_MESSAGES[ended]] });
      if (retries) {
        this.#retriedAt = performance.now();
        this.#resume();
      }
      return;
    }
    this.pictures = this.pictures.map((old, index) => pictures[index] ?? old);
    this.#setState({ ...state, runs: true });
    for (const [id, value, ...problem] of outcomes) {
      const { resolve, reject } = this.#pending.get(id) ?? {};
      this.#pending.delete(id);
      if (problem[0]) reject?.(failure(/** @type {Problem} */ (problem)));
      else resolve?.(value);
    }
    if (document.hidden && state.isClass) this.#stop();
  }

  /** @param {State} state */
  #setState(state) {
    this.state = state;
    this.dispatchEvent(new Event("change"));
  }

  /**
   * @param {number} id
   * @param {Operation} operation
   * @param {string | number} key
   */
  #send(id, operation, key = "", value = "") {
    this.#worker?.postMessage(
      /** @satisfies {PageMessage} */ ({ request: [id, operation, String(key), String(value)] }),
    );
  }

  /**
   * @param {Operation} operation
   * @param {string} key
   * @param {string} value
   * @returns {Promise<string | null>}
   */
  #execute(operation, key, value) {
    if (!this.#worker) return Promise.reject(failure(["no-node", STOPPED]));
    if (typeof key !== "string" || typeof value !== "string")
      return Promise.reject(new TypeError("Keys and values must be strings."));
    this.#send(++this.#lastRequestId, operation, key, value);
    return new Promise((resolve, reject) => this.#pending.set(this.#lastRequestId, { resolve, reject }));
  }
}

/**
 * Resolves to a node once it is a member of the invitation's cluster.
 *
 * @param {string | URL} invitation
 * @param {{ store?: string, signal?: AbortSignal }} [options]
 * @returns {Promise<Tab>}
 */
export function join(invitation, { signal, ...options } = {}) {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const tab = new Tab(invitation, options);
    const waiting = new AbortController();
    /** @param {unknown} error */
    const giveUp = (error) => {
      waiting.abort();
      tab.close();
      reject(error);
    };
    const onChange = () => {
      const { role, problem, runs } = tab.state;
      if (FATAL.includes(problem?.[0])) giveUp(failure(/** @type {Problem} */ (problem)));
      else if (runs && role !== "joining") {
        waiting.abort();
        resolve(tab);
      }
    };
    tab.addEventListener("change", onChange, { signal: waiting.signal });
    signal?.addEventListener("abort", () => giveUp(signal.reason), { signal: waiting.signal });
  });
}
