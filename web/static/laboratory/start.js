// Starts the page and its worker.
import init, { start } from "./quorumscope_web.js";

/** @param {string} name */
const sibling = (name) => new URL(name, import.meta.url).href;

/** Downloads and compiles the module. Some servers omit the MIME type that streaming needs. */
export async function compileApp() {
  const response = await fetch(sibling("quorumscope_web_bg.wasm"));
  if (!response.ok) throw new Error(`${response.url} returned status ${response.status}`);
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

/** Forwards files to analysis.html, except symptoms or one trace, lesson or scenario. Off while live, to keep the run. */
function watchFiles() {
  /** @type {DragEvent | undefined} */
  let redispatched;
  /** @param {Blob} file */
  const openTrace = (file) => {
    redispatched = new DragEvent("drop", { dataTransfer: new DataTransfer() });
    /** @type {DataTransfer} */ (redispatched.dataTransfer).items.add(/** @type {File} */ (file));
    dispatchEvent(redispatched);
  };
  /** @param {Event & Partial<DragEvent>} event */
  const divert = (event) => {
    const source = /** @type {Partial<DataTransfer & HTMLInputElement>} */ (event.dataTransfer ?? event.target);
    const files = [...(source.files ?? [])];
    const hasSymptoms = files.some((file) => file.name.endsWith(".qs-symptoms"));
    const isOurs = hasSymptoms || (files.length === 1 && /\.(qs-trace|toml)$/.test(files[0].name));
    if (files.length === 0 || isOurs || event === redispatched || document.querySelector(".bar .live")) return;
    event.preventDefault();
    event.stopImmediatePropagation();
    // Dropped directories are only accessible during the event.
    const entries = [...(source.items ?? [])].map((item) => item.webkitGetAsEntry());
    if (event.type === "change") source.value = "";
    import("../analysis/files.js").then(
      (analysis) => analysis.forwardFiles(files, entries, openTrace),
      () => openTrace(files[0]),
    );
  };
  for (const kind of ["drop", "change"]) addEventListener(kind, divert, { capture: true });
}

/** Shows a live cluster's tab nodes, using the token from the URL or session storage. */
function openPresenter() {
  let stored;
  try {
    stored = sessionStorage.getItem("quorumscope.live");
  } catch {}
  const token = [location.hash, stored]
    .map((fragment) => /^(?=.*[#&]live=).*[#&]token=([^&]+)/.exec(/** @type {string} */ (fragment))?.[1])
    .find(Boolean);
  // If presenter.js fails to load, the page still works.
  if (token && window === top)
    import("./presenter.js").then(
      (presenter) => presenter.open(token),
      () => {},
    );
}

/**
 * Resolves once an element matches `selector`.
 * @param {string} selector
 */
function rendered(selector) {
  return new Promise((resolve) => {
    const check = () => {
      if (!document.querySelector(selector)) return;
      observer.disconnect();
      resolve(undefined);
    };
    const observer = new MutationObserver(check);
    observer.observe(document.body, { childList: true, subtree: true, attributeFilter: ["class"] });
    check();
  });
}

/**
 * Starting the page clears the body. Puts the placeholder back until the first screen's run has opened and has moved to
 * the time of the film, and then repeats the click that the placeholder has received.
 *
 * @param {HTMLElement} still
 * @param {import("../shell/film.js").Film} film
 * @param {Element | null} lostFocus The element that had the keyboard's focus before the body was cleared.
 */
async function keepUntilRunning(still, film, lostFocus) {
  document.body.append(still);
  if (lostFocus instanceof HTMLElement) lostFocus.focus();
  await rendered(".app:not(.starting)");
  film.stop();
  if (film.elapsed > 0) {
    const detail = { name: "catch-up", value: String(Math.round(film.elapsed)) };
    document.dispatchEvent(new CustomEvent("shell-command", { detail }));
    // After a long update, Yew lets the browser paint before it renders.
    await rendered(".app:is(.caught-up, :not(.at-home))");
  }
  const focused = still.querySelector(":focus-visible")?.getAttribute("data-action");
  still.remove();
  /** @type {HTMLElement | null} */ (document.querySelector(`.home [data-action="${focused}"]`))?.focus();
  const link = lostFocus?.closest("shell-header a")?.getAttribute("href");
  if (link && document.activeElement === document.body)
    /** @type {HTMLElement | null} */ (document.querySelector(`shell-header a[href="${link}"]`))?.focus();
  const clicked = still.dataset.clicked && document.querySelector(`.home ${still.dataset.clicked}`);
  if (clicked) clicked.dispatchEvent(new MouseEvent("click", { bubbles: true }));
}

/**
 * Runs the module that `compiled` resolves to.
 *
 * @param {Promise<WebAssembly.Module>} compiled
 * @param {object} [host] The `Host` of `web/src/js/embed.rs`, in the frame of a `<quorum-scope>` element.
 * @returns {Promise<Element | null>} The element that had the keyboard's focus, which the app has replaced.
 */
export async function startApp(compiled, host) {
  let worker = startWorker();
  worker?.addEventListener("error", () => (worker = undefined));
  const module = await compiled;
  await init({ module_or_path: module });
  const focused = document.querySelector(":focus-visible");
  // No `await` between these calls: the page must listen before the worker responds.
  worker?.postMessage(module);
  start(worker, host);
  return focused;
}

/** Returns the URL that shows only the lesson or challenge, if another site has put its link into an iframe. */
function embeddedUrl() {
  // tab.html controls its own frame of the presenter's lesson.
  if (window === top || frameElement?.hasAttribute("data-follows")) return undefined;
  const content = /[#&](learn=[\w~/-]+|challenge=[\w~-]+)/.exec(location.hash)?.[1];
  return content && `embed.html#${content.replace(/^learn/, "lesson")}`;
}

/** Starts the page. Rejects if the browser cannot load or run it. */
export default async function () {
  if (embeddedUrl()) return location.replace(/** @type {string} */ (embeddedUrl()));
  const still = document.getElementById("still");
  // The placeholder only matches the first screen.
  if (location.hash.length > 1) still?.classList.add("elsewhere");
  // The frame of a `<quorum-scope>` shares this file, but has no placeholder. index.html has already loaded the module.
  const { film } = await import("./opening.js");
  const lostFocus = await startApp(compileApp());
  if (still) keepUntilRunning(still, film, lostFocus);
  openPresenter();
  watchFiles();
}
