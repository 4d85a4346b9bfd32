// Tests that a figure that is ready needs no network, and the fallbacks of a page without posters.

import { expect, ignoreMessages } from "../../../../tests/browser/fixtures.mjs";
import { takeEveryAction } from "./actions.mjs";
import { events, test } from "./pages.mjs";

const GAP = '<div style="height: 5000px"></div>';

for (const protocol of ["raft", "paxos", "pbft", "hotstuff", "hybrid"]) {
  test(`a ${protocol} figure takes every action offline`, async ({ context, page, visit }) => {
    await visit(`<quorum-scope protocol="${protocol}" end="600ms" panels="ring round board log"></quorum-scope>`);
    await events(page, "ready");
    await context.setOffline(true);
    const requestCount = page.fetched.length;
    await page.locator("quorum-scope").evaluate(takeEveryAction);
    expect(page.fetched.length).toBe(requestCount);
  });
}

test("the README's figure plays offline at its normal speed", async ({ context, page, visit }) => {
  await visit('<quorum-scope scenario="split-brain"></quorum-scope>');
  const [{ start }] = await events(page, "ready");
  await context.setOffline(true);
  await page.getByRole("button", { name: "Play from the start" }).click();
  await page.waitForFunction((time) => document.querySelector("quorum-scope").time > time, start + 20);
});

test("a failed download is reported, and the next run retries", async ({ page, visit }) => {
  await page.route("**/*.wasm", (route) => route.abort());
  await visit('<quorum-scope id="figure" scenario="leader-election"></quorum-scope>');
  expect((await events(page, "error"))[0].message).toMatch(/quorum-scope.wasm did not load/);
  ignoreMessages(page, /ERR_FAILED/);
  await page.unrouteAll();
  await page.evaluate(() => Object.assign(figure, { seed: 2 }).ready);
});

test("figures without posters start out of view once the engine runs, but a lesson does not", async ({
  page,
  visit,
}) => {
  const figures = ['scenario="split-brain"', 'lesson="why-agree"', 'scenario="snapshot"'];
  await visit(figures.map((options) => `<quorum-scope ${options}></quorum-scope>`).join(GAP));
  await page.locator("quorum-scope").last().locator("[data-node]").first().waitFor();
  expect(page.fetched.filter((path) => path.includes("quorum-scope.app"))).toEqual([]);
});

test.describe(() => {
  test.use({ siteOptions: { headersOf: () => ({ "X-Frame-Options": "DENY" }) } });

  test("on a site that forbids frames, the default cluster is a figure", async ({ page, visit }) => {
    await visit('<quorum-scope></quorum-scope><quorum-scope lesson="why-agree"></quorum-scope>');
    await page.getByRole("button", { name: "Crash n2" }).waitFor();
    await page.getByText("allow it in a frame").waitFor();
    expect(page.fetched.filter((path) => path.endsWith(".wasm"))).toEqual(["/quorum-scope.wasm"]);
    ignoreMessages(page, /X-Frame-Options|ERR_BLOCKED_BY_RESPONSE/);
  });
});
