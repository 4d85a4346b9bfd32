// Tests that the browser's history and the lecture option reach the screens. The native tests of `web/src/share` cover
// the sequences of links, Back and undo.

import { expect, test } from "../browser/fixtures.mjs";

test("links lead from screen to screen", async ({ lab, page }) => {
  await test.step("the lecture option combines with a link to each screen", async () => {
    await lab.load("#scenario=three&lecture&rule=vote.grant");
    await expect(page.locator(".app.lecture [data-panel=debugger]")).toBeAttached();
    for (const [fragment, content] of [
      ["#lecture&learn=stale-read", "[data-lesson=stale-read]"],
      ["#challenges&lecture", "[data-testid=solved-count]"],
      ["#lecture&challenge=split-vote", "[data-challenge=split-vote]"],
    ]) {
      await lab.open("#scenario=three");
      await expect(page.locator(".app.lecture")).toHaveCount(0);
      await lab.follow(fragment);
      await expect(page.locator(`.app.lecture ${content}`), fragment).toBeAttached();
      await expect(lab.error, fragment).toHaveCount(0);
    }
  });

  await test.step("undo after a lesson undoes the Laboratory's last edit", async () => {
    await lab.open("#scenario=three");
    await lab.press("2", "k");
    await lab.expectStatus("n2", "crashed");
    await lab.follow("#learn=stale-read");
    await lab.untilShown("[data-phase=asked]");
    await lab.follow("#laboratory");
    await lab.untilScenario("three");
    await lab.expectStatus("n2", "crashed");
    await lab.press("Control+z");
    await lab.expectStatus("n2", "up");
  });

  await test.step("a blank screen ends when the user goes back", async () => {
    await lab.open("");
    await lab.follow("#laboratory");
    await lab.untilScenario("three");
    await lab.press("l", "b");
    await expect(page.getByTestId("blank")).toBeVisible();
    await page.goBack();
    await lab.untilShown(".home [data-node]");
    await expect(page.getByTestId("blank")).toHaveCount(0);
  });
});

test("a live link keeps the lecture option across a reload", async ({ cluster, lab, page }) => {
  await lab.load(`${cluster.live}&lecture`);
  await expect(page).toHaveURL(/#live&lecture$/);
  await page.reload();
  await expect(page.locator(".app.lecture")).toBeVisible();
  await expect(lab.nodes).toHaveCount(3);
});
