// Starts the page and its worker.
import init, { start } from "./quorumscope_web.js";

const sibling = name => new URL(name, import.meta.url).href;

/** Compiles a download. Streaming needs the right type, and some servers send another. */
async function compile(response) {
  if (!response.ok) throw new Error(`${response.url} answered with status ${response.status}`);
  const streams = response.headers.get("content-type") === "application/wasm";
  return streams ? WebAssembly.compileStreaming(response) : WebAssembly.compile(await response.arrayBuffer());
}

function startWorker() {
  try {
    return new Worker(sibling("worker.js"), { type: "module" });
  } catch {
    return undefined; // The page simulates in its own thread.
  }
}

/** Sends dropped or chosen files to story.html, unless they are one trace, lesson or scenario. A live page keeps its recording. */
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
    const isOurs = files.length === 1 && /\.(qs-trace|toml)$/.test(files[0].name);
    if (files.length === 0 || isOurs || event === returned || document.querySelector(".bar .live")) return;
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

/** Shows the tabs of the live cluster whose token is in the address, or that this tab remembers. */
function openRoom() {
  let remembered;
  try {
    remembered = sessionStorage.getItem("quorumscope.live");
  } catch {}
  const token = [location.hash, remembered].map(fragment => /^#live=.*&token=([^&]+)/.exec(fragment)?.[1]).find(Boolean);
  // Without the room, the page still shows the cluster.
  if (token && window === top) import("./room.js").then(room => room.open(token), () => {});
}

/** Starts the page. Rejects if the browser cannot load or run it. */
export default async function () {
  // The still picture is that of the first lesson.
  if (location.hash.length > 1) document.querySelectorAll("#still > div").forEach(picture => picture.remove());
  let worker = startWorker();
  worker?.addEventListener("error", () => (worker = undefined));
  const module = await compile(await fetch(sibling("quorumscope_web_bg.wasm")));
  await init({ module_or_path: module });
  // No `await` between these two: the page has to listen before the worker answers.
  worker?.postMessage(module);
  start(worker);
  openRoom();
  watchFiles();
}
