// A first visit to the page, without a browser. The code that it runs becomes the first part.
// Time is simulated, so each build of the same source gives the same parts.
import { Window } from "happy-dom";

const FRAME_MS = 100;
const MOUSE = { pointerType: "mouse", isPrimary: true };
const HOVER = ["pointerover", "pointermove"];
const CLICK = [...HOVER, "pointerdown", "mousedown", "pointerup", "click", "pointerleave"];
const define = (object, name, value) => Object.defineProperty(object, name, { value, configurable: true });

/** Messages and timers without a delay. */
const tasks = [];

/** Runs all tasks, and the microtasks between them. */
async function turn() {
  for (;;) {
    await new Promise(resolve => setImmediate(resolve));
    if (tasks.length === 0) return;
    tasks.shift()();
  }
}

/** One end of the channel between the page and its worker. */
class Port {
  postMessage(data) { tasks.push(() => this.peer.onmessage({ data })); }
}

/** A window, with the callbacks that are `due` at the next frame and those that wait to be `resized`. */
function newWindow({ width, height, matches, isSlow }) {
  const window = new Window({ url: "http://localhost/", width, height });
  window.matchMedia = () => ({ matches, addEventListener() {} });
  window.document.documentElement.dataset.theme = matches ? "dark" : "light";
  window.document.body.innerHTML = "<main></main>";
  // Unlike a browser, happy-dom 21 fires this event after `history.replaceState`.
  window.addEventListener("hashchange", event => event.stopImmediatePropagation());
  const [due, resized] = [[], []];
  window.requestAnimationFrame = callback => due.push(callback);
  window.setTimeout = (callback, delay) => (delay ? due : tasks).push(callback);
  // On a slow device Yew interrupts its work, and messages pile up.
  let clock = 0;
  define(window, "Date", { now: () => (clock += isSlow ? FRAME_MS : 0) });
  window.ResizeObserver = class {
    constructor(callback) { resized.push(callback); }
    observe() {}
    disconnect() {}
  };
  for (const { prototype } of [window.Element, window.HTMLElement]) {
    define(prototype, "clientWidth", width);
    define(prototype, "clientHeight", height);
    define(prototype, "getBoundingClientRect", () => new window.DOMRect(0, 0, width, height));
  }
  return { window, due, resized };
}

/** A page and its worker. `instantiate(scope)` returns the glue and the exports of a module with this global object. */
async function open(instantiate, device) {
  const { window, due, resized } = newWindow(device);
  const { document } = window;
  const [near, far] = [new Port(), new Port()];
  [near.peer, far.peer] = [far, near];
  const page = instantiate(Object.assign(window, { Window }));
  const worker = instantiate(Object.assign(far, { DedicatedWorkerGlobalScope: Port }));
  page.start(near);
  await turn();
  worker.start();
  await turn();
  resized.forEach(callback => callback());

  let now = 0;
  const wait = async frames => {
    for (let frame = 0; frame < frames; frame++) {
      await turn();
      now += FRAME_MS;
      due.splice(0).forEach(callback => callback(now));
    }
    await turn();
  };
  const fire = (target, Kind, type, more) => target.dispatchEvent(new Kind(type, { bubbles: true, ...more }));
  const click = async (name, clientX = 0) => {
    const target = document.querySelector(`[data-testid="${name}"]`);
    if (!target) throw new Error(`the page has no "${name}": update xtask/split/visit-page.mjs`);
    target.focus();
    for (const type of CLICK) fire(target, window.PointerEvent, type, { ...MOUSE, buttons: 1, detail: 1, clientX });
    await wait(2);
  };
  const press = async (...keys) => {
    for (const key of keys) {
      fire(document.body, window.KeyboardEvent, "keydown", { key });
      await wait(2);
    }
  };
  const point = async () => {
    for (const target of document.querySelectorAll("[data-word], [data-testid]")) {
      for (const type of HOVER) fire(target, window.PointerEvent, type, MOUSE);
      if (target.matches("[data-word]")) await wait(1);
    }
  };
  const leader = () => document.querySelector('[data-node][data-role="leader"][data-status="up"]')?.dataset.node;
  const isPlaying = () => document.querySelector(".playing") !== null;
  await wait(2);
  return { wait, click, press, point, leader, isPlaying, instances: [page.exports, worker.exports] };
}

/** Plays until there is a leader, and a little longer. */
async function elect(page) {
  for (let frames = 0; !page.leader(); frames++) {
    if (frames > 1_000) throw new Error("the page elects no leader: update xtask/split/visit-page.mjs");
    // A lesson pauses at its answer.
    await (page.isPlaying() ? page.wait(1) : page.click("play"));
  }
  await page.wait(40);
  await page.click("play");
}

/** Answers the first question, writes a value, crashes and restarts the leader, and splits the network. */
async function learn(page) {
  await page.point();
  await page.click("choice-0");
  await elect(page);
  await page.click("propose-set");
  await page.press("+");
  await elect(page);
  await page.click(`node-${page.leader()}`);
  await page.click("crash");
  await page.press("+");
  await elect(page);
  await page.click("restart");
  await elect(page);
  await page.press("Tab", "ArrowRight", "ArrowLeft", "1", "2", "3", "Escape", "-", "d", "?", "Escape");
  await page.press("v", "v", "v", "v", "x", "1", "Enter");
  await elect(page);
  await page.press("h");
  await page.click("timeline", 100);
  await page.click("turn");
}

/** Crashes a node before anything else, and jumps to the end. */
async function hurry(page) {
  await page.click("node-n1");
  await page.click("crash");
  await page.press("End");
  await page.click("scenario");
}

/** Crashes a node at many moments of the election, and takes it back each time. */
async function meddle(page) {
  for (let round = 0; round < 20; round++) {
    await page.press(" ", " ", "ArrowRight", `${(round % 5) + 1}`, "k");
    await page.click("undo");
  }
}

export default async function (instantiate) {
  // `matches` answers every media query: no hover, reduced motion, a narrow screen.
  const wide = { width: 1440, height: 900, matches: false };
  const phone = { width: 390, height: 844, matches: true, isSlow: true };
  const instances = [];
  for (const [visitor, device] of [[learn, wide], [learn, phone], [hurry, wide], [hurry, phone], [meddle, wide]]) {
    const page = await open(instantiate, device);
    await visitor(page);
    instances.push(...page.instances);
  }
  return instances;
}
