// Finds the posters that `quorumscope embed` has put into a page. cli/src/embed/poster.rs writes their markup.

/** @import { Poster } from "./types.js" */

/**
 * Returns the poster in `host`, if it has one.
 * @param {Element} host
 * @returns {Poster | undefined}
 */
export function posterOf(host) {
  // The narrow picture comes last. Without it, the browser has not received the whole poster yet.
  const element = /** @type {HTMLElement} */ (host.querySelector(":scope > .qs-poster:has(.qs-narrow > svg)"));
  if (!element) return undefined;
  const { control, opening } = element.dataset;
  return { element, control: control && JSON.parse(control), isOpening: opening !== undefined };
}

/**
 * Returns the size at which the visible picture of `poster` was drawn, in CSS pixels.
 * @param {Poster} poster
 */
export function pictureSize({ element }) {
  const pictures = [.../** @type {NodeListOf<SVGSVGElement>} */ (element.querySelectorAll("svg.qs"))];
  const box = pictures.find((picture) => picture.getClientRects().length > 0)?.viewBox.baseVal;
  return box && { width: box.width, height: box.height };
}

/**
 * Returns a copy of the poster for a code block with this text. A page that hydrates keeps its posters in templates.
 * @param {string} text
 */
export function storedPoster(text) {
  /** @type {NodeListOf<HTMLTemplateElement>} */
  const templates = document.querySelectorAll("template[data-quorum-scope]");
  return [...templates].find(({ dataset }) => dataset.quorumScope === text.trim())?.content.cloneNode(true);
}

/**
 * Remembers a click on a node of the poster. The view, which may not have loaded yet, carries it out.
 * @param {Element} host
 * @param {Element} target
 */
export function notePosterClick(host, target) {
  const node = target.closest("[data-node]")?.getAttribute("data-node");
  const poster = posterOf(host)?.element;
  if (!node || !poster) return;
  poster.dataset.clicked = node;
  poster.dispatchEvent(new Event("change"));
}
