// Checks that all pages share the header, theme and keyboard shortcuts when served statically from a subdirectory.
import assert from "node:assert/strict";
import test, { after } from "node:test";
import { ROOT, axe, launch, newTab, serve } from "../../../wasm/package/element/test/harness.mjs";

const [browser, site] = await Promise.all([launch(), serve(ROOT)]);
after(() => Promise.all([browser.close(), site.close()]));
const HOME = `${site.url}/dist/`;
const PHONE = { viewport: { width: 390, height: 844 }, colorScheme: "light", reducedMotion: "reduce" };
const WIDE = { ...PHONE, viewport: { width: 1440, height: 900 } };

/** For each header link: its label, its URL, and a selector that matches once the page has started. */
const PAGES = [
  ["Learn", "#learn", "[data-node]"],
  ["Laboratory", "#laboratory", "[data-node]"],
  ["Live", "#live", "main:not(#still, #not-there)"],
  ["Your logs", "analysis.html", "[data-testid=example]"],
  ["Map", "map.html", "[data-pace=paused] #picture .site"],
  ["Docs", "docs/", "article"],
];

/** Returns a regex that matches exactly `time`. A substring match for 1.900 s would also match 11.900 s. */
const whole = (time) => new RegExp(`^${time.replaceAll(".", "\\.")}$`);

const link = (tab, name) => tab.getByRole("navigation", { name: "Quorumscope" }).getByRole("link", { name, exact: true });

/** Runs in the page. Returns the header links that can be tapped without scrolling. */
function reachable(links) {
  const isOnTop = (link) => {
    const { left, right, top } = link.getBoundingClientRect();
    return [left + 2, right - 2].every((x) => document.elementFromPoint(x, top + 10) === link) && link.scrollWidth <= link.clientWidth;
  };
  return links.filter(isOnTop).map(({ textContent, href }) => [textContent, href]);
}

async function reachesAll(tab) {
  assert.deepEqual(await tab.locator(".places a").evaluateAll(reachable), PAGES.map(([name, path]) => [name, HOME + path]), tab.url());
}

async function arrive(tab, [name, , running]) {
  await link(tab, name).click();
  await tab.locator(".places [aria-current=page]", { hasText: name }).waitFor();
  await tab.locator(running).first().waitFor({ state: "attached" });
  // A page dims its picture while computing, which would distort axe's contrast check.
  await tab.locator(".computing").first().waitFor({ state: "detached" });
}

test("on a phone, all pages share navigation, theme and keyboard shortcuts", async () => {
  const tab = await newTab(browser, PHONE);
  // The theme must be set before the body exists.
  await tab.addInitScript(() => {
    const note = () => {
      if (document.body) window.firstTheme ??= String(document.documentElement.dataset.theme);
    };
    new MutationObserver(note).observe(document, { childList: true, subtree: true });
  });
  const theme = () => tab.evaluate(() => document.documentElement.dataset.theme);
  const check = async () => {
    await reachesAll(tab);
    assert.deepEqual([await tab.evaluate(() => window.firstTheme), await theme()], ["dark", "dark"], tab.url());
    assert.ok(await tab.evaluate(() => document.documentElement.scrollWidth <= innerWidth), tab.url());
    assert.deepEqual(await axe(tab), [], tab.url());
    for (const [key, name] of [["?", "Keys and help"], ["s", "Share"]]) {
      await tab.keyboard.press(key);
      await tab.getByRole("dialog", { name }).waitFor();
      assert.deepEqual(await axe(tab), [], `${name} at ${tab.url()}`);
      await tab.keyboard.press("Escape");
      await tab.locator("dialog.sheet").waitFor({ state: "detached" });
    }
    for (const expected of ["light", "dark"]) {
      await tab.keyboard.press("d");
      assert.equal(await theme(), expected);
    }
  };
  await tab.goto(`${HOME}docs/rules/raft.majority-quorum.html`);
  await tab.getByTestId("theme").click();
  await reachesAll(tab);
  for (const page of PAGES) {
    await arrive(tab, page);
    await check();
  }
  const figureTheme = (figure) => figure.shadowRoot.querySelector(".frame").style.colorScheme === "dark";
  assert.ok(await tab.locator("quorum-scope").first().evaluate(figureTheme));
  await tab.goto(`${HOME}snippets.html`);
  await check();
  // A static server has no live cluster, so 404 errors in the console are expected.
  assert.deepEqual(tab.messages.filter((message) => !message.includes("404")), []);
  await tab.close();
});

test("laboratory, log viewer and map share playback controls and shortcuts", async () => {
  const tab = await newTab(browser, WIDE);
  await tab.goto(`${HOME}#laboratory`);
  await tab.locator("[data-node]").first().waitFor();
  const { width, height } = await tab.locator(".stage").boundingBox();
  assert.ok(width * height > (1440 * 900) / 2, `the stage has ${width} × ${height} pixels`);

  const clock = tab.locator(".clock b");
  const rests = () => tab.locator('body:not(:has([data-pace=computing])) shell-transport[playing="false"]').waitFor();
  const moves = async (key) => {
    const before = await clock.textContent();
    await tab.keyboard.press(key);
    await clock.filter({ hasNotText: whole(before) }).waitFor();
    await rests();
  };
  const bars = [];
  const check = async () => {
    await rests();
    bars.push(await tab.locator(".time shell-transport button").evaluateAll((all) => all.map((it) => [it.title, it.getBoundingClientRect().toJSON()])));
    const speed = Number(await tab.getByTestId("speed").inputValue());
    await tab.keyboard.press("+");
    await tab.locator(`shell-transport[speed="${speed + 1}"]`).waitFor();
    for (const key of ["Shift+ArrowRight", "Home", "ArrowRight"]) await moves(key);
  };
  await check();
  await arrive(tab, PAGES[3]);
  await tab.getByTestId("example").click();
  await check();

  await arrive(tab, PAGES[1]);
  await tab.getByTestId("scenario").click();
  await tab.keyboard.type("agent");
  await tab.keyboard.press("Enter");
  await tab.waitForURL(`${HOME}map.html`);
  await check();
  assert.equal(bars[0].length, 5);
  assert.deepEqual(bars, [bars[0], bars[0], bars[0]]);
  assert.deepEqual(tab.messages, []);
  await tab.close();
});

test("the map handles a key pressed during cluster startup", async () => {
  const tab = await newTab(browser, WIDE);
  await tab.goto(`${HOME}map.html`);
  const clock = tab.locator("[data-pace=paused] .clock b");
  const start = await clock.textContent();
  await tab.keyboard.press("Shift+ArrowRight");
  const first = await clock.filter({ hasNotText: whole(start) }).textContent();
  await tab.keyboard.press("Shift+ArrowRight");
  await clock.filter({ hasNotText: whole(first) }).waitFor();
  // Home restarts the cluster, and the second key press arrives before the first frame.
  await tab.evaluate(() => {
    for (const keys of [{ key: "Home" }, { key: "ArrowRight", shiftKey: true }]) {
      document.body.dispatchEvent(new KeyboardEvent("keydown", { ...keys, bubbles: true }));
    }
  });
  await clock.filter({ hasText: whole(first) }).waitFor();
  await tab.close();
});

test("without JavaScript, documentation links work and the theme button is hidden", async () => {
  const tab = await newTab(browser, { ...PHONE, javaScriptEnabled: false });
  await tab.goto(`${HOME}docs/rules/raft.majority-quorum.html`);
  assert.ok(await tab.getByTestId("theme").isHidden());
  await link(tab, "Docs").click();
  await tab.locator("article").getByRole("link", { name: "Your logs" }).click();
  assert.equal(tab.url(), `${HOME}analysis.html`);
  await tab.close();
});

test("the Laboratory link keeps the current run, and hovering over the logo shows the links in lecture mode", async () => {
  const tab = await newTab(browser, { viewport: { width: 1280, height: 720 } });
  await tab.goto(`${HOME}#without=raft.up-to-date-check`);
  await tab.getByTestId("rule-off").waitFor();
  await link(tab, "Laboratory").click();
  assert.notEqual(new URL(tab.url()).hash, "#laboratory");
  await tab.keyboard.press("l");
  await link(tab, "Map").waitFor({ state: "hidden" });
  await tab.locator(".app.lecture .brand").hover();
  await reachesAll(tab);
  await tab.close();
});
