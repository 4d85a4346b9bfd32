// Checks a view in both themes, without loading the page again.

import { axe, expect } from "./fixtures.mjs";

/** Runs `check(theme)` in the other theme, and then in the present one. The page must follow the system's theme. */
export async function inBothThemes(page, check) {
  const root = page.locator("html");
  const themes = (await root.getAttribute("data-theme")) === "dark" ? ["light", "dark"] : ["dark", "light"];
  for (const theme of themes) {
    await page.emulateMedia({ colorScheme: theme });
    await expect(root).toHaveAttribute("data-theme", theme);
    await check(theme);
  }
}

/** Expects that axe finds no violation of any severity, in either theme. */
export const auditBothThemes = (page) =>
  inBothThemes(page, async (theme) => expect(await axe(page), theme).toEqual([]));
