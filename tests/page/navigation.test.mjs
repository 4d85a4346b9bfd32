// Tests that the screens keep their state apart, and that options combine with every link. The native tests of
// `web/src/share` cover many more sequences.

import { expect, test } from "../browser/fixtures.mjs";

const follow = (page, fragment) => page.evaluate((fragment) => (location.hash = fragment), fragment);

test("undo after a lesson undoes the Laboratory's last edit", async ({ lab, page }) => {
  await lab.open("#scenario=three");
  await lab.press("2", "k");
  await lab.expectStatus("n2", "crashed");
  await follow(page, "#learn=stale-read");
  await lab.untilShown("[data-phase=asked]");
  await follow(page, "#laboratory");
  await lab.untilScenario("three");
  await lab.expectStatus("n2", "crashed");
  await lab.press("Control+z");
  await lab.expectStatus("n2", "up");
  await expect(lab.nodes).toHaveCount(3);
});

test("a blank screen ends when the user goes back", async ({ lab, page }) => {
  await lab.open("");
  await follow(page, "#laboratory");
  await lab.untilShown(".stage [data-node]");
  await lab.press("l", "b");
  await expect(page.getByTestId("blank")).toBeVisible();
  await page.goBack();
  await lab.untilShown(".home [data-node]");
  await follow(page, "#laboratory");
  await lab.untilShown(".stage [data-node]");
  await expect(page.getByTestId("blank")).toHaveCount(0);
});

test("the lecture option combines with every kind of link", async ({ lab, page }) => {
  await lab.open("#scenario=three");
  await lab.crash("n1");
  const shared = new URL(await lab.share()).hash;
  await lab.openTool("compare");
  await lab.click("compare-before");
  await expect(page.getByTestId("side")).toHaveCount(2);
  await expect(page.getByTestId("mark-difference")).not.toHaveCount(0);
  await lab.untilComputed();
  await expect.poll(() => page.evaluate(() => location.hash)).not.toBe(shared);
  const compared = await page.evaluate(() => location.hash);

  for (const [fragment, content] of [
    ["#laboratory&lecture", ".stage [data-node]"],
    ["#lecture&scenario=three", "[data-running=three]"],
    ["#scenario=three&lecture&rule=vote.grant", "[data-panel=debugger]"],
    [`${shared}&lecture`, "[data-node=n1][data-status=crashed]"],
    [`${compared}&lecture`, "[data-testid=side]"],
    ["#learn&lecture", "[data-phase=asked]"],
    ["#lecture&learn=stale-read", "[data-lesson=stale-read]"],
    ["#challenges&lecture", "[data-testid=solved-count]"],
    ["#lecture&challenge=split-vote", "[data-challenge=split-vote]"],
  ]) {
    await lab.visit(fragment);
    await expect(page.locator(`.app.lecture ${content}`).first(), fragment).toBeAttached();
    await expect(lab.error, fragment).toHaveCount(0);
  }
});

test("a live link keeps the lecture option across a reload", async ({ cluster, lab, page }) => {
  await lab.open(`${cluster.live}&lecture`);
  await expect(page).toHaveURL(/#live&lecture$/);
  await page.reload();
  await expect(page.locator(".app.lecture")).toBeVisible();
  await expect(lab.nodes).toHaveCount(3);
});

test("a reload keeps the first screen's protocol", async ({ lab, page }) => {
  await lab.open("");
  await lab.click("protocol-pbft");
  await expect(page).toHaveURL(/#protocol=pbft$/);
  await page.reload();
  await expect(page.getByTestId("protocol-pbft")).toHaveAttribute("aria-pressed", "true");
  await lab.click("protocol-raft");
  await expect.poll(() => page.evaluate(() => location.hash)).toBe("");
});
