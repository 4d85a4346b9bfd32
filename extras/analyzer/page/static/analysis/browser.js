// Browser glue for analysis.html: files, the worker, live polling, commands and timers. Contains no user-facing text.
import { MAX_FILES, clearFiles, collect, isTrace, loadFiles, replaced, storeFiles, toNamedFile } from "./files.js";

/** @import { NamedFile, PageMessage, WorkerMessage } from "../../analysis" */
/** @import { Page } from "./quorumscope_analysis.js" */

const EXAMPLE = [1, 2, 3].map((member) => `hashicorp-raft-${member}.log`);
/** The polling interval for a live analysis. */
const POLL_MS = 1000;

/** @type {Page} */
let page;
/** @type {WebAssembly.Module} */
let module;
/** @type {Worker | undefined} */
let worker;
/** @type {number | undefined} */
let ticker;
/**
 * The files of the current analysis.
 *
 * @type {NamedFile[]}
 */
let shown = [];
/** Incremented for each new source, which cancels older ones. */
let generation = 0;
/**
 * Aborts the worker's current read.
 *
 * @type {(() => void) | undefined}
 */
let interrupt;

function startWorker() {
  worker?.terminate();
  worker = new Worker(new URL("worker.js", import.meta.url), { type: "module" });
  worker.onerror = () => (worker = undefined);
  worker.postMessage(/** @satisfies {PageMessage} */ ({ module }));
}

/**
 * Resolves to the analysis JSON, or to `undefined` if cancelled.
 *
 * @param {NamedFile[]} files
 * @param {(doneBytes: number) => void} [onProgress]
 * @returns {Promise<Uint8Array | undefined>}
 */
function read(files, onProgress) {
  if (!worker) startWorker();
  return new Promise((resolve, reject) => {
    /** @param {string} reason */
    const fail = (reason) => {
      /** @type {Worker} */ (worker).terminate();
      worker = undefined;
      reject(new Error(reason));
    };
    interrupt = () => {
      startWorker();
      resolve(undefined);
    };
    /** @type {Worker} */ (worker).onerror = (event) => fail(event.message ?? "analysis/worker.js");
    /** @type {Worker} */ (worker).onmessage = (/** @type {MessageEvent<WorkerMessage>} */ { data }) => {
      if (data.analysis) resolve(data.analysis);
      else if ("failed" in data) fail(data.failed);
      else onProgress?.(data.done);
    };
    /** @type {Worker} */ (worker).postMessage(/** @satisfies {PageMessage} */ ({ module, files }));
  }).finally(() => (interrupt = undefined));
}

/** Cancels the current source. Returns a function that checks whether the new one is still current. */
export function cancel() {
  const current = ++generation;
  interrupt?.();
  interrupt = undefined;
  return () => current === generation;
}

/**
 * Analyzes files and shows the result. `isStored` means they are already in browser storage.
 *
 * @param {NamedFile[] | Promise<NamedFile[]>} found
 * @param {NamedFile[]} earlier
 */
async function open(found, earlier = [], isStored = false) {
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
      const analysis = await read(files, (done) => page.progress(done, total));
      if (!isCurrent()) return;
      if (page.show(/** @type {Uint8Array} */ (analysis), false, false)) {
        shown = files;
        const isShown = () => shown === files;
        Promise.resolve(isStored || storeFiles(files, isShown)).then((succeeded) => isShown() && page.kept(succeeded));
      }
    }
    if (traces.includes(true)) page.trace(given[traces.indexOf(true)].name);
  } catch (error) {
    if (isCurrent()) page.unreadable(/** @type {Error} */ (error).message);
  }
}

/** @type {(a: NamedFile, b: NamedFile) => boolean} */
const isSame = (a, b) => a.name === b.name && a.blob.size === b.blob.size;

/** @param {string} url */
async function download(url) {
  const response = await fetch(url, { mode: "same-origin", cache: "no-store" });
  if (!response.ok) throw new Error(`${response.status} ${response.statusText}`);
  const name = /** @type {string} */ (url.split("/").at(-1));
  return { name, blob: await response.blob(), live: response.headers.get("x-analysis-live") === "1" };
}

/**
 * Shows a same-origin file, and polls it while the server marks it as live.
 *
 * @param {string} url
 */
async function follow(url) {
  const isCurrent = cancel();
  if (new URL(url, location.href).origin !== location.origin) return page.foreign();
  page.progress(0, 0);
  for (let [live, isUpdate] = [false, false]; isCurrent();) {
    try {
      const file = await download(url);
      const analysis = isCurrent() && (await read([file]));
      if (!isCurrent()) return;
      ({ live } = file);
      if (page.show(/** @type {Uint8Array} */ (analysis), live, isUpdate)) [isUpdate, shown] = [true, [file]];
    } catch (error) {
      if (isCurrent()) page.unreachable(url, /** @type {Error} */ (error).message, live);
    }
    if (!live) return;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

/** Opens the stored files: from the last visit, or forwarded by the laboratory. */
async function openStored() {
  const [isForwarded, before] = [location.search === "?dropped", generation];
  if (isForwarded) history.replaceState(null, "", location.pathname);
  const found = await loadFiles();
  if (generation !== before) return;
  if (!found) return isForwarded && page.not_handed();
  await open(found.files, [], found.isCopy);
  // Without an analysis there is no button to delete them.
  if (shown.length === 0) await clearFiles();
}

/** @param {DragEvent} event */
function onDrop(event) {
  event.preventDefault();
  const { files, items } = /** @type {DataTransfer} */ (event.dataTransfer);
  if (files.length > 0)
    open(
      collect(
        [...files],
        [...items].map((item) => item.webkitGetAsEntry()),
      ),
    );
}

/**
 * Connects the app to browser events and opens the source given in the URL.
 *
 * @param {Page} running
 * @param {WebAssembly.Module} compiled
 */
export function connect(running, compiled) {
  [page, module] = [running, compiled];
  startWorker();
  const followHash = () => location.hash.length > 1 && follow(location.hash.slice(1));
  addEventListener("dragover", (event) => event.preventDefault());
  addEventListener("drop", onDrop);
  document.addEventListener("shell-command", ({ detail }) => page.command(detail.name, detail.value));
  addEventListener("hashchange", followHash);
  replaced.onmessage = () => location.hash || page.kept(false);
  if (!followHash()) openStored();
}

/** Deletes the files from browser storage. The analysis stays on screen. */
export function forgetFiles() {
  clearFiles().then(() => page.kept(false));
}

/**
 * @param {{ target: HTMLInputElement & { files: FileList } }} event
 * @param {boolean} add
 */
export function openChosen({ target }, add) {
  const files = [...target.files].map(toNamedFile);
  target.value = "";
  if (files.length > 0) open(files, add ? shown : []);
}

/**
 * @param {SubmitEvent & { target: HTMLFormElement, submitter: HTMLButtonElement | null }} event
 * @param {string} prefix
 */
export function openPasted(event, prefix) {
  event.preventDefault();
  const earlier = event.submitter?.value === "add" ? shown : [];
  const text = /** @type {HTMLTextAreaElement} */ (event.target.querySelector("textarea")).value;
  const number = earlier.filter(({ name }) => name.startsWith(prefix)).length + 1;
  // Pasted text often lacks the final newline, so its last line would count as truncated.
  const blob = new Blob([text, text.endsWith("\n") ? "" : "\n"]);
  const before = shown;
  // The new analysis removes the text area, so move the focus.
  open([{ name: number > 1 ? `${prefix}-${number}` : prefix, blob }], earlier).then(
    () => shown !== before && requestAnimationFrame(() => focus(".answer")),
  );
}

/** @param {KeyboardEvent & { target: { form: HTMLFormElement } }} event */
export function submitByKey(event) {
  if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) event.target.form.requestSubmit();
}

/** @param {{ target: HTMLSelectElement }} event */
export const chosenOption = ({ target }) => target.selectedIndex;

/** @param {string} selector */
export function focus(selector) {
  /** @type {HTMLElement | null} */ (document.querySelector(selector))?.focus();
}

export function openExample() {
  open(Promise.all(EXAMPLE.map((name) => download(new URL(`../example/${name}`, import.meta.url).href))));
}

/**
 * Calls `page.tick` every `periodMs`; 0 stops it.
 *
 * @param {number} periodMs
 */
export function tickEvery(periodMs) {
  clearInterval(ticker);
  if (periodMs > 0) ticker = setInterval(() => page.tick(), periodMs);
}

// Rendering changes the element's height, so defer it to avoid a ResizeObserver loop.
/** @type {ResizeObserverCallback} */
const onResize = ([{ contentRect }]) => requestAnimationFrame(() => page.resize(contentRect.width));
const sizes = globalThis.ResizeObserver && new ResizeObserver(onResize);

/**
 * Reports changes of the element's width to the app.
 *
 * @param {Element} element
 */
export function measure(element) {
  sizes.disconnect();
  sizes.observe(element);
}

const strips =
  globalThis.ResizeObserver &&
  new ResizeObserver(([{ contentRect }]) => requestAnimationFrame(() => page.resize_strip(contentRect.width)));

/**
 * Reports changes of the timeline's width to the app.
 *
 * @param {Element} element
 */
export function measureStrip(element) {
  strips.disconnect();
  strips.observe(element);
}

/** Scrolls the selected finding into view. */
export function reveal() {
  document.querySelector(".finding.selected")?.scrollIntoView({ block: "nearest" });
}

/**
 * @param {string} name
 * @param {string} text
 */
export function save(name, text) {
  const href = URL.createObjectURL(new Blob([text]));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  URL.revokeObjectURL(href);
}

/** @param {string} url */
export function openTab(url) {
  window.open(url);
}
