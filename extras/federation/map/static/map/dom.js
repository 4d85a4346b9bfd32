// DOM helpers for map.html.

/** @import { SafeMarkup } from "./panels.js" */

/**
 * Returns an element that is on the page. Callers check the result only for elements that come and go.
 *
 * @param {string} id
 */
export const $ = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
/** @param {string} id */
export const input = (id) => /** @type {HTMLInputElement} */ ($(id));
/** @param {string} id */
export const dropdown = (id) => /** @type {HTMLSelectElement} */ ($(id));
/** @type {(element: Element, selector: string) => void} */
export const focusWithin = (element, selector) =>
  /** @type {HTMLElement | null} */ (element.querySelector(selector))?.focus();

/**
 * The markup that was last written to each element.
 *
 * @type {WeakMap<Element, string>}
 */
const written = new WeakMap();

/**
 * Replaces an element's content if it changed. Refocuses the control at the same index, or the last one. A dropdown with
 * a `name` keeps its choice if that option still exists.
 *
 * @param {Element} element
 * @param {SafeMarkup | string} content
 */
export function write(element, content) {
  const markup = String(content);
  if (written.get(element) === markup) return;
  written.set(element, markup);
  const controls = () => /** @type {HTMLElement[]} */ ([...element.querySelectorAll("button, select")]);
  const focused = element.contains(document.activeElement)
    ? controls().indexOf(/** @type {HTMLElement} */ (document.activeElement))
    : -1;
  const named = () => /** @type {HTMLSelectElement[]} */ ([...element.querySelectorAll("select[name]")]);
  const choices = new Map(named().map(({ name, value }) => [name, value]));
  element.innerHTML = markup;
  for (const { name, options } of named()) {
    const chosen = [...options].find(({ value }) => value === choices.get(name));
    if (chosen) chosen.selected = true;
  }
  if (focused >= 0) (controls()[focused] ?? controls().at(-1))?.focus();
}
