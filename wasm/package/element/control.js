// Parses a figure's control, and rewrites its scenario for each value. No DOM and no engine.
//
// The syntax consists of TOML comments, so the text as written is the scenario for the initial value:
//
//     #: slider Nodes: 3 | [5] | 7
//     nodes = 5                   #: 3 | 5 | 7
//     # network.drop = 0.1        #: if 7
//
// Rewriting preserves line numbers, so the engine's errors point at the author's lines. Read next: outcome.js.

/** @import { Fact } from "./outcome.js" */

/** @typedef {keyof typeof VALUES_MAX} ControlKind */

/** The largest number of values of each kind of control. More labels do not fit on a phone. */
const VALUES_MAX = { slider: 9, switch: 3 };
/** The facts that an `#: outcome` line can name. outcome.js describes them. */
const FACTS = ["leader", "commit", "responses", "values", "protocol", "safety"];
/** @type {Fact[]} */
const DEFAULT_FACTS = ["commit", "safety"];

const DECLARATION = /^\s*#: *(slider|switch)(?!\S)(.*)/;
const OUTCOME = /^\s*#: *outcome(?!\S)(.*)/;
/** Separates a line from its trailing variation. */
const VARIATION = /(?<=\S)\s+#: /;
/** Comments out a line that the initial value does not use. A caption, which starts with `#:`, is a comment anyway. */
const COMMENTED_OUT = /^(\s*)#(?!:) ?/;

/**
 * @param {number} index
 * @param {string} message
 */
const lineError = (index, message) => new Error(`line ${index + 1}: ${message}`);
/** @param {string} text */
const alternatives = (text) => text.split("|").map((part) => part.trim());

export class Control {
  // The constructor sets the first four fields with `Object.assign`, which the type checker does not follow.
  /** @type {ControlKind} */
  kind = /** @type {never} */ (undefined);
  /** @type {string} */
  label = /** @type {never} */ (undefined);
  /**
   * The names of the values, in display order.
   * @type {string[]}
   */
  values = /** @type {never} */ (undefined);
  /**
   * The current value.
   * @type {string}
   */
  selected = /** @type {never} */ (undefined);
  /** The facts that the outcome reports. */
  facts;
  /**
   * For each line of the source, its text for each value.
   * @type {string[][]}
   */
  #lines;

  /**
   * Returns the control that `source` declares, or null. Throws an error with the line number if it is invalid.
   * @param {string} source
   */
  static parse(source) {
    const lines = source.split(/\r?\n/);
    const declaration = onlyLine(lines, DECLARATION, "a figure can have only one slider or switch");
    const outcome = onlyLine(lines, OUTCOME, "a figure can have only one outcome line");
    if (declaration >= 0) return new Control(lines, declaration, outcome);
    if (outcome >= 0) throw lineError(outcome, "an outcome needs a control, such as #: slider Nodes: 3 | [5] | 7");
    return null;
  }

  /**
   * @param {string[]} lines
   * @param {number} declaration The index of the line that declares the control.
   * @param {number} outcome The index of the outcome line, or -1.
   */
  constructor(lines, declaration, outcome) {
    Object.assign(this, parseDeclaration(lines[declaration], declaration));
    this.facts = outcome < 0 ? DEFAULT_FACTS : parseFacts(lines[outcome], outcome);
    this.#lines = lines.map((line, index) => this.#vary(line, index));
    if (this.#lines.every((texts) => new Set(texts).size === 1)) {
      const example = this.values.join(" | ");
      throw lineError(
        declaration,
        `no line depends on this ${this.kind}. End a line with a comment such as #: ${example}`,
      );
    }
  }

  /**
   * Changes the current value. Throws if the control has no such value.
   * @param {string | number} value
   */
  select(value) {
    if (!this.values.includes(String(value))) throw new Error(this.#notAValue(value));
    this.selected = String(value);
  }

  /** The scenario text for the current value. */
  get scenario() {
    const position = this.values.indexOf(this.selected);
    return this.#lines.map((texts) => texts[position]).join("\n");
  }

  /** @param {string | number} value */
  #notAValue(value) {
    return `"${value}" is not a value of ${this.label}. Choose from ${this.values.join(", ")}.`;
  }

  /**
   * @param {string} line
   * @param {number} index
   */
  #vary(line, index) {
    const [text, variation, surplus] = line.split(VARIATION);
    if (variation === undefined) return this.values.map(() => line);
    if (surplus !== undefined) throw lineError(index, "a line can end with only one #: comment");
    if (variation.startsWith("if ")) return this.#include(text, alternatives(variation.slice("if ".length)), index);
    return this.#substitute(text, alternatives(variation), index);
  }

  /**
   * `TEXT #: if a | b` keeps the line only for the listed values.
   * @param {string} text
   * @param {string[]} listed
   * @param {number} index
   */
  #include(text, listed, index) {
    const unknown = listed.find((value) => !this.values.includes(value));
    if (unknown !== undefined) throw lineError(index, this.#notAValue(unknown));
    const isCaption = text.trimStart().startsWith("#:");
    const isUsed = listed.includes(this.selected);
    if (!isCaption && COMMENTED_OUT.test(text) === isUsed) {
      const remedy = isUsed ? "uses this line, so remove its leading #" : "does not use this line, so start it with #";
      throw lineError(index, `the initial value "${this.selected}" ${remedy}`);
    }
    return this.values.map((value) => (listed.includes(value) ? text.replace(COMMENTED_OUT, "$1") : ""));
  }

  /**
   * `TEXT #: a | b | c` replaces the initial value's alternative in the line with that of each value.
   * @param {string} text
   * @param {string[]} replacements
   * @param {number} index
   */
  #substitute(text, replacements, index) {
    if (replacements.length !== this.values.length) {
      throw lineError(
        index,
        `write ${this.values.length} alternatives separated by |, one for each value of ${this.label}`,
      );
    }
    const initial = replacements[this.values.indexOf(this.selected)];
    const parts = text.split(initial);
    if (!initial || parts.length !== 2) {
      throw lineError(
        index,
        `the alternative for the initial value, "${initial}", must occur exactly once in this line`,
      );
    }
    return replacements.map((replacement) => parts.join(replacement));
  }
}

/**
 * Returns the index of the line that matches `pattern`, or -1. Throws `message` at a second such line.
 * @param {string[]} lines
 * @param {RegExp} pattern
 * @param {string} message
 */
function onlyLine(lines, pattern, message) {
  const [first = -1, second] = [...lines.keys()].filter((index) => pattern.test(lines[index]));
  if (second !== undefined) throw lineError(second, message);
  return first;
}

/**
 * @param {string} line A line that matches `DECLARATION`.
 * @param {number} index
 */
function parseDeclaration(line, index) {
  const [, kind, rest] = /** @type {RegExpExecArray & [string, ControlKind, string]} */ (DECLARATION.exec(line));
  const [, label, list] = /^\s*([^:\s][^:]*):(.*)/.exec(rest) ?? [];
  if (!label) throw lineError(index, `a ${kind} needs a label and values, such as #: ${kind} Nodes: 3 | [5] | 7`);
  const written = alternatives(list);
  const values = written.map((value) => value.replace(/^\[(.*)\]$/, "$1").trim());
  if (
    values.length < 2 ||
    values.length > VALUES_MAX[kind] ||
    values.includes("") ||
    new Set(values).size < values.length
  ) {
    throw lineError(index, `a ${kind} needs 2 to ${VALUES_MAX[kind]} different values, separated by |`);
  }
  const initial = values.filter((value, position) => value !== written[position]);
  if (initial.length !== 1)
    throw lineError(index, `put exactly one value in brackets as the initial one, such as [${values[0]}]`);
  return { kind, label: label.trim(), values, selected: initial[0] };
}

/**
 * @param {string} line A line that matches `OUTCOME`.
 * @param {number} index
 */
function parseFacts(line, index) {
  const facts = /** @type {RegExpExecArray} */ (OUTCOME.exec(line))[1].match(/\S+/g) ?? [""];
  const unknown = facts.find((fact) => !FACTS.includes(fact));
  if (unknown !== undefined)
    throw lineError(index, `an outcome cannot report "${unknown}". Choose from ${FACTS.join(", ")}.`);
  return /** @type {Fact[]} */ (facts);
}
