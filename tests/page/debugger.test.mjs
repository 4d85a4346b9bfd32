// Tests the controls of the protocol debugger. web/src/debugger/tests.rs tests where it stops and what it says.

import { readFileSync } from "node:fs";
import { DESKTOP, PHONE, acrossScreens, axe, expect, test } from "../browser/fixtures.mjs";

const CHECK = "append.previous-entry";
const REJECTION = `#scenario=log-replication&rule=${CHECK}`;

const rule = (page, name) => page.locator(`[data-paper-rule="${name}"]`).first();
const tab = (page, hasText) => page.getByTestId("step-tab").filter({ hasText });
const heading = (page) => page.locator(".panel-heading b");
const expectOutcome = (page, name, outcome) => expect(rule(page, name)).toHaveAttribute("data-outcome", outcome);

test("the debugger explains steps of simulations, a lesson and a trace file", async ({ lab, page }) => {
  await test.step("a message in flight, a node and the keyboard lead to steps", async () => {
    await lab.open();
    await lab.stepUntil(page.getByTestId("message"));
    await page.getByTestId("message").first().dispatchEvent("click");
    await expect(page.locator(".step-status")).toContainText("still ahead");
    await expectOutcome(page, "vote.grant", "passed");
    await lab.click(page.getByTestId("step-moment").last());
    await expect(lab.hint).toContainText("has handled RequestVote");
    const title = await heading(page).textContent();

    await lab.press(title[1]);
    await lab.click(page.locator(".latest-steps button").first());
    await expect(heading(page)).toHaveText(title);
    await lab.tabTo("next-step");
    await lab.press("Enter");
    await expect(heading(page)).not.toHaveText(title);
    await expect(page.getByTestId("next-step")).toBeFocused();
    await lab.press("Shift+N");
    await expect(heading(page)).toHaveText(title);
  });

  await test.step("PBFT's commit quorum marks its votes, and an idle breakpoint says so", async () => {
    await lab.open("#scenario=pbft-normal-case");
    await lab.runUntilRule("committed.quorum");
    await expectOutcome(page, "committed.quorum", "passed");
    await expect(page.getByTestId("compared-vote")).toHaveCount(3);
    await expect(page.getByTestId("compared-seat")).toHaveCount(3);
    await lab.showView("lanes");
    await expect(page.locator(".round").getByTestId("compared-seat")).toHaveCount(3);
    await lab.click("all-rules");
    await lab.runUntilRule("pre-prepare.digest");
    await expect(page.locator(".step-status")).toContainText("does not reject anything");
  });

  await test.step("a rule that the run never evaluates leads to a run that does", async () => {
    await lab.follow("#scenario=raft-figure-12&rule=change.joint");
    await page.getByRole("link", { name: "See it in “Raft Figure 11" }).click();
    await expectOutcome(page, "change.joint", "passed");
  });

  await test.step("a lesson offers the debugger after its answer", async () => {
    await lab.open("#learn=first-election/2");
    await expect(page.getByTestId("open-debugger")).toHaveCount(0);
    await lab.click("turn");
    await lab.click("turn");
    await lab.openPanel("debugger");
    await lab.click("previous-step");
    await expect(heading(page)).toHaveText(/^n\d handles /);
    await lab.closePanel();
    await expect(page.locator(".verdict")).toBeVisible();
  });

  await test.step("a trace file keeps the verdicts, but cannot replay", async () => {
    await lab.open(REJECTION);
    await expectOutcome(page, CHECK, "failed");
    const values = await rule(page, CHECK).locator("code").textContent();
    await lab.openTool("share");
    const [download] = await Promise.all([page.waitForEvent("download"), lab.click("save-trace")]);
    await lab.openTool("about");
    const buffer = readFileSync(await download.path());
    await page.locator(".open-file input").setInputFiles({ name: "run.qs-trace", mimeType: "text/plain", buffer });
    await expect(page.getByTestId("recorded")).toBeVisible();
    await lab.runUntilRule(CHECK);
    await expect(rule(page, CHECK).locator("code")).toHaveText(values);
    await expect(page.getByTestId("replay-rule")).toHaveCount(0);
  });

  await acrossScreens(page, [DESKTOP, { ...PHONE, viewport: { width: 390, height: 664 } }], async () => {
    await test.step("a rejection shows its values, replays without the check, and survives a link", async () => {
      await lab.open(REJECTION);
      await expectOutcome(page, CHECK, "failed");
      await expectOutcome(page, "append.term", "passed");
      await expectOutcome(page, "append.store", "unreached");
      await expect(heading(page)).toHaveText(/^n\d handles AppendEntries/);
      await expect(rule(page, CHECK).locator("code")).toHaveText(/^log\[\d+\]\.term = \w+, prevLogTerm = \d+$/);
      await expect(page.getByTestId(lab.isPhone ? "compared-log" : "compared-entry")).toHaveCount(2);
      await lab.checkScreen("rejection");
      expect(await axe(page)).toEqual([]);

      await lab.click("replay-rule");
      await expectOutcome(page, CHECK, "waived");
      await expect(page.locator(".consequence")).toContainText(/violation/i);
      await lab.click("replay-rule");
      await expectOutcome(page, CHECK, "failed");

      await lab.click(tab(page, "State"));
      await expect(page.locator(".step-value", { hasText: "prevLogIndex" })).toBeAttached();
      await lab.click("follow");
      const change = page.locator(".step-value", { hasText: /nextIndex.*\d+ → \d+/ });
      await expect(change).toBeAttached();
      if (lab.isPhone) return;
      await lab.open(await lab.share());
      await expect(change).toBeAttached();
    });
  });
});
