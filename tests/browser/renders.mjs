// Waits for Yew's scheduler. After 16 ms of work it continues from a zero-delay timer, so renders and effects are
// pending only while such a timer is. Work in a web worker is not covered: wait for its result instead.

/** Runs before the page's scripts, and defines `window.rendered()`. */
export function trackRenders() {
  const pending = new Set();
  const { setTimeout: start, clearTimeout: cancel } = window;
  window.setTimeout = (callback, delay, ...values) => {
    if (delay !== 0) return start(callback, delay, ...values);
    const id = start(() => {
      pending.delete(id);
      callback(...values);
    });
    pending.add(id);
    return id;
  };
  window.clearTimeout = (id) => {
    pending.delete(id);
    cancel(id);
  };
  window.rendered = async () => {
    while (pending.size > 0) {
      await new Promise((resolve) => start(resolve));
      // On a slow machine, playback may never leave the scheduler idle.
      if (document.querySelector('shell-transport[playing="true"], .home')) return;
    }
  };
}

/** Waits until the page has rendered the input so far, and has run its effects. */
export const settle = (page) => page.evaluate(() => window.rendered());

/**
 * Performs steps of the form `[action, control, text]` in one task, so that no render can intervene. A control is a test
 * ID, an ID or an element handle.
 */
export const withoutRender = (page, ...steps) =>
  page.evaluate((steps) => {
    const bubbles = true;
    const actions = {
      fill: (field, value) => Object.assign(field, { value }).dispatchEvent(new InputEvent("input", { bubbles })),
      append: (field, text) => actions.fill(field, field.value + text),
      change: (field, value) => Object.assign(field, { value }).dispatchEvent(new Event("change", { bubbles })),
      press: (field, key) => field.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles })),
      click: (control) => control.click(),
      submit: (field) => field.form.requestSubmit(),
    };
    const find = (name) => document.querySelector(`[data-testid=${name}], #${name}`);
    for (const [action, control, text] of steps)
      actions[action](control instanceof Element ? control : find(control), text);
  }, steps);
