// Audits the Laboratory with axe-core. Only serious and critical violations count.

import { DESKTOP, PHONE, axe, expect, light, onScreens, test } from "../browser/fixtures.mjs";
import { untilStill } from "../browser/layout.mjs";

async function audit(page, view) {
  await untilStill(page);
  expect(await axe(page, ["serious", "critical"]), view).toEqual([]);
}

onScreens([DESKTOP, light(DESKTOP)], () => {
  test("axe passes in every view", async ({ lab, page }) => {
    await lab.openAt("leader-lost", 0.8);
    await audit(page, "ring and log");
    await lab.selectNode("n2");
    await audit(page, "inspector");
    for (const view of ["lanes", "log"]) {
      await lab.showView(view);
      await audit(page, view);
    }
    await lab.press("?");
    await expect(page.getByTestId("help")).toBeVisible();
    await audit(page, "help");
    await lab.press("Escape");
    await lab.openTool("share");
    await expect(page.getByTestId("copy-link")).toBeVisible();
    await audit(page, "share dialog");
    await lab.press("Escape", "l");
    await expect(page.locator(".app.lecture")).toBeVisible();
    for (const key of ["1", "2", "3"]) {
      await lab.press(key);
      await audit(page, `lecture mode, view ${key}`);
    }
    await lab.openAt("pbft-members", 1.9);
    await audit(page, "tallies");
  });
});

onScreens([PHONE], () => {
  test("axe passes on a phone", async ({ lab, page }) => {
    await lab.openAt("leader-lost", 0.8);
    await audit(page, "stage");
    await lab.inInspector(() => audit(page, "inspector"));
  });
});

test("the audit judges the final colour of a transition", async ({ page }) => {
  await page.setContent('<p style="color: #eee; transition: color 1000s">Text</p>');
  const lowContrast = async () => (await axe(page)).filter((line) => line.startsWith("color-contrast"));
  expect(await lowContrast()).toHaveLength(1);
  await page.getByText("Text").evaluate((text) => text.style.setProperty("color", "black"));
  expect(await lowContrast()).toEqual([]);
});
