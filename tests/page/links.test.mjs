// Tests that a share link restores the view, and how the page handles an invalid link.

import { deflateRawSync } from "node:zlib";
import { expect, test } from "../browser/fixtures.mjs";
import { untilLaidOut } from "../browser/layout.mjs";
import { decodeLink } from "../browser/link.mjs";

/** Commits a write and crashes the leader during playback. Pauses shortly afterwards, and returns the state. */
async function makeOwnRun(lab) {
  await lab.open();
  await lab.speedUp();
  await lab.play();
  const leader = await lab.leader();
  await lab.propose("city", "Delft");
  await lab.untilCommitted("city = Delft", 3);
  await lab.crash(leader.id);
  const crashed = await lab.state();
  await lab.until(({ seconds }) => seconds > crashed.seconds + 0.01);
  return lab.pause();
}

async function expectMoment(lab, { moment }) {
  // A moment includes the clients' operations.
  await lab.openTool("inspector");
  await expect.poll(async () => (await lab.state()).moment).toEqual(moment);
}

const firstHalf = (text) => text.slice(0, text.length / 2);

/** Runs before the page's scripts. Holds requests to the worker until `window.release()`. */
function holdWorkerRequests() {
  const post = Worker.prototype.postMessage;
  const held = [];
  Worker.prototype.postMessage = function (...values) {
    held.push(() => post.apply(this, values));
  };
  window.release = () => {
    Worker.prototype.postMessage = post;
    for (const send of held) send();
  };
}

test("a link restores the view", async ({ lab, page }) => {
  let shared;
  let link;

  await test.step("a link restores the cursor and manual actions", async () => {
    shared = await makeOwnRun(lab);
    link = await lab.share();
    expect(link).toContain("#v1.");
    await lab.open();
    await lab.open(link);
    await expectMoment(lab, shared);
    expect(await lab.notice.allTextContents()).toEqual([]);
    await lab.checkScreen("opened");
  });

  await test.step("a URL change opens its run unless the link is invalid", async () => {
    const { hash } = new URL(link);
    await lab.open();
    await lab.openTool("inspector");
    const initial = await lab.state();
    expect(initial.time).not.toBe(shared.time);
    await page.evaluate(() => (window.neverReloaded = true));
    await lab.follow(hash);
    await expectMoment(lab, shared);
    expect(await page.evaluate(() => window.neverReloaded)).toBe(true);

    await lab.follow(firstHalf(hash));
    await expect(lab.error).toContainText(/link.*stays open/);
    await expectMoment(lab, shared);
    await lab.checkScreen("error");
    await lab.click("undo");
    await expectMoment(lab, initial);
    await page.goBack();
    await expectMoment(lab, shared);
  });

  await test.step("a reload restores the run without stale state", async () => {
    const parts = lab.about.or(lab.inspector).or(page.locator(".caption, .log, input"));
    const texts = () => parts.evaluateAll((all) => all.map((part) => part.value ?? part.textContent));
    await lab.chooseScenario("cut-off-leader");
    await lab.seekToEnd();
    await lab.press("1");
    const second = await lab.until(({ seconds, position }) => {
      const link = decodeLink(page.url());
      return Math.abs(link.seconds - seconds) < 0.001 && position.includes(link.position);
    });
    expect(second.logs).not.toEqual(shared.logs);
    const before = await texts();

    await page.reload();
    await expectMoment(lab, second);
    expect((await lab.state()).position).toBe(second.position);
    await lab.press("1");
    await expect(page.locator(".node.selected")).toBeAttached();
    await expect.poll(texts).toEqual(before);

    await page.goBack();
    await expectMoment(lab, shared);
    await page.goForward();
    await expectMoment(lab, second);
  });

  await test.step("a link distinguishes simultaneous records", async () => {
    await lab.openAt("lossy", 0.9);
    let first = await lab.step(await lab.state());
    let second = await lab.step(first);
    while (second.time !== first.time) {
      first = second;
      second = await lab.step(first);
    }
    // A link that stored only the time would open after both events.
    await lab.stepBack();
    await lab.until(({ position }) => position === first.position);
    const linkToFirst = await lab.share();
    await lab.open();
    await lab.open(linkToFirst);
    await expect.poll(() => lab.state()).toMatchObject({ time: first.time, position: first.position });
  });

  await test.step("a pending run shows progress without a verdict", async () => {
    await page.addInitScript(holdWorkerRequests);
    await lab.visit(link);
    await lab.openTool("about");
    await expect(page.getByTestId("computing")).toContainText("Computing “");
    await expect(lab.about).not.toContainText("opened from a link");
    await lab.openTool("inspector");
    await expect(lab.checks).toContainText("No verdict yet");
    await expect(lab.checks).not.toContainText("✓");
    await lab.checkScreen("computing");

    await page.evaluate(() => window.release());
    await expectMoment(lab, shared);
    await expect(page.locator(".computing")).toHaveCount(0);
    await expect(lab.checks).toContainText("✓");
  });
});

test("a truncated link shows one error, and the first scenario plays", async ({ lab }) => {
  // A share link is deflated, so half of any deflated text ends as early as half of a link.
  const deflated = deflateRawSync('name = "Truncated"\nprotocol = "raft"\nnodes = 3');
  await lab.load(firstHalf(`#v1.${deflated.toString("base64url")}`));
  await expect(lab.error).toContainText("link");
  await expect(lab.notice).toHaveCount(1);
  await expect(lab.nodes).toHaveCount(5);
  await lab.checkScreen("error");
  await lab.speedUp();
  await lab.play();
  await lab.leader();
});

test("a link that is followed while the page starts is not overwritten", async ({ lab, page }) => {
  await page.addInitScript(() => {
    // The page has read its fragment when it first observes a size. The event is held back until after its next update.
    const { observe } = ResizeObserver.prototype;
    ResizeObserver.prototype.observe = function (...values) {
      if (location.hash === "#challenges" && document.querySelector(".app.challenges"))
        history.replaceState(null, "", "#challenge=split-vote");
      observe.apply(this, values);
    };
  });
  await lab.visit("#challenges");
  await page.getByTestId("solved-count").waitFor();
  await untilLaidOut(page);
  await page.evaluate(() => dispatchEvent(new Event("hashchange")));
  await expect(page.getByTestId("challenge")).toHaveAttribute("data-challenge", "split-vote");
});
