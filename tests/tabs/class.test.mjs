// End-to-end test of a classroom session: the presenter's projector, and phones that each have their own storage.

import assert from "node:assert/strict";
import {
  axe,
  screenshot,
  setHidden,
  stateOf,
  surely,
  test,
  theme,
  until,
  untilMember,
  untilState,
  untilText,
} from "./harness.mjs";

const NAMES = ["Ada", "Grace", "Leslie", "Barbara", "Nancy", "Diego", "Miguel"];

const press = (page, text) =>
  until(`the button ${text}`, () =>
    page.$$eval(
      "body > tab-room button",
      (buttons, text) => !buttons.find((it) => it.textContent === text).click(),
      text,
    ),
  );
const ring = (page) =>
  page.$$eval(".ring [data-node]", (nodes) =>
    nodes.map((node) => ({ ...node.dataset, name: node.querySelector(".chosen")?.textContent })),
  );

test("five phones elect a leader, and the presenter replaces a voter, partitions, resets and runs a poll", async ({
  site,
}) => {
  const [host, browser] = [await site.serve(["--class", "--max-tabs", 6]), await site.browser("chromium")];
  const began = Date.now();
  await host.said(/(█▀▀▀▀▀█)/);
  const projector = await site.open(browser, host.live, {
    viewport: { width: 1280, height: 720 },
    prepare: theme("dark"),
  });
  await untilText(projector, "body > tab-room", /0 of 5 phones/);
  const phones = [];
  const scan = async (name) => {
    const phone = await site.open(await browser.newContext(), host.link, {
      prepare: theme(phones.length % 2 ? "light" : "dark"),
    });
    phones.push(phone);
    if (!name) return;
    await untilMember(phone);
    await phone.waitForSelector("#name");
    await phone.type("#name", `${name}\n`);
  };
  for (const name of NAMES.slice(0, 3)) await scan(name);
  await untilText(projector, "body > tab-room", /3 of 5 phones/);
  await screenshot(projector, "class-filling");
  for (const name of NAMES.slice(3, 6)) await scan(name);
  const seated = () =>
    until("five named seats with a leader", async () => {
      const nodes = await ring(projector);
      return (
        nodes.length === 5 &&
        nodes.every(({ name, part, status }) => name && part === "voter" && status === "up") &&
        nodes.some(({ role }) => role === "leader") &&
        nodes
      );
    });
  assert.deepEqual(
    (await seated()).map(({ name }) => name),
    NAMES.slice(0, 5),
  );
  console.log(`five phones had a leader ${((Date.now() - began) / 1_000).toFixed(1)} s after the start`);
  const ids = await Promise.all(phones.map(async (phone) => (await stateOf(phone)).node));
  const leader = async () => phones[ids.indexOf(await until("a leader", () => host.room().leader))];
  await surely(phones[5], "set", "x", "1");
  await untilText(projector, "[data-testid=requests] .ok", /^Diego.*x ?= ?1/);
  const controls = await projector.$$eval(
    "button, a, input, select, summary",
    (all) => all.filter((it) => it.checkVisibility({ visibilityProperty: true })).length,
  );
  assert.ok(controls <= 16, `the projector has ${controls} controls`);
  await screenshot(projector, "class");
  await screenshot(await leader(), "leader");
  await screenshot(phones[5], "learner");
  assert.deepEqual(await axe(projector), []);

  // Locking three of the five voters' phones stops the cluster, and unlocking phones restores the quorum.
  for (const phone of phones.slice(0, 3)) await setHidden(phone, true);
  await untilText(phones[0], `#ring [data-node=n${ids[0]}]`, /crashed/);
  await untilText(projector, "body > tab-room", /Only 2 of 5 voters reachable/);
  await until(
    "three crashes",
    async () => (await ring(projector)).filter(({ status }) => status === "crashed").length === 3,
  );
  await screenshot(projector, "class-stopped");
  for (const phone of phones.slice(1, 3)) await setHidden(phone, false);
  assert.equal(await surely(phones[5], "get", "x"), "1");
  await until(
    "the swap",
    async () =>
      host.partOf(ids[5]) === "voter" ||
      void (await projector.$eval(`body > tab-room [data-tab="${ids[0]}"] button`, (swap) => swap.click())),
  );
  assert.deepEqual(
    (await seated()).map(({ name }) => name),
    NAMES.slice(1, 6),
  );
  await setHidden(phones[0], false);
  await untilState(phones[0], "a learner", ({ role }) => role === "learner");

  // The cut-off leader keeps its role. A write on its side enters two logs, and is replaced after the heal.
  await theme("light")(projector);
  await press(projector, "1/4");
  await until("the slow pace", () => host.room().pace === "quarter");
  await surely(await leader(), "set", "x", "3");
  await press(projector, "Partition the room");
  const isOldLeader = ({ cut, role }) => cut.length === 3 && role === "leader";
  const few = await until("the old leader", async () =>
    (await Promise.all(phones.slice(1).map(async (phone) => isOldLeader(await stateOf(phone)) && phone))).find(Boolean),
  );
  await untilText(projector, "[data-testid=hint]", /^[A-Z][a-z]+ and [A-Z][a-z]+ both act as leader/);
  const copies = () =>
    projector.$$eval(".log .row", (logs) => logs.filter((log) => log.textContent.includes("x=lost")).length);
  await few.type("#value", "lost\n");
  await until("the doomed entry", async () => (await copies()) === 2);
  await surely(await leader(), "set", "x", "won");
  await untilText(projector, "[data-testid=requests] .ok", /x=won/);
  await screenshot(projector, "class-cut");
  await screenshot(few, "cut-off");
  await press(projector, "Heal the partition");
  await until("its replacement", async () => (await copies()) === 0);
  await press(projector, "Full");
  await surely(few, "set", "x", "2");

  await press(projector, "New round");
  await until("new ids", async () => (await seated()).every(({ node }) => Number(node.slice(1)) > Math.max(...ids)));
  assert.equal(await surely(phones[0], "get", "x"), null);

  // The room is full, so the seventh phone cannot join as a node, but it still follows the lesson.
  await scan();
  await untilText(phones[6], "#problem", /room is full/);
  for (const phone of phones.splice(2, 4)) await phone.close();
  await projector.goto(host.live.replace(/#.*/, "#learn"));
  await projector.waitForSelector(".lecture .page[data-phase=asked]");
  for (const [at, phone] of phones.entries()) {
    await (await phone.waitForSelector(`#choices button:nth-child(${at === 0 ? 2 : 1})`)).click();
    await untilText(phone, "#counted", /Counted/);
  }
  await untilText(projector, "body > tab-room h2", /^3 predictions$/);
  assert.deepEqual(host.room().tally.slice(0, 2), [2, 1]);
  assert.equal(await projector.$(".tally"), null, "the tally is hidden while the class votes");
  const followed = (phase) =>
    phones[2].waitForFunction(
      (phase) => document.querySelector("iframe").contentDocument.querySelector(`.follows .page[data-phase=${phase}]`),
      phase,
    );
  await followed("asked");
  await screenshot(projector, "class-tally");
  await screenshot(phones[2], "prediction");
  await projector.keyboard.press("PageDown");
  await followed("answered");
  const right = (await untilText(projector, ".tally .right span", /^✓ /)).slice(2);
  for (const phone of phones) assert.equal(await untilText(phone, "#choices .right", /./), right);
  const wrong = await Promise.all(phones.map((phone) => phone.$("#choices .wrong")));
  assert.equal(wrong.filter(Boolean).length, 3 - host.room().tally[host.room().slide.answer]);
  await screenshot(projector, "class-reveal");
  await screenshot(phones[2], "prediction-answered");
  assert.deepEqual(await axe(phones[2]), []);
  assert.deepEqual(site.complaints, []);
});
