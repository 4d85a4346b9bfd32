// Finds the posters that `quorumscope embed` has put into a page. cli/author/src/embed/poster.rs writes their
// markup.

/** @import { FilmRequest, Poster } from "./types.js" */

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
 * Starts to download the film of the poster in `host`, if it has one and the reader allows motion.
 * @param {Element} host
 * @param {() => boolean} isVisible
 * @returns {FilmRequest | undefined}
 */
export function requestFilm(host, isVisible) {
  const poster = posterOf(host)?.element;
  const picture = [...(poster?.querySelectorAll(".qs-wide, .qs-narrow") ?? [])].find((one) => one.clientWidth > 0);
  const path = picture && poster?.getAttribute(`data-${picture.className}-film`);
  // The style sheet is at the site's root, and keeps its URL when a site navigates without reloading.
  const root = [...document.styleSheets].find(({ href }) => href?.endsWith("/quorum-scope.css"))?.href;
  if (!path || !root || matchMedia("(prefers-reduced-motion: reduce)").matches) return undefined;
  const response = fetch(new URL(path, root)).catch(() => undefined);
  return { picture, response, isVisible, stop: new AbortController() };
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
 * Remembers a click on a node of the poster, and returns whether it was one. The view,
 * which may not have loaded yet, carries it out.
 * @param {Element} host
 * @param {Element} target
 */
export function notePosterClick(host, target) {
  const node = target.closest("[data-node]")?.getAttribute("data-node");
  const poster = posterOf(host)?.element;
  if (!node || !poster) return false;
  poster.dataset.clicked = node;
  poster.dispatchEvent(new Event("change"));
  return true;
}
