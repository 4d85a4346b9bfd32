// snippets.html#scenario=…&at=437 previews a figure, writes its snippets and exports it. `at` is in milliseconds.

/** @import { Format, QuorumScopeElement } from "../../../wasm/package/element/api.js" */
/** @import { Options } from "./snippet-texts.js" */
import { PLATFORMS } from "./snippet-texts.js";

/**
 * The elements of snippets.html, by selector.
 *
 * @typedef {{
 *   "quorum-scope": QuorumScopeElement,
 *   "#options": HTMLFormElement & { elements: Record<string, HTMLInputElement> },
 *   "#places": HTMLFormElement & { elements: { place: RadioNodeList } },
 *   "#snippet": HTMLTextAreaElement,
 *   "#exports": { parentElement: HTMLElement, children: Iterable<HTMLButtonElement & { value: Format }> },
 *   progress: HTMLProgressElement,
 * } & Record<"#as-figure" | "#how" | "#local" | "#copy" | "#copied" | "#saved" | "#cancel", HTMLElement>} Elements
 */

/**
 * @template {keyof Elements} Selector
 * @param {Selector} selector
 */
const find = (selector) => /** @type {Elements[Selector]} */ (document.querySelector(selector));
const figure = find("quorum-scope");
const form = find("#options");
/** With one of these options, the element is not a figure, and has neither panels nor exports. */
const APP_FIELDS = /** @type {const} */ (["lesson", "challenge", "debugger", "protocol"]);
const FIELDS = /** @type {const} */ ([
  ...APP_FIELDS,
  "scenario",
  "panels",
  "start",
  "end",
  "speed",
  "theme",
  "autoplay",
  "loop",
]);
/** Padding around a shared time that is outside the scenario's default range. */
const MARGIN_MS = 500;
/** @type {AbortController | undefined} */
let exporting;

/** @returns {Options} */
function options() {
  const data = new FormData(form);
  const pairs = FIELDS.map((name) => [name, data.getAll(name).join(" ").trim()]);
  return Object.fromEntries(pairs.filter(([name, value]) => value && !(name === "panels" && value === "cluster")));
}

function update() {
  const chosen = options();
  for (const name of FIELDS) /** @type {Record<typeof name, unknown>} */ (figure)[name] = chosen[name];
  const { instructions, text } = PLATFORMS[find("#places").elements.place.value];
  find("#how").textContent = instructions;
  find("#snippet").value = text(chosen, figure.offsetHeight);
  const isLocal = ["localhost", "127.0.0.1", "[::1]"].includes(location.hostname);
  find("#local").hidden = !(isLocal && find("#snippet").value.includes(location.origin));
  find("#copied").textContent = "";
}

/** Returns the URL's options. The first screen also sends its `protocol`, and its run then waits behind a link. */
function readUrl() {
  const given = new URLSearchParams(location.hash.slice(1));
  const protocol = given.get("protocol");
  given.delete("protocol");
  Object.assign(find("#as-figure"), { hidden: !protocol, href: `#${given}` });
  return protocol ? new URLSearchParams({ protocol }) : given;
}

async function loadFromUrl() {
  const given = readUrl();
  form.reset();
  const isFigure = !APP_FIELDS.some((name) => given.has(name));
  form.hidden = find("#exports").parentElement.hidden = !isFigure;
  if (!isFigure) form.elements.scenario.value = "";
  for (const field of /** @type {HTMLInputElement[]} */ ([...form.elements]).filter(({ name }) => given.has(name))) {
    if (field.type === "checkbox") field.checked = (given.get(field.name) || "true").split(" ").includes(field.value);
    else field.value = /** @type {string} */ (given.get(field.name));
  }
  update();
  if (!given.has("at")) return;
  const at = Number(given.get("at"));
  const before = JSON.stringify(options());
  await figure.seek(at);
  const wasEdited = JSON.stringify(options()) !== before;
  if (figure.time === at || wasEdited) return;
  form.elements.start.value = `${Math.max(Math.floor(at) - MARGIN_MS, 0)}ms`;
  if (figure.time < at) form.elements.end.value = `${Math.ceil(at) + MARGIN_MS}ms`;
  update();
  await figure.seek(at);
}

/** @param {Format} format */
async function save(format) {
  if (exporting) return;
  exporting = new AbortController();
  const progress = find("progress");
  progress.removeAttribute("value");
  progress.hidden = find("#cancel").hidden = false;
  find("#saved").textContent = format === "video" ? "Recording. Keep this tab in the foreground." : "Drawing…";
  try {
    const file = await figure.export(format, {
      signal: exporting.signal,
      onProgress: (done) => (progress.value = done),
    });
    const extension = /** @type {RegExpExecArray} */ (/\/(\w+)/.exec(file.type))[1];
    const download = `quorumscope${format === extension ? "" : `-${format}`}.${extension}`;
    const href = URL.createObjectURL(file);
    Object.assign(document.createElement("a"), { href, download }).click();
    URL.revokeObjectURL(href);
    find("#saved").textContent = `Saved ${download} (${Math.ceil(file.size / 1000)} KB).`;
  } catch (error) {
    find("#saved").textContent = exporting.signal.aborted ? "Cancelled." : /** @type {Error} */ (error).message;
  }
  progress.hidden = find("#cancel").hidden = true;
  exporting = undefined;
}

async function copy() {
  try {
    await navigator.clipboard.writeText(find("#snippet").value);
    find("#copied").textContent = "Copied.";
  } catch {
    find("#snippet").select();
    find("#copied").textContent = "The snippet is selected. Copy it with your keyboard.";
  }
}

for (const [index, value] of Object.keys(PLATFORMS).entries()) {
  const radio = Object.assign(document.createElement("input"), {
    type: "radio",
    name: "place",
    value,
    checked: !index,
  });
  find("#places").appendChild(document.createElement("label")).append(radio, value);
}
find("#places").onchange = update;
find("#places").onsubmit = (event) => event.preventDefault();
find("#copy").onclick = copy;
find("#cancel").onclick = () => /** @type {AbortController} */ (exporting).abort();
for (const button of find("#exports").children) button.onclick = () => save(button.value);
form.onchange = () => {
  update();
  history.replaceState(null, "", `#${new URLSearchParams(options())}`);
};
figure.addEventListener("qs-ready", ({ detail }) => {
  if (detail.end === undefined) return;
  for (const name of /** @type {const} */ (["start", "end"]))
    form.elements[name].placeholder = `${Math.round(/** @type {number} */ (detail[name]))}ms`;
});
const onHashChange = () =>
  loadFromUrl().catch((/** @type {Error} */ error) => (find("#saved").textContent = error.message));
addEventListener("hashchange", onHashChange);
onHashChange();
