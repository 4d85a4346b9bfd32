// Tests the lesson stage in a browser: the logs and the votes as its subject, and the progress in the lesson list.

import assert from "node:assert/strict";
import test, { after } from "node:test";
import { DIST, axe, launch, newTab, serve } from "../../wasm/package/element/test/harness.mjs";

const WIDE = { viewport: { width: 1440, height: 900 }, colorScheme: "dark" };
const PHONE = { viewport: { width: 390, height: 844 }, colorScheme: "light", hasTouch: true };

const [browser, site] = await Promise.all([launch(), serve(DIST)]);
after(async () => {
  await browser.close();
  site.close();
});

/** Runs `body` on a lesson page, and requires a clean console. */
function onPage(name, options, address, body) {
  test(name, async () => {
    const page = await newTab(browser, options);
    await page.goto(`${site.url}/#learn=${address}`);
    await page.locator("[data-phase=asked]").waitFor();
    await body(page);
    assert.deepEqual(page.messages, []);
    await page.close();
  });
}

/** Picks the choice with this text, and skips to the answer. */
async function predict(page, text) {
  await page.getByRole("button", { name: text, exact: true }).click();
  await page.getByTestId("hint").filter({ hasText: /./ }).waitFor();
  await page.getByRole("button", { name: "Skip ahead" }).click();
  await page.locator("[data-phase=answered]").waitFor();
}

onPage("a log folds into a snapshot, and a wrong prediction is not listed as correct", WIDE, "snapshot", async (page) => {
  await page.locator('[data-of="n2"] .entry').nth(5).waitFor();
  await predict(page, "None while n3 is down");
  assert.equal(await page.locator('[data-of="n2"] .entry').count(), 0);
  assert.match(await page.locator('[data-of="n2"] .compacted').getAttribute("aria-label"), /^snapshot of entries 1–6/);
  assert.equal(await page.getByTestId("mark-snapshot-taken").count(), 1);
  assert.deepEqual(await axe(page), []);
  await page.getByTestId("all-lessons").click();
  assert.match(await page.getByTestId("lesson-snapshot").textContent(), /1 of 3 pages seen, 0 correct$/);
});

onPage("a phone shows the votes alone, with the certificates in the view change", PHONE, "pbft-normal-case/4", async (page) => {
  await page.getByTestId("votes-n4").waitFor();
  assert.equal(await page.locator("[data-node]").count(), 0, "the cluster is left out");
  await predict(page, "Ann's, on all replicas");
  assert.equal(await page.getByTestId("new-view").getByTestId("certificate").count(), 2);
  assert.equal(await page.getByTestId("committed").filter({ hasText: "seat=Ann" }).count(), 4);
  assert.deepEqual(await axe(page), []);
});
