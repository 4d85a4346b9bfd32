// Tests the scenario picker.

import { expect, test } from "../browser/fixtures.mjs";

test("scenarios are picked", async ({ lab, page }) => {
  await test.step("the scenario list keeps its scroll position", async () => {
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
    await lab.press("Escape");
    await expect(list).toBeHidden();
  });

  await test.step("undo restores the scenario's name in the picker", async () => {
    await lab.openAt("pbft-members", 0.5);
    await lab.chooseScenario("hotstuff-members");
    await lab.openTool("about");
    await expect(lab.scenarioTitle).toHaveText("HotStuff reconfiguration");
    await lab.click("undo");
    await expect(lab.scenarioTitle).toHaveText("PBFT reconfiguration");
    await lab.untilScenario("pbft-members");
  });

  await test.step("the scenario search matches names and synonyms", async () => {
    await lab.open();
    for (const [query, scenario] of [
      ["C_old,new", "raft-figure-11"],
      ["network partition", "check-quorum"],
    ]) {
      await lab.openTool("scenarios");
      await page.keyboard.type(query);
      await expect(lab.scenarioPicker).toHaveAttribute("aria-activedescendant", `scenario-${scenario}`);
      await expect(page.locator(`#scenario-${scenario}`)).toBeVisible();
      await lab.press("Enter");
      await lab.untilScenario(scenario);
      // The shortcuts work again.
      await lab.press("Space");
      await lab.expectPlaying(true);
      await lab.press("Space");
    }

    // Unless the query is a name, the lesson on its topic comes first.
    await lab.openTool("scenarios");
    await page.keyboard.type("equivocating");
    await expect(page.getByRole("option").nth(0)).toHaveId("link-#learn=pbft-two-faced-primary");
    await expect(page.getByRole("option").nth(1)).toHaveId("scenario-pbft-two-faced-primary");
  });
});
