// Audits the Laboratory with axe-core. Only serious and critical violations count.

import { PHONE, axe, expect, onScreens, test } from "../browser/fixtures.mjs";
import { untilStill } from "../browser/layout.mjs";

const IMPACTS = ["serious", "critical"];
/** The rules whose results depend on the theme. */
const COLOUR_RULES = { runOnly: ["color-contrast", "link-in-text-block"] };

async function audit(page, view, options) {
  await untilStill(page);
  expect(await axe(page, IMPACTS, options), view).toEqual([]);
}

async function auditThemes(lab, view) {
  for (const [colorScheme, options] of [["dark"], ["light", COLOUR_RULES]]) {
    await lab.page.emulateMedia({ colorScheme });
    await lab.expectTheme(colorScheme);
    await audit(lab.page, `${view}, ${colorScheme}`, options);
  }
}

/** Shows each view and dialog of the Laboratory, and calls `check(name)`. */
async function forEachView(lab, check) {
  const showAndCheck = (name, show) =>
    test.step(name, async () => {
      await show();
      await check(name);
    });
  await showAndCheck("ring and log", () => lab.openAt("leader-lost", 0.8));
  await showAndCheck("inspector", () => lab.selectNode("n2"));
  await lab.closeSheet();
  for (const view of ["lanes", "log"]) await showAndCheck(view, () => lab.showView(view));
  await showAndCheck("help", async () => {
    await lab.press("?");
    await expect(lab.page.getByTestId("help")).toBeVisible();
  });
  await lab.press("Escape");
  await showAndCheck("share dialog", async () => {
    await lab.openTool("share");
    await expect(lab.page.getByTestId("copy-link")).toBeVisible();
  });
  await lab.press("Escape");
}

test("axe passes in every view", ({ lab }) => forEachView(lab, (view) => auditThemes(lab, view)));

test("axe passes in lecture mode and on the tallies", async ({ lab, page }) => {
  await lab.openAt("leader-lost", 0.8);
  await lab.selectNode("n2");
  await lab.press("l");
  await expect(page.locator(".app.lecture")).toBeVisible();
  for (const key of ["1", "2", "3"]) {
    await lab.press(key);
    await auditThemes(lab, `lecture mode, view ${key}`);
  }
  await lab.openAt("pbft-members", 1.9);
  await auditThemes(lab, "tallies");
});

onScreens([PHONE], () => {
  test("axe passes on a phone", async ({ lab, page }) => {
    await forEachView(lab, (view) => audit(page, view));
    await lab.openAt("pbft-members", 1.9);
    await audit(page, "tallies");
  });
});

test("the audit judges the final colour of a transition", async ({ page }) => {
  await page.setContent('<p style="color: #eee; transition: color 1000s">Text</p>');
  const lowContrast = async () => (await axe(page)).filter((line) => line.startsWith("color-contrast"));
  expect(await lowContrast()).toHaveLength(1);
  await page.getByText("Text").evaluate((text) => text.style.setProperty("color", "black"));
  expect(await lowContrast()).toEqual([]);
});
