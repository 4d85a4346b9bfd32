// Tests tabs as cluster members: alongside native nodes in the live view, through external relays, and under failures.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import {
  axe,
  call,
  screenshot,
  stateOf,
  surely,
  test,
  textOf,
  until,
  untilMember,
  untilState,
  untilText,
  within,
} from "./harness.mjs";
import { otherSite } from "./site.mjs";

const WIDE = { viewport: { width: 1440, height: 900 } };

/** Returns the data attributes of the nodes in the live view's ring. */
const ring = (page) => page.$$eval(".ring [data-node]", (nodes) => nodes.map(({ dataset }) => ({ ...dataset })));
const click = (page, selector) =>
  until(`a click on ${selector}`, () =>
    page.$eval(selector, (element) => element.dispatchEvent(new MouseEvent("click", { bubbles: true }))),
  );

test("a tab helps replace a killed native leader and commit a write, and the live view shows it", async ({ site }) => {
  const [host, browser] = [await site.serve(["--nodes", 2, "--profile", "wan"]), await site.browser("chromium")];
  const live = await site.open(browser, host.live, WIDE);
  await click(live, "[data-testid=open-about]");
  const link = await (await live.waitForSelector("tab-room a[name=join]")).evaluate((link) => link.href);
  const tab = await site.open(browser, link);
  await untilText(tab, "#role", /Learner/);
  await tab.type("#name", "<i>Ada</i>\n");
  await untilText(live, "[data-node=n3] .chosen", /^<i>Ada<\/i>$/);
  await click(live, 'tab-room [data-tab="3"] button');
  await untilState(
    tab,
    "the end of the change",
    ({ log, commit }) => log.at(-1).text === "voters n1 n2 n3" && commit === log.at(-1).index,
  );
  await live.evaluate(() => {
    const middle = (element) =>
      (({ x, y, width, height }) => [x + width / 2, y + height / 2])(element.getBoundingClientRect());
    const distance = (a, b) => Math.hypot(...middle(a).map((part, at) => part - middle(b)[at]));
    const body = (node) => document.querySelector(`[data-node=${node}] .body`);
    const isAtTab = (message) =>
      ["n1", "n2"].every((node) => distance(message, body("n3")) < distance(message, body(node)));
    const note = () => (window.hasFlown ||= [...document.querySelectorAll(".ring .message .reach")].some(isAtTab));
    new MutationObserver(note).observe(document.querySelector(".ring"), {
      subtree: true,
      childList: true,
      attributes: true,
    });
  });

  const old = await until("a native leader", async () =>
    (await ring(live)).find(({ role, node }) => role === "leader" && node !== "n3"),
  );
  await click(live, `[data-node=${old.node}] .body`);
  await click(live, "[data-testid=menu-crash]");
  const next = await until("another leader", async () =>
    (await ring(live)).find(({ role, node, status }) => role === "leader" && status === "up" && node !== old.node),
  );
  const state = await untilState(
    tab,
    "the new term",
    ({ term, leader }) => term >= Number(next.term) && leader !== null,
  );
  assert.equal(state.votedFor, state.leader, "two of three votes need the tab's");
  await tab.type("#value", "Delft\n");
  await untilText(tab, "#answer", /^Committed: x = Delft/);
  await untilText(live, ".log", /x = Delft/);
  await untilText(live, ".clients li.ok", /Ada.*x = Delft/);
  assert.deepEqual(
    await live.$$eval(".ring [data-testid^=tab-]", (marks) => marks.map(({ dataset }) => dataset.testid)),
    ["tab-n3"],
  );
  assert.equal(await tab.$eval("#ring svg", (ring) => ring.ariaLabel), "The cluster: you, n1 (native), n2 (native)");
  await untilText(tab, "#ring [data-node=n3]", /^n3(follower|leader)term \d+you$/);
  await untilText(tab, `#ring [data-node=${old.node}]`, /^n\dnative$/);
  await untilText(tab, "#log", /t\d+set x = Delft/);
  await until("a message at the tab", () => live.evaluate(() => window.hasFlown));
  await screenshot(live, "live");
  await screenshot(tab, "follower");
  assert.deepEqual([await axe(tab), await axe(live)], [[], []]);

  await tab.goto("about:blank");
  await until("the tab's crash", async () =>
    (await ring(live)).some(({ node, status }) => node === "n3" && status === "crashed"),
  );
  await tab.goto(link);
  await until("its return", async () =>
    (await ring(live)).some(({ node, status }) => node === "n3" && status === "up"),
  );
  assert.deepEqual(site.complaints, []);
});

test("a truncated link, no storage, a full room, a second tab, an expired invitation and a lost relay each show an error", async ({
  site,
}) => {
  const [host, browser] = [await site.serve(["--nodes", 1, "--max-tabs", 1]), await site.browser("chromium")];
  const visitor = async (link, prepare) => site.open(await browser.newContext(), link, { prepare });
  await untilText(await visitor(host.link.slice(0, -3)), "#problem", /invitation link is incomplete/);
  const withoutRoom = async (page) =>
    (await page.context().newCDPSession(page)).send("Storage.overrideQuotaForOrigin", {
      origin: new URL(host.link).origin,
      quotaSize: 1,
    });
  await untilText(await visitor(host.link, withoutRoom), "#problem", /cannot store/);

  const member = await site.open(browser, host.link);
  await untilMember(member);
  const late = await visitor(host.link);
  await untilText(late, "#problem", /room is full/);
  await screenshot(late, "full");
  await late.close();
  // On a busy machine the first tab may not respond in time. Either way, one of the two tabs keeps running.
  const second = await site.open(browser, host.link);
  const stopped = await until("one tab stops", async () =>
    (
      await Promise.all(
        [member, second].map(async (page) => /another tab/i.test(await textOf(page, "#problem")) && page),
      )
    ).find(Boolean),
  );
  const running = stopped === member ? second : member;
  await assert.rejects(call(running, "set", "x", "y".repeat(5_000)), /4096 bytes/);

  host.wish("invite");
  await until("a new invitation", () => host.room().link !== host.link);
  await untilText(await visitor(host.link), "#problem", /has expired/);
  await host.kill();
  await untilText(running, "#problem", /relay is not responding/);
  host.again();
  await untilText(running, "#problem", /does not recognize this room/);
});

test("two relays share a room over NATS, and killing a relay or NATS loses no write", async ({ site }) => {
  let nats = await site.nats();
  const relays = [await site.relay("--nats", nats.url), await site.relay("--nats", nats.url)];
  const host = await site.serve(["--class", "--seats", 3, "--relay", relays[0].url, "--relay-token-file", site.token]);
  const [other, browser] = [await otherSite(site), await site.browser("chromium")];
  const page = await site.open(browser, other.url);
  // Each relay connects at least one voter, and the second relay connects a majority.
  const links = [0, 1, 1].map((at) => host.link.replace(relays[0].url, relays[at].url));
  const joined = page.evaluate(async (links) => {
    const { join } = await import("/tab/join.js");
    window.tabs = await Promise.all(links.map((link, store) => join(link, { store: `s${store}` })));
  }, links);
  await within("three tabs join", joined);
  await until("a tab leads", () => !host.room().isFounding && host.room().leader > 1);
  const health = async (relay) => (await fetch(`${relay.url}/health`)).status;
  const write = (at, key) =>
    until(`the write of ${key}`, () =>
      page.evaluate(([at, key]) => tabs[at].set(key, key).then(() => true), [at, key]),
    );

  await write(0, "both");
  await nats.kill();
  await until("the relay misses NATS", async () => (await health(relays[0])) === 503);
  await write(1, "without NATS");
  nats = nats.again();
  await write(0, "with NATS again");
  await relays[1].kill();
  relays[1].again();
  for (const key of ["both", "without NATS", "with NATS again"]) {
    assert.equal(await until(`the read of ${key}`, () => page.evaluate((key) => tabs[0].get(key), key)), key);
  }
  assert.equal(await health(relays[0]), 200);
  assert.match(await (await fetch(`${relays[0].url}/metrics`)).text(), /^quorumscope_relay_frames_total [1-9]/m);
  assert.equal(await relays[0].kill("SIGTERM"), 0);
});

test("a relay serves TLS, and a tab keeps its id and data across a host restart", async ({ site }) => {
  const [certificate, key] = ["relay.crt", "relay.key"].map((name) => join(site.dir, name));
  const request =
    "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=relay -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE";
  execFileSync("openssl", [...request.split(" "), "-out", certificate, "-keyout", key], { stdio: "ignore" });
  const relay = await site.relay("--tls-cert", certificate, "--tls-key", key);
  const words = [
    "--nodes",
    1,
    "--data",
    join(site.dir, "data"),
    "--relay",
    relay.url,
    "--relay-token-file",
    site.token,
  ];
  const distrustful = await site.serve(words);
  await distrustful.said(/tabs cannot join: .*(certificate)/);
  await distrustful.kill();

  const env = { SSL_CERT_FILE: certificate };
  let host = await site.serve(words, { env });
  const tab = await site.open(await site.browser("chromium", "trusting", ["--ignore-certificate-errors"]), host.link);
  const { node } = await untilMember(tab);
  await surely(tab, "set", "x", "1");
  await host.kill();
  host = await site.serve(words, { env });
  await until("the tab is back", () => host.room().tabs.some((tab) => tab.node === node && tab.isAwake));
  assert.deepEqual([await surely(tab, "get", "x"), (await stateOf(tab)).node], ["1", node]);
});
