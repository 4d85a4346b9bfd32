// Applies the user's chosen theme, or else the system's.
// A classic script, so that it runs before the first paint.
{
  const KEY = "quorumscope.theme";
  const system = matchMedia("(prefers-color-scheme: light)");
  const root = document.documentElement;
  /**
   * If storage is blocked, the choice applies to this page only.
   *
   * @type {string | undefined}
   */
  let chosen;

  const apply = () => {
    try {
      chosen = localStorage.getItem(KEY) ?? chosen;
    } catch {}
    const theme = ["light", "dark"].includes(/** @type {string} */ (chosen))
      ? chosen
      : system.matches
        ? "light"
        : "dark";
    if (root.dataset.theme === theme) return;
    root.dataset.theme = theme;
    dispatchEvent(new Event("themechange"));
  };

  document.addEventListener("shell-command", ({ detail }) => {
    if (detail.name !== "theme") return;
    chosen = root.dataset.theme === "dark" ? "light" : "dark";
    try {
      localStorage.setItem(KEY, chosen);
    } catch {}
    apply();
  });
  // Another tab may change the theme, or Back may restore a stale page.
  addEventListener("storage", apply);
  addEventListener("pageshow", apply);
  system.addEventListener("change", apply);
  apply();
}
