// Tests that browsers persist a node's hard state. Each test runs in Chromium and Firefox, in an insecure context.

import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { join } from "node:path";
import {
  ENGINES,
  median,
  sleep,
  stateOf,
  surely,
  test,
  until,
  untilMember,
  untilState,
  untilText,
  within,
} from "./harness.mjs";
import { otherSite } from "./site.mjs";

const FREEZES = 50;

const promise = ({ node, term, votedFor }) => ({ node, term, votedFor });

for (const engine of ENGINES) {
  test(`${engine}: a vote survives reload and SIGKILL, and a stale profile or cleared storage gets a new id`, async ({
    site,
  }) => {
    const { host, nodes, ask } = await site.daemons(2);
    let browser = await site.browser(engine);
    let page = await site.open(browser, host.link);
    assert.equal(await page.evaluate(() => isSecureContext), false);
    const { node } = await untilMember(page);
    await host.seat(node);
    await untilState(
      page,
      "the end of the change",
      ({ log, commit }) => /^voters [^→]*n101$/.test(log.at(-1).text) && commit === log.at(-1).index,
    );

    const leader = await until("a daemon leads", () => host.room().leader < node && host.room().leader);
    await nodes[leader - 1].kill();
    await surely(page, "set", "city", "Delft");
    await until(
      "the other daemon has the write",
      async () => (await (await ask(3 - leader, "/kv/city")).json()).value === "Delft",
    );
    await untilState(page, "the daemon leads", (state) => state.leader === 3 - leader && state.votedFor === 3 - leader);

    // With its relay stopped the tab cannot learn of a newer term, so the vote can only come from its own storage.
    process.kill(host.pid, "SIGSTOP");
    await untilState(page, "the silence", (state) => state.role === "pre-candidate");
    const voted = promise(await stateOf(page));
    process.kill(nodes[2 - leader].pid, "SIGSTOP");
    process.kill(host.pid, "SIGCONT");
    await page.reload();
    assert.deepEqual(promise(await untilMember(page)), voted);
    await browser.kill();
    cpSync(browser.userDataDir, join(site.dir, "copy"), { recursive: true, verbatimSymlinks: true });
    browser = await site.browser(engine);
    page = await site.open(browser, host.link);
    assert.deepEqual(promise(await untilMember(page)), voted);
    process.kill(nodes[2 - leader].pid, "SIGCONT");
    nodes[leader - 1].again();
    assert.equal(await surely(page, "get", "city"), "Delft");
    await surely(page, "set", "city", "Gent");
    await browser.kill();

    browser = await site.browser(engine, "copy");
    page = await site.open(browser, host.link);
    const successor = await untilState(page, "a new id", (state) => state.role === "learner" && state.node !== node);
    await untilText(page, "#problem", /old copy/);
    assert.equal(await surely(page, "get", "city"), "Gent");

    await page.evaluate(async () => {
      for (const { name } of await indexedDB.databases()) indexedDB.deleteDatabase(name);
    });
    await untilState(page, "another id", (state) => state.role === "learner" && state.node > successor.node);
  });

  test(`${engine}: a second tab takes over from a frozen tab and fences it`, async ({ site }) => {
    const [host, other, browser] = [
      await site.serve(["--nodes", 2, "--profile", "throughput"]),
      await otherSite(site),
      await site.browser(engine),
    ];
    const pages = [await site.open(browser, other.url), await site.open(browser, other.url)];
    const start = (page) =>
      page.evaluate(async (link) => {
        const { Tab } = await import("/tab/join.js");
        const began = performance.now();
        const tab = new Tab(link);
        window.tab = tab;
        while (!tab.state.runs && !tab.state.problem)
          await new Promise((resolve) => tab.addEventListener("change", resolve, { once: true }));
        return { ...tab.state, took: performance.now() - began };
      }, host.link);
    const state = (page) => page.evaluate(() => tab.state);
    await within("the first tab starts", start(pages[0]));
    const { node } = await until(
      "a learner",
      async () => (await state(pages[0])).role === "learner" && state(pages[0]),
    );
    await host.seat(node);

    const times = [];
    for (let round = 0; round < FREEZES; round++) {
      const [first, second] = round % 2 ? pages.toReversed() : pages;
      await sleep((round * 37) % 150);
      const frozen = other.frozen();
      await first.evaluate(() => new BroadcastChannel("freeze").postMessage(""));
      const thaw = await frozen;
      const taken = await within("the second tab takes over", start(second));
      assert.deepEqual([taken.node, taken.runs], [node, true]);
      times.push(taken.took);
      thaw();
      const ended = await until("the first tab ends", async () => !(await state(first)).runs && state(first));
      assert.equal(ended.problem[0], "taken-over");
      assert.ok(
        ended.frame < taken.startFrame,
        `it sent frame ${ended.frame}, and its successor began at ${taken.startFrame}`,
      );
      await first.evaluate(() => tab.close());
    }
    console.log(
      `a second tab started after ${median(times).toFixed(0)} ms, and at most ${Math.max(...times).toFixed(0)} ms`,
    );
    await until("a write", () => pages[0].evaluate(() => tab.set("x", "1").then(() => true)));
    assert.equal((await state(pages[0])).node, node, "no takeover looked like a rollback");
  });
}
