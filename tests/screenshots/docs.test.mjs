// Redraws the documentation's screenshots of the main page. `./test` does not run this project.

import { join } from "node:path";
import { DESKTOP, PROJECTOR, ROOT, expect, light, test } from "../browser/fixtures.mjs";
import { untilStill } from "../browser/layout.mjs";

/** Saves `docs/images/NAME.png` once `arrange(lab, page)` has set the scene. */
function screenshot(name, screen, arrange) {
  test.describe(() => {
    test.use(screen);
    test(name, async ({ lab, page }) => {
      await arrange(lab, page);
      await page.mouse.move(0, 0);
      await untilStill(page);
      await page.screenshot({ path: join(ROOT, `docs/images/${name}.png`) });
    });
  });
}

screenshot("first-screen", light(DESKTOP), async (lab, page) => {
  await lab.visit("");
  await page.waitForFunction(() => document.querySelector(".message-name")?.textContent === "AppendEntries");
  // Pause when the entries are halfway.
  await page.getByTestId("play").evaluate((button) => setTimeout(() => button.click(), 300));
  await page.getByRole("button", { name: "Play" }).waitFor();
});

screenshot("lesson", light(DESKTOP), async (lab, page) => {
  await lab.open("#learn=log-replication");
  await lab.click("choice-0");
  await page.locator("[data-phase=answered]").waitFor();
});

screenshot("lecture", light(PROJECTOR), async (lab, page) => {
  await lab.openAt("cut-off-leader", 1.2);
  await lab.openTool("lecture");
  await expect(page.locator(".lecture [data-testid=quorum]")).toHaveCount(2);
  await expect(page.getByTestId("notice")).toBeHidden();
});

screenshot("comparing", DESKTOP, async (lab, page) => {
  await lab.openAt("log-replication", 0.1);
  await lab.openTool("compare");
  await page.locator("#compare").getByRole("button", { name: "PBFT", exact: true }).click();
  await page.locator(".parting button").click();
  await lab.showView("lanes");
});
