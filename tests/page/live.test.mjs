// Tests the pace of the live view. The durations are tested in virtual time, in web/src/live/tests.rs.

import { DESKTOP, PHONE, axe, expect, onScreens, test } from "../browser/fixtures.mjs";

/** Runs in the page. Collects every caption in `window.replays`, so that a slow test cannot miss one. */
function collectReplays() {
  window.replays = new Set();
  const collect = () => window.replays.add(document.querySelector("[data-testid=episode]")?.textContent);
  new MutationObserver(collect).observe(document, { subtree: true, childList: true, characterData: true });
}

const expectReplay = (page, pattern) =>
  expect.poll(() => page.evaluate(() => [...window.replays].join("\n"))).toMatch(pattern);

/** Runs in the page. Collects the narrator's headlines in `window.headlines`, in order. */
function collectHeadlines() {
  window.headlines = [];
  const collect = () => {
    const headline = document.querySelector("[data-testid=hint] > b")?.textContent;
    if (headline && headline !== window.headlines.at(-1)) window.headlines.push(headline);
  };
  new MutationObserver(collect).observe(document, { subtree: true, childList: true, characterData: true });
}

/** Presses `button`, if there is one, and waits for headlines that contain `texts` in this order. */
async function expectHeadlines(lab, page, button, texts) {
  await page.evaluate(() => window.headlines.splice(0));
  if (button) await lab.click(button);
  const headlines = () => page.evaluate(() => window.headlines.join("\n"));
  await expect.poll(headlines).toMatch(new RegExp(texts.join(".*"), "s"));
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

for (const [protocol, screen, change, rule] of [
  ["raft", PHONE, /The election of n\d took [\d.]+\s[mµ]?s/, "append.store"],
  ["pbft", DESKTOP, /The view change took [\d.]+\s[mµ]?s/, "committed.quorum"],
]) {
  onScreens([screen], () => {
    test.use({ clusterOptions: `--protocol ${protocol} --profile wan` });

    test(`${protocol}: the teaching cluster shows each subject`, async ({ cluster, lab, page }) => {
      const { write, snapshot, newLeader } = HEADLINES[protocol];
      await page.addInitScript(collectReplays);
      await page.addInitScript(collectHeadlines);
      await lab.open(cluster.live);

      await test.step("the teaching cluster writes", async () => {
        await expectHeadlines(lab, page, null, write);
        await expectReplay(page, /“set tick = \d+” took/);
        await lab.checkScreen("write");
        if (protocol === "pbft") {
          await lab.untilShown("[data-testid^=tally-]");
          await expect(page.getByTestId("log")).toBeVisible();
        }
      });

      await test.step("one button starts each subject, and the caption names it", async () => {
        await expectHeadlines(lab, page, "leave-behind", snapshot);
        await expectReplay(page, /The snapshot transfer to n\d took/);
        await lab.checkScreen("snapshot");

        await expectHeadlines(lab, page, "cut-network", ["The network cut", newLeader]);
        await page.getByTestId("quorum").first().waitFor();

        await page.evaluate(() => window.replays.clear());
        await expectHeadlines(lab, page, "crash-leader", ["crashed", newLeader]);
        await expectReplay(page, change);
        await lab.checkScreen("leader change");
      });

      await test.step("a live cluster pauses the view at a breakpoint", async () => {
        await lab.runUntilRule(rule);
        await expect(page.locator(`.selected[data-paper-rule="${rule}"]`)).toHaveAttribute("data-outcome", "passed");
        await lab.expectPlaying(false);
        await lab.click(page.getByTestId("step-tab").filter({ hasText: "State" }));
        await expect(page.locator(".step-value").first()).toContainText("→");
        await lab.closePanel();
        await lab.click("follow");
      });

      await test.step("the writes stop, and a pause shows the history", async () => {
        await lab.click("demo-client");
        await expect(page.getByTestId("demo-client")).toHaveText("Start writes");
        await expect(page.getByTestId("playback")).toHaveText("Real time");
        await lab.pause();
        await expect(page.getByTestId("playback")).toHaveText("History");
        expect(await axe(page)).toEqual([]);
      });

      if (protocol !== "pbft") return;

      await test.step("a live checkpoint shows its state", async () => {
        await lab.press("End");
        await lab.expectPlaying(true);
        await lab.showView("log");
        await lab.propose("city", "Delft");
        const snapshots = page.locator(".log .compacted", { hasText: "city=Delft" });
        const write = async () => {
          await lab.click("propose-set");
          return snapshots.count();
        };
        await expect.poll(write, { intervals: [20] }).toBeGreaterThan(0);
      });
    });
  });
}
