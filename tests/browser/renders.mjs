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
