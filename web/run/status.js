// Shows the progress and the errors of `./run`, from the status.json that xtask/src/run/status.rs writes.
//
// A page that is not built yet (`?pending`) gets a full panel, and reloads once it exists. Live gets the same panel
// until the native server runs. Other pages (`?build=ID`) get a badge in the header. They never reload by themselves.

/**
 * @typedef {object} Stage
 * @property {string} name
 * @property {keyof typeof ICONS} state
 * @property {string} [detail] The current activity, or the reason for skipping the stage.
 * @property {number} [done]
 * @property {number} [total]
 * @property {string} [error]
 */

/**
 * @typedef {object} Status Until the first response, only `stages` is set.
 * @property {Stage[]} stages
 * @property {string | null} [build] The ID of the current build.
 * @property {boolean} [live] Whether the native server runs.
 * @property {string} [log] The path of the build log.
 * @property {boolean} [stopped] Set by `fetchStatus` if `./run` does not respond.
 */

const POLL_MS = 1_000;

const query = new URL(import.meta.url).searchParams;
const isPending = query.has("pending");

const ICONS = { waiting: "○", running: "●", done: "✓", failed: "✕", skipped: "–" };

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Partial<HTMLElementTagNameMap[Tag]>} properties
 * @param {...(Node | string)} children
 * @returns {HTMLElementTagNameMap[Tag]}
 */
function create(tag, properties, ...children) {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children);
  return element;
}

/**
 * Updates in place, so that polling keeps a selection and does not repeat an announcement.
 *
 * @param {HTMLElement} element
 * @param {string} text
 */
function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
  element.hidden = !text;
}

/** A list of the stages, with the errors of those that failed. */
class StageList {
  #list = create("ol", { className: "run-stages" });
  #error = create("pre", { className: "run-error", tabIndex: 0, hidden: true });
  #note = create("p", { hidden: true });
  elements = [this.#list, this.#error, this.#note];

  /**
   * @param {Status} status
   * @param {string} note
   */
  show({ stages, log }, note) {
    this.#list.replaceChildren(...stages.map(StageList.#row));
    const errors = stages.flatMap(({ error }) => error ?? []);
    setText(this.#error, [...new Set(errors)].join("\n\n"));
    setText(this.#note, errors.length > 0 ? `The full output is in ${log}. Fix the error, and restart ./run.` : note);
  }

  /** @param {Stage} stage */
  static #row({ name, state, detail, done, total }) {
    const icon = create("i", { ariaHidden: "true" }, ICONS[state]);
    const text = create("span", {}, (total ? `${done}/${total} ` : "") + (detail || state));
    const row = create("li", { className: `run-${state}` }, icon, create("b", {}, name), text);
    if (state === "running" && total) row.append(create("progress", { value: done, max: total, ariaLabel: name }));
    return row;
  }
}

/** @param {Status} status */
const hasFailed = ({ stages }) => stages.some(({ state }) => state === "failed");
/** @param {Status} status */
const isBuilding = ({ stages }) => stages.some(({ state }) => state === "waiting" || state === "running");

class Panel {
  #title = create("h1", {});
  #stages = new StageList();
  #back = create("p", {}, create("a", { href: "/" }, "Open the laboratory"));
  element = create(
    "main",
    { className: `run-panel${isPending ? "" : " run-for-live"}` },
    this.#title,
    ...this.#stages.elements,
    this.#back,
  );

  attach() {
    document.documentElement.append(this.element);
  }

  /** @param {Status} status */
  show(status) {
    this.element.hidden = /** @type {boolean} */ (!isPending && status.live);
    const subject = isPending ? "This page is" : "The native nodes are";
    const isExpected = isBuilding(status) || status.stages.every(({ state }) => state === "done");
    const title = isExpected ? `${subject} not built yet` : `${subject} not available`;
    setText(this.#title, status.stopped ? "./run has stopped" : hasFailed(status) ? "The build failed" : title);
    this.#stages.show(
      status,
      status.stopped
        ? "Start it again to resume the build."
        : isExpected
          ? "The page reloads automatically when it is ready."
          : "",
    );
    this.#back.hidden = /** @type {boolean} */ (!status.build || status.stopped);
  }
}

class Badge {
  #label = create("b", { role: "status" });
  #stages = new StageList();
  #hasOpened = false;
  element = create(
    "details",
    { className: "run-badge" },
    create("summary", {}, this.#label),
    create("div", {}, ...this.#stages.elements),
  );

  constructor() {
    // The page's shortcuts must not act on keys that scroll the error.
    this.element.onkeydown = (event) => {
      if (!this.element.open) return;
      event.stopPropagation();
      if (event.key === "Escape") this.element.open = false;
    };
  }

  /** The badge takes its own space among the header's buttons, so it covers nothing. */
  attach() {
    document.querySelector("shell-header .ends")?.prepend(this.element);
  }

  /** @param {Status} status */
  show(status) {
    const [label, note] = Badge.#texts(status);
    this.element.hidden = !label;
    this.element.classList.toggle("run-has-failed", hasFailed(status));
    setText(this.#label, label);
    /** @type {HTMLElement} */ (this.#label.parentElement).title = label;
    this.#stages.show(status, note);
    if (hasFailed(status) && !this.#hasOpened) this.element.open = this.#hasOpened = true;
  }

  /** @param {Status} status */
  static #texts(status) {
    const own = /** @type {string} */ (query.get("build"));
    const running = status.stages.find(({ state }) => state === "running");
    const unoptimised = own.endsWith("-dev") ? "This tab runs unoptimised modules, so searches are slower. " : "";
    if (hasFailed(status)) return ["Build failed", ""];
    if (status.stopped) return ["./run has stopped", "Start it again to resume the build."];
    if (isBuilding(status)) return [running ? `Building: ${running.name.toLowerCase()}` : "Building", unoptimised];
    if (status.build !== own) return ["New build ready", `${unoptimised}Reload the page to use the new build.`];
    return ["", ""];
  }
}

/**
 * Returns the current status, or the last one marked as stopped.
 *
 * @param {Status} last
 * @returns {Promise<Status>}
 */
async function fetchStatus(last) {
  try {
    const response = await fetch("/run/status.json", { cache: "no-store" });
    if (response.ok) return await response.json();
  } catch {}
  /** @type {Stage[]} */
  const stages = last.stages.map((stage) =>
    stage.state === "running" ? { name: stage.name, state: "waiting" } : stage,
  );
  return { ...last, stages, stopped: true };
}

async function exists() {
  const response = await fetch(location.href, { method: "HEAD", cache: "no-store" }).catch(() => undefined);
  return response !== undefined && response.status !== 503;
}

async function follow() {
  const style = create("link", { rel: "stylesheet", href: "/run/status.css" });
  document.head.append(style);
  await new Promise((resolve) => (style.onload = style.onerror = resolve));
  const views = isPending ? [new Panel()] : [new Panel(), new Badge()];
  const attach = () => {
    for (const view of views.filter(({ element }) => !element.isConnected)) view.attach();
  };
  // A page replaces its header when it starts, and the main page also between its screens.
  const observer = new MutationObserver(attach);
  /** @type {Status} */
  let status = { stages: [] };
  let checked;
  for (;;) {
    status = await fetchStatus(status);
    for (const view of views) view.show(status);
    attach();
    observer.observe(document.body, { childList: true, subtree: true });
    // The browser logs each status 503, so the page is requested only after a stage has ended.
    const milestone = JSON.stringify([
      status.build,
      status.live,
      status.stages.filter(({ state }) => state === "done"),
    ]);
    if (isPending && !status.stopped && milestone !== checked && (await exists())) return location.reload();
    checked = milestone;
    if (!isPending && (status.stopped || (status.live && !isBuilding(status)))) return;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

// A phone shows lessons in a frame.
if (isPending || window === top) follow();
