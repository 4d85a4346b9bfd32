// Draws a figure above each code block whose first line is `#: quorum-scope`. A block without a scenario of its own
// is hidden, because it holds nothing to read.
// Generators disagree on class names, so only the first line counts.

import { make } from "./dom.js";
import { TAG } from "./element.js";
import { OPTIONS } from "./options.js";

const FIRST_LINE = /^\s*#: *quorum-scope(?!\S)(.*)/;
const PAIR = /([^\s=]+)(?:=(?:"([^"]*)"|(\S*)))?/g;

/** The boxes that generators put around a block, with its background and its copy button. */
const WRAPPERS = `.highlight, div[class^="highlight-"], div[class*="language-"], div.sourceCode, .theme-code-block,
  .expressive-code, .listingblock, .example-wrap`;

/** Maps each block to `{ text, figure, hidden }`. */
const drawnBlocks = new Map();

/** Docusaurus and Starlight put each line in an element and leave out the line breaks. */
function textOf(block) {
  const code = block.querySelector("code") ?? block;
  const lines = [...code.querySelectorAll(".token-line, .ec-line, .line")];
  if (code.textContent.split("\n").length >= lines.length) return code.textContent;
  return lines.map((line) => line.textContent.replace(/\n$/, "")).join("\n");
}

function outermost(block) {
  const wrapper = block.parentElement?.closest(WRAPPERS);
  return wrapper && !wrapper.querySelector("p, h1, h2") ? outermost(wrapper) : block;
}

function drawBlock(block) {
  const text = block.isConnected ? textOf(block) : "";
  const drawn = drawnBlocks.get(block);
  if (drawn?.text === text) return;
  drawn?.figure.remove();
  drawn?.hidden?.style.removeProperty("display");
  drawnBlocks.delete(block);
  const header = FIRST_LINE.exec(text);
  if (!header) return;
  const figure = make(TAG, { scenario: text });
  for (const [, name, quoted, bare] of header[1].matchAll(PAIR)) {
    // A block may come from a visitor's comment, so it must not set attributes such as onclick.
    if (OPTIONS.includes(name)) figure.setAttribute(name, quoted ?? bare ?? "");
    else figure.setAttribute("data-unknown", name);
  }
  // A block that names its scenario can still add captions.
  if (figure.scenario !== text || figure.src) {
    figure.captions = [...text.matchAll(/^#: *(?:mark +)?(\d\S*) +(.+)/gm)].map(([, at, text]) => ({ at, text }));
  }
  const box = outermost(block);
  const hidden = /^(?! *#:).*\S/m.test(text.trim()) ? null : box;
  // The host's style sheet may override the attribute `hidden`.
  hidden?.style.setProperty("display", "none", "important");
  drawnBlocks.set(block, { text, figure, hidden });
  box.before(figure);
}

function onMutations(records) {
  const blocks = new Set([...drawnBlocks.keys()].filter((block) => !block.isConnected));
  for (const { target, addedNodes } of records) {
    for (const node of [target.parentElement, target, ...addedNodes]) blocks.add(node?.closest?.("pre"));
    for (const node of addedNodes) node.querySelectorAll?.("pre").forEach((block) => blocks.add(block));
  }
  [...blocks].filter(Boolean).forEach(drawBlock);
}

/** Docusaurus and VitePress compare the page with what the server rendered. A new element must wait for that. */
function isHydrating() {
  if (document.documentElement.dataset.hasHydrated === "false") return true;
  const isVitePress = document.querySelector('meta[name="generator"][content^="VitePress"]');
  return isVitePress && !document.getElementById("app")?.__vue_app__;
}

/** Draws the blocks of this page, and those that client-side navigation brings later. */
export function watchBlocks() {
  if (isHydrating()) return void setTimeout(watchBlocks, 50);
  document.querySelectorAll("pre").forEach(drawBlock);
  new MutationObserver(onMutations).observe(document, { childList: true, characterData: true, subtree: true });
}
