// Tests that a figure that is ready needs no network, and the fallbacks of a page without posters.

import { expect, ignoreMessages } from "../../../../tests/browser/fixtures.mjs";
import { takeEveryAction } from "./actions.mjs";
import { GAP, events, show, test } from "./pages.mjs";

test("a figure that is ready needs no network", async ({ context, page, visit }) => {
  const figureOf = (protocol) =>
    `<quorum-scope protocol="${protocol}" end="600ms" panels="ring round board log"></quorum-scope>`;
  const figure = page.locator("quorum-scope");
  await visit(figureOf("raft"));
  await events(page, "ready");
  await context.setOffline(true);
  const requestCount = page.fetched.length;

  await test.step("a raft figure takes every action offline", () => figure.evaluate(takeEveryAction));

  for (const protocol of ["paxos", "pbft", "hotstuff", "hybrid"]) {
    await test.step(`a ${protocol} figure runs to its end and draws every panel offline`, async () => {
      await show(page, figureOf(protocol));
      expect((await events(page, "ready"))[0].protocol).toBe(protocol);
      await figure.evaluate(async (figure) => {
        await figure.seek(figure.end);
        await figure.export("svg", { panels: "ring timers round board log lanes" });
      });
    });
  }

  await test.step("the README's figure plays offline at its normal speed", async () => {
    await show(page, '<quorum-scope scenario="split-brain"></quorum-scope>');
    const [{ start }] = await events(page, "ready");
    await page.getByRole("button", { name: "Play from the start" }).click();
    await page.waitForFunction((time) => document.querySelector("quorum-scope").time > time, start + 20);
  });

  expect(page.fetched.length).toBe(requestCount);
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
