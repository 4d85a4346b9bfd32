// Tests the pace of the live view. The durations are tested in virtual time, in web/src/live/tests.rs.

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

/** Runs in the page. Collects the narrator's headlines in `window.headlines`, in order. */
function collectHeadlines() {
  window.headlines = [];
  const collect = () => {
    const headline = document.querySelector("[data-testid=hint] > b")?.textContent;
    if (headline && headline !== window.headlines.at(-1)) window.headlines.push(headline);
  };
  new MutationObserver(collect).observe(document, { subtree: true, childList: true, characterData: true });
}

/** Presses `button`, if there is one, and waits for headlines that contain `texts` in this order. Prints the time. */
async function expectHeadlines(lab, page, button, texts) {
  await page.evaluate(() => window.headlines.splice(0));
  const start = Date.now();
  if (button) await lab.click(button);
  const headlines = () => page.evaluate(() => window.headlines.join("\n"));
  await expect.poll(headlines).toMatch(new RegExp(texts.join(".*"), "s"));
  console.log(`“${texts.at(-1)}” after ${((Date.now() - start) / 1000).toFixed(1)} s`);
}

/** The words of the headlines about each subject. */
const HEADLINES = {
  raft: {
    write: ["appended", "committed"],
    snapshot: ["crashed", "is down", "sends its snapshot", "installed"],
    newLeader: "became leader in term",
  },
  pbft: {
    write: ["the sequence number", "committed"],
    snapshot: ["crashed", "is down", "fetches the state", "installed"],
    newLeader: "became primary of view",
  },
};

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

    test(`${protocol}: one button starts each subject, and the caption names it`, async ({ cluster, lab, page }) => {
      test.slow();
      const { write, snapshot, newLeader } = HEADLINES[protocol];
      await page.addInitScript(collectReplays);
      await page.addInitScript(collectHeadlines);
      await lab.open(cluster.live);
      await expectHeadlines(lab, page, null, write);
      if (protocol === "pbft") {
        await lab.untilShown("[data-testid^=tally-]");
        await expect(page.getByTestId("log")).toBeVisible();
      }

      await expectHeadlines(lab, page, "leave-behind", snapshot);
      await expectReplay(page, /The snapshot transfer to n\d took/);
      await lab.checkScreen("snapshot");

      await expectHeadlines(lab, page, "cut-network", ["The network cut", newLeader]);
      await page.getByTestId("quorum").first().waitFor();

      await page.evaluate(() => window.replays.clear());
      await expectHeadlines(lab, page, "crash-leader", ["crashed", newLeader]);
      await expectReplay(page, change);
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
