// Tests the log viewer (analysis.html) with the files in extras/analyzer/samples, under the relay's content security policy.

import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT, axe, drop, expect, onScreens, settle } from "../../../../tests/browser/fixtures.mjs";
import { test } from "../../../../wasm/package/element/test/pages.mjs";

const WIDE = { viewport: { width: 1440, height: 900 } };
const sample = (name) => join(ROOT, "extras/analyzer/samples", name);
const LOGS = [1, 2, 3].map((member) => sample(`hashicorp-raft-${member}.log`));
/** From extras/analyzer/samples/README.md. */
const LEADERS = ["term 2 n1", "term 3 n2", "term 4 n1", "term 5 n2", "term 6 n1", "term 7 n2"];

const relay = readFileSync(join(ROOT, "relay/src/page.rs"), "utf8");
const POLICY = /"(default-src [^"]+)"/.exec(relay)[1].replace(/\{script_hashes\}|\\\n\s*/g, "");
const headersOf = (path) => ({
  ...(path.startsWith("/analysis") && { "Content-Security-Policy": POLICY }),
  ...(path === "/live.json" && { "x-analysis-live": "1" }),
});
test.use({ ...WIDE, siteOptions: { headersOf } });

function file(name, content) {
  const path = test.info().outputPath(name);
  writeFileSync(path, content);
  return path;
}

async function open(page, files) {
  await page.goto("/analysis.html");
  await page.getByTestId("example").waitFor();
  if (!files) return;
  await drop(page, files);
  await page.getByTestId("lanes").waitFor();
  await settle(page);
}

async function leaders(page) {
  await page.getByTestId("leaders").waitFor();
  const heads = page.getByTestId("leaders").locator(".head");
  return heads.evaluateAll((all) => all.map(({ children: [term, name] }) => `${term.textContent} ${name.textContent}`));
}

const cursor = (page) => page.getByTestId("cursor").textContent();
const ruler = (page) => page.locator(".ruler text").allTextContents();

async function press(page, key) {
  await settle(page);
  await page.keyboard.press(key);
  await settle(page);
}

async function saved(page, button) {
  await page.getByTestId("share").click();
  const [download] = await Promise.all([page.waitForEvent("download"), page.getByTestId(button).click()]);
  return readFileSync(await download.path(), "utf8");
}

test("dropped logs show their leaders and supporting lines, and nothing is uploaded", async ({ site, page }) => {
  const requests = [];
  page.context().on("request", (request) => requests.push(`${request.method()} ${request.url()}`));
  await open(page, LOGS);
  await expect.poll(() => leaders(page)).toEqual(LEADERS);
  const whole = await ruler(page);
  await page.getByRole("button", { name: /^term 3 n2/ }).click();
  await expect.poll(() => ruler(page)).not.toEqual(whole);
  await settle(page);
  const quotes = await page.locator(".proof .quotes li").allTextContents();
  expect(quotes.length).toBeGreaterThan(1);
  for (const quote of quotes) {
    const [, name, number, text] = /^(.+?\.log):(\d+)(2026.{60})/.exec(quote);
    expect(readFileSync(sample(name), "utf8").split("\n")[number - 1].startsWith(text), quote).toBeTruthy();
  }
  const own = new RegExp(`^GET ${site.url}/(analysis\\.html|(analysis|shell)/[\\w.-]+)$`);
  expect(requests.filter((request) => !own.test(request))).toEqual([]);
});

test("a reload restores the analysis, and the user can delete the stored files", async ({ page }) => {
  await open(page, LOGS);
  await page.getByTestId("forget").waitFor();
  await page.reload();
  await page.getByTestId("forget").waitFor();
  await expect.poll(() => leaders(page)).toEqual(LEADERS);
  await page.getByTestId("forget").click();
  await page.getByText("keeps no copy").waitFor();
  expect(await page.evaluate(async () => (await import("./analysis/files.js")).loadFiles())).toBe(undefined);
});

/** Synthetic lines in etcd's log format. Like a copied selection, the text has no trailing newline. */
const NO_LEADER = readFileSync(sample("pasted/no-leader.log"), "utf8").trimEnd();

test("lines pasted by keyboard explain a missing leader, and survive a reload", async ({ page }) => {
  await open(page);
  await page.getByLabel("Or paste log lines").focus();
  await page.keyboard.insertText(NO_LEADER);
  await press(page, "Control+Enter");
  const answer = await page.getByTestId("leaderless").textContent();
  expect(answer).toMatch(/a41c07be/);
  await expect(page.getByTestId("problems")).toHaveCount(0);
  await page.locator(".answer:focus").waitFor();
  await page.getByTestId("leaderless").locator("summary").first().press("Enter");
  await page
    .getByTestId("leaderless")
    .getByText(/^pasted:\d+$/)
    .first()
    .waitFor();
  expect(await axe(page)).toEqual([]);
  await page.getByTestId("forget").waitFor();
  await page.reload();
  await expect(page.getByTestId("leaderless")).toHaveText(answer);
});

test("pasted lines extend or replace the analysis, and rejected input stays in the text box", async ({ page }) => {
  await open(page, LOGS.slice(0, 2));
  const box = page.getByRole("textbox", { name: "Paste log lines" });
  await page.getByTestId("paste").click();
  await page.locator("textarea:focus").waitFor();
  await box.fill("State 1: <Initial predicate>");
  await page.getByTestId("read-pasted").click();
  await page.getByTestId("notice").getByText("-dumpTrace json").waitFor();
  await expect(box).toHaveValue("State 1: <Initial predicate>");
  expect(await axe(page)).toEqual([]);
  await box.fill(readFileSync(LOGS[2], "utf8"));
  await page.getByTestId("add-pasted").click();
  await page.getByText("3 files", { exact: true }).waitFor();
  await expect.poll(() => leaders(page)).toEqual(LEADERS);
  await page.getByTestId("paste").click();
  await box.fill(NO_LEADER);
  await page.getByTestId("read-pasted").click();
  await page.getByText("1 file", { exact: true }).waitFor();
});

test("each group of a multi-Raft server shows its own leaders", async ({ page }) => {
  await open(
    page,
    [1, 2, 3].map((server) => sample(`systems/nats/n${server}.log`)),
  );
  const first = await page.getByTestId("leaders").textContent();
  expect(first).toContain("No leader for 7.7 s");
  await expect(page.getByTestId("longest-outage")).toContainText("7.7 s");
  await page.getByTestId("groups").selectOption({ index: 1 });
  await page.getByTestId("leaders").filter({ hasNotText: first }).waitFor();
  expect(JSON.parse(await saved(page, "save-analysis")).other_groups.length > 0).toBeTruthy();
});

test("the state panel shows when an earlier value was logged", async ({ page }) => {
  await open(page, LOGS);
  await press(page, "End");
  await page
    .getByTestId("state")
    .locator("dd", { hasText: /^\d+ at 23:2\d:\d\d\.\d{3}$/ })
    .first()
    .waitFor();
});

test("keyboard, wheel and drag navigate the timeline", async ({ page }) => {
  await open(page, LOGS);
  const whole = await ruler(page);
  await press(page, "End");
  const end = await cursor(page);
  expect(end).toMatch(/^23:29:[45]/);
  await press(page, "ArrowLeft");
  expect((await cursor(page)) < end).toBeTruthy();
  for (const key of ["Home", "Shift+ArrowRight", "Shift+ArrowRight"]) await press(page, key);
  await expect(page.locator(".finding.selected .head")).toHaveText(/^term 3n2/);
  const selected = await cursor(page);
  await press(page, "Space");
  await page.getByTestId("cursor").filter({ hasNotText: selected }).waitFor();
  await press(page, "Space");
  await page.getByRole("button", { name: "Play" }).waitFor();
  await press(page, "0");
  await expect.poll(() => ruler(page)).toEqual(whole);

  const { x, y, width } = await page.getByTestId("lanes").boundingBox();
  await page.mouse.move(x + width / 2, y + 50);
  await page.mouse.wheel(0, -600);
  await page.locator(".ruler text", { hasText: whole[0] }).waitFor({ state: "detached" });
  const [zoomed, at] = [await ruler(page), await cursor(page)];
  await page.mouse.down();
  await page.mouse.move(x + width / 4, y + 50, { steps: 2 });
  await page.mouse.up();
  await settle(page);
  expect((await ruler(page))[0] > zoomed[0]).toBeTruthy();
  await expect.poll(() => cursor(page)).toBe(at);
});

test("an invalid file shows an error, and the other files still load", async ({ page }) => {
  const binary = file("core.bin", Buffer.from([0x7f, 0x45, 0x4c, 0x46, 0, 0, 0, 0, 255, 254]));
  await open(page);
  await drop(page, [binary]);
  await page.getByTestId("notice").getByText("core.bin").waitFor();
  await drop(page, [file("run.qs-trace", '{"quorumscope_trace":2}\n')]);
  await expect(page.getByTestId("notice").getByRole("link")).toHaveAttribute("href", "index.html");
  await drop(page, [binary, ...LOGS]);
  await expect.poll(() => leaders(page)).toEqual(LEADERS);
  await expect(page.getByTestId("problems")).toHaveText(/core\.bin/);
  await page.goto("/analysis.html#//example.com/analysis.json");
  await page.getByTestId("notice").getByText("from its own server").waitFor();
});

test("a history opens at its violation, with the operations outlined", async ({ page }) => {
  await open(page, [sample("porcupine-data.json")]);
  await expect(page.locator(".finding.broken.selected")).toHaveText(/linearizab/i);
  await expect.poll(() => page.getByTestId("lanes").locator(".outline").count()).toBeGreaterThan(0);
  expect(await axe(page)).toEqual([]);
  await drop(page, [sample("jepsen-etcd-register.edn")]);
  await expect(page.locator(".finding.holds").first()).toHaveText(/linearizab/i);
  await expect(page.locator(".outline")).toHaveCount(0);
});

test("a journal opens at the two conflicting messages, with the nodes' stderr", async ({ page }) => {
  await open(page, [sample("journal-lost-entry.jsonl")]);
  await expect(page.locator(".finding.broken.selected")).toHaveText(/leader completeness/);
  const messages = page.getByTestId("contradiction").getByRole("button");
  await expect(page.getByTestId("lanes").locator(".sent.violates")).toHaveCount(2);
  await expect.poll(() => page.getByTestId("lanes").locator(".sent.lost").count()).toBeGreaterThan(0);
  await expect(messages.last()).toHaveText(/append_entries term=\d+ .*leader_commit=\d+.* \((arrives|lost)/);
  await expect.poll(() => cursor(page)).toBe(await messages.last().locator(".when").textContent());
  const stderr = async () => (await page.getByTestId("stderr").allTextContents()).join();
  const [, term] = /term=(\d+)/.exec(await messages.last().textContent());
  expect((await stderr()).includes(`term ${term}: leads`)).toBeTruthy();
  await messages.first().press("Enter");
  await page
    .getByTestId("cursor")
    .getByText(await messages.first().locator(".when").textContent())
    .waitFor();
  expect((await stderr()).includes(`term ${term}: leads`)).toBe(false);
  expect(await axe(page)).toEqual([]);
});

test("a TLC counterexample steps through its states and marks changed variables", async ({ page }) => {
  await open(page, [sample("tlc-two-leaders.json")]);
  await press(page, "Home");
  await expect(page.locator(".changed")).toHaveCount(0);
  const states = new Set([await page.getByTestId("state").textContent()]);
  for (let step = 1; step < 7; step++) {
    await press(page, "ArrowRight");
    await expect.poll(() => page.locator(".changed").count()).toBeGreaterThan(0);
    states.add(await page.getByTestId("state").textContent());
  }
  expect(states.size).toBe(7);
  expect((await page.getByTestId("state").locator("dd").allTextContents()).join().match(/leader/gi).length).toBe(2);
  const last = await cursor(page);
  await press(page, "ArrowRight");
  await expect.poll(() => cursor(page)).toBe(last);
  await press(page, "ArrowLeft");
  await page.getByRole("button", { name: "Play" }).click();
  await page.getByTestId("cursor").getByText(last).waitFor();
  expect(await axe(page)).toEqual([]);
});

test("a saved analysis loads from the server, and live updates preserve the view", async ({ site, page }) => {
  await open(page, LOGS);
  expect(await saved(page, "save-report")).toMatch(/hashicorp-raft-1\.log/);
  const text = await saved(page, "save-analysis");
  const analysis = JSON.parse(text);
  site.files.set("/live.json", JSON.stringify({ ...analysis, leaders: analysis.leaders.slice(0, 3) }));
  await page.goto("/analysis.html#live.json");
  await page.getByTestId("live").waitFor();
  await expect.poll(() => leaders(page)).toEqual(LEADERS.slice(0, 3));
  await page.getByRole("button", { name: /^term 3 n2/ }).click();
  await settle(page);
  const view = [await cursor(page), await ruler(page)];
  site.files.set("/live.json", text);
  await page.getByRole("button", { name: /^term 7 n2/ }).waitFor();
  expect([await cursor(page), await ruler(page)]).toEqual(view);
  site.files.set("/still.json", text);
  await page.goto("/analysis.html#still.json");
  await page.getByTestId("live").waitFor({ state: "detached" });
  await expect.poll(() => leaders(page)).toEqual(LEADERS);
});

test("the laboratory passes a log directory to the viewer, opens traces itself, and continues from an analysis", async ({
  page,
}) => {
  for (const [member, log] of LOGS.entries()) cpSync(log, test.info().outputPath("cluster", `${member}`, "raft.log"));
  await page.goto("/index.html#laboratory");
  await page.getByTestId("open-about").click();
  await page.getByTestId("open-file").setInputFiles(file("run.jsonl", '{"quorumscope_trace":2}\n'));
  await page.locator(".notice.bad", { hasText: "run.jsonl, line 1" }).waitFor();
  await drop(page, [test.info().outputPath("cluster")]);
  await expect.poll(() => leaders(page)).toEqual(LEADERS);
  await page.reload();
  await expect.poll(() => leaders(page)).toEqual(LEADERS);

  await page.getByRole("button", { name: /^term 4 n1/ }).click();
  const [laboratory] = await Promise.all([page.context().waitForEvent("page"), page.getByTestId("continue").click()]);
  await laboratory.locator(".ring .node").first().waitFor();
  await expect(laboratory.locator(".ring .node")).toHaveCount(3);
  expect(await laboratory.locator(".notice.bad").count()).toBe(0);
  await page.getByTestId("notice").getByText("The logs begin empty.").waitFor();
});

onScreens([{ ...WIDE, colorScheme: "light", reducedMotion: "reduce" }], () => {
  test("the example passes axe in both themes, and fits a laptop, a projector and a phone", async ({ page }) => {
    await open(page);
    expect(await axe(page)).toEqual([]);
    await page.getByTestId("example").click();
    await page.getByRole("button", { name: /^term 3 n2/ }).click();
    for (const [width, height] of [
      [1440, 900],
      [853, 480],
      [390, 844],
    ]) {
      await page.setViewportSize({ width, height });
      await page.getByRole("button", { name: "Switch the theme" }).click();
      const sticksOut = (all) =>
        all.filter((one) => one.getBoundingClientRect().right > innerWidth).map((one) => one.outerHTML);
      await expect.poll(() => page.locator("button, .chooser, section").evaluateAll(sticksOut)).toEqual([]);
      expect(await axe(page)).toEqual([]);
    }
    await page.reload();
    await page.locator('[data-theme="dark"]').waitFor();
  });
});

test("a stuck member, an unsupported log and missing levels are explained", async ({ page }) => {
  await open(page, [sample("pasted/stuck-member.log")]);
  await page.getByTestId("impairment").getByText("has applied nothing").click();
  await page.getByTestId("impairment").getByText("commit 7531").waitFor();

  await drop(page, [sample("pasted/other-system.log")]);
  await page.getByTestId("coverage").getByText("Kafka, which is unsupported").waitFor();
  await page.getByTestId("warnings").getByText("2 × warning").waitFor();

  await drop(
    page,
    [1, 2, 3].map((member) => sample(`versions/vault-2.0.1-warn/m${member}.log`)),
  );
  await page.getByRole("heading", { name: "The leader changed at least 4 times" }).waitFor();
});

test("the shared style sheets hide no text of the lanes", async ({ page }) => {
  await open(page, LOGS);
  const lanes = page.getByTestId("lanes");
  await expect(lanes.locator(".row-name:visible")).toHaveText(["cause", "n1", "n2", "n3"]);
  await expect(lanes.locator("text").filter({ hasText: /\S/, visible: false })).toHaveCount(0);
});
