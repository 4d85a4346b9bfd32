// Tests switching rules off, and comparing two runs.

import { expect, test } from "../browser/fixtures.mjs";

const ruleSwitch = (page, rule) => page.locator(`#rules [data-rule="${rule}"]`);

test("rules are switched off, and runs are compared", async ({ lab, page }) => {
  await test.step("disabling a rule plays its counterexample", async () => {
    const pin = page.getByTestId("pin");
    await lab.open("#without=raft.majority-quorum");
    await lab.openTool("rules");
    await ruleSwitch(page, "raft.majority-quorum").click();
    await ruleSwitch(page, "raft.up-to-date-check").click();
    await lab.click("find-from-list");
    await expect(pin).toHaveAttribute("data-origin", "witness");
    await lab.untilComputed();

    // The first seed fails, so the result does not depend on the machine's speed.
    await lab.openTool("otherRuns");
    await lab.click("search-runs");
    await expect(pin).toHaveAttribute("data-origin", "search");
    await expect(pin).toContainText("Leader completeness");

    await lab.openTool("otherRuns");
    await lab.click("play-witness");
    await expect(pin).toHaveAttribute("data-origin", "witness");
    await lab.untilComputed();
    await page.locator(".captions button[data-kind=violation]").click();
    await expect(page.locator(".breaking.reached")).toBeVisible();
    await lab.openTool("inspector");
    await expect(lab.checks.locator(".bad").first()).toContainText("Leader completeness");
    await lab.checkScreen("violation");

    await page.locator(".breaking [role=switch]").click();
    await expect(page.locator(".breaking").or(lab.checks.locator(".bad"))).toHaveCount(0);
  });

  await test.step("a run shows its disabled rule", async () => {
    await page.emulateMedia({ colorScheme: "light" });
    await lab.open();
    await lab.chooseScenario("cut-off-leader");
    await lab.openTool("rules");
    await ruleSwitch(page, "raft.majority-quorum").click();
    await lab.click("close-rules");
    await expect(page.getByTestId("rule-off")).toContainText("more than half");
    await lab.press("End");
    await lab.checkScreen("end");
  });

  await test.step("a comparison survives a reload and Back", async () => {
    const titles = page.locator("[data-testid=side-title] span");
    const expectPictures = async (count) => {
      await expect(page.locator(".side .picture > .ring > svg")).toHaveCount(count);
      await lab.untilComputed();
    };
    await lab.open();
    await lab.crash("n1");
    await lab.openTool("compare");
    await lab.click("compare-before");
    await expect(page.getByTestId("mark-difference")).not.toHaveCount(0);
    await expect(titles).toHaveText([/^Without “crash n1”/, /^With “crash n1”/]);
    const texts = await titles.allTextContents();

    await page.reload();
    await expectPictures(2);
    await expect(titles).toHaveText(texts);
    await page.getByRole("button", { name: "Keep run A" }).click();
    await expectPictures(0);
    await lab.expectStatus("n1", "up");
    await page.goBack();
    await expectPictures(2);
    await expect(titles).toHaveText(texts);
  });
});
