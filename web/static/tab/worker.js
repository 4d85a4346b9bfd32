// Runs one incarnation of a node. Each turn handles input, persists one frame, and only then sends.
//
// The page sends `{ link, store, draws }` once, and then `{ request }`. The worker sends `{ state, outcomes, pictures }`
// after each turn, and `{ ended, frame }` on exit.
import { isKeyConflict, openDisk } from "./disk.js";

/** @import { ExitReason, NodeRequest, Outcome, PageMessage } from "../../tab" */
/** @import { StorageFrame, TurnMessage, WorkerOptions } from "../../tab" */
/** @import { Disk } from "./disk.js" */
/** @typedef {typeof import("./quorumscope_tab.js") | typeof import("./quorumscope_tab_pbft.js")} Bindings */

/** A running tab responds to a probe within this time. A frozen one does not. */
const PROBE_TIMEOUT_MS = 300;
/** Idle timeout. The relay answers a ping every 5 s. */
const IDLE_TIMEOUT_MS = 15_000;
/** The minimum and maximum reconnect backoff. */
const BACKOFF_MS = [200, 3_000];
/** Outgoing frames are dropped while the socket buffers this much. */
const MAX_BUFFERED_BYTES = 8 << 20;
/** The first write may lose the race for its key to an unresponsive tab. */
const MAX_START_ATTEMPTS = 50;

/**
 * The bindings of the protocol's wasm module.
 *
 * @type {Bindings}
 */
let wasm;
/**
 * Unset until `start` has acquired the store.
 *
 * @type {InstanceType<Bindings["Tab"]>}
 */
let tab;
/** @type {WebSocket} */
let socket;
let wake = () => {};
/** The key of the last stored frame. No message sent so far depends on a later one. */
let stored = 0;
/**
 * Requests that arrived before the node started.
 *
 * @type {NodeRequest[]}
 */
const queued = [];

/** @param {string} url */
function connect(url, backoff = BACKOFF_MS[0]) {
  const connection = Object.assign(new WebSocket(url), { binaryType: "arraybuffer" });
  const startedAt = performance.now();
  /** @type {number | undefined} */
  let idleTimer;
  // A dead socket may never fire `close`.
  const end = () => {
    clearTimeout(idleTimer);
    connection.onmessage = connection.onclose = null;
    connection.close();
    tab.receive(undefined);
    wake();
    if (performance.now() - startedAt > BACKOFF_MS[1]) backoff = BACKOFF_MS[0];
    setTimeout(connect, backoff * (0.5 + Math.random() / 2), url, Math.min(2 * backoff, BACKOFF_MS[1]));
  };
  const resetIdleTimer = () => {
    clearTimeout(idleTimer);
    idleTimer = setTimeout(end, IDLE_TIMEOUT_MS);
  };
  /** @param {MessageEvent<ArrayBuffer>} event */
  connection.onmessage = ({ data }) => {
    resetIdleTimer();
    tab.receive(new Uint8Array(data));
    wake();
  };
  connection.onclose = end;
  resetIdleTimer();
  socket = connection;
}

/**
 * Resolves to whether another tab is using this store.
 *
 * @param {BroadcastChannel} channel
 * @returns {Promise<boolean>}
 */
function isRunning(channel) {
  return new Promise((resolve) => {
    channel.onmessage = ({ data }) => data === "here" && resolve(true);
    channel.postMessage("who");
    setTimeout(resolve, PROBE_TIMEOUT_MS, false);
  });
}

/**
 * Acquires the store. Resolves to `false` if another tab is using it.
 *
 * @param {string} link
 * @param {Disk} disk
 * @param {BroadcastChannel} channel
 */
async function start(link, disk, channel) {
  if ((await disk.read())[0].length > 0 && (await isRunning(channel))) return false;
  for (let attempt = 0; attempt < MAX_START_ATTEMPTS; attempt++) {
    const [keys, frames] = await disk.read();
    const next = new wasm.Tab(
      link,
      new Float64Array(keys),
      frames,
      crypto.getRandomValues(new Uint8Array(32)),
      performance.now(),
    );
    try {
      await disk.add(next.startFrame());
    } catch (error) {
      next.free();
      if (isKeyConflict(error)) continue;
      throw error;
    }
    tab = next;
    channel.onmessage = ({ data }) => data === "who" && channel.postMessage("here");
    return true;
  }
  return false;
}

/**
 * @param {Disk} disk
 * @param {boolean} draws
 * @returns {Promise<never>}
 */
async function eventLoop(disk, draws) {
  /** @param {Outcome[]} outcomes */
  const report = (outcomes) =>
    postMessage(
      /** @satisfies {TurnMessage} */ ({ state: tab.screen(), outcomes, pictures: draws ? tab.pictures() : [] }),
    );
  for (;;) {
    report([]);
    await new Promise((resolve) => {
      const wait = tab.nextTurn() - performance.now();
      if (wait <= 0) return resolve(undefined);
      const timer = setTimeout(resolve, Math.ceil(wait));
      wake = () => {
        clearTimeout(timer);
        resolve(undefined);
      };
    });
    // A turn sends only on the connection that was current when it began.
    const connection = socket;
    /** @type {StorageFrame | null} */
    const frame = tab.beginTurn(performance.now());
    if (frame) await disk.add(frame);
    stored = frame?.[0] ?? stored;
    /** @type {[Uint8Array<ArrayBuffer>[], Outcome[]]} */
    const [frames, outcomes] = tab.endTurn();
    for (const bytes of frames) {
      if (connection.readyState === WebSocket.OPEN && connection.bufferedAmount < MAX_BUFFERED_BYTES)
        connection.send(bytes);
    }
    if (outcomes.length > 0) report(outcomes);
  }
}

/**
 * Runs the node. Resolves to its exit reason.
 *
 * @param {WorkerOptions} options
 * @returns {Promise<ExitReason | undefined>}
 */
async function run({ link, store, draws }) {
  await wasm.default();
  const room = wasm.roomOf(link);
  if (!room || !/^https?:\/\//.test(link)) return "no-invitation";
  const name = `quorumscope-${room}${store ? `-${store}` : ""}`;
  try {
    const disk = await openDisk(name);
    if (!(await start(link, disk, new BroadcastChannel(name)))) return "other-tab";
    for (const request of queued.splice(0)) tab.ask(...request);
    connect(new URL("tab", link).href.replace(/^http/, "ws"));
    await eventLoop(disk, draws);
  } catch (error) {
    if (error instanceof WebAssembly.RuntimeError) throw error;
    return isKeyConflict(error) ? "taken-over" : "no-storage";
  }
}

/** @param {NodeRequest} request */
function submit(request) {
  if (!tab) return void queued.push(request);
  tab.ask(...request);
  wake();
}

/**
 * Handles the page's messages with these wasm bindings.
 *
 * @param {Bindings} bindings
 */
export function serve(bindings) {
  wasm = bindings;
  /** @param {MessageEvent<PageMessage>} event */
  self.onmessage = async ({ data }) => {
    if (data.request) return submit(data.request);
    postMessage({ ended: await run(data).catch(() => "not-running"), frame: stored });
    close();
  };
}
