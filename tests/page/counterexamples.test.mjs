// Tests the rule list, the switches for Pre-Vote and CheckQuorum, the captions of a counterexample and the message
// counts of a comparison. The native tests of `web/src/rules/extensions` check the effects of the switches.

import { PHONE, acrossScreens, axe, dark, expect, test } from "../browser/fixtures.mjs";

test.use({ colorScheme: "light" });

/** Shows the counterexample of the rule that is off, and pauses at its first caption. */
async function find(page) {
  await page.getByTestId("find").click();
  await page.locator(".app:not(:has(.computing)) [data-testid=caption]").first().click();
  await page.locator("li:first-child > [data-testid=caption][aria-current]").waitFor();
}

test("rules and extensions are switched, and a counterexample is explained", async ({ lab, page }) => {
  await test.step("the switches show the settings of the run, through undo, links and other scenarios", async () => {
    const preVote = page.getByRole("switch", { name: "Pre-Vote", exact: true });
    const checkQuorum = page.getByRole("switch", { name: "CheckQuorum", exact: true });
    await lab.open();
    await lab.seekToEnd();
    await expect(preVote).not.toBeChecked();
    await lab.edit(() => preVote.click());
    const link = await lab.share();
    await lab.press("Control+z");
    await expect(preVote).not.toBeChecked();

    await lab.open(link);
    await expect(preVote).toBeChecked();
    await expect(checkQuorum).not.toBeChecked();
    await lab.chooseScenario("check-quorum");
    await expect(checkQuorum).toBeChecked();
    await lab.chooseScenario("pbft-silent-primary");
    await expect(preVote).toHaveCount(0);
  });

  await test.step("the main rules come first, and the keyboard steps through a counterexample", async () => {
    await lab.open("#without=raft.one-vote-per-term");
    await lab.openTool("rules");
    const switches = page.locator("#rules [role=switch]:visible");
    await expect(switches).toHaveCount(6);
    await page.getByTestId("more-rules").click();
    await expect.poll(() => switches.count()).toBeGreaterThan(40);
    expect(await axe(page)).toEqual([]);
    await page.getByTestId("close-rules").click();

    await find(page);
    await expect(page.getByTestId("pin")).toHaveText(/Election safety/);
    await expect(page.locator(".breaking .origin")).toHaveText(/hand-written/);
    const captions = page.getByTestId("caption");
    await page.getByTestId("next-caption").focus();
    for (let index = 1; index < (await captions.count()); index++) {
      await page.keyboard.press("Enter");
      await captions.nth(index).and(page.locator("[aria-current]")).waitFor();
      const time = await captions.nth(index).getAttribute("title");
      await expect(page.locator(".clock b")).toHaveText(time);
    }
    await expect(captions.last()).toHaveText(/Ann was told that x=1 succeeded/);
    await expect(page.locator(":focus")).toHaveAttribute("data-testid", "replay");
    expect(await axe(page)).toEqual([]);
  });

  await test.step("a comparison starts with the messages per command", async () => {
    await lab.open("#laboratory");
    await lab.searchScenario("Log replication");
    await lab.untilScenario("log-replication");
    await lab.openTool("compare");
    await page.getByTestId("compare-pbft").click();
    await page.getByTestId("to-difference").click();
    const row = page.getByTestId("figures").locator("tbody tr").first();
    await expect(row.locator("th")).toHaveText("Messages per command");
    const [raft, pbft] = (await row.locator("b").allTextContents()).map(Number);
    expect(raft > 0 && pbft > 3 * raft, `${raft} against ${pbft}`).toBeTruthy();
    await expect(row.locator("[data-side=B] i")).toHaveCount(3);
    expect(await axe(page)).toEqual([]);
  });

  await acrossScreens(page, [dark(PHONE)], async () => {
    await test.step("a phone shows one caption at a time", async () => {
      await lab.open("#without=pbft.commit-after-prepared");
      await find(page);
      await page.locator("[data-testid=caption][data-kind=violation]").click();
      const current = page.getByTestId("current-caption").filter({ hasText: "Violation" });
      await expect(current).toHaveText(/set x = 2.*set x = 1/);
      const { x, width, height } = await current.boundingBox();
      expect(x >= 0 && x + width <= 390 && height > 20).toBeTruthy();
      expect(await axe(page)).toEqual([]);
    });
  });
});
