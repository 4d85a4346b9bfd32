// Small DOM helpers. They avoid inline styles and scripts, so they work under a strict Content Security Policy.

/**
 * Creates an element with attributes and children.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Record<string, string | number>} attributes
 * @param {(Node | string)[]} children
 */
export function make(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, /** @type {string} */ (value));
  element.append(...children);
  return element;
}

/**
 * Creates a style sheet that a shadow root can adopt. Test DOMs such as jsdom get an empty one.
 * @param {string} css
 */
export function sheetOf(css) {
  const sheet = new CSSStyleSheet();
  sheet.replaceSync?.(css);
  return sheet;
}
