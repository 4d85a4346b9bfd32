// Tests figure playback, pausing, commands and errors.

import assert from "node:assert/strict";
import { SCENARIO, events, figureWith, inTab, site, visit } from "./pages.mjs";

const position = (page) => page.evaluate(() => [figure.state, figure.time]);

inTab("playback pauses at a caption, resumes, and emits events", async (page) => {
  await visit(page, figureWith('autoplay speed="100" start="0" end="1.5s"'));
  await events(page, "caption");
  assert.deepEqual(await position(page), ["paused", 550]);
  assert.equal(await page.textContent("#text"), "The leader is about to crash.");
  await page.getByRole("button", { name: "Continue" }).click();
  await events(page, "end");
  assert.deepEqual(await position(page), ["paused", 1500]);
  const [first, second] = await events(page, "election");
  assert.ok(first.at < 600 && second.at > 600 && second.term > first.term && second.node !== first.node);
  assert.deepEqual((await events(page, "fault")).map(({ at }) => at), [600]);
  assert.equal((await events(page, "commit"))[0].index, 1);
});

inTab("pause-at pauses exactly at an election, and loop restarts playback", async (page) => {
  await visit(page, figureWith('autoplay loop speed="200" start="0" end="580ms" pause-at="election"'));
  const [{ at }] = await events(page, "election");
  assert.deepEqual(await position(page), ["paused", at]);
  await page.evaluate(() => figure.play());
  assert.equal((await events(page, "election", 2))[1].at, at);
});

inTab("methods apply in call order, and reset() discards their changes", async (page) => {
  await visit(page, '<quorum-scope id="figure" nodes="5" start="0" end="2s"></quorum-scope>');
  const toml = () => page.evaluate(async () => (await figure.export("toml")).text());
  const before = await toml();
  await page.evaluate(() => {
    figure.seek("0.8s");
    figure.propose("colour", 'a "b"');
    figure.partition([1, 2], ["rest"]);
    figure.heal();
    return figure.crash(2);
  });
  assert.match(await toml(), /colour.*partition.*heal.*crash = "n2"/s);
  assert.match((await events(page, "fault")).at(-1).text, /n2/);
  await page.getByRole("button", { name: "Restart n2" }).click();
  await page.getByRole("button", { name: "Crash n2" }).waitFor();
  await assert.rejects(page.evaluate(() => figure.crash("n99")), /n99/);
  await assert.rejects(page.evaluate(() => figure.seek("soon")), /not a time/);
  await page.evaluate(() => figure.reset());
  assert.equal(await toml(), before);
  assert.deepEqual(await position(page), ["paused", 0]);
});

inTab("every protocol commits in a figure", async (page) => {
  await visit(page, '<quorum-scope id="figure" nodes="4" speed="100" start="0" panels="ring log lanes"></quorum-scope>');
  for (const protocol of ["raft", "paxos", "pbft", "hotstuff", "hybrid"]) {
    await page.evaluate(async (protocol) => {
      Object.assign(figure, { protocol, end: "1s" });
      seen.events = [];
      await figure.seek(700);
    }, protocol);
    await page.getByRole("button", { name: "Write" }).click();
    await events(page, "commit");
    assert.equal((await events(page, "ready"))[0].protocol, protocol);
  }
});

inTab("a scenario loads unchanged from a file, a script element and create()", async (page) => {
  site.files.set("/host/run.toml", SCENARIO);
  const figures = '<quorum-scope src="run.toml"></quorum-scope><quorum-scope scenario="#s"></quorum-scope>';
  const module = '<script type="module" src="/quorum-scope.js?v=1"></script>';
  await visit(page, `${figures}<script type="application/toml" id="s">${SCENARIO}</script>`, module);
  const sources = await page.evaluate((scenario) => {
    Quorumscope.create(document.body, { scenario, panels: ["ring", "log"] });
    return Promise.all([...document.querySelectorAll("quorum-scope")].map((one) => one.ready.then(() => one.source)));
  }, SCENARIO);
  assert.deepEqual(sources, [SCENARIO, SCENARIO, SCENARIO]);
});

inTab("an invalid option emits one error, and the figure recovers once it is corrected", async (page) => {
  await visit(page, '<quorum-scope id="figure"></quorum-scope>');
  const cases = [
    ["scenario", "split-bran", /split-brain/],
    ["scenario", "nodes = 3\nnodez = 4", /nodez/],
    ["scenario", "#nothing", /No element has the id "nothing"/],
    ["nodes", "many", /nodes/],
    ["speed", "-1", /speed must be a number/],
    ["panels", "map", /Choose from ring, log, lanes/],
    ["start", "later", /not a time/],
  ];
  for (const [index, [name, value, message]] of cases.entries()) {
    await page.evaluate(([name, value]) => figure.setAttribute(name, value), [name, value]);
    assert.equal((await events(page, "error", index + 1)).length, index + 1);
    assert.match(await page.getByRole("status").innerText(), message);
    await page.evaluate((name) => {
      figure.removeAttribute(name);
      return figure.ready;
    }, name);
  }
});

inTab("prefers-reduced-motion disables autoplay", async (page) => {
  await page.emulateMedia({ reducedMotion: "reduce" });
  await visit(page, figureWith("autoplay"));
  await page.getByRole("button", { name: "Play from the start" }).waitFor();
  assert.equal(await page.evaluate(() => waitFrames(3).then(() => figure.state)), "paused");
});
