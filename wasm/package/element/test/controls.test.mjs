// Tests a figure's slider or switch: its use by keyboard, touch and script.

import { axe, expect, onScreens } from "../../../../tests/browser/fixtures.mjs";
import { escaped, events, show, test } from "./pages.mjs";

const SLIDER = `#: quorum-scope start=95ms panels="cluster logs" narrow-panels=ring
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

test("a control works by keyboard and by script", async ({ page, visit }) => {
  await test.step("a slider works by keyboard, and replaces the player's other controls", async () => {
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

  await test.step("select() moves the control, and exports follow the selected value", async () => {
    await show(page, blockOf(SLIDER));
    const figure = page.locator("quorum-scope");
    const exported = (format) =>
      figure.evaluate(async (figure, format) => (await figure.export(format)).text(), format);
    const before = await exported("svg");
    await figure.evaluate((figure) => figure.select(2));
    await expect(page.getByRole("slider")).toHaveValue("2");
    expect(await exported("toml")).toMatch(/crash = "n2"/);
    expect(await exported("svg")).not.toBe(before);
    await expect(figure.evaluate((figure) => figure.select(7))).rejects.toThrow(/Choose from 0, 1, 2/);
    expect(await figure.evaluate(({ selected, state, time }) => [selected, state, time])).toEqual(["2", "paused", 150]);
  });

  await test.step("an invalid control is an error, and a value with an invalid scenario is rejected", async () => {
    await show(page, blockOf(SWITCH.replace("[2]", "2")));
    expect((await events(page, "error"))[0].message).toMatch(/^line 2: put exactly one value in brackets/);
    await show(page, blockOf(SWITCH.replace("false | true", "maybe | true")));
    await page.getByRole("radio", { name: "1" }).click();
    await says(page, /^line 6: Quorum size = 1: /);
    await expect(page.getByRole("radio", { name: "2" })).toBeChecked();
  });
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

    await show(page, blockOf(SWITCH));
    await says(page, /^Nothing new is committed by 100\sms. No safety violation.$/);
    await page.getByRole("radio", { name: "1" }).tap();
    await says(page, /^Safety is violated/);
    expect(await axe(page)).toEqual([]);
    await page.getByRole("radio", { name: "1" }).press("ArrowRight");
    await says(page, "No safety violation.");
  });
});
