// Tests the built site as served by `quorumscope serve`.
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import test, { after } from "node:test";
import { axe, launch, newTab } from "../../../wasm/package/element/test/harness.mjs";
import { Control } from "../../../wasm/package/element/control.js";
import { binary, blocks, explainers, list, read, root } from "../sources.js";
import { startServer } from "./server.js";

const pages = new Map(list("dist/docs", ".html").map((path) => [path.slice("dist".length), read(path)]));
const browser = await launch();
const server = await startServer(binary, ["serve", "--listen", "127.0.0.1:0", "--web-dir", join(root, "dist")]);
after(() => Promise.all([browser.close(), server.close()]));

const WIDE = { viewport: { width: 1440, height: 900 }, colorScheme: "light" };
const PHONE = { viewport: { width: 390, height: 844 }, colorScheme: "dark" };

/** One page of each kind. With ALL_PAGES=1 the tests open every page. */
const SAMPLES = [
  "index",
  "explanation/hotstuff",
  "how-to/teaching",
  "how-to/embedding",
  "lessons/snapshot",
  "rules/raft.majority-quorum",
  "reference/commands",
];
const opened = process.env.ALL_PAGES ? [...pages.keys()] : SAMPLES.map((name) => `/docs/${name}.html`);

/** Runs `check` in a new tab. Fails on any console message or cross-origin request. */
async function inTab(look, check) {
  const tab = await newTab(browser, { ...look, baseURL: server.url });
  tab.on("request", (request) => new URL(request.url()).origin === server.url || tab.messages.push(request.url()));
  await check(tab);
  assert.deepEqual(tab.messages, []);
  await tab.close();
}

function layoutShifts() {
  const observer = new PerformanceObserver(() => {});
  observer.observe({ type: "layout-shift", buffered: true });
  return observer.takeRecords().map(({ value, sources }) => `shift of ${value}: ${sources.map(({ node }) => node?.nodeName)}`);
}

test("all internal links and anchors resolve, and no resource is external", () => {
  const broken = [];
  for (const [path, html] of pages) {
    for (const [, tag, address] of html.matchAll(/<(\w+)\b[^<>]* (?:href|src)="([^"]*)"/g)) {
      const { host, pathname, hash } = new URL(address, `http://site${path}`);
      // The laboratory uses the URL fragment for routing, not as an anchor.
      const hasAnchor = !hash || pathname === "/" || pages.get(pathname)?.includes(` id="${decodeURIComponent(hash.slice(1))}"`);
      const works = host === "site" ? existsSync(join(root, "dist", pathname)) && hasAnchor : tag === "a";
      if (!works) broken.push(`${path}: ${address}`);
    }
  }
  assert.ok(pages.size > 100);
  assert.deepEqual(broken, []);
});

for (const look of [WIDE, PHONE]) {
  test(`pages are accessible and have no layout shift at ${look.viewport.width} pixels`, () =>
    inTab(look, async (tab) => {
      for (const path of opened) {
        await tab.goto(path);
        await tab.$$eval("quorum-scope", (figures) => Promise.all(figures.map(({ ready }) => ready)));
        const problems = [...(await axe(tab)), ...(await tab.evaluate(layoutShifts))];
        if (await tab.evaluate(() => document.documentElement.scrollWidth > innerWidth)) problems.push("too wide");
        tab.messages.push(...problems.map((problem) => `${path}: ${problem}`));
      }
    }));
}

test("every figure starts", () =>
  inTab(WIDE, async (tab) => {
    await tab.goto("/docs/glossary.html");
    const startAll = async (html) => {
      const article = document.querySelector("article");
      article.hidden = true;
      article.replaceChildren(...new DOMParser().parseFromString(html, "text/html").querySelectorAll("quorum-scope, pre"));
      await new Promise((resolve) => setTimeout(resolve));
      const outcomes = await Promise.allSettled([...article.querySelectorAll("quorum-scope")].map(({ ready }) => ready));
      return outcomes.map(({ reason }) => reason?.message);
    };
    let count = 0;
    for (const [path, html] of pages) {
      const errors = await tab.evaluate(startAll, html);
      count += errors.length;
      tab.messages.push(...errors.filter(Boolean).map((error) => `${path}: ${error}`));
    }
    assert.ok(count > 150, `only ${count} figures`);
  }));

/** The engine shrinks a label to this size at most. Smaller text means that a whole panel was scaled down. */
const MIN_TEXT_PX = 8.5;

/** Runs in the page. Selects a value, and returns the outcome and the measurements of the resting frame. */
async function restingFrame(figure, value) {
  await figure.select(value);
  const root = figure.shadowRoot;
  const size = (text) => parseFloat(getComputedStyle(text).fontSize) * Math.hypot(text.getScreenCTM().a, text.getScreenCTM().b);
  const overflows = (part) => part.scrollHeight > part.clientHeight + 1 || part.scrollWidth > part.clientWidth + 1;
  // A single character is the glyph of a symbol, not text to read.
  const texts = [...root.querySelectorAll("#picture text")].filter(({ textContent }) => textContent.length > 1);
  return {
    outcome: root.querySelector(".final #text")?.textContent,
    picture: root.querySelector("#picture").innerHTML,
    smallest: Math.min(...texts.map(size)),
    clipped: [...root.querySelectorAll("#text, #bar")].some(overflows),
  };
}

// figures.test.js checks the scenarios' expectations. This test checks what the reader sees of the same runs.
for (const path of explainers) {
  test(`every value of every control in ${path} shows a legible outcome on a phone`, () =>
    inTab(PHONE, async (tab) => {
      await tab.goto(`/${path.replace(/md$/, "html")}`);
      for (const [index, { section, code }] of blocks(read(path)).entries()) {
        const control = Control.parse(code);
        const frames = new Set();
        for (const value of control.values) {
          control.select(value);
          const { outcome, picture, smallest, clipped } = await tab.locator("quorum-scope").nth(index).evaluate(restingFrame, value);
          const subject = `${section}, ${control.label} = ${value}: ${outcome}`;
          // Linearizability is checked after the run, so a figure does not report it.
          const expectsViolation = /violation = "(?!linearizability)/.test(control.scenario);
          assert.equal(outcome?.startsWith("Safety is violated"), expectsViolation, subject);
          assert.ok(smallest > MIN_TEXT_PX - 0.01, `${subject} has text of ${smallest} px`);
          assert.ok(!clipped, `${subject} is clipped`);
          frames.add(picture + outcome);
        }
        assert.equal(frames.size, control.values.length, `${section}: two values look the same`);
      }
    }));
}

test("search is usable with the keyboard", () =>
  inTab(WIDE, async (tab) => {
    await tab.goto("/docs/lessons/");
    await tab.getByRole("combobox").fill("reproducing incident");
    await tab.getByRole("option", { name: /Reproducing an incident/ }).first().waitFor();
    await tab.keyboard.press("ArrowDown");
    await tab.keyboard.press("Enter");
    await tab.waitForURL(/\/docs\/tutorials\/debugging\.html/);
  }));

test("the laboratory links to the site, and the menu works on a phone", () =>
  inTab(PHONE, async (tab) => {
    await tab.goto("/");
    await tab.getByRole("link", { name: "Docs", exact: true }).click();
    await tab.getByRole("button", { name: "Chapters" }).click();
    await tab.locator("#site-menu summary", { hasText: "Reference" }).click();
    await tab.getByRole("link", { name: "Glossary", exact: true }).click();
    await tab.getByRole("heading", { name: "quorum", exact: true }).waitFor();
  }));
