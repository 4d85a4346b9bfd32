// Tests the board, which shows the messages that each replica has received.

import { DESKTOP, PHONE, expect, onScreens, reducedMotion, test } from "../browser/fixtures.mjs";

onScreens([DESKTOP, reducedMotion(PHONE)], () => {
  test("the board shows quorums and the block chain", async ({ lab, page }) => {
    const grids = page.getByTestId(/^grid-/);
    await lab.openAt("pbft-silent-primary", 0);
    await lab.stepUntil(page.locator(".board .full"));
    await expect(grids).toHaveCount(4);
    await expect(grids.locator(".count")).toContainText([/^[12]\/3$/]);
    await lab.checkScreen("votes");
    if (!lab.isPhone) {
      await lab.openTool("inspector");
      await lab.stepUntil(lab.operation(/unconfirmed · n\d: 1 of 2 equal replies/));
      await lab.checkScreen("unconfirmed");
    }

    await lab.seek(0.1);
    await expect(grids.locator(".says")).toHaveText(Array(4).fill("view 0, primary n1"));
    for (const grid of await grids.all()) {
      await expect(grid.locator(".subject").first()).toHaveAttribute("aria-label", /^sequence number 1: 1 request, /);
      await expect(grid.locator(".count", { hasText: /./ })).toHaveCount(2);
      await expect(grid.locator(".heard").nth(4)).toBeAttached();
    }

    await lab.seek(1.2);
    await lab.stepUntil(page.locator('.board [aria-label^="view 1: requested by"]'));
    await expect(grids.first().and(page.getByTestId("grid-n1")).locator(".says")).toHaveText("not running");
    await expect(grids.locator(".says")).toContainText([/^changing to view 1$/]);
    await lab.checkScreen("view change");

    await lab.showView("board");
    await expect(page.locator(".board.alone")).toBeVisible();
    await expect(page.locator(".ring")).toHaveCount(0);
    await lab.checkScreen("votes alone");
    await page.getByTestId("grid-n3").locator("[role=button]").first().click();
    await expect(page.getByTestId("grid-n3").locator("[aria-pressed=true]")).toBeAttached();

    await lab.openAt("hotstuff-silent-leader", 0.5);
    await expect(page.getByTestId("block").nth(2)).toBeAttached();
    for (const part of ["; certified", "; locked by ", "; highest certificate of "]) {
      await expect(page.locator(`[data-testid=block][aria-label*="${part}"]`)).not.toHaveCount(0);
    }
    await expect(page.locator('[data-testid=block]:not([aria-label^="block of view "])')).toHaveCount(0);
    await lab.showView("both");
    await expect(page.locator(".ring")).toBeVisible();
    await expect(page.locator(".tree")).toBeVisible();
    await lab.checkScreen("blocks");

    // A run without a board shows its log instead.
    await lab.openAt("leader-lost", 0.5);
    await expect(page.locator(".log")).toBeVisible();
    await expect(page.locator(".board")).toHaveCount(0);
    await expect(page.locator("#views")).not.toContainText("Votes");
  });
});

onScreens([DESKTOP, PHONE], () => {
  test("the hybrid's board shows rounds, threat and switch", async ({ lab, page }) => {
    const headings = page.getByTestId(/^grid-/).locator(".says");
    await lab.openAt("hybrid-under-attack", 0.9);
    await expect(headings).toHaveText(Array(4).fill("two-round, term 0, leader n1"));
    await expect(page.locator("[data-threat=none]")).toHaveCount(4);
    await lab.checkScreen("rounds");
    await lab.seek(1.5);
    const threatened = page.locator("[data-threat=high]").first();
    await lab.stepUntil(threatened);
    await lab.checkScreen("threat");
    await lab.selectNode(await threatened.getAttribute("data-node"));
    await lab.openTool("inspector");
    await expect(page.getByTestId("threat")).toHaveText(/^high: 6 suspicious events on the link from n1/);
    await lab.checkScreen("inspector");
    await lab.closeSheet();
    await lab.seek(5);
    await expect(page.getByTestId("mark-switch").first()).toContainText("switched to PBFT");
    await expect(headings).toContainText([/^PBFT: view /]);
    await lab.checkScreen("pbft");
  });
});

test("conflicting batches get letters and a legend", async ({ lab, page }) => {
  const batches = page.locator(".batch");
  await lab.openAt("pbft-two-liars", 1);
  await expect(batches).toHaveCount(0);
  await lab.seek(1.3);
  for (const letter of [/^A$/, /^B$/]) await expect(batches).toContainText([letter]);
  await expect(page.locator(".board .key").first()).toContainText("different batches");
  await lab.checkScreen("with ring");
  await lab.showView("board");
  await expect(page.locator(".board.alone .batch")).not.toHaveCount(0);
  await lab.checkScreen("alone");
  await lab.click("theme");
  await lab.expectTheme("light");
  await lab.checkScreen("light");
});

test("the next Paxos leader recovers a chosen value that nobody has learned", async ({ lab, page }) => {
  const state = page.locator(".board .state").last();
  const lastCell = (node) =>
    page.getByTestId(`board-${node}`).locator(".cell:last-child text", { hasText: /./ }).first();
  await lab.openAt("paxos-chosen-unknown", 0.14);
  await expect(state).toHaveText("chosen, not yet learned");
  await expect(lastCell("n2")).toHaveText("x=1 @1.n1");
  await expect(lastCell("n5")).toHaveCount(0);
  await lab.checkScreen("chosen");
  await lab.seek(0.3);
  await expect(state).toHaveText("executed");
  await expect(lastCell("n5")).toHaveText("x=1");
});
