// Tests the pages that `quorumscope embed` has prepared: before the script, before the engine, and after both.

import { axe, expect, ignoreMessages, onScreens } from "../../../../tests/browser/fixtures.mjs";
import { coarsenFrames } from "./motion.mjs";
import { HEAD, SCENARIO, block, events, hold, test } from "./pages.mjs";

const POLICY = `<meta http-equiv="Content-Security-Policy" content="default-src 'self'; script-src 'self' 'wasm-unsafe-eval'">`;

const SWITCH = `start=10ms
#: switch Nodes: [3] | 5
#: outcome elections
nodes = 3 #: 3 | 5
until = "500ms"`;
const NAMED = `start=10ms panels="ring log" narrow-panels=ring
nodes = 3
until = "500ms"
node.n1.name = "<b>etcd-1"
zones = { Dublin = ["n1", "n2"], Oregon = ["n3"] }
#: poster 400ms
#: 400ms See **the** [report](https://example.org/) on \`etcd\`.`;

/** Returns the position of each figure and of its visible nodes, its picture and its caption. */
async function appearance(page) {
  const boxes = (elements) =>
    elements
      .map((element) => element.getBoundingClientRect())
      .map(({ x, y, height }) => [x, y, height].map(Math.round));
  const texts = (selector) => page.locator(selector).filter({ visible: true }).allTextContents();
  return {
    boxes: await page.locator("quorum-scope, [data-node]:visible").evaluateAll(boxes),
    pictures: await page.locator("svg.qs:visible").evaluateAll((all) => all.map((svg) => svg.outerHTML)),
    captions: await texts(".qs-caption, #text"),
  };
}

const SCREENS = [
  { viewport: { width: 1100, height: 3000 } },
  { viewport: { width: 560, height: 3000 } },
  { viewport: { width: 390, height: 3000 }, colorScheme: "dark" },
];

onScreens(SCREENS, () => {
  test("the running figure takes over from its poster without a change", async ({ page, visitPrepared }) => {
    const release = await hold(page, "**/quorum-scope.js");
    const element = '<p><quorum-scope scenario="pbft-normal-case" panels="round" height="420"></quorum-scope></p>';
    await visitPrepared(
      `${element}${[SWITCH, NAMED, "scenario=raft-figure-7"].map(block).join("")}<p>End`,
      HEAD + POLICY,
    );
    await expect(page.locator("svg.qs:visible")).toHaveCount(4);
    const before = await appearance(page);
    release();
    await events(page, "ready", 4);
    await expect(page.locator(".qs-rows:visible")).toHaveCount(0);
    expect(await appearance(page)).toEqual(before);
    expect(await page.evaluate(() => seen.shift)).toBe(0);
    await expect(page.getByRole("link", { name: "report" })).toHaveAttribute("href", "https://example.org/");
    expect(
      page.fetched.filter((path) => path.includes("films/")),
      "no film loads without autoplay",
    ).toEqual([]);
  });

  test("nothing moves while posters arrive", async ({ page, prepare, visit }) => {
    await hold(page, "**/quorum-scope.js");
    const prepared = prepare([SWITCH, NAMED, "lesson=why-agree"].map(block).join(""));
    await visit("", "");
    // The parser gets one tag in each frame, or one picture.
    const html = prepared.replace("<title>", '<base href="/"><title>');
    const chunks = html.match(/<svg[^>]*class="qs[ "].*?<\/svg>|[^<]+|<[^>]*>/gs);
    await page.evaluate(async (chunks) => {
      document.open();
      for (const chunk of chunks) {
        document.write(chunk);
        await waitFrames(1);
      }
      document.close();
    }, chunks);
    await expect(page.locator(".qs-caption:visible")).toHaveCount(3);
    expect(await page.evaluate(() => waitFrames(2).then(() => seen.shift))).toBe(0);
  });
});

test("clicks before the engine has loaded are carried out", async ({ context, page, visitPrepared }) => {
  await coarsenFrames(context);
  await page.setViewportSize({ width: 800, height: 3000 });
  const release = await hold(page, "**/*.wasm");
  const releasePlayer = await hold(page, "**/quorum-scope.figure.js");
  await visitPrepared([`speed=100\n${SCENARIO}`, "scenario=leader-election", SWITCH].map(block).join(""));
  const [played, crashed, switched] = [0, 1, 2].map((index) => page.locator("quorum-scope").nth(index));
  await page.waitForFunction(() => customElements.get("quorum-scope"));
  await crashed.locator('[data-node="n2"]:visible').click();
  releasePlayer();
  await played.getByRole("button", { name: "Play from the start" }).dblclick();
  await switched.getByRole("radio", { name: "5" }).click();
  expect(await axe(page)).toEqual([]);
  release();
  await events(page, "caption");
  await crashed.getByRole("button", { name: "Restart n2" }).waitFor();
  await expect(switched.locator("#picture [data-node]")).toHaveCount(5);
});

test("a poster stays if the engine does not load, and goes if the scenario changes", async ({
  page,
  visitPrepared,
}) => {
  await page.route("**/*.wasm", (route) => route.abort());
  await visitPrepared(block("scenario=split-brain"));
  await page.getByText("This figure cannot run").waitFor();
  await expect(page.locator("[data-node]:visible")).toHaveCount(5);
  await page.unrouteAll();
  await page.getByRole("button", { name: "Try again" }).click();
  await page.getByRole("button", { name: "Crash n2" }).waitFor();
  await page.locator("quorum-scope").evaluate((figure) => Object.assign(figure, { seed: 2 }).ready);
  await expect(page.locator(".qs-poster")).toHaveCount(0);
  ignoreMessages(page, /ERR_FAILED/);
});

for (const javaScriptEnabled of [true, false]) {
  test.describe(() => {
    test.use({ javaScriptEnabled });

    test(`a page prints its pictures and questions, JavaScript: ${javaScriptEnabled}`, async ({
      page,
      visitPrepared,
    }) => {
      const figures = ["scenario=snapshot", "lesson=why-agree", "challenge=two-leaders"].map(block).join("");
      await visitPrepared(`<div style="height: 3000px"></div>${figures}`);
      await page.waitForLoadState();
      await page.emulateMedia({ media: "print" });
      await expect(page.locator("svg.qs:visible")).toHaveCount(3);
      await expect(page.locator(".qs-caption b").first()).toHaveText(/\?$/);
      await expect(page.locator("pre:visible")).toHaveCount(0);
      expect(page.fetched.filter((path) => path.endsWith(".wasm"))).toEqual([]);
    });
  });
}
