// Tests tabs as PBFT replicas: one beside three native replicas, and a class of seven in which students attack.

import assert from "node:assert/strict";
import {
  ENGINES,
  axe,
  call,
  screenshot,
  stateOf,
  test,
  textOf,
  theme,
  until,
  untilMember,
  untilState,
  untilText,
} from "./harness.mjs";

const NAMES = ["Ada", "Grace", "Leslie", "Barbara", "Nancy", "Diego", "Miguel", "Radia"];

const ring = (page) => page.$$eval(".ring [data-node]", (nodes) => nodes.map(({ dataset }) => ({ ...dataset })));
const click = (page, selector) =>
  until(`a click on ${selector}`, () =>
    page.$eval(selector, (element) => element.dispatchEvent(new MouseEvent("click", { bubbles: true }))),
  );
const untilLogged = (page, text) =>
  untilState(page, `${text} in the log`, ({ log }) => log.some((line) => line.text === text));

/** Collects all log entries that a phone shows. A checkpoint may remove them at any time. */
const collectLog = (phone) =>
  phone.evaluate(async () => {
    const { tab } = await import("./tab/main.js");
    window.logged = new Set();
    tab.addEventListener("change", () => {
      for (const { text } of tab.state.log) window.logged.add(text);
    });
  });
const hasSeen = (phone, text) => phone.evaluate((text) => window.logged.has(text), text);
const untilSeen = (phone, text) => until(`${text} in the log`, () => hasSeen(phone, text));

async function behave(phone, name) {
  await click(phone, `#attacks [name=${name}]`);
  await untilState(phone, name, ({ pbft }) => (pbft.attack ?? "honest") === name);
}

/** Rewinds to the tab's last message of this kind, and finds it in flight. A busy machine may draw no frame of it live. */
async function replay(page, kind) {
  // The list renders only the rows near the cursor, and each further view change adds many. So the search is narrow.
  const label = `n4 → n3: ${kind} `;
  await page.$eval(
    "[data-testid=event-filter]",
    (field, value) => Object.assign(field, { value }).dispatchEvent(new InputEvent("input", { bubbles: true })),
    `n4 n3 ${kind}`,
  );
  const pick = (rows, label) => rows.findLast((row) => row.textContent.includes(label)).click();
  await until(`the tab's ${kind} is selected`, async () => {
    await page.$$eval("[data-testid=event-list] li", pick, label);
    return (await textOf(page, "[data-testid=event-list] .selected")).includes(label);
  });
  await page.waitForSelector(".ring .message.selected");
}

for (const engine of ENGINES) {
  test(`${engine}: a view change and the next write need the tab's votes, and its lies are rejected`, async ({
    site,
  }) => {
    const host = await site.serve(["--protocol", "pbft", "--nodes", 3]);
    const browser = await site.browser(engine);
    const live = await site.open(browser, host.live, { viewport: { width: 1440, height: 900 } });
    // A page in the background stops drawing, so the tab gets its own browser.
    const tab = await site.open(await site.browser(engine, "phone"), host.link);
    await untilText(tab, "#role", /Client/);
    await host.seat(4);
    await untilText(tab, "#role", /Backup/);
    await call(tab, "set", "x", "Leiden");
    const before = await untilLogged(tab, "set x = Leiden");
    await tab.reload();
    await untilState(
      tab,
      "the same replica",
      ({ node, role, commit }) => node === 4 && role === "backup" && commit >= before.commit,
    );

    // A quorum is three of four, so without the primary it includes the tab.
    await until("four replicas", async () => (await ring(live)).filter(({ status }) => status === "up").length === 4);
    const view = await untilState(tab, "a native primary", ({ leader }) => leader && leader !== 4);
    const primary = `n${view.leader}`;
    await click(live, `.ring [data-node=${primary}] .body`);
    await click(live, "[data-testid=menu-crash]");
    await until("the crash", async () => (await ring(live)).some(({ status }) => status === "crashed"));
    await tab.type("#value", "Delft\n");
    await untilText(tab, "#answer", /^Committed: x = Delft/);
    assert.ok((await stateOf(tab)).term > view.term);
    await until("a new primary", async () =>
      (await ring(live)).some(({ role, node }) => role === "leader" && node !== primary),
    );
    await untilText(live, ".clients li.ok", /x = Delft/);
    await click(live, "[data-testid=menu-restart]");
    assert.deepEqual(host.room().pbft.convicted, []);
    await click(live, "[data-testid=open-events]");
    await click(live, "[data-testid=event-messages]");
    for (const kind of ["Commit", "Prepare", "View-change"]) await replay(live, kind);
    await screenshot(live, `pbft-${engine}-view-change`);

    await live.keyboard.press("End");
    await behave(tab, "forge");
    await untilText(live, "[data-testid=rejections]", /n4.*signature/);
    await behave(tab, "equivocate");
    await until("the conviction", async () => {
      // View changes time out if the tab's disk is slow, so it may be the primary. Then it needs a write to lie about.
      if ((await stateOf(tab)).leader === 4) await call(tab, "set", "x", "Gouda");
      return /convicted you/.test(await textOf(tab, "#doing"));
    });
    await screenshot(live, `pbft-${engine}-rejections`);
    await screenshot(tab, `pbft-${engine}-attacker`);
    assert.deepEqual(await axe(tab), []);
    assert.deepEqual(site.complaints, []);
  });
}

test("a tab keeps its seat across a host restart, and the live view's client outvotes its lie", async ({ site }) => {
  // With the long timeouts of this profile, no view change makes the tab the primary.
  const options = ["--protocol", "pbft", "--profile", "wan", "--nodes", 3, "--data", `${site.dir}/data`];
  const first = await site.serve(options);
  const browser = await site.browser("chromium");
  const tab = await site.open(browser, first.link);
  await first.seat((await untilMember(tab)).node);
  await call(tab, "set", "x", "Delft");
  await first.kill("SIGTERM");
  const host = await site.serve(options, { port: first.port });
  assert.equal(await call(tab, "get", "x"), "Delft");
  await untilState(tab, "the seat", ({ role }) => role === "backup");
  await behave(tab, "false-reply");
  const live = await site.open(browser, host.live, { viewport: { width: 1440, height: 900 } });
  await click(live, ".ring [data-node=n4] .body");
  await click(live, "[data-testid=propose-get]");
  await untilText(live, ".clients li.ok", /Delft/);
  await untilText(live, "[data-testid=rejections]", /n4.*Mallory/);
});

test("two phones of seven cannot break agreement, and three that collude can", async ({ site }) => {
  const host = await site.serve(["--protocol", "pbft", "--class"]);
  const browser = await site.browser("chromium");
  const projector = await site.open(browser, host.live, {
    viewport: { width: 1280, height: 720 },
    prepare: theme("dark"),
  });
  await untilText(projector, "body > tab-room", /0 of 7 phones/);
  const phones = [];
  for (const name of NAMES) {
    const phone = await site.open(await browser.newContext(), host.link, {
      prepare: theme(phones.length % 2 ? "light" : "dark"),
    });
    await untilMember(phone);
    await call(phone, "setName", name);
    await collectLog(phone);
    phones.push(phone);
  }
  const client = phones.pop();
  await untilState(client, "seven voters", ({ voters }) => voters.length === 7);
  await call(client, "set", "x", "free");
  await until("the native node has left", async () => (await ring(projector)).length === 7);

  const fillOf = (page, selector) =>
    page.$eval(`${selector} circle[fill^="var(--hue"]`, (body) => body.getAttribute("fill"));
  await until(
    "one colour on a phone and on the projector",
    async () => (await fillOf(phones[0], "#ring [data-node=n2]")) === (await fillOf(projector, ".ring [data-node=n2]")),
  );

  // Slow motion lengthens the timeouts. Otherwise eight phones on one busy machine keep changing views.
  host.wish({ pace: "quarter" });
  await until("the slow pace", () => host.room().pace === "quarter");

  // The phones in the order in which they become the primary, starting with the current one.
  const { term } = await untilLogged(phones[0], "set x = free");
  const seats = phones.map((_, at) => phones[(term + at) % 7]);
  for (const phone of seats.slice(0, 2)) await behave(phone, "false-reply");
  await click(client, "#read");
  await untilText(client, "#answer", /^x is free/);
  await untilText(client, "#replies", /(Mallory✕.*){2}/);
  await untilText(projector, "[data-testid=rejections]", /Mallory/);
  await screenshot(client, "pbft-class-client");

  for (const phone of seats.slice(0, 2)) await behave(phone, "collude");
  await untilState(seats[0], "a coalition of two", ({ pbft }) => pbft.coalition.length === 2 && pbft.splitsWrites);
  await call(client, "set", "x", "Ann");
  for (const phone of seats.slice(2)) await untilSeen(phone, "set x = Ann");
  await until("both convictions", () => host.room().pbft.convicted.length === 2);
  assert.equal(host.room().pbft.fork, null);
  for (const phone of seats.slice(2)) assert.equal(await hasSeen(phone, "set x = Mallory"), false);
  await screenshot(projector, "pbft-class-two");

  await behave(seats[2], "collude");
  await untilState(seats[0], "a coalition of three", ({ pbft }) => pbft.coalition.length === 3);
  // A slow victim may catch up from the other half before it commits the rival. The attack repeats with each write.
  const fork = await until("a fork", async () => host.room().pbft.fork ?? void (await call(client, "set", "x", "Bob")));
  // A batch may hold several writes.
  assert.deepEqual(
    fork.branches.map(({ text }) => text.split(", ")[0]),
    ["set x = Bob", "set x = Mallory"],
  );
  assert.deepEqual(
    fork.signedBoth,
    host.room().pbft.attacks.map(([node]) => node),
  );
  const victim = phones[fork.branches[1].nodes.find((node) => !fork.signedBoth.includes(node)) - 2];
  await untilSeen(victim, "set x = Mallory");
  assert.equal((await stateOf(victim)).pbft.attack, null);
  await untilText(projector, "body > tab-room .fork", /x = Bob.*x = Mallory|x = Mallory.*x = Bob/);
  await untilText(projector, "body > tab-room", /cannot recover/);
  await victim.waitForSelector("#forked");
  assert.match(await untilText(projector, ".stage", /Violated|connection ended/), /Violated: Agreement/);
  await screenshot(projector, "pbft-class-three");
  await screenshot(seats[0], "pbft-class-primary");
  await screenshot(victim, "pbft-class-victim");
  assert.deepEqual([await axe(projector), await axe(client)], [[], []]);

  host.wish("new-round");
  await untilState(
    client,
    "a new cluster",
    ({ node, voters, pbft }) => node > 9 && voters.length === 7 && !pbft.isForked,
  );
  assert.equal(await call(client, "get", "x"), null);
  assert.deepEqual(site.complaints, []);
});
