// Runs a Raft node in a browser tab. `tab-join.d.ts` in the npm package documents the API.
//
// The node's worker is terminated when the page is frozen or left, so a suspended tab is a crashed node.

/** The user-facing message for each exit reason. */
const ENDINGS = {
  "no-invitation": "This link is no whole invitation, so scan the code again or copy all of the link.",
  "no-storage": "This browser cannot store the node's log, so allow site data, free some space, or use another browser.",
  "other-tab": "This node runs in another tab, so use that tab, or close it and load this page again.",
  "taken-over": "Another tab has taken over this node, so use that tab.",
  "not-running": "The node cannot run, so check your network, switch WebAssembly on, and load this page again.",
};
const UNKNOWN = "The node stopped before an answer came. A write may still take effect.";
const STOPPED = "The node does not run.";
/** After these errors, a tab does not rejoin automatically. */
const FINAL = ["left", "removed"];
/** `join` rejects on these errors. Others may be transient. */
const HOPELESS = [...Object.keys(ENDINGS), ...FINAL, "expired", "no-room", "other-version", "full", "class-full"];
/** A node restarts after a storage failure, at most this often. This recovers from cleared site data. */
const RETRY_EVERY_MS = 30_000;

const failure = ([code, message]) => Object.assign(new Error(message), { code });

/** A Raft node in this tab. Dispatches `change` whenever `state` is updated. */
export class Tab extends EventTarget {
  state = { node: null, role: "joining", problem: null, runs: false };
  #options;
  #worker;
  #open = new Map();
  #asked = 0;
  #retried = -Infinity;
  #listening = new AbortController();

  constructor(invitation, { store = "" } = {}) {
    super();
    this.#options = { link: String(invitation).trim(), store };
    const on = (target, names, action) => names.forEach((name) => target.addEventListener(name, action, { signal: this.#listening.signal }));
    on(window, ["pagehide"], () => this.#stop());
    on(document, ["freeze"], () => this.#stop());
    on(window, ["pageshow"], () => this.#resume());
    on(document, ["resume", "visibilitychange"], () => this.#resume());
    this.#resume();
  }

  get = (key) => this.#execute("get", key, "");
  set = (key, value) => this.#execute("set", key, value);
  delete = (key) => this.#execute("delete", key, "");
  setName = (name) => this.#ask(0, "name", name);
  predict = (choice) => this.#ask(0, "predict", choice);
  leave = () => this.#ask(0, "leave");

  /** Stops the node like a crash. Stored data is kept. */
  close() {
    this.#listening.abort();
    this.#stop();
  }

  /** Starts the worker. In class mode, a hidden tab stops it. */
  #resume() {
    if (document.hidden && this.state.isClass) return this.#stop();
    if (this.#worker || FINAL.includes(this.state.problem?.[0])) return;
    const worker = new Worker(new URL("./tab-worker.js", import.meta.url), { type: "module" });
    worker.onmessage = ({ data }) => this.#worker === worker && this.#take(data);
    worker.onerror = () => this.#worker === worker && this.#take({ ended: "not-running" });
    worker.postMessage(this.#options);
    this.#worker = worker;
  }

  #stop(changes = {}) {
    this.#worker?.terminate();
    this.#worker = undefined;
    this.#open.forEach(({ reject }) => reject(failure(["unknown", UNKNOWN])));
    this.#open.clear();
    this.#show({ ...this.state, ...changes, runs: false });
  }

  #take({ state, outcomes, ended, frame }) {
    if (ended) {
      const retries = ended === "no-storage" && this.state.runs && performance.now() - this.#retried > RETRY_EVERY_MS;
      this.#stop({ frame, problem: retries ? null : [ended, ENDINGS[ended]] });
      if (retries) (this.#retried = performance.now()), this.#resume();
      return;
    }
    this.#show({ ...state, runs: true });
    for (const [number, value, ...problem] of outcomes) {
      const { resolve, reject } = this.#open.get(number) ?? {};
      this.#open.delete(number);
      problem[0] ? reject?.(failure(problem)) : resolve?.(value);
    }
    if (document.hidden && state.isClass) this.#stop();
  }

  #show(state) {
    this.state = state;
    this.dispatchEvent(new Event("change"));
  }

  #ask(number, what, key = "", value = "") {
    this.#worker?.postMessage({ ask: [number, what, String(key), String(value)] });
  }

  #execute(what, key, value) {
    if (!this.#worker) return Promise.reject(failure(["no-node", STOPPED]));
    if (typeof key !== "string" || typeof value !== "string") return Promise.reject(new TypeError("A key and a value are strings."));
    this.#ask(++this.#asked, what, key, value);
    return new Promise((resolve, reject) => this.#open.set(this.#asked, { resolve, reject }));
  }
}

/** Resolves to a node once it is a member of the invitation's cluster. */
export function join(invitation, { signal, ...options } = {}) {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const [tab, waiting] = [new Tab(invitation, options), new AbortController()];
    const giveUp = (error) => (waiting.abort(), tab.close(), reject(error));
    const look = () => {
      const { role, problem, runs } = tab.state;
      if (HOPELESS.includes(problem?.[0])) giveUp(failure(problem));
      else if (runs && role !== "joining") waiting.abort(), resolve(tab);
    };
    tab.addEventListener("change", look, { signal: waiting.signal });
    signal?.addEventListener("abort", () => giveUp(signal.reason), { signal: waiting.signal });
  });
}
