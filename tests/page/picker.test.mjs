// Tests the scenario picker.

import { expect, test } from "../browser/fixtures.mjs";

test("the scenario search matches synonyms", async ({ lab, page }) => {
  await lab.open();
  for (const [query, scenario] of [
    ["equivocating", "pbft-two-faced-primary"],
    ["joint", "raft-figure-11"],
    ["network partition", "cut-off-leader"],
  ]) {
    await lab.openTool("scenarios");
    await page.keyboard.type(query);
    await expect(page.getByTestId("scenario")).toHaveAttribute("aria-activedescendant", `scenario-${scenario}`);
    await expect(page.locator(`#scenario-${scenario}`)).toBeVisible();
    await lab.press("Enter");
    await lab.untilScenario(scenario);
    // The shortcuts work again.
    await lab.press("Space");
    await lab.expectPlaying(true);
    await lab.press("Space");
  }
});

test("undo restores the scenario's name in the picker", async ({ lab }) => {
  await lab.openAt("pbft-members", 0.5);
  await lab.chooseScenario("hotstuff-members");
  await lab.openTool("about");
  await expect(lab.scenarioTitle).toHaveText("HotStuff reconfiguration");
  await lab.click("undo");
  await expect(lab.scenarioTitle).toHaveText("PBFT reconfiguration");
  await lab.untilScenario("pbft-members");
});

test("the scenario list keeps its scroll position", async ({ lab, page }) => {
  const list = page.locator("#scenarios");
  await lab.open();
  await lab.openTool("scenarios");
  const before = await lab.state();
  await list.evaluate((list) => (list.scrollTop = 600));
  await page.evaluate(() =>
    document.dispatchEvent(new CustomEvent("shell-command", { detail: { name: "next-mark", value: "" } })),
  );
  await lab.until(({ time }) => time !== before.time);
  expect(await list.evaluate(({ scrollTop }) => scrollTop)).toBeGreaterThan(500);
});
