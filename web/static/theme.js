// The theme of every page: the one that the reader chose, or else the system's.
// This is no module, so it runs before the first paint.
{
  const KEY = "quorumscope.theme";
  const system = matchMedia("(prefers-color-scheme: light)");
  const root = document.documentElement;
  /** If the browser refuses storage, a choice lasts for this page alone. */
  let chosen;

  const apply = () => {
    try {
      chosen = localStorage.getItem(KEY) ?? chosen;
    } catch {}
    const theme = ["light", "dark"].includes(chosen) ? chosen : system.matches ? "light" : "dark";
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
  // Another tab may choose, and Back may restore a page from before the choice.
  addEventListener("storage", apply);
  addEventListener("pageshow", apply);
  system.addEventListener("change", apply);
  apply();
}
