// Tests figure playback, pausing, commands and errors.

import { expect } from "../../../../tests/browser/fixtures.mjs";
import { SCENARIO, events, figureWith, test } from "./pages.mjs";

const position = (page) => page.evaluate(() => [figure.state, figure.time]);

test("playback pauses at a caption, resumes, and emits events", async ({ page, visit }) => {
  await visit(figureWith('autoplay speed="100" start="0" end="1.5s"'));
  await events(page, "caption");
  expect(await position(page)).toEqual(["paused", 550]);
  await expect(page.locator("#text")).toHaveText("The leader is about to crash.");
  await page.getByRole("button", { name: "Continue" }).click();
  await events(page, "end");
  expect(await position(page)).toEqual(["paused", 1500]);
  const [first, second] = await events(page, "election");
  expect(first.at < 600 && second.at > 600 && second.term > first.term && second.node !== first.node).toBeTruthy();
  expect((await events(page, "fault")).map(({ at }) => at)).toEqual([600]);
  expect((await events(page, "commit"))[0].index).toBe(1);
});

test("Back and Next move by the narrator's steps, and so does playback", async ({ page, visit }) => {
  await visit('<quorum-scope id="figure" scenario="seed = 1" start="0" end="1s"></quorum-scope>');
  const text = page.locator("#text");
  for (const sentence of [/became candidate/, /voted for candidate/, /became leader/]) {
    await expect(async () => {
      await page.getByRole("button", { name: "Next" }).click();
      await expect(text).toHaveText(sentence, { timeout: 500 });
    }).toPass();
  }
  await page.getByRole("button", { name: "Back" }).click();
  await expect(text).toHaveText(/voted for candidate/);
  await page.getByRole("button", { name: "Play", exact: true }).click();
  await expect(text).toHaveText(/became leader/, { timeout: 30_000 });
});

test("pause-at pauses exactly at an election, and loop restarts playback", async ({ page, visit }) => {
  await visit(figureWith('autoplay loop speed="200" start="0" end="580ms" pause-at="election"'));
  const [{ at }] = await events(page, "election");
  expect(await position(page)).toEqual(["paused", at]);
  await page.evaluate(() => figure.play());
  expect((await events(page, "election", 2))[1].at).toBe(at);
});

test("methods apply in call order, and reset() discards their changes", async ({ page, visit }) => {
  await visit('<quorum-scope id="figure" nodes="5" start="0" end="2s"></quorum-scope>');
  const toml = () => page.evaluate(async () => (await figure.export("toml")).text());
  const before = await toml();
  await page.evaluate(() => {
    figure.seek("0.8s");
    figure.propose("colour", 'a "b"');
    figure.partition([1, 2], ["rest"]);
    figure.heal();
    return figure.crash(2);
  });
  expect(await toml()).toMatch(/colour.*partition.*heal.*crash = "n2"/s);
  expect((await events(page, "fault")).at(-1).text).toMatch(/n2/);
  await page.getByRole("button", { name: "Restart n2" }).click();
  await page.getByRole("button", { name: "Crash n2" }).waitFor();
  await expect(page.evaluate(() => figure.crash("n99"))).rejects.toThrow(/n99/);
  await expect(page.evaluate(() => figure.seek("soon"))).rejects.toThrow(/not a time/);
  await page.evaluate(() => figure.reset());
  expect(await toml()).toBe(before);
  expect(await position(page)).toEqual(["paused", 0]);
});

test("every protocol commits in a figure", async ({ page, visit }) => {
  await visit(
    '<quorum-scope id="figure" scenario="seed = 1" nodes="4" speed="100" start="0" panels="ring log lanes"></quorum-scope>',
  );
  for (const protocol of ["raft", "paxos", "pbft", "hotstuff", "hybrid"]) {
    await page.evaluate(async (protocol) => {
      Object.assign(figure, { protocol, end: "1s" });
      seen.events = [];
      await figure.seek(700);
    }, protocol);
    await page.getByRole("button", { name: "Write" }).click();
    await events(page, "commit");
    expect((await events(page, "ready"))[0].protocol).toBe(protocol);
  }
});

test("a scenario loads unchanged from a file, a script element and create()", async ({ site, page, visit }) => {
  site.files.set("/host/run.toml", SCENARIO);
  const figures = '<quorum-scope src="run.toml"></quorum-scope><quorum-scope scenario="#s"></quorum-scope>';
  const module = '<script type="module" src="/quorum-scope.js?v=1"></script>';
  await visit(`${figures}<script type="application/toml" id="s">${SCENARIO}</script>`, module);
  const sources = await page.evaluate((scenario) => {
    Quorumscope.create(document.body, { scenario, panels: ["ring", "log"] });
    return Promise.all([...document.querySelectorAll("quorum-scope")].map((one) => one.ready.then(() => one.source)));
  }, SCENARIO);
  expect(sources).toEqual([SCENARIO, SCENARIO, SCENARIO]);
});

test("an invalid option emits one error, and the figure recovers once it is corrected", async ({ page, visit }) => {
  await visit('<quorum-scope id="figure" loop></quorum-scope>');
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
    expect((await events(page, "error", index + 1)).length).toBe(index + 1);
    await expect(page.getByRole("status")).toHaveText(message, { useInnerText: true });
    await page.evaluate((name) => {
      figure.removeAttribute(name);
      return figure.ready;
    }, name);
  }
});

test("prefers-reduced-motion disables autoplay", async ({ page, visit }) => {
  await page.emulateMedia({ reducedMotion: "reduce" });
  await visit(figureWith("autoplay"));
  await page.getByRole("button", { name: "Play from the start" }).waitFor();
  expect(await page.evaluate(() => waitFrames(3).then(() => figure.state))).toBe("paused");
});
