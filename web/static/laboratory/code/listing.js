// Renders the functions that `xtask/src/handlers/` extracts, for the debugger's Code tab and for the documentation.
// The documentation's build imports this file in Node, so it has no imports and no side effects.

/**
 * The content of `PROTOCOL.json`. `xtask/src/handlers/` documents the fields.
 *
 * @typedef {{ handlers: { name: string, rules: Rule[] }[], functions: Listing[] }} Code
 */

/** @typedef {"check" | "condition" | "action"} RuleKind */
/** @typedef {{ name: string, number: string | null, kind: RuleKind, title: string, extension: boolean }} Rule */
/** @typedef {{ start: number, end: number }} Lines An inclusive range of line numbers. */
/** @typedef {[text: string, classes: string]} Token */

/**
 * @typedef {object} Listing The source of one function.
 * @property {string} name
 * @property {string} file
 * @property {Lines} lines
 * @property {string} source
 * @property {{ rule: string, call: Lines, paragraph: Lines }[]} anchors The calls of `explain!`.
 * @property {Token[][]} [tokens] One list for each line, added by `xtask/highlight.mjs`.
 */

/**
 * @typedef {object} Mark A label for the paragraph that reports `rule`.
 * @property {Rule} rule
 * @property {string} [verdict] A key of `VERDICTS`.
 * @property {string} [values]
 * @property {string} [id]
 * @property {boolean} [isSelected]
 */

/**
 * The symbol and the name of each verdict. A paragraph with several verdicts takes the colour of the first one here.
 *
 * @type {Record<string, [symbol: string, name: string] | undefined>}
 */
const VERDICTS = {
  failed: ["✕", "failed"],
  waived: ["!", "switched off"],
  passed: ["✓", "passed"],
  done: ["✓", "done"],
  unmet: ["○", "not met"],
  idle: ["○", "nothing to do"],
  unreached: ["–", "not reached"],
};

/**
 * The verdicts that differ from the outcome, by the kind of rule. Only a failed check rejects the input.
 *
 * @type {Record<RuleKind, Record<string, string | undefined>>}
 */
const VERDICTS_BY_KIND = { check: {}, condition: { failed: "unmet" }, action: { passed: "done", failed: "idle" } };

/** @param {string} text */
export const escapeHtml = (text) => text.replace(/[&<>"]/g, (character) => `&#${character.charCodeAt(0)};`);

/**
 * Returns the title of a rule after its number in the paper.
 *
 * @param {Rule} rule
 */
export const titleOf = ({ number, title }) => (number ? `${number}. ${title}` : title);

/**
 * Returns the functions with an anchor of one of the rules `names`, in the order of the rules.
 *
 * @param {Code} code
 * @param {string[]} names
 */
export function functionsOf(code, names) {
  /** @param {string} name */
  const reporting = (name) => code.functions.filter(({ anchors }) => anchors.some(({ rule }) => rule === name));
  return [...new Set(names.flatMap(reporting))];
}

/** @param {Token} token */
function renderToken([text, classes]) {
  // A long call wraps after a parenthesis rather than within a name.
  if (!classes) return escapeHtml(text).replace(/\((?!\))/g, "(<wbr>");
  return `<span class="${classes}">${escapeHtml(text)}</span>`;
}

/**
 * @param {string} html
 * @param {number} number
 * @param {boolean} isAnchor
 */
function renderLine(html, number, isAnchor) {
  const [indentation] = /** @type {RegExpExecArray} */ (/^ */.exec(html));
  return `<code class="code-line${isAnchor ? " code-anchor" : ""}" data-line="${number}" style="--indent: ${indentation.length}"
    ><span class="code-indent">${indentation}</span>${html.trimStart()}</code>`;
}

/**
 * Returns the HTML of each line. A call of `explain!` is joined into its first line, and its other lines are empty.
 *
 * @param {Listing} listing
 */
function renderLines({ lines, source, tokens, anchors }) {
  const texts = source.split("\n");
  return texts.map((text, index) => {
    const number = lines.start + index;
    const anchor = anchors.find(({ call }) => call.start <= number && number <= call.end);
    if (!anchor) {
      // A build without Node has no tokens.
      return renderLine(tokens?.[index].map(renderToken).join("") ?? escapeHtml(text), number, false);
    }
    if (number > anchor.call.start) return "";
    const call = texts.slice(index, anchor.call.end - lines.start + 1).join("\n");
    const joined = call.replace(/(?<=[([])\n *|\n *(?=[)\].])/g, "").replace(/\n */g, " ");
    return renderLine(escapeHtml(joined), number, true);
  });
}

/** @param {Mark} mark */
function renderLabel({ rule, verdict, values, id }) {
  const [symbol, name] = VERDICTS[/** @type {string} */ (verdict)] ?? [];
  return `<p class="code-label" data-rule="${rule.name}" data-verdict="${verdict ?? ""}"${id ? ` id="${id}"` : ""}>
    ${name ? `<span class="code-verdict"><span aria-hidden="true">${symbol}</span> ${name}</span>` : ""}
    <b>${escapeHtml(titleOf(rule))}</b>
    ${values ? `<samp>${escapeHtml(values)}</samp>` : ""}
  </p>`;
}

/**
 * Returns a function as HTML. With `href`, the name of the file is a link.
 *
 * @param {Listing} listing
 * @param {Mark[]} marks
 * @param {string} [href]
 */
export function renderFunction(listing, marks, href) {
  const { file, lines, anchors } = listing;
  const rows = renderLines(listing);
  for (const [start, end] of new Map(anchors.map(({ paragraph }) => [paragraph.start, paragraph.end]))) {
    const names = anchors.filter(({ paragraph }) => paragraph.start === start).map(({ rule }) => rule);
    const labels = marks.filter(({ rule }) => names.includes(rule.name));
    if (labels.length === 0) continue;
    const verdict = Object.keys(VERDICTS).find((name) => labels.some((label) => label.verdict === name));
    const isSelected = labels.some((label) => label.isSelected);
    const opening = `<div class="code-rule" data-verdict="${verdict ?? ""}" aria-current="${isSelected}">`;
    rows[start - lines.start] = opening + labels.map(renderLabel).join("") + rows[start - lines.start];
    rows[end - lines.start] += "</div>";
  }

  const location = `${file}:${lines.start}`;
  return `<div class="code-function"><p class="code-file">${href ? `<a href="${href}">${location}</a>` : location}</p>${rows.join("")}</div>`;
}

/**
 * Parses the attributes of `<handler-code>`. It skips unknown rules, which a trace of another version may have.
 *
 * @param {Code} code
 * @param {string} text
 * @param {string | null} selected
 */
function readMarks(code, text, selected) {
  /** @type {Map<string | null, Rule>} */
  const rules = new Map(code.handlers.flatMap(({ rules }) => rules).map((rule) => [rule.name, rule]));
  /** @type {Mark[]} */
  const marks = [];
  for (const line of new Set(text.split("\n"))) {
    const [name, outcome, ...values] = line.split(" ");
    const rule = rules.get(name);
    if (!rule) continue;
    const verdict = VERDICTS_BY_KIND[rule.kind][outcome] ?? outcome;
    marks.push({ rule, verdict, values: values.join(" "), isSelected: name === selected });
  }
  if (rules.has(selected) && !marks.some(({ isSelected }) => isSelected)) {
    marks.push({ rule: /** @type {Rule} */ (rules.get(selected)), isSelected: true });
  }
  return marks;
}

/**
 * Fills `element` with the functions that a step ran, and scrolls to the selected rule, or else to the deciding one.
 *
 * @param {HTMLElement} element
 * @param {Code} code
 * @param {string} marksText
 * @param {string | null} selected
 */
export function showStep(element, code, marksText, selected) {
  const marks = readMarks(code, marksText, selected);
  const shown = marks.filter(({ verdict, isSelected }) => isSelected || verdict !== "unreached");
  const listings = functionsOf(
    code,
    shown.map(({ rule }) => rule.name),
  ).map((listing) => renderFunction(listing, marks));
  element.innerHTML = listings.join("") || '<p class="quiet">Select a rule to see the code that checks it.</p>';

  // `scrollIntoView` would also scroll the page around the element.
  element.scrollTop = 0;
  /** @type {HTMLElement | null} */
  const target =
    element.querySelector('[aria-current="true"]') ??
    element.querySelector('[data-verdict="failed"], [data-verdict="waived"]');
  if (!target) return;
  const headerHeight = /** @type {HTMLElement} */ (
    /** @type {Element} */ (target.parentElement).querySelector(".code-file")
  ).offsetHeight;
  element.scrollTop = target.offsetTop - Math.max(headerHeight, (element.clientHeight - target.offsetHeight) / 2);
}
