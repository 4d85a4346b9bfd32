// Tests the tallies and the board, which show the votes that each replica has received.

import { expect, test } from "../browser/fixtures.mjs";

test("the tallies and the board show the votes", async ({ lab, page }) => {
  await test.step("the next Paxos leader recovers a chosen value that nobody has learned", async () => {
    const state = page.locator(".board .state").last();
    const lastCell = (node) =>
      page.getByTestId(`board-${node}`).locator(".cell:last-child text", { hasText: /./ }).first();
    await lab.openAt("paxos-chosen-unknown", 0.14);
    await lab.showView("board");
    await expect(state).toHaveText("chosen, not yet learned");
    await expect(lastCell("n2")).toHaveText("x=1 @1.n1");
    await expect(lastCell("n5")).toHaveCount(0);
    await lab.checkScreen("chosen");
    await lab.seek(0.3);
    await expect(state).toHaveText("executed");
    await expect(lastCell("n5")).toHaveText("x=1");
  });

  await test.step("the board shows quorums and the block chain", async () => {
    const tallies = page.getByTestId(/^tally-/);
    await lab.openAt("pbft-silent-primary", 0);
    await lab.stepUntil(page.locator('[data-testid^=tally-][aria-label*="✓ prepared"]').first());
    await expect(page.locator('[data-testid^=tally-][aria-label*="has 2, needs 3"]')).not.toHaveCount(0);
    await expect(page.locator(".log"), "one table has the logs and the votes").toBeVisible();
    await lab.checkScreenAndPhone("votes");

    await lab.openTool("inspector");
    await lab.stepUntil(lab.operation(/unconfirmed · n\d: 1 of 2 equal replies/));
    await lab.checkScreen("unconfirmed");

    await lab.seek(0.1);
    await expect(tallies).toHaveCount(4);
    for (const tally of await tallies.all()) {
      await expect(tally).toHaveAttribute("aria-label", /✓ committed\. prepare: 3 of 3, n1 \(pre-prepare\)/);
    }

    await lab.seek(1.2);
    await lab.stepUntil(page.locator('[aria-label*=" on view 1: "]').first());
    await lab.checkScreenAndPhone("view change");

    await lab.showView("board");
    await expect(page.locator(".board.alone")).toBeVisible();
    await expect(page.locator(".ring")).toHaveCount(0);
    await expect(page.getByTestId("vote-heading")).toContainText("view 1");
    await expect(page.getByTestId("tally-n1"), "n1 is not running").toHaveCount(0);
    await lab.checkScreenAndPhone("votes alone");
    await page.locator(".row[data-of=n3] .row-name").click({ force: true });
    await expect(page.locator(".row[data-of=n3] .row-name")).toHaveAttribute("aria-pressed", "true");

    await lab.openAt("hotstuff-silent-leader", 0.5);
    await expect(page.getByTestId("block").nth(2)).toBeAttached();
    for (const part of ["; certified", "; locked by ", "; highest certificate of "]) {
      await expect(page.locator(`[data-testid=block][aria-label*="${part}"]`)).not.toHaveCount(0);
    }
    await expect(page.locator('[data-testid=block]:not([aria-label^="block of view "])')).toHaveCount(0);
    await lab.showView("both");
    await expect(page.locator(".ring")).toBeVisible();
    await expect(page.locator(".log .row[data-of=n2] [data-testid=block]").first()).toBeVisible();
    await lab.checkScreenAndPhone("blocks");

    // A run without a board shows its log instead.
    await lab.openAt("leader-lost", 0.5);
    await expect(page.locator(".log")).toBeVisible();
    await expect(page.locator(".board")).toHaveCount(0);
    await expect(lab.viewMenu).not.toContainText("Votes");
  });

  await test.step("the hybrid's board shows rounds, threat and switch", async () => {
    const headings = page.locator(".board").getByTestId("vote-heading");
    await lab.openAt("hybrid-under-attack", 0.9);
    await lab.showView("board");
    await expect(headings).toContainText(/ack|confirm/);
    await lab.showView("both");
    await expect(page.locator("[data-threat=none]")).toHaveCount(4);
    await lab.checkScreenAndPhone("rounds");
    await lab.seek(1.5);
    const threatened = page.locator("[data-threat=high]").first();
    await lab.stepUntil(threatened);
    await lab.checkScreenAndPhone("threat");
    await lab.selectNode(await threatened.getAttribute("data-node"));
    await lab.openTool("inspector");
    await expect(page.getByTestId("threat")).toHaveText(/^high: 6 suspicious events on the link from n1/);
    await lab.checkScreenAndPhone("inspector");

    await lab.seek(5);
    await expect(page.getByTestId("mark-switch").first()).toContainText("switched to PBFT");
    await lab.showView("board");
    await expect(headings).toContainText(/prepare|commit|view/);
    await lab.checkScreenAndPhone("pbft");
  });

  // A chosen theme is stored, and overrides that of the screen, so this step comes last.
  await test.step("a vote for another request has a marked seat and a legend", async () => {
    const deceived = page.getByTestId("tally-n4");
    await lab.openAt("pbft-two-faced-primary", 0.545);
    await expect(deceived).toHaveAttribute("aria-label", /has 2, needs 3.*n2 \(for another request\)/);
    await lab.checkScreen("with ring");
    await lab.showView("board");
    await expect(deceived).toContainText("≠");
    await expect(page.locator(".board")).toContainText("voted for another");
    await lab.checkScreen("alone");
    await lab.click("theme");
    await lab.expectTheme("light");
    await lab.checkScreen("light");
  });
});
