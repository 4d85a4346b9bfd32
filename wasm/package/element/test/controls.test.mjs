// Tests a figure's slider or switch: its syntax, its outcome, and its use by keyboard, touch and script.

import { Control } from "../control.js";
import { describeOutcome } from "../outcome.js";
import { axe, expect, onScreens } from "../../../../tests/browser/fixtures.mjs";
import { escaped, events, test } from "./pages.mjs";

const SLIDER = `#: quorum-scope start=95ms panels="cluster logs" narrow-panels=cluster
#: slider Crashed nodes: 0 | [1] | 2
#: outcome responses values
#: 115ms n1 has appended the entry.   #: if 1
nodes = 3
until = "150ms"
disk = "1ms"
open_sessions = true
network.latency = "10ms"
protocol-config.pre_vote = false
step = [
    { at = "1ms", timeout = "n1" },
    { at = "90ms", crash = "n3" },     #: if 1 | 2
    # { at = "90ms", crash = "n2" },   #: if 2
    { at = "100ms", propose = { to = "n1", set = { key = "x", value = "1" } } },
]`;
const SWITCH = `#: quorum-scope
#: switch Quorum size: 1 | [2]
nodes = 2
until = "100ms"
protocol-config.pre_vote = false
rules."raft.majority-quorum" = true   #: false | true
step = [{ at = "1ms", partition = [["n1"], ["n2"]] }, { at = "10ms", timeout = "all" }]`;

const PHONE = { viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true, colorScheme: "dark" };
const PHONE_HEAD = `<meta name="viewport" content="width=device-width"><meta name="color-scheme" content="dark">
  <script src="/quorum-scope.js"></script>`;
const blockOf = (source) => `<pre>${escaped(source)}</pre>`;
const says = (page, text) => page.locator("#text", { hasText: text }).waitFor();

test("a control substitutes, adds and removes lines, and keeps their numbers", () => {
  const lines = [
    "#: slider Size: S | [M] | L",
    "a = 2  #: 1 | 2 | $&",
    "b = 1  #: if S | M",
    "  # c = 1  #: if L",
    "#: 5ms Hi  #: if L",
  ];
  const control = Control.parse(lines.join("\r\n"));
  const linesFor = (value) => {
    control.select(value);
    return control.scenario.split("\n").slice(1);
  };
  expect([control.label, control.values, control.selected]).toEqual(["Size", ["S", "M", "L"], "M"]);
  expect(linesFor("S")).toEqual(["a = 1", "b = 1", "", ""]);
  expect(linesFor("L")).toEqual(["a = $&", "", "  c = 1", "#: 5ms Hi"]);
  expect(Control.parse("nodes = 3  #: a comment")).toBe(null);
});

test("an invalid control is rejected with its line and a remedy", () => {
  const valid = "#: switch Size: [3] | 5\n";
  for (const [source, message] of [
    ["#: slider 3 | 5", /line 1: a slider needs a label and values/],
    ["#: slider Size: [3]", /line 1: a slider needs 2 to 9 different values/],
    ["#: slider Size: [3] | 3", /line 1: .* different values/],
    ["#: switch Size: [1] | 2 | 3 | 4", /line 1: a switch needs 2 to 3/],
    ["#: switch Size: 3 | 5", /line 1: put exactly one value in brackets/],
    ["#: outcome leader", /line 1: an outcome needs a control/],
    [valid + valid, /line 2: a figure can have only one slider or switch/],
    [`${valid}nodes = 3`, /line 1: no line depends on this switch/],
    [`${valid}#: outcome winner`, /line 2: an outcome cannot report "winner". Choose from leader/],
    [`${valid}nodes = 3 #: 3 | 5 | 7`, /line 2: write 2 alternatives/],
    [`${valid}nodes = 4 #: 3 | 5`, /line 2: .*"3", must occur exactly once/],
    [`${valid}seed = 33 #: 3 | 5`, /line 2: .*"3", must occur exactly once/],
    [`${valid}nodes = 3 #: 3 | 5 #: if 3`, /line 2: a line can end with only one/],
    [`${valid}nodes = 3 #: if 4`, /line 2: "4" is not a value of Size. Choose from 3, 5/],
    [`${valid}nodes = 5 #: if 5`, /line 2: .* start it with #/],
    [`${valid}# nodes = 3 #: if 3`, /line 2: .* remove its leading #/],
  ]) {
    expect(() => Control.parse(source)).toThrow(message);
  }
});

test("an outcome reports a violation first, even if safety is not named", () => {
  const values = [
    ["n1", "Ann"],
    ["n2", "Bob"],
    ["n3", "Ann"],
  ].map(([node, value]) => ({ node, key: "seat", value }));
  const text = "Safety is violated. seat = Ann on n1 and n3; seat = Bob on n2.";
  expect(describeOutcome(["values"], { values, violation: "Agreement" })).toEqual({ text, violated: true });
});

test("an outcome reports only each client's last request", () => {
  const done = { operation: "get x", isRead: true, sent: 10, completed: 30, verdict: "ok", result: "old" };
  const requests = [
    { client: "c1", ...done },
    { client: "c1", sent: 40 },
    { client: "c9", ...done },
  ];
  expect(describeOutcome(["responses"], { requests }).text).toBe(
    "Ann is still waiting. c9 reads “old” after 20\u00a0ms.",
  );
});

test("a slider works by keyboard, and replaces the player's other controls", async ({ page, visit }) => {
  await visit(blockOf(SLIDER));
  await says(page, /^Ann gets a response after 41\sms. x = 1 on n1.$/);
  expect(await page.getByRole("button").evaluateAll((all) => all.map(({ title }) => title))).toEqual(["Play"]);
  expect(await axe(page)).toEqual([]);
  for (const key of ["Tab", "Tab", "ArrowRight"]) await page.keyboard.press(key);
  await says(page, /^Ann is still waiting.$/);
  await expect(page.getByRole("slider", { name: "Crashed nodes" })).toHaveAttribute("aria-valuetext", "2");
  await expect(page.locator("#announcer")).toHaveText("Ann is still waiting.");

  await page.locator("quorum-scope").evaluate((figure) => (figure.speed = 100));
  for (const key of ["Home", "ArrowRight"]) await page.keyboard.press(key);
  await page.waitForFunction(() => document.querySelector("quorum-scope").selected === "1");
  for (const key of ["Tab", "Enter"]) await page.keyboard.press(key);
  await says(page, "n1 has appended the entry.");
  await page.getByRole("button", { name: "Continue" }).press("Enter");
  await says(page, "Ann gets a response");
});

onScreens([PHONE], () => {
  test("a slider and a switch work by touch on a phone, which shows the narrow panels", async ({ page, visit }) => {
    await visit(blockOf(SLIDER), PHONE_HEAD);
    await says(page, "Ann gets a response");
    await expect(page.locator("#picture text", { hasText: /^n1$/ }), "the logs are left out").toHaveCount(1);
    const { x, y, width, height } = await page.locator("#scale span").last().boundingBox();
    await page.touchscreen.tap(x + width / 2, y + height - 4);
    await says(page, "Ann is still waiting.");
    expect(await axe(page)).toEqual([]);

    await visit(blockOf(SWITCH), PHONE_HEAD);
    await says(page, /^Nothing new is committed by 100\sms. No safety violation.$/);
    await page.getByRole("radio", { name: "1" }).tap();
    await says(page, /^Safety is violated/);
    expect(await axe(page)).toEqual([]);
    await page.getByRole("radio", { name: "1" }).press("ArrowRight");
    await says(page, "No safety violation.");
  });
});

test("select() moves the control, and exports follow the selected value", async ({ page, visit }) => {
  await visit(blockOf(SLIDER));
  const figure = page.locator("quorum-scope");
  const exported = (format) => figure.evaluate(async (figure, format) => (await figure.export(format)).text(), format);
  const before = await exported("svg");
  await figure.evaluate((figure) => figure.select(2));
  await expect(page.getByRole("slider")).toHaveValue("2");
  expect(await exported("toml")).toMatch(/crash = "n2"/);
  expect(await exported("svg")).not.toBe(before);
  await expect(figure.evaluate((figure) => figure.select(7))).rejects.toThrow(/Choose from 0, 1, 2/);
  expect(await figure.evaluate(({ selected, state, time }) => [selected, state, time])).toEqual(["2", "paused", 150]);
});

test("an invalid control, or an invalid scenario for one value, emits one error", async ({ page, visit }) => {
  await visit(blockOf(SWITCH.replace("[2]", "2")));
  expect((await events(page, "error"))[0].message).toMatch(/^line 2: put exactly one value in brackets/);
  await visit(blockOf(SWITCH.replace("false | true", "maybe | true")));
  await page.getByRole("radio", { name: "1" }).click();
  const errors = await events(page, "error");
  expect(errors.length).toBe(1);
  expect(errors[0].message).toMatch(/^Quorum size = 1: line 6/);
});
