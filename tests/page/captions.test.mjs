// Tests that notices, hints and help are accurate and do not cover the content.

import { DESKTOP, PHONE, acrossScreens, expect, settle, test } from "../browser/fixtures.mjs";
import { expectCaptionClear } from "../browser/layout.mjs";

async function showNotice(lab) {
  await lab.press("k");
  await expect(lab.notice).toContainText("Select a node");
}

test("captions, notices and the help are accurate and cover nothing", async ({ lab, page }) => {
  await lab.installClock();

  await test.step("a notice expires unless it is in use", async () => {
    const LONGER_THAN_A_NOTICE_MS = 9000;

    await lab.open();
    // These reads do not retry, because the notice would also expire.
    await showNotice(lab);
    await lab.click("notice-close");
    await settle(page);
    expect(await lab.notice.count()).toBe(0);
    // Otherwise the pointer would hover over the next notice.
    await page.mouse.move(0, 0);
    await showNotice(lab);
    await lab.press("Escape");
    expect(await lab.notice.count()).toBe(0);

    await showNotice(lab);
    await page.getByTestId("notice-close").focus();
    await page.clock.runFor(LONGER_THAN_A_NOTICE_MS);
    await expect(lab.notice).toBeVisible();
    await page.getByTestId("notice-close").blur();
    await page.clock.runFor(LONGER_THAN_A_NOTICE_MS);
    await expect(lab.notice).toHaveCount(0);

    await showNotice(lab);
    await page.clock.runFor(LONGER_THAN_A_NOTICE_MS);
    await expect(lab.notice).toHaveCount(0);
  });

  await test.step("Escape closes only the open menu", async () => {
    await lab.openAt("leader-lost", 0.8);
    await lab.openTool("inspector");
    for (const id of ["what-happened", "time-menu"]) {
      await lab.click(id);
      await expect(page.locator(":popover-open")).toHaveCount(1);
      await lab.press("Escape");
      await expect(page.locator(":popover-open")).toHaveCount(0);
      await expect(page.getByTestId(id)).toBeFocused();
      await expect(lab.inspector).toBeVisible();
    }
  });

  await test.step("expectations are sentences, and have no verdict before their time", async () => {
    const verdicts = lab.checks.locator("h2 ~ h2 + ul i");
    await lab.openAt("pbft-members", 6);
    await lab.openTool("inspector");
    await expect(lab.checks).toContainText("At 1900 ms: according to n1, n2, n3, the voters are n1, n2, n3, n4.");
    await expect(lab.checks).not.toContainText(/[{[]/);
    await expect(verdicts).toContainText(["✓"]);
    await lab.press("Home");
    await lab.until(({ seconds }) => seconds === 0);
    await expect(verdicts).toContainText(["…"]);
    await expect(verdicts.filter({ hasNotText: "…" })).toHaveCount(0);
    await lab.checkScreen("undecided");
  });

  await test.step("the caption explains the hybrid's fallback and leader rotation", async () => {
    await lab.openAt("hybrid-under-attack", 2.315);
    await expect(lab.hint).toContainText("PBFT has not begun");
    await expect(lab.hint).not.toContainText("leaves the view");
    await lab.checkScreen("fallback");
    await lab.openAt("hotstuff-silent-leader", 0.03);
    await expect(lab.hint).toContainText("take turns");
  });

  await test.step("the help lists fault marks and message kinds", async () => {
    await lab.openAt("hybrid-under-attack", 1.2);
    await lab.selectNode("n3");
    await lab.edit(() => lab.actOnNode("pause"));
    await expect(page.getByTestId("mark-fault")).not.toHaveCount(0);
    await lab.seek(1.6);
    await expect(page.getByTestId("mark-lie").first()).toContainText("n1 is now Byzantine");
    await lab.checkScreen("marks");
    await lab.press("?");
    for (const symbol of ["squiggle", "horned mask", "≠ at a node", "§ at a node", "⚑", "⇄", "Prepare ×15"]) {
      await expect(page.getByTestId("help")).toContainText(symbol);
    }
    await lab.checkScreen("help");
    await page.getByTestId("help").locator(".signs dd").last().scrollIntoViewIfNeeded();
    await lab.checkScreen("end of help");
    await lab.press("Escape");
  });

  await acrossScreens(page, [DESKTOP, PHONE], async () => {
    await test.step("hints and notices do not cover content", async () => {
      for (const [scenario, seconds] of [
        ["pbft-members", 1.9],
        ["leader-lost", 0.8],
        ["hybrid-under-attack", 2.1],
      ]) {
        await lab.openAt(scenario, seconds);
        await expectCaptionClear(page, scenario);
        await lab.checkScreen(scenario);
        await showNotice(lab);
        await expectCaptionClear(page, scenario);
      }
      await lab.checkScreen("notice");
      for (const view of ["lanes", "board"]) {
        await lab.showView(view);
        await showNotice(lab);
        await expectCaptionClear(page, view);
        await lab.checkScreen(view);
      }
    });

    await test.step("the list of episodes closes for a replay, and Escape returns to its button", async () => {
      const button = page.getByTestId("what-happened");
      const list = page.getByRole("group", { name: "What happened" });
      const crashLine = list.getByTestId("episode-line").filter({ hasText: "crashed" }).first();
      await lab.openAt("leader-lost", 0.8);
      await lab.click(button);
      await expect(list).toBeInViewport({ ratio: 0.99 });
      await lab.press("Escape");
      await expect(list).toBeHidden();
      await expect(button).toBeFocused();

      const { seconds: before } = await lab.state();
      await lab.press("Enter");
      await crashLine.press("Enter");
      await expect(list).toBeHidden();
      await expect(button).toBeFocused();
      await lab.until(({ playing, seconds }) => playing && seconds < before);

      await lab.click(button);
      await lab.click(crashLine);
      await expect(list).toBeHidden();
    });

    await test.step("a long value is shown in full", async () => {
      const value = "0123456789".repeat(4);
      await lab.open();
      const { seconds } = await lab.seekToEnd();
      await lab.edit(() => lab.propose("x", value));
      await lab.seek(seconds + 0.2);
      await lab.untilCommitted(value, 3);
      await lab.showView("log");
      const entry = page.locator(".log-only .log .entry", { hasText: value }).first();
      await expect(entry.locator(".what").first(), "the cell is too small for the value").not.toContainText(value);
      await entry.click();
      await expect(lab.selection.locator(".title")).toContainText(value);
      const countClipped = (lines) => lines.filter((line) => line.scrollWidth > line.clientWidth + 1).length;
      expect(await lab.inspector.locator(".title, .clients b").evaluateAll(countClipped)).toBe(0);
      await lab.checkScreen("inspector");
    });
  });
});
