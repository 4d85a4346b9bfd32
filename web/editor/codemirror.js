// CodeMirror, set up for scenario files. `build.mjs` bundles this file, and `static/laboratory/editor.js` loads it.
// The page parses the text and supplies errors and completions. The colours are in `static/laboratory/editor.css`.

/** @import { Completion, CompletionSource } from "@codemirror/autocomplete" */
/** @import { AnnotationType, StateEffectType } from "@codemirror/state" */
/** @import { DecorationSet } from "@codemirror/view" */
/** @import { Field, FieldOptions } from "../static/laboratory/editor.js" */
import { autocompletion, insertCompletionText } from "@codemirror/autocomplete";
import { history, historyKeymap, standardKeymap, toggleComment } from "@codemirror/commands";
import { StreamLanguage, syntaxHighlighting } from "@codemirror/language";
import { toml } from "@codemirror/legacy-modes/mode/toml";
import { Annotation, StateEffect, StateField } from "@codemirror/state";
import { Decoration, EditorView, WidgetType, keymap, lineNumbers } from "@codemirror/view";
import { classHighlighter } from "@lezer/highlight";

/** @typedef {(before: string, after: string) => Promise<string[]>} Complete */

/**
 * Marks a change that came from the page, which must not be reported back to it.
 *
 * @type {AnnotationType<boolean>}
 */
const fromPage = Annotation.define();
/** @type {StateEffectType<DecorationSet>} */
const showError = StateEffect.define();

/** The error message below its line. */
class Message extends WidgetType {
  /** @param {string} text */
  constructor(text) {
    super();
    this.text = text;
  }

  /** @param {Message} other */
  eq(other) {
    return other.text === this.text;
  }

  toDOM() {
    return Object.assign(document.createElement("div"), { className: "error-message", textContent: this.text });
  }
}

const errorField = StateField.define({
  create: () => Decoration.none,
  update: (shown, { changes, effects }) => effects.find((effect) => effect.is(showError))?.value ?? shown.map(changes),
  provide: (field) => EditorView.decorations.from(field),
});

/**
 * The single change that turns `old` into `text`. It leaves the caret and the scroll position in place if it can.
 *
 * @param {string} old
 * @param {string} text
 */
function difference(old, text) {
  const shorter = Math.min(old.length, text.length);
  let from = 0;
  while (from < shorter && old[from] === text[from]) from++;
  let tail = 0;
  while (tail < shorter - from && old.at(-1 - tail) === text.at(-1 - tail)) tail++;
  return { from, to: old.length - tail, insert: text.slice(from, text.length - tail) };
}

/**
 * Replaces the word at the caret, including its quotes, with a TOML token.
 *
 * @param {string} token
 * @returns {Completion["apply"]}
 */
const insertToken = (token) => (view, _completion, from, to) => {
  const { state } = view;
  const isQuoted = state.sliceDoc(Math.max(from - 1, 0), from) === '"';
  const [rest] = /** @type {RegExpExecArray} */ (
    (isQuoted ? /^[\w.-]*"?/ : /^[\w-]*/).exec(state.sliceDoc(to, state.doc.lineAt(to).to))
  );
  view.dispatch(insertCompletionText(state, token, from - Number(isQuoted), to + rest.length));
};

/**
 * A completion source for the tokens that `complete(before, after)` finds for the word at the caret.
 *
 * @param {Complete} complete
 * @returns {CompletionSource}
 */
const completionSource = (complete) => async (context) => {
  const { state, pos, explicit } = context;
  const word = /** @type {{ from: number, text: string }} */ (context.matchBefore(/"[\w.-]*|[\w-]*/));
  if (!word.text && !explicit) return null;
  const tokens = await complete(state.sliceDoc(0, word.from), state.sliceDoc(pos));
  // After a finished token, Enter must start a new line.
  if (tokens.includes(word.text) && !explicit) return null;
  const options = tokens.map((token) => ({ label: token.replaceAll('"', ""), apply: insertToken(token) }));
  return { from: word.from + Number(word.text.startsWith('"')), options };
};

/**
 * Creates the editor in `parent`. With a `caret`, it takes the focus at that offset.
 *
 * @param {HTMLElement} parent
 * @param {FieldOptions & { text: string, caret?: number, complete: Complete }} options
 * @returns {Field}
 */
export function createField(parent, { label, text, caret, onType, complete }) {
  const reportTyping = EditorView.updateListener.of(({ transactions, state }) => {
    if (transactions.some((each) => each.docChanged && !each.annotation(fromPage))) onType(state.doc.toString());
  });
  const view = new EditorView({
    parent,
    doc: text,
    selection: { anchor: Math.min(caret ?? 0, text.length) },
    extensions: [
      lineNumbers(),
      history(),
      autocompletion({ override: [completionSource(complete)], icons: false }),
      keymap.of([...standardKeymap, ...historyKeymap, { key: "Mod-/", run: toggleComment }]),
      StreamLanguage.define(toml),
      syntaxHighlighting(classHighlighter),
      EditorView.lineWrapping,
      EditorView.contentAttributes.of({ "aria-label": label, tabindex: "0" }),
      errorField,
      reportTyping,
    ],
  });
  if (caret !== undefined) view.focus();
  /** @param {number} number */
  const lineAt = (number) => view.state.doc.line(Math.min(number, view.state.doc.lines));
  let error = "";
  return {
    setText(text) {
      const old = view.state.doc.toString();
      if (old === text) return;
      view.dispatch({ changes: difference(old, text), annotations: fromPage.of(true) });
      // The change may have replaced the marked line.
      error = "";
    },
    setError(number, message) {
      // While the user types, an unchanged error moves with its line.
      if (error === `${number} ${message}`) return;
      error = `${number} ${message}`;
      const marks = [];
      if (number > 0 && message) {
        const { from, to } = lineAt(number);
        marks.push(Decoration.line({ class: "error-line" }).range(from));
        marks.push(Decoration.widget({ widget: new Message(message), block: true, side: 1 }).range(to));
      }
      view.dispatch({ effects: showError.of(Decoration.set(marks, true)) });
    },
    goToLine(number) {
      const { to } = lineAt(number);
      view.dispatch({ selection: { anchor: to }, effects: EditorView.scrollIntoView(to, { y: "center" }) });
      view.focus();
    },
    destroy: () => view.destroy(),
  };
}
