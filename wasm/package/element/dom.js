// Small DOM helpers. They need neither inline styles nor inline scripts, so they work under a strict policy.

/** Creates an element with attributes and children. */
export function make(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children);
  return element;
}

/** Creates a style sheet that a shadow root can adopt. Test DOMs such as jsdom get an empty one. */
export function sheetOf(css) {
  const sheet = new CSSStyleSheet();
  sheet.replaceSync?.(css);
  return sheet;
}
