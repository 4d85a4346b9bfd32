// The UI shared by all pages: header, keyboard shortcuts, help and share dialogs, and playback controls.
//
// Keys and buttons dispatch a `shell-command` event on the document, with `{ name, value }`. Each page handles the
// commands that it supports and exposes its state through the attributes of two elements:
//
//   <shell-header page keys link offers note lecture blank>
//     page     a key of `PAGES`, or "other"
//     keys     the name of the page's shortcuts in `KEYS`; default `page`
//     link     a key of `SHARE_INTROS`; default "page"
//     offers   keys of `SHARE_ACTIONS`
//     note     the shared link's note
//     lecture  "true" or "false"; absent if the page has no lecture mode
//     blank    "true" while any key must send "escape"
//   <shell-transport playing speeds speed slim>
//     slim     present if the page offers the jumps between marks elsewhere
//     speeds   the speed labels, separated by "|"; `speed` is the selected index

/** @import { KeyRow } from "./keys.js" */
import { commandOf, keyOf, keysOf } from "./keys.js";
import { MAX_NOTE, PAGES, SHARE_ACTIONS, SHARE_INTROS, STRINGS, TRANSPORT, header, icon } from "./parts.js";

/** The URL of the laboratory. `./run` serves scripts from `builds/ID/`, and pages from the root. */
const ROOT = new URL("..", import.meta.url).href.replace(/builds\/[0-9a-f]{16}-(dev|release)\/$/, "");

const headerElement = () => document.querySelector("shell-header");
/** @param {string} name */
const pageAttribute = (name) => headerElement()?.getAttribute(name);
const keysName = () => /** @type {string} */ (pageAttribute("keys") ?? pageAttribute("page"));
/** @param {string} name */
const send = (name, value = "") =>
  document.dispatchEvent(new CustomEvent("shell-command", { detail: { name, value } }));

/**
 * Calls `callback` with each command's name and value.
 *
 * @param {(name: string, value: string) => void} callback
 */
export const onCommands = (callback) =>
  document.addEventListener("shell-command", ({ detail }) => callback(detail.name, detail.value));

/** Copies the page URL. Resolves to whether the browser allowed it. */
export const copyUrl = async () =>
  navigator.clipboard?.writeText(location.href).then(
    () => true,
    () => false,
  );

/**
 * Sets a button's tooltip, including its shortcut.
 *
 * @param {HTMLElement} button
 */
function setTooltip(button) {
  const key = keyOf(/** @type {string} */ (button.dataset.command), /** @type {string} */ (pageAttribute("page")));
  button.title = button.getAttribute("aria-label") + (key ? ` (${key})` : "");
}

class Header extends HTMLElement {
  static observedAttributes = ["page", "lecture"];

  connectedCallback() {
    // Documentation pages pre-render the header, so they work without scripts.
    if (!this.firstElementChild) this.innerHTML = header(ROOT);
    this.attributeChangedCallback();
  }

  attributeChangedCallback() {
    for (const link of this.querySelectorAll("[data-page]")) {
      if (link.getAttribute("data-page") === this.getAttribute("page")) link.setAttribute("aria-current", "page");
      else link.removeAttribute("aria-current");
    }
    /** @type {NodeListOf<HTMLElement>} */ (this.querySelectorAll(".ends button")).forEach(setTooltip);
    this.querySelector('[data-command="lecture"]')?.setAttribute(
      "aria-pressed",
      String(this.getAttribute("lecture") === "true"),
    );
  }
}

class Transport extends HTMLElement {
  static observedAttributes = ["playing", "speed", "speeds"];

  connectedCallback() {
    /** @param {[string, string]} entry */
    const button = ([command, label]) =>
      `<button class="square ${command}" data-command="${command}" data-testid="${command}" aria-label="${label}">${icon(command)}</button>`;
    const commands = Object.entries(TRANSPORT).filter(
      ([command]) => !(this.hasAttribute("slim") && command.endsWith("-mark")),
    );
    this.innerHTML = `${commands.map(button).join("")}
      <label class="speed"><span>${STRINGS.speed}</span><select data-testid="speed" aria-label="${STRINGS.speed}"></select></label>`;
    const list = /** @type {HTMLSelectElement} */ (this.querySelector("select"));
    // Blur after a pointer selection, so that shortcuts work again.
    let byPointer = false;
    list.addEventListener("pointerdown", () => (byPointer = true));
    list.addEventListener("keydown", () => (byPointer = false));
    list.onchange = () => {
      send("speed", list.value);
      if (byPointer) list.blur();
    };
    this.querySelectorAll("button").forEach(setTooltip);
    this.attributeChangedCallback();
  }

  attributeChangedCallback() {
    /** @type {HTMLElement | null} */
    const play = this.querySelector(".play");
    if (!play) return;
    const playing = this.getAttribute("playing") === "true";
    play.setAttribute("aria-label", playing ? STRINGS.pause : TRANSPORT.play);
    play.innerHTML = icon(playing ? "pause" : "play");
    setTooltip(play);

    const list = /** @type {HTMLSelectElement} */ (this.querySelector("select"));
    const labels = /** @type {string} */ (this.getAttribute("speeds")).split("|");
    // Replacing the options would close an open list.
    if (list.length !== labels.length) {
      list.replaceChildren(...labels.map((label, index) => new Option(label, String(index))));
    }
    list.value = /** @type {string} */ (this.getAttribute("speed"));
  }
}

// Dialogs

/**
 * Opens a modal dialog. It is a child of the header so that lecture mode scales it.
 *
 * @param {string} id
 * @param {string} title
 * @param {string} content HTML.
 */
function openDialog(id, title, content) {
  /** @type {Element} */ (headerElement()).insertAdjacentHTML(
    "beforeend",
    `<dialog class="sheet" data-testid="${id}" aria-label="${title}">
    <div class="sheet-title"><h2>${title}</h2><button id="${id}-close" aria-label="${STRINGS.close}">${icon("close")}</button></div>${content}
  </dialog>`,
  );
  const dialog = /** @type {HTMLDialogElement} */ (/** @type {Element} */ (headerElement()).lastElementChild);
  dialog.onclose = () => dialog.remove();
  /** @type {HTMLElement} */ (dialog.querySelector("button")).onclick = () => dialog.close();
  // Backdrop events target the dialog, so check the coordinates.
  dialog.onpointerdown = ({ clientX: x, clientY: y }) => {
    const { left, right, top, bottom } = dialog.getBoundingClientRect();
    dialog.onclick = x < left || x > right || y < top || y > bottom ? () => dialog.close() : null;
  };
  dialog.showModal();
  return dialog;
}

/** Opens the help. Pages may add a legend to `#help-more`. */
function openHelp() {
  const { about, manual } = PAGES[keysName()] ?? {};
  /** @param {KeyRow} row */
  const row = ([keys, , meaning]) =>
    `<div><dt>${Object.keys(keys)
      .map((key) => `<kbd>${key}</kbd>`)
      .join(" ")}</dt><dd>${meaning}</dd></div>`;
  const link = manual ? `<a href="${ROOT}${manual[1]}" data-testid="manual">${manual[0]}</a>` : "";
  openDialog(
    "help",
    STRINGS.help,
    `${about ? `<p>${about} ${link}</p>` : ""}
    <dl class="keys">${keysOf(keysName()).map(row).join("")}</dl><div id="help-more"></div>`,
  );
}

function openShare() {
  const kind = pageAttribute("link") ?? "page";
  const note = `<label>${STRINGS.note}<textarea data-testid="note" rows="3" maxlength="${MAX_NOTE}" placeholder="${STRINGS.noteExample}"></textarea></label>`;
  const checkbox = `<label class="tick"><input type="checkbox" data-testid="in-lecture"${pageAttribute("lecture") === "true" ? " checked" : ""}>${STRINGS.inLecture}</label>`;
  const copy = `<p class="copy"><button data-testid="copy-link">${icon("link")}${STRINGS.copy}</button><span role="status"></span></p>`;
  const form = { run: note + (pageAttribute("lecture") ? checkbox : "") + copy, lesson: checkbox + copy, page: copy }[
    kind
  ];
  /** @param {string} name */
  const offer = (name) =>
    `<button data-command="${name}" data-testid="${name}"><b>${SHARE_ACTIONS[name][0]}</b> ${SHARE_ACTIONS[name][1]}</button>`;
  const offers = pageAttribute("offers")?.split(" ").filter(Boolean).map(offer).join("");
  const dialog = openDialog(
    "share-dialog",
    STRINGS.share,
    `<p${form ? "" : ' data-testid="no-link"'}>${SHARE_INTROS[kind]}</p>
    ${form ?? ""}${offers ? `<div class="offers">${offers}</div>` : ""}`,
  );
  /** @type {(selector: string) => HTMLElement | null} */
  const find = (selector) => dialog.querySelector(selector);
  if (kind === "run") /** @type {HTMLTextAreaElement} */ (find("textarea")).value = pageAttribute("note") ?? "";
  find(".copy button")?.addEventListener("click", async () => {
    if (kind === "page") {
      /** @type {HTMLElement} */ (find("[role=status]")).textContent = (await copyUrl())
        ? STRINGS.copied
        : STRINGS.notCopied;
      return;
    }
    dialog.close();
    send(
      find(":checked") ? "copy-lecture-link" : "copy-link",
      /** @type {HTMLTextAreaElement | null} */ (find("textarea"))?.value ?? "",
    );
  });
  /** @type {HTMLElement} */ (find(".copy button, .offers button")).focus();
}

// Input

/** The header's "More" menu, if it is open. */
const openMenu = () => document.querySelector(".places details[open]");

/** @param {Targeted<MouseEvent>} event */
function onClick(event) {
  const { target, detail } = event;
  if (!target.closest?.(".places summary")) openMenu()?.removeAttribute("open");
  // Following the link to the laboratory from within it would discard the run.
  const isPlain = !(event.ctrlKey || event.metaKey || event.shiftKey);
  if (isPlain && target.matches?.('.places [data-page="laboratory"][aria-current]')) event.preventDefault();
  // The first screen's run continues there, so the page must not load again, as it would from `index.html`.
  if (isPlain && target.matches?.('[page="home"] [data-page="laboratory"]')) {
    event.preventDefault();
    location.hash = /** @type {HTMLAnchorElement} */ (target).hash;
  }
  // A focused link would keep the dropdown open in lecture mode.
  if (detail > 0) /** @type {HTMLElement | null} */ (target.closest?.(".places a"))?.blur();
  /** @type {HTMLElement | null} */
  const button = target.closest?.("[data-command]");
  if (!button) return;
  button.closest("dialog")?.close();
  // Blur after a click, so that Space toggles playback instead of this button.
  if (detail > 0) /** @type {HTMLElement} */ (document.activeElement).blur();
  send(/** @type {string} */ (button.dataset.command));
}

const FIELDS = "textarea, [contenteditable=true], select, input:not([type=range], [type=checkbox], [type=file])";

/**
 * Whether the focused element handles this key itself.
 *
 * @param {Targeted<KeyboardEvent>} event
 */
function isHandledByTarget({ target, key }) {
  if (target.matches(FIELDS)) return true;
  if (target.matches("[data-arrows]") && /^(Arrow|Home$|End$)/.test(key)) return true;
  if (key === "Enter") return target.matches("button, a, summary, input, [data-keys]");
  if (key === " ") return target.matches("button, summary, input:not([type=range]), [data-keys][role=button]");
  return ["Home", "End", "PageUp", "PageDown"].includes(key) && target.matches(".scrolls");
}

/** Closes the innermost open menu or drawer, and focuses its button. Returns whether there was one. */
function closeMenu() {
  const details = openMenu() ?? document.querySelector("details.what-happened[open]");
  if (details) {
    details.removeAttribute("open");
    details.querySelector("summary")?.focus();
    return true;
  }
  const popover = /** @type {HTMLElement | undefined} */ ([...document.querySelectorAll(":popover-open")].pop());
  if (!popover) return false;
  popover.hidePopover();
  // The browser restores only a focus that was inside the popover, which it is not after a click.
  /** @type {HTMLElement | null} */ (document.querySelector(`[popovertarget="${popover.id}"]`))?.focus();
  return true;
}

/** @param {Targeted<KeyboardEvent>} event */
function onKey(event) {
  const { target, key } = event;
  // A browser's autofill sends key events without a key.
  if (!headerElement() || !key || event.defaultPrevented || event.isComposing) return;
  const dialog = /** @type {HTMLDialogElement | null} */ (document.querySelector("dialog[open]"));
  if (dialog) return key === "?" && dialog.dataset.testid === "help" ? dialog.close() : undefined;
  if (key === "Escape" && closeMenu()) return event.preventDefault();
  let command = commandOf(event, keysName());
  if (pageAttribute("blank") === "true") command = "escape";
  else if (key === "Escape" && target.matches(FIELDS)) return target.blur();
  else if (isHandledByTarget(event)) return;
  if (!command) return;
  // Escape keeps its meaning for the browser, such as leaving full screen.
  if (key !== "Escape") event.preventDefault();
  send(command, key);
}

/**
 * The commands that the shell handles itself. `theme.js` handles "theme".
 *
 * @type {Record<string, (() => void) | undefined>}
 */
const COMMANDS = {
  help: openHelp,
  share: openShare,
  search: () => /** @type {HTMLElement | null} */ (document.querySelector("pagefind-searchbox input"))?.focus(),
};

customElements.define("shell-header", Header);
customElements.define("shell-transport", Transport);
document.addEventListener("click", /** @type {EventListener} */ (onClick));
addEventListener("keydown", /** @type {EventListener} */ (onKey));
onCommands((name) => COMMANDS[name]?.());
