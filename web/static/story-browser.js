// The browser interface of story.html: files, the worker, a live story, commands and timers. It holds no user-facing text.
import { MAX_FILES, collect, forget, isTrace, keep, kept, named, replaced } from "./story-files.js";

const EXAMPLE = [1, 2, 3].map((member) => `hashicorp-raft-${member}.log`);
/** The pause between two requests for a live story. */
const POLL_MS = 1000;

let page, module, worker, ticker;
/** The files of the story that is shown. */
let shown = [];
/** Rises with each new source. A source whose turn has passed stops. */
let turn = 0;
/** Ends the read that the worker is busy with. */
let interrupt;

function startWorker() {
  worker?.terminate();
  worker = new Worker(new URL("story-worker.js", import.meta.url), { type: "module" });
  worker.onerror = () => (worker = undefined);
  worker.postMessage({ module });
}

/** Resolves to the story's JSON, or to nothing if another source interrupts. */
function read(files, onProgress) {
  if (!worker) startWorker();
  return new Promise((resolve, reject) => {
    const fail = (reason) => {
      worker.terminate();
      worker = undefined;
      reject(new Error(reason));
    };
    interrupt = () => (startWorker(), resolve());
    worker.onerror = (event) => fail(event.message ?? "story-worker.js");
    worker.onmessage = ({ data }) => {
      if (data.story) resolve(data.story);
      else if ("failed" in data) fail(data.failed);
      else onProgress?.(data.done);
    };
    worker.postMessage({ module, files });
  }).finally(() => (interrupt = undefined));
}

/** Stops the current source. Returns a function that tells whether the new one is still current. */
export function cancel() {
  const mine = ++turn;
  interrupt?.();
  interrupt = undefined;
  return () => mine === turn;
}

/** Shows the story of some files. `isKept` says that the browser holds a copy of them already. */
async function open(found, earlier = [], isKept = false) {
  const isCurrent = cancel();
  if (location.hash) history.replaceState(null, "", location.pathname);
  try {
    const given = await found;
    if (given.length > MAX_FILES) return page.too_many(MAX_FILES);
    const traces = await Promise.all(given.map(isTrace));
    if (!isCurrent()) return;
    const others = given.filter((_, index) => !traces[index]);
    if (others.length > 0) {
      const files = [...earlier.filter((old) => !others.some((file) => isSame(file, old))), ...others];
      const total = files.reduce((sum, { blob }) => sum + blob.size, 0);
      page.progress(0, total);
      const story = await read(files, (done) => page.progress(done, total));
      if (!isCurrent()) return;
      if (page.show(story, false, false)) {
        shown = files;
        const isShown = () => shown === files;
        Promise.resolve(isKept || keep(files, isShown)).then((holds) => isShown() && page.kept(holds));
      }
    }
    if (traces.includes(true)) page.trace(given[traces.indexOf(true)].name);
  } catch (error) {
    if (isCurrent()) page.unreadable(error.message);
  }
}

const isSame = (a, b) => a.name === b.name && a.blob.size === b.blob.size;

async function download(address) {
  const response = await fetch(address, { mode: "same-origin", cache: "no-store" });
  if (!response.ok) throw new Error(`${response.status} ${response.statusText}`);
  const name = address.split("/").at(-1);
  return { name, blob: await response.blob(), live: response.headers.get("x-story-live") === "1" };
}

/** Shows a file of this server, and asks again for as long as the server calls it live. */
async function follow(address) {
  const isCurrent = cancel();
  if (new URL(address, location.href).origin !== location.origin) return page.foreign();
  page.progress(0, 0);
  for (let [live, isUpdate] = [false, false]; isCurrent(); ) {
    try {
      const file = await download(address);
      const story = isCurrent() && (await read([file]));
      if (!isCurrent()) return;
      ({ live } = file);
      if (page.show(story, live, isUpdate)) [isUpdate, shown] = [true, [file]];
    } catch (error) {
      if (isCurrent()) page.unreachable(address, error.message, live);
    }
    if (!live) return;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

/** Opens the files of the last visit, or those that the laboratory has handed over. */
async function openKept() {
  const [isHanded, before] = [location.search === "?dropped", turn];
  if (isHanded) history.replaceState(null, "", location.pathname);
  const found = await kept();
  if (turn !== before) return;
  if (!found) return isHanded && page.not_handed();
  await open(found.files, [], found.isCopy);
  // Files without a story leave no button to forget them.
  if (shown.length === 0) await forget();
}

function onDrop(event) {
  event.preventDefault();
  const { files, items } = event.dataTransfer;
  if (files.length > 0) open(collect([...files], [...items].map((item) => item.webkitGetAsEntry())));
}

/** Connects the running page to the browser's events, and opens what the address asks for. */
export function connect(running, compiled) {
  [page, module] = [running, compiled];
  startWorker();
  const followHash = () => location.hash.length > 1 && follow(location.hash.slice(1));
  addEventListener("dragover", (event) => event.preventDefault());
  addEventListener("drop", onDrop);
  document.addEventListener("shell-command", ({ detail }) => page.command(detail.name, detail.value));
  addEventListener("hashchange", followHash);
  replaced.onmessage = () => location.hash || page.kept(false);
  if (!followHash()) openKept();
}

/** Removes the story's files from the browser's storage. The story stays on the page. */
export function forgetFiles() {
  forget().then(() => page.kept(false));
}

export function openChosen({ target }, add) {
  const files = [...target.files].map(named);
  target.value = "";
  if (files.length > 0) open(files, add ? shown : []);
}

export function openPasted(event, word) {
  event.preventDefault();
  const earlier = event.submitter?.value === "add" ? shown : [];
  const text = event.target.querySelector("textarea").value;
  const number = earlier.filter(({ name }) => name.startsWith(word)).length + 1;
  // A selection mostly ends before the line feed, and a last line without one would count as truncated.
  const blob = new Blob([text, text.endsWith("\n") ? "" : "\n"]);
  const before = shown;
  // The box is gone with the new story, and the focus must not go with it.
  open([{ name: number > 1 ? `${word}-${number}` : word, blob }], earlier).then(() => shown !== before && requestAnimationFrame(() => focus(".answer")));
}

export function submitByKey(event) {
  if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) event.target.form.requestSubmit();
}

export const chosenOption = ({ target }) => target.selectedIndex;

export function focus(selector) {
  document.querySelector(selector)?.focus();
}

export function openExample() {
  open(Promise.all(EXAMPLE.map((name) => download(new URL(`example/${name}`, import.meta.url).href))));
}

/** Makes the page tick every `periodMs`; 0 stops it. */
export function tickEvery(periodMs) {
  clearInterval(ticker);
  if (periodMs > 0) ticker = setInterval(() => page.tick(), periodMs);
}

// Drawing changes the observed element's height. Within the callback, that would be a loop of notifications.
const onResize = ([{ contentRect }]) => requestAnimationFrame(() => page.resize(contentRect.width));
const sizes = globalThis.ResizeObserver && new ResizeObserver(onResize);

/** Tells the page this element's width from now on. */
export function measure(element) {
  sizes.disconnect();
  sizes.observe(element);
}

const strips = globalThis.ResizeObserver && new ResizeObserver(([{ contentRect }]) => requestAnimationFrame(() => page.resize_strip(contentRect.width)));

/** Tells the page the timeline's width from now on. */
export function measureStrip(element) {
  strips.disconnect();
  strips.observe(element);
}

/** Scrolls the selected finding into view. */
export function reveal() {
  document.querySelector(".finding.selected")?.scrollIntoView({ block: "nearest" });
}

export function save(name, text) {
  const href = URL.createObjectURL(new Blob([text]));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  URL.revokeObjectURL(href);
}

export function openTab(address) {
  window.open(address);
}
