// The text field of the scenario editor. The page owns the text, and sets it as an attribute:
//
//   <scenario-editor label text line error>
//     line, error   the line of the text's error, counted from 1, and its message; absent if the text is valid
//
// The element sends the shell commands "scenario-typed", with the new text, and "scenario-idle". It starts as a
// textarea, which CodeMirror replaces once it has loaded. A build without Node has no CodeMirror and keeps the textarea.

/**
 * @typedef {object} Field A textarea or CodeMirror. Lines count from 1.
 * @property {(text: string) => void} setText
 * @property {(line: number, message: string | null) => void} setError
 * @property {(line: number) => void} goToLine
 * @property {() => void} destroy
 */

/** @typedef {{ label: string, onType: (text: string) => void }} FieldOptions */

/** The pause in typing after which the page checks the text, in milliseconds. */
const IDLE_MS = 400;

/** @param {string} name */
const send = (name, value = "") =>
  document.dispatchEvent(new CustomEvent("shell-command", { detail: { name, value } }));

/**
 * Resolves to the TOML tokens that the page's parser accepts between two texts.
 *
 * @param {string} before
 * @param {string} after
 */
async function complete(before, after) {
  const { completions } = await import("./quorumscope_web.js");
  return completions(before, after).split("\n").filter(Boolean);
}

/** @type {Promise<typeof import("../../editor/codemirror.js")> | undefined} */
let codeMirror;
let attempts = 0;

/** Resolves to the module of `web/editor`, or to undefined. A retry needs a new URL, because browsers cache a failure. */
async function loadCodeMirror() {
  codeMirror ??= import(`./codemirror.js?${attempts++}`);
  return codeMirror.catch(() => (codeMirror = undefined));
}

/**
 * Creates a textarea. Its `caret` is undefined unless it has the focus.
 *
 * @param {HTMLElement} parent
 * @param {FieldOptions} options
 * @returns {Field & { text(): string, caret(): number | undefined }}
 */
function plainField(parent, { label, onType }) {
  const area = Object.assign(document.createElement("textarea"), { spellcheck: false, wrap: "off" });
  area.setAttribute("aria-label", label);
  area.setAttribute("autocapitalize", "off");
  area.oninput = () => onType(area.value);
  parent.append(area);
  return {
    text: () => area.value,
    caret: () => (document.activeElement === area ? area.selectionStart : undefined),
    setText(text) {
      if (area.value !== text) area.value = text;
    },
    setError: (_line, message) => area.setAttribute("aria-invalid", String(Boolean(message))),
    goToLine(line) {
      const lines = area.value.split("\n");
      const end = lines.slice(0, line).join("\n").length;
      area.focus();
      area.setSelectionRange(end - (lines[line - 1] ?? "").length, end);
      area.scrollTop = (area.scrollHeight * (line - 1)) / lines.length - area.clientHeight / 2;
    },
    destroy: () => area.remove(),
  };
}

class ScenarioEditor extends HTMLElement {
  static observedAttributes = ["text", "line", "error"];
  /** @type {Field | undefined} */
  #field;
  /** @type {number | undefined} */
  #idle;

  async connectedCallback() {
    /** @type {FieldOptions} */
    const options = { label: /** @type {string} */ (this.getAttribute("label")), onType: (text) => this.#typed(text) };
    const plain = plainField(this, options);
    this.#field = plain;
    this.attributeChangedCallback("text");
    const module = await loadCodeMirror();
    if (!module || this.#field !== plain) return;
    const caret = plain.caret();
    // The attribute lacks the text that was typed since the last render.
    const text = plain.text();
    plain.destroy();
    this.#field = module.createField(this, { ...options, text, caret, complete });
    this.attributeChangedCallback("error");
  }

  disconnectedCallback() {
    /** @type {Field} */ (this.#field).destroy();
    this.#field = undefined;
  }

  /** @param {string} name */
  attributeChangedCallback(name) {
    if (name === "text") this.#field?.setText(/** @type {string} */ (this.getAttribute("text")));
    this.#field?.setError(Number(this.getAttribute("line")), this.getAttribute("error"));
  }

  showError() {
    /** @type {Field} */ (this.#field).goToLine(Number(this.getAttribute("line")));
  }

  /** @param {string} text */
  #typed(text) {
    send("scenario-typed", text);
    clearTimeout(this.#idle);
    this.#idle = setTimeout(() => send("scenario-idle"), IDLE_MS);
  }
}

customElements.define("scenario-editor", ScenarioEditor);
document.addEventListener("shell-command", ({ detail }) => {
  if (detail.name === "show-error")
    /** @type {ScenarioEditor | null} */ (document.querySelector("scenario-editor"))?.showError();
});
