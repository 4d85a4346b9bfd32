// Starts the page with the first part of its module, then fetches the rest (docs/decisions/download-size.md).
import init, { start } from "./quorumscope_web.js";
import { buildOf, compile, link, linkOnDemand } from "./rest.js";

const sibling = name => new URL(name, import.meta.url).href;

/** The first part covers a first visit. A link or a later lesson may open on any protocol. */
function isFirstVisit() {
  try {
    return !location.hash && !localStorage.getItem("quorumscope.lessons");
  } catch {
    return true; // The browser refuses storage, so it has kept no lesson.
  }
}

function startWorker() {
  try {
    return new Worker(sibling("worker.js"), { type: "module" });
  } catch {
    return undefined; // The page simulates in its own thread.
  }
}

/** Covers the page with the reason why it cannot go on. */
function stop(dialog, reason) {
  if (dialog.open) return;
  // The interrupted call throws, and so may each later one. The dialog has explained that.
  for (const kind of ["error", "unhandledrejection"]) addEventListener(kind, event => event.preventDefault());
  dialog.querySelector("small").textContent = `The browser says: ${reason}`;
  dialog.querySelector("button").onclick = () => location.reload();
  dialog.onclose = () => dialog.showModal();
  document.body.append(dialog);
  dialog.showModal();
}

/** Sends dropped or chosen files to story.html, unless they are one trace. A live page keeps its recording. */
function watchFiles() {
  let returned;
  const openTrace = file => {
    returned = new DragEvent("drop", { dataTransfer: new DataTransfer() });
    returned.dataTransfer.items.add(file);
    dispatchEvent(returned);
  };
  const divert = event => {
    const source = event.dataTransfer ?? event.target;
    const files = [...(source.files ?? [])];
    const isTrace = files.length === 1 && files[0].name.endsWith(".qs-trace");
    if (files.length === 0 || isTrace || event === returned || document.querySelector(".bar .live")) return;
    event.preventDefault();
    event.stopImmediatePropagation();
    // A drop's folders are gone once its event has ended.
    const entries = [...(source.items ?? [])].map(item => item.webkitGetAsEntry());
    if (event.type === "change") source.value = "";
    import("./story-files.js").then(
      story => story.handOver(files, entries, openTrace),
      () => openTrace(files[0]),
    );
  };
  for (const kind of ["drop", "change"]) addEventListener(kind, divert, { capture: true });
}

/** Starts the page. Rejects if the browser cannot load or run it. */
export default async function () {
  const dialog = document.getElementById("incomplete");
  let worker = startWorker();
  worker?.addEventListener("error", () => (worker = undefined));
  worker?.addEventListener("message", ({ data }) => data.failed && stop(dialog, data.failed));

  const first = await compile(await fetch(sibling("quorumscope_web_bg.wasm")));
  const exports = await init({ module_or_path: first });
  const isSplit = buildOf(first) !== "";
  const restUrl = sibling(`quorumscope_web.rest.wasm?${buildOf(first)}`);
  const loadRest = async () => {
    const rest = await compile(await fetch(restUrl));
    link(first, exports, rest);
    performance.mark("rest linked");
    return rest;
  };
  if (isSplit) linkOnDemand(first, exports, restUrl, error => stop(dialog, error.message));
  const rest = isSplit && !isFirstVisit() ? await loadRest() : undefined;
  // No `await` between these two: the page has to listen before the worker answers.
  worker?.postMessage({ first, rest, restUrl });
  start(worker);
  watchFiles();
  // If this download fails, the first call that needs the rest tries again.
  if (isSplit && !rest) loadRest().then(rest => worker?.postMessage({ rest }), () => {});
}
