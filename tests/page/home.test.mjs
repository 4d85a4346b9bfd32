// The first screen in Chromium. The native tests of `web/src/home` check how long things take.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { DIST, axe, launch, newTab, serve } from "../../wasm/package/element/test/harness.mjs";

const [browser, site] = await Promise.all([launch(), serve(DIST)]);
after(() => Promise.all([browser.close(), site.close()]));

const WIDE = { viewport: { width: 1440, height: 900 }, colorScheme: "dark" };
const PHONE = { viewport: { width: 390, height: 844 }, colorScheme: "light", hasTouch: true, isMobile: true };
const LEADER = '[data-role="leader"][data-status="up"]';

function onFirstScreen(name, options, body) {
  test(name, async (context) => {
    const page = await newTab(browser, options);
    context.after(() => page.close());
    await page.goto(site.url);
    await page.locator(LEADER).waitFor();
    await body(page);
    assert.deepEqual(page.messages, []);
  });
}

onFirstScreen("a write commits without input, and one key press brings a new leader", WIDE, async (page) => {
  await page.getByTestId("message").filter({ hasText: "x=3" }).first().waitFor();
  await page.getByTestId("score").getByText("3 writes committed, 0 safety violations").waitFor();
  const old = await page.locator(LEADER).getAttribute("data-node");
  await page.getByTestId("crash-leader").press("Enter");
  await page.locator(`[data-node=${old}][data-status=crashed]`).waitFor();
  await page.locator(LEADER).waitFor();
  await page.getByRole("button", { name: `${old}, crashed` }).press("Enter");
  await page.locator(`[data-node=${old}][data-status=up]`).waitFor();
  await page.getByTestId("play").press("Enter");
  assert.deepEqual(await axe(page), []);
  assert.equal(new URL(page.url()).hash, "");
});

onFirstScreen("a phone can crash a node, cut the network and switch protocol", PHONE, async (page) => {
  await page.getByTestId("node-n2").locator(".body").tap({ force: true });
  await page.locator("[data-node=n2][data-status=crashed]").waitFor();
  await page.getByTestId("protocol-pbft").tap();
  await page.getByRole("heading", { name: "Four servers." }).waitFor();
  await page.getByTestId("cut-network").tap();
  await page.getByTestId("quorum").filter({ hasText: "no quorum" }).waitFor();
  await page.getByTestId("play").tap();
  assert.deepEqual(await axe(page), []);
  for (const control of await page.locator(".home button, .home a").all()) {
    const { x, y, width, height } = await control.boundingBox();
    assert.ok(x >= 0 && x + width <= 390 && y + height <= 844, await control.textContent());
  }
});

onFirstScreen("reduced motion starts paused, and the other pages are one click away", { ...WIDE, reducedMotion: "reduce" }, async (page) => {
  await page.getByRole("button", { name: "Play" }).waitFor();
  assert.equal(await page.locator(".timer").count(), 0);
  for (const [link, arrival] of [["Learn", "choice-0"], ["Laboratory", "views-lanes"]]) {
    await page.locator(".home").getByRole("link", { name: link }).click();
    await page.getByTestId(arrival).waitFor();
    await page.getByTestId("node-n1").waitFor();
    await page.goBack();
    await page.getByTestId("crash-leader").waitFor();
  }
});

onFirstScreen("a damaged link opens a run, and the Laboratory keeps its edits across the first screen", WIDE, async (page) => {
  await page.evaluate(() => (location.hash = "#v1.damaged"));
  await page.getByTestId("notice").waitFor();
  await page.getByTestId("node-n2").locator(".name").click();
  await page.getByTestId("menu-crash").click();
  await page.locator("[data-status=crashed]").waitFor();
  await page.evaluate(() => (location.hash = ""));
  await page.locator(".home").getByRole("link", { name: "Laboratory" }).click();
  await page.locator(".stage [data-node=n2][data-status=crashed]").waitFor();
});
