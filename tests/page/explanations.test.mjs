// Tests the page's explanations of commits, leader changes and terms.

import { expect, test } from "../browser/fixtures.mjs";

test("the page explains commits, leader changes, messages and terms", async ({ lab, page }) => {
  await lab.installClock();

  await test.step("the glossary opens by keyboard, hover and click", async () => {
    const LONGER_THAN_CLOSE_DELAY_MS = 900;
    const tip = page.getByTestId("tip");

    await lab.openAt("leader-lost", 0.6);
    await lab.press("1", "n", "Tab");
    const word = lab.about.locator(".word").first();
    await word.focus();
    const description = await page.locator(`[id="${await word.getAttribute("aria-describedby")}"]`).textContent();
    expect(description.length).toBeGreaterThan(20);
    await expect(tip).toContainText(description);
    await lab.checkScreen("tooltip");
    await lab.press("Escape");
    await expect(tip).toHaveCount(0);
    await expect(lab.node("n1"), "Escape keeps the selection").toContainClass("selected");
    await lab.node("n2").locator(".body").focus();
    await expect(tip).toHaveText(/^term /);
    await lab.press("Escape");
    await expect(tip).toHaveCount(0);

    await lab.node("n2").locator(".term").hover({ force: true });
    await expect(tip).toHaveText(/^term A numbered period/);
    await tip.hover();
    await page.clock.runFor(LONGER_THAN_CLOSE_DELAY_MS);
    await expect(tip).toHaveText(/^term /);
    await page.mouse.move(700, 20);
    await expect(tip).toHaveCount(0);

    await lab.hint.locator(".word").first().click();
    await expect(tip).toBeVisible();
    await lab.press("Escape");
  });

  await test.step("a commit highlights its replicas and explains the entry", async () => {
    await lab.openAt("leader-lost", 0.43);
    await lab.showView("ring");
    await lab.stepUntil(page.getByTestId("support"));
    await expect(page.getByTestId("support")).toHaveText("on 3 of 5 disks");
    await expect(page.getByTestId("copy")).toHaveCount(3);
    await lab.checkScreen("copies");
    await lab.showView("both");
    await page.locator(".log .entry.committed").first().click();
    await expect(lab.reasons.first()).toHaveText(
      /^Why is entry 1 committed\?Entry 1 of term .* of 5 voters hold it on disk \(n/,
    );
    await expect(lab.values).toBeAttached();
    await expect(lab.reasons.or(lab.values).first(), "the reason precedes the data").toContainClass("why");
    await lab.checkScreen("reason");
  });

  await test.step("a leader change is explained and stays listed", async () => {
    await lab.openAt("leader-lost", 0.6);
    const old = await lab.leader();
    await lab.seek(3);
    const next = await lab.leader();
    await lab.openTool("inspector");
    const reason = `Why did the leader change?${old.id} crashed; ${next.id} heard nothing for `;
    await expect(lab.reasons.first()).toContainText(reason);
    await expect(lab.reasons.first()).toContainText(" and asked for votes.");
    await lab.expectEvent(`${old.id} crashed`);
    await lab.expectEvent(`${next.id} became leader in term`);
    await lab.openTool("inspector");
    await lab.checkScreen("reason");
    await lab.selectNode(next.id);
    await expect(lab.selectionHeading).toContainText(next.id);
    await expect(lab.reasons.first()).toContainText(reason);
  });

  await test.step("vote messages name their batch", async () => {
    await lab.openAt("pbft-two-liars", 1.02);
    await lab.showLanesByTime();
    for (const batch of [/A$/, /B$/]) await expect(page.locator(".flight-name")).toContainText([batch]);
    await lab.checkScreen("tags");
  });

  await test.step("HotStuff's messages are named votes", async () => {
    await lab.openAt("hotstuff-silent-leader", 0.2);
    await lab.stepUntil(page.getByTestId("ring").filter({ hasText: /Vote/ }));
    await expect(page.getByTestId("ring")).not.toContainText("Prepare");
    await lab.checkScreen("votes");
  });
});
