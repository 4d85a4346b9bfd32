// Tests `quorumscope cluster --web`: the page shows and controls daemons that are separate processes.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { BINARY, DIST, freePort, screenshot, test, textOf, until, untilText } from "./harness.mjs";

/** Enough sequential writes to compact a log. A PBFT daemon retains one checkpoint interval of 128 batches. */
const WRITES = { raft: 24, pbft: 260 };

const ring = (page) => page.$$eval(".ring [data-node]", (nodes) => nodes.map(({ dataset }) => ({ ...dataset })));
const click = (page, selector) =>
  until(`a click on ${selector}`, () =>
    page.$eval(selector, (element) => element.dispatchEvent(new MouseEvent("click", { bubbles: true }))),
  );
const press = (page, name) => click(page, `[data-testid=${name}]`);
const select = (page, node) => click(page, `.ring [data-node=${node}] .body`);
const untilStatus = (page, id, wanted) =>
  until(`${id} is ${wanted}`, async () =>
    (await ring(page)).some(({ node, status }) => node === id && status === wanted),
  );
const leaderOtherThan = (page, old) =>
  until("a leader", async () =>
    (await ring(page)).find(({ role, status, node }) => role === "leader" && status === "up" && node !== old),
  );

/** Sets x through the form, and waits for the result. */
async function write(page, through, value) {
  await select(page, through);
  await page.waitForSelector("[data-testid=propose-value]");
  await page.$eval(
    "[data-testid=propose-value]",
    (field, value) => Object.assign(field, { value }).dispatchEvent(new InputEvent("input", { bubbles: true })),
    value,
  );
  await press(page, "propose-set");
  await untilText(page, ".clients li.ok", new RegExp(`x = ${value}`));
}

/** Waits until exactly `count` logs show the write. */
async function untilInLogs(page, value, count) {
  await press(page, "views-log");
  const holders = () =>
    page.$$eval(
      "[data-testid=log] .row",
      (rows, text) => rows.filter((row) => row.textContent.includes(text)).length,
      `x = ${value}`,
    );
  await until(`${value} in ${count} logs`, async () => (await holders()) === count);
  await press(page, "views-both");
}

/** Returns the time in seconds of the first listed event that contains `text`. */
async function timeOf(page, text) {
  await page.$eval(
    "[data-testid=event-filter]",
    (field, value) => Object.assign(field, { value }).dispatchEvent(new InputEvent("input", { bubbles: true })),
    text,
  );
  const [, number, unit] = /([\d.]+) (m?s)/.exec(
    await untilText(page, "[data-testid=event-list] li", new RegExp(text)),
  );
  return unit === "s" ? Number(number) : number / 1_000;
}

for (const [protocol, count] of Object.entries({ raft: 3, pbft: 4 })) {
  test(`${protocol} daemons replicate, replace a leader, partition and send a snapshot on one timeline`, async ({
    site,
  }) => {
    const began = Date.now();
    const dir = join(site.dir, "cluster");
    const port = await freePort([1, 2, 3, 4].flatMap((id) => [id, id + 100]));
    // The browser and unoptimised nodes share two cores.
    const env = {
      QUORUMSCOPE_CONSENSUS_ELECTION_TIMEOUT: "600ms",
      ...(protocol === "raft" && { QUORUMSCOPE_CONSENSUS_SNAPSHOT_THRESHOLD: "16" }),
    };
    const cluster = site.start(
      BINARY,
      [
        "cluster",
        "--dir",
        dir,
        "--port",
        port,
        "--protocol",
        protocol,
        "--web",
        "--listen",
        "127.0.0.1:0",
        "--web-dir",
        DIST,
      ],
      env,
    );
    site.atEnd(() => cluster.kill("SIGTERM"));
    const page = await site.open(await site.browser("chromium"), await cluster.said(/live cluster +(\S+)\n/), {
      viewport: { width: 1440, height: 900 },
    });

    const first = await leaderOtherThan(page);
    await write(page, first.node, "one");
    await untilInLogs(page, "one", count);
    await press(page, "open-about");
    await page.waitForSelector(".tries");
    assert.equal(/ elect/.test(await textOf(page, ".tries")), protocol === "raft");

    const old = await leaderOtherThan(page);
    await select(page, old.node);
    await press(page, "menu-crash");
    await cluster.said(new RegExp(`${old.node} stopped .*(SIGKILL)`));
    await untilStatus(page, old.node, "crashed");
    await write(page, old.node === "n3" ? "n2" : "n3", "two");
    const next = await leaderOtherThan(page, old.node);
    assert.ok(Number(next.term) > Number(old.term));
    await select(page, old.node);
    await press(page, "menu-restart");
    await untilStatus(page, old.node, "up");
    await write(page, next.node, "back");
    await untilInLogs(page, "back", count);

    await select(page, old.node);
    await press(page, "menu-partition");
    await press(page, "split");
    await page.waitForSelector("[data-testid=quorum]");
    await write(page, next.node, "three");
    await untilInLogs(page, "three", count - 1);
    await screenshot(page, `daemons-${protocol}-partition`);

    const headers = { Authorization: `Bearer ${readFileSync(join(dir, "admin.token"), "utf8").trim()}` };
    const put = (node) =>
      fetch(`http://127.0.0.1:${port + Number(node.slice(1))}/kv/y`, {
        method: "PUT",
        headers,
        body: "1",
        redirect: "manual",
      });
    // Drawing every batch's votes would slow the nodes.
    await press(page, "views-ring");
    let leader = next;
    for (let written = 0; written < WRITES[protocol]; written += 1) {
      await until("a write", async () => {
        if ((await put(leader.node)).ok) return true;
        leader = await leaderOtherThan(page, old.node);
      });
    }
    await press(page, "heal");
    await write(page, next.node, "four");
    await untilInLogs(page, "four", count);

    await press(page, "open-events");
    const events = ["x = one", `${old.node} crashed`, "x = two", "x = three", "healed", `${old.node} install`];
    const times = [];
    for (const text of events) times.push(await timeOf(page, text));
    console.log(events.map((text, at) => `${text}: ${times[at]} s`).join(", "));
    assert.deepEqual(
      times.toSorted((a, b) => a - b),
      times,
      "the records of the host, the relay and the daemons are in order",
    );
    assert.ok(times.at(-1) < (Date.now() - began) / 1_000, "the timeline is no longer than the cluster's life");
    await screenshot(page, `daemons-${protocol}`);
    assert.deepEqual(site.complaints, []);
  });
}
