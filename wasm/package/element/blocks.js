// Inserts a figure above each code block whose first line is `#: quorum-scope`. A block that contains only `#:` lines
// is hidden, because it has no scenario text to show. So is a lesson or a challenge, whose text contains the answers.
// Class names differ between site generators, so blocks are detected by their first line only.
// cli/author/src/embed/page.rs does the same for a built site.

import { kindOf } from "./content.js";
import { make } from "./dom.js";
import { TAG } from "./element.js";
import { OPTIONS } from "./options.js";
import { storedPoster } from "./poster.js";

/** @import { Host } from "./types.js" */

/** @typedef {Node & Partial<Element>} MaybeElement A text node lacks the methods of an element. */

const FIRST_LINE = /^\s*#: *quorum-scope(?!\S)(.*)/;
const PAIR = /([^\s=]+)(?:=(?:"([^"]*)"|(\S*)))?/g;

/** The wrapper elements that site generators put around a code block for its background and copy button. */
const WRAPPERS = `.highlight, div[class^="highlight-"], div[class*="language-"], div.sourceCode, .theme-code-block,
  .expressive-code, .listingblock, .example-wrap`;

/** @type {Map<HTMLElement, { text: string, figure: Host, hidden: HTMLElement | null }>} */
const drawnBlocks = new Map();

/**
 * Returns a block's text. Docusaurus and Starlight wrap each line in an element and omit the line breaks.
 * @param {HTMLElement} block
 */
function textOf(block) {
  const code = block.querySelector("code") ?? block;
  const lines = [...code.querySelectorAll(".token-line, .ec-line, .line")];
  if (code.textContent.split("\n").length >= lines.length) return code.textContent;
  return lines.map((line) => line.textContent.replace(/\n$/, "")).join("\n");
}

/**
 * @param {HTMLElement} block
 * @returns {HTMLElement}
 */
function outermost(block) {
  /** @type {HTMLElement | null | undefined} */
  const wrapper = block.parentElement?.closest(WRAPPERS);
  if (!wrapper || wrapper.querySelector("p, h1, h2, h3, h4, h5, h6, ul, ol")) return block;
  // Line numbers may have a `<pre>` of their own.
  const codeBlocks = [...wrapper.querySelectorAll("pre")].filter(({ textContent }) => /\p{L}/u.test(textContent));
  return codeBlocks.length > 1 ? block : outermost(wrapper);
}

/** @param {HTMLElement} block */
function drawBlock(block) {
  const text = block.isConnected ? textOf(block) : "";
  const drawn = drawnBlocks.get(block);
  if (drawn?.text === text) return;
  drawn?.figure.remove();
  drawn?.hidden?.style.removeProperty("display");
  drawnBlocks.delete(block);
  const header = FIRST_LINE.exec(text);
  if (!header) return;
  const box = outermost(block);
  if (box.previousElementSibling?.matches(`${TAG}[data-block]`)) return;
  const figure = /** @type {Host} */ (make(TAG, { scenario: text }));
  for (const [, name, quoted, bare] of header[1].matchAll(PAIR)) {
    // A block may be untrusted input such as a visitor's comment, so it must not set attributes like onclick.
    if (OPTIONS.includes(name)) figure.setAttribute(name, quoted ?? bare ?? "");
    else figure.setAttribute("data-unknown", name);
  }
  // A block that refers to its scenario by name or URL can still add captions.
  if (figure.scenario !== text || figure.src) {
    figure.captions = [...text.matchAll(/^#: *(\d\S*) +(.+)/gm)].map(([, at, text]) => ({ at, text }));
  }
  figure.append(storedPoster(text) ?? "");
  const hasAnswers = ["lesson", "challenge"].includes(kindOf(figure, text));
  const hidden = /^(?! *#:).*\S/m.test(text.trim()) && !hasAnswers ? null : box;
  // The host page's style sheet may override the `hidden` attribute.
  hidden?.style.setProperty("display", "none", "important");
  drawnBlocks.set(block, { text, figure, hidden });
  box.before(figure);
}

/** @param {MutationRecord[]} records */
function onMutations(records) {
  /** @type {Set<HTMLElement | null | undefined>} */
  const blocks = new Set([...drawnBlocks.keys()].filter((block) => !block.isConnected));
  for (const { target, addedNodes } of records) {
    for (const node of [target.parentElement, target, ...addedNodes])
      blocks.add(/** @type {MaybeElement | null} */ (node)?.closest?.("pre"));
    for (const node of addedNodes) {
      for (const block of /** @type {MaybeElement} */ (node).querySelectorAll?.("pre") ?? []) blocks.add(block);
    }
  }
  /** @type {HTMLElement[]} */ ([...blocks].filter(Boolean)).forEach(drawBlock);
}

/** Whether Docusaurus or VitePress is still hydrating. Inserting an element now would cause a hydration mismatch. */
function isHydrating() {
  if (document.documentElement.dataset.hasHydrated === "false") return true;
  const isVitePress = document.querySelector('meta[name="generator"][content^="VitePress"]');
  return isVitePress && !("__vue_app__" in (document.getElementById("app") ?? {}));
}

/** Renders figures for the current code blocks and for any that client-side navigation adds later. */
export function watchBlocks() {
  if (isHydrating()) return void setTimeout(watchBlocks, 50);
  document.querySelectorAll("pre").forEach(drawBlock);
  new MutationObserver(onMutations).observe(document, { childList: true, characterData: true, subtree: true });
}
