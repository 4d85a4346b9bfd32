// Runs one incarnation of a node. Each turn handles input, persists one frame, and only then sends.
//
// The page sends `{ link, store }` once, and then `{ ask }`. The worker sends `{ state, outcomes }` after each turn, and
// `{ ended, frame }` on exit.
import init, { Tab, roomOf } from "./quorumscope_tab.js";
import { isTaken, openDisk } from "./tab-disk.js";

/** A running tab responds to a probe within this time. A frozen one does not. */
const ANSWER_MS = 300;
/** Idle timeout. The relay answers a ping every 5 s. */
const SILENT_MS = 15_000;
/** The minimum and maximum reconnect backoff. */
const PAUSES_MS = [200, 3_000];
/** Outgoing frames are dropped while the socket buffers this much. */
const MAX_BUFFERED_BYTES = 8 << 20;
/** The first write may lose the race for its key to an unresponsive tab. */
const START_TRIES = 50;

let tab;
let socket;
let wake = () => {};
/** The key of the last stored frame. No message sent so far depends on a later one. */
let stored = 0;
const early = [];

function connect(url, pause = PAUSES_MS[0]) {
  const own = Object.assign(new WebSocket(url), { binaryType: "arraybuffer" });
  const began = performance.now();
  let silence;
  // A dead socket may never fire `close`.
  const end = () => {
    clearTimeout(silence);
    own.onmessage = own.onclose = null;
    own.close();
    tab.receive(undefined);
    wake();
    if (performance.now() - began > PAUSES_MS[1]) pause = PAUSES_MS[0];
    setTimeout(connect, pause * (0.5 + Math.random() / 2), url, Math.min(2 * pause, PAUSES_MS[1]));
  };
  const expect = () => (clearTimeout(silence), (silence = setTimeout(end, SILENT_MS)));
  own.onmessage = ({ data }) => (expect(), tab.receive(new Uint8Array(data)), wake());
  own.onclose = end;
  expect();
  socket = own;
}

/** Resolves to whether another tab is using this store. */
function isRunning(channel) {
  return new Promise((resolve) => {
    channel.onmessage = ({ data }) => data === "here" && resolve(true);
    channel.postMessage("who");
    setTimeout(resolve, ANSWER_MS, false);
  });
}

/** Acquires the store. Resolves to `false` if another tab is using it. */
async function start(link, disk, channel) {
  if ((await disk.read())[0].length > 0 && (await isRunning(channel))) return false;
  for (let tries = 0; tries < START_TRIES; tries++) {
    const [keys, frames] = await disk.read();
    const next = new Tab(link, new Float64Array(keys), frames, crypto.getRandomValues(new Uint8Array(32)), performance.now());
    try {
      await disk.add(next.startFrame());
    } catch (error) {
      next.free();
      if (isTaken(error)) continue;
      throw error;
    }
    tab = next;
    channel.onmessage = ({ data }) => data === "who" && channel.postMessage("here");
    return true;
  }
  return false;
}

async function turns(disk) {
  for (;;) {
    postMessage({ state: tab.screen(), outcomes: [] });
    await new Promise((resolve) => {
      const wait = tab.nextTurn() - performance.now();
      if (wait <= 0) return resolve();
      const timer = setTimeout(resolve, Math.ceil(wait));
      wake = () => (clearTimeout(timer), resolve());
    });
    // A turn sends only on the connection that was current when it began.
    const [own, frame] = [socket, tab.beginTurn(performance.now())];
    if (frame) await disk.add(frame);
    stored = frame?.[0] ?? stored;
    const [frames, outcomes] = tab.endTurn();
    for (const bytes of frames) {
      if (own.readyState === WebSocket.OPEN && own.bufferedAmount < MAX_BUFFERED_BYTES) own.send(bytes);
    }
    if (outcomes.length > 0) postMessage({ state: tab.screen(), outcomes });
  }
}

/** Runs the node. Resolves to its exit reason. */
async function run({ link, store }) {
  await init();
  const room = roomOf(link);
  if (!room || !/^https?:\/\//.test(link)) return "no-invitation";
  const name = `quorumscope-${room}${store ? `-${store}` : ""}`;
  try {
    const disk = await openDisk(name);
    if (!(await start(link, disk, new BroadcastChannel(name)))) return "other-tab";
    early.splice(0).forEach((ask) => tab.ask(...ask));
    connect(new URL("/tab", link).href.replace(/^http/, "ws"));
    await turns(disk);
  } catch (error) {
    if (error instanceof WebAssembly.RuntimeError) throw error;
    return isTaken(error) ? "taken-over" : "no-storage";
  }
}

onmessage = async ({ data }) => {
  if (data.ask) return tab ? (tab.ask(...data.ask), wake()) : early.push(data.ask);
  postMessage({ ended: await run(data).catch(() => "not-running"), frame: stored });
  close();
};
