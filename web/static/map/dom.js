// DOM helpers for map.html.

export const $ = (id) => document.getElementById(id);
export const input = (id) => /** @type {HTMLInputElement} */ ($(id));
export const dropdown = (id) => /** @type {HTMLSelectElement} */ ($(id));
export const focusWithin = (element, selector) => element.querySelector(selector)?.focus();

/** The markup that was last written to each element. */
const written = new WeakMap();

/**
 * Replaces an element's content if it changed. Refocuses the control at the same index, or the last one. A dropdown with
 * a `name` keeps its choice if that option still exists.
 */
export function write(element, content) {
  const markup = String(content);
  if (written.get(element) === markup) return;
  written.set(element, markup);
  const controls = () => [...element.querySelectorAll("button, select")];
  const focused = element.contains(document.activeElement) ? controls().indexOf(document.activeElement) : -1;
  const named = () => [...element.querySelectorAll("select[name]")];
  const choices = new Map(named().map(({ name, value }) => [name, value]));
  element.innerHTML = markup;
  for (const { name, options } of named()) {
    const chosen = [...options].find(({ value }) => value === choices.get(name));
    if (chosen) chosen.selected = true;
  }
  if (focused >= 0) (controls()[focused] ?? controls().at(-1))?.focus();
}
