// Reloads tab.html if one of its files fails to load, as happens when a whole class joins at once.
// A classic script without imports, so that it does not fail together with the modules.
{
  const MAX_RETRIES = 3;
  const BASE_DELAY_MS = 400;
  /** @type {number} */
  const retries = history.state?.retries ?? 0;
  const loading = new AbortController();

  /** @param {string} cause */
  const retry = (cause) => {
    loading.abort();
    if (retries < MAX_RETRIES) {
      history.replaceState({ retries: retries + 1 }, "");
      // The jitter keeps the phones of a class from retrying together.
      setTimeout(() => location.reload(), BASE_DELAY_MS * 2 ** retries * (1 + Math.random()));
      return;
    }
    history.replaceState(null, "");
    const report = () => {
      /** @type {HTMLElement} */ (document.getElementById("role")).textContent = "Not joined";
      /** @type {HTMLElement} */ (document.getElementById("doing")).textContent = cause;
    };
    if (document.readyState === "loading") addEventListener("DOMContentLoaded", report);
    else report();
  };

  /** @type {(name: string, listener: (event: Event & { message?: string }) => void) => void} */
  const on = (name, listener) => addEventListener(name, listener, { capture: true, signal: loading.signal });
  on("error", ({ message }) =>
    retry(`${message ?? "A file of this page could not be downloaded"}. Check your network, and reload this page.`),
  );
  // `main.js` dispatches these two, and shows the cause of a failure itself.
  on("node-failed", () => retry(""));
  on("node-started", () => {
    loading.abort();
    history.replaceState(null, "");
  });
}
