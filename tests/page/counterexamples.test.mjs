// Tests the rule list, the captions of a counterexample and the message counts of a comparison.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { axe, DIST, launch, newTab, serve } from "../../wasm/package/element/test/harness.mjs";

const [browser, site] = await Promise.all([launch(), serve(DIST)]);
after(() => Promise.all([browser.close(), site.close()]));

async function open(fragment, viewport) {
  const page = await newTab(browser, { viewport });
  await page.goto(`${site.url}/#${fragment}`);
  await page.locator(".stage:not(.computing) .node").first().waitFor();
  return page;
}

async function close(page) {
  assert.deepEqual(await axe(page), []);
  assert.deepEqual(page.messages, []);
  await page.close();
}

/** Shows the counterexample of the rule that is off, and pauses at its first caption. */
async function find(page) {
  await page.getByTestId("find").click();
  await page.locator(".stage:not(.computing) [data-testid=caption]").first().click();
  await page.locator("li:first-child > [data-testid=caption][aria-current]").waitFor();
}

test("the main rules come first, and the keyboard steps through a counterexample", async () => {
  const page = await open("without=raft.one-vote-per-term", { width: 1440, height: 900 });
  await page.getByTestId("open-rules").click();
  const switches = page.locator("#rules [role=switch]:visible");
  assert.equal(await switches.count(), 6);
  await page.getByTestId("more-rules").click();
  assert.ok((await switches.count()) > 40);
  assert.deepEqual(await axe(page), []);
  await page.getByTestId("close-rules").click();

  await find(page);
  assert.match(await page.getByTestId("pin").textContent(), /Election safety.*hand-written/);
  const captions = page.getByTestId("caption");
  await page.getByTestId("next-caption").focus();
  for (let index = 1; index < (await captions.count()); index++) {
    await page.keyboard.press("Enter");
    await captions.nth(index).and(page.locator("[aria-current]")).waitFor();
    const time = await captions.nth(index).locator("small").textContent();
    assert.equal(await page.locator(".clock b").textContent(), time);
  }
  assert.match(await captions.last().textContent(), /Ann was told that x=1 succeeded/);
  assert.equal(await page.locator(":focus").getAttribute("data-testid"), "replay");
  await close(page);
});

test("a phone shows one caption at a time", async () => {
  const page = await open("without=pbft.commit-after-prepared", { width: 390, height: 844 });
  await find(page);
  await page.locator("[data-testid=caption][data-kind=violation]").click();
  const current = page.getByTestId("current-caption").filter({ hasText: "Violation" });
  assert.match(await current.textContent(), /set x = 2.*set x = 1/);
  const { x, width, height } = await current.boundingBox();
  assert.ok(x >= 0 && x + width <= 390 && height > 20);
  await close(page);
});

test("a comparison starts with the messages per command", async () => {
  const page = await open("laboratory", { width: 1440, height: 900 });
  await page.locator(".scenario input").fill("Log replication");
  await page.getByRole("option", { name: "Log replication" }).first().click();
  await page.getByTestId("compare").click();
  await page.getByTestId("compare-pbft").click();
  await page.getByTestId("to-difference").click();
  const row = page.getByTestId("figures").locator("tbody tr").first();
  assert.equal(await row.locator("th").textContent(), "Messages per command");
  const [raft, pbft] = (await row.locator("b").allTextContents()).map(Number);
  assert.ok(raft > 0 && pbft > 3 * raft, `${raft} against ${pbft}`);
  assert.equal(await row.locator("[data-side=B] i").count(), 3);
  await close(page);
});
