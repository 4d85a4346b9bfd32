// Tests the pace of the live view. The durations are tested in virtual time, in web/src/model/live/pacing_tests.rs.

import { relative } from "node:path";
import { DESKTOP, PHONE, axe, expect, onScreens, test } from "../browser/fixtures.mjs";

/** Runs in the page. Collects every caption in `window.replays`, so that a slow test cannot miss one. */
function collectReplays() {
  window.replays = new Set();
  const collect = () => window.replays.add(document.querySelector("[data-testid=episode]")?.textContent);
  new MutationObserver(collect).observe(document, { subtree: true, childList: true, characterData: true });
}

const expectReplay = (page, pattern, options) =>
  expect.poll(() => page.evaluate(() => [...window.replays].join("\n")), options).toMatch(pattern);

for (const [protocol, screen, change] of [
  ["raft", PHONE, /The election of n\d took [\d.]+\s[mµ]?s/],
  ["pbft", DESKTOP, /The view change took [\d.]+\s[mµ]?s/],
]) {
  onScreens([screen], () => {
    test.use({ clusterOptions: `--protocol ${protocol} --profile wan` });

    test(`${protocol}: the teaching cluster writes, and replays a leader change`, async ({ cluster, lab, page }) => {
      await page.addInitScript(collectReplays);
      await lab.open(cluster.live);
      await expectReplay(page, /“set tick = \d+” took/);
      await lab.checkScreen("write");

      const old = await lab.leader();
      await page.evaluate(() => window.replays.clear());
      await lab.crash(old.id);
      await expectReplay(page, change);
      await lab.checkScreen("leader change");
      await lab.leader(old.id);

      await lab.click("demo-client");
      await expect(page.getByTestId("demo-client")).toHaveText("Start writes");
      await expect(page.getByTestId("playback")).toHaveText("Real time");
      await lab.pause();
      await expect(page.getByTestId("playback")).toHaveText("History");
      expect(await axe(page)).toEqual([]);
    });

    test(`${protocol}: one button each starts a snapshot, an election and a partition`, async ({ cluster, lab, page }) => {
      test.slow();
      await page.addInitScript(collectReplays);
      await lab.open(cluster.live);
      await lab.leader();
      await lab.click("leave-behind");
      await expectReplay(page, /The snapshot transfer to n\d took/, { timeout: 60_000 });
      await lab.checkScreen("snapshot");

      await page.evaluate(() => window.replays.clear());
      await lab.click("crash-leader");
      await expectReplay(page, change);
      await lab.click("cut-network");
      await page.getByTestId("quorum").first().waitFor();
    });
  });
}

test.describe(() => {
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's dependencies from this pattern.
  test.use({ clusterOptions: ({}, use, info) => use(`--nodes 3 --data ${relative(".", info.outputPath("data"))}`) });

  test("a cluster with data on disk has no demo client", async ({ cluster, lab, page }) => {
    await lab.open(cluster.live);
    await lab.leader();
    await expect(page.getByTestId("playback")).toBeVisible();
    await expect(page.getByTestId("demo-client")).toHaveCount(0);
  });
});
