// Tests the built site as served by `quorumscope serve`.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { axe, expect, onScreens, test } from "../../../tests/browser/fixtures.mjs";
import { blocks, controlOf, explainers, list, read, root, scenarioFor } from "../sources.js";

const pages = new Map(list("dist/docs", ".html").map((path) => [path.slice("dist".length), read(path)]));

const WIDE = { viewport: { width: 1440, height: 900 }, colorScheme: "light" };
const PHONE = { viewport: { width: 390, height: 844 }, colorScheme: "dark" };

/** One page of each kind. With ALL_PAGES=1 the tests open every page. */
const SAMPLES = [
  "index",
  "tutorials/teach",
  "explanation/pbft",
  "how-to/teaching",
  "how-to/embedding",
  "lessons/snapshot",
  "rules/raft.majority-quorum",
  "reference/commands",
];
const opened = process.env.ALL_PAGES ? [...pages.keys()] : SAMPLES.map((name) => `/docs/${name}.html`);

test.use({
  ...WIDE,
  baseURL: ({ server }, use) => use(server.url),
  // A cross-origin request fails the test, like console output.
  page: async ({ page, baseURL }, use) => {
    page.on("request", (request) => {
      if (new URL(request.url()).origin !== new URL(baseURL).origin) page.messages.push(request.url());
    });
    await use(page);
  },
});

function layoutShifts() {
  const observer = new PerformanceObserver(() => {});
  observer.observe({ type: "layout-shift", buffered: true });
  return observer
    .takeRecords()
    .map(({ value, sources }) => `shift of ${value}: ${sources.map(({ node }) => node?.nodeName)}`);
}

test("all internal links and anchors resolve, and no resource is external", () => {
  const broken = [];
  for (const [path, html] of pages) {
    for (const [, tag, address] of html.matchAll(/<(\w+)\b[^<>]* (?:href|src)="([^"]*)"/g)) {
      const { host, pathname, hash } = new URL(address, `http://site${path}`);
      // The laboratory uses the URL fragment for routing, not as an anchor.
      const hasAnchor =
        !hash || pathname === "/" || pages.get(pathname)?.includes(` id="${decodeURIComponent(hash.slice(1))}"`);
      const works = host === "site" ? existsSync(join(root, "dist", pathname)) && hasAnchor : tag === "a";
      if (!works) broken.push(`${path}: ${address}`);
    }
  }
  expect(pages.size).toBeGreaterThan(100);
  expect(broken).toEqual([]);
});

onScreens([WIDE, PHONE], () => {
  test("pages are accessible and have no layout shift", async ({ page }) => {
    for (const path of opened) {
      await page.goto(path);
      await page.$$eval("quorum-scope", (figures) => Promise.all(figures.map(({ ready }) => ready)));
      const problems = [...(await axe(page)), ...(await page.evaluate(layoutShifts))];
      if (await page.evaluate(() => document.documentElement.scrollWidth > innerWidth)) problems.push("too wide");
      page.messages.push(...problems.map((problem) => `${path}: ${problem}`));
    }
  });
});

test("every figure has a poster, and starts", async ({ page }) => {
  await page.goto("/docs/glossary.html");
  const startAll = async (html) => {
    const article = document.querySelector("article");
    article.hidden = true;
    article.replaceChildren(
      ...new DOMParser().parseFromString(html, "text/html").querySelectorAll("quorum-scope, pre"),
    );
    await new Promise((resolve) => setTimeout(resolve));
    const outcomes = await Promise.allSettled([...article.querySelectorAll("quorum-scope")].map(({ ready }) => ready));
    return outcomes.map(({ reason }) => reason?.message);
  };
  const countIn = (html, pattern) => html.match(pattern)?.length ?? 0;
  let count = 0;
  for (const [path, html] of pages) {
    const errors = await page.evaluate(startAll, html);
    count += errors.length;
    expect(countIn(html, /<span class="qs-poster/g), `the posters of ${path}`).toBe(errors.length);
    page.messages.push(...errors.filter(Boolean).map((error) => `${path}: ${error}`));
  }
  expect(count, `only ${count} figures`).toBeGreaterThan(150);
});

/** The engine shrinks a label to this size at most. Smaller text means that a whole panel was scaled down. */
const MIN_TEXT_PX = 8.5;

/** Runs in the page. Selects a value, and returns the outcome and the measurements of the resting frame. */
async function restingFrame(figure, value) {
  await figure.select(value);
  const root = figure.shadowRoot;
  const size = (text) =>
    parseFloat(getComputedStyle(text).fontSize) * Math.hypot(text.getScreenCTM().a, text.getScreenCTM().b);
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
  onScreens([PHONE], () => {
    test(`every value of every control in ${path} shows a legible outcome on a phone`, async ({ page }) => {
      await page.goto(`/${path.replace(/md$/, "html")}`);
      for (const [index, { section, code }] of blocks(read(path)).entries()) {
        const control = controlOf(code);
        const frames = new Set();
        for (const value of control.values) {
          const { outcome, picture, smallest, clipped } = await page
            .locator("quorum-scope")
            .nth(index)
            .evaluate(restingFrame, value);
          const subject = `${section}, ${control.label} = ${value}: ${outcome}`;
          // Linearizability is checked after the run, so a figure does not report it.
          const expectsViolation = /violation = "(?!linearizability)/.test(scenarioFor(code, value));
          expect(outcome?.startsWith("Safety is violated"), subject).toBe(expectsViolation);
          expect(smallest, `${subject} has text of ${smallest} px`).toBeGreaterThan(MIN_TEXT_PX - 0.01);
          expect(clipped, `${subject} is clipped`).toBe(false);
          frames.add(picture + outcome);
        }
        expect(frames.size, `${section}: two values look the same`).toBe(control.values.length);
      }
    });
  });
}

test("a rule links to its lines in the handler beside the figure", async ({ page }) => {
  await page.goto("/docs/explanation/raft.html");
  await page.getByRole("link", { name: "election restriction", exact: true }).click();
  const anchor = page.locator(".code-rule:has(:target) .code-anchor");
  await expect(anchor).toContainText('"vote.log"');
  await expect(anchor).toBeInViewport();
  await expect(page.locator(".with-handler:has(:target) quorum-scope")).toBeInViewport();
});

test("search is usable with the keyboard", async ({ page }) => {
  await page.goto("/docs/lessons/");
  await page.getByRole("combobox").fill("debug a cluster");
  await page
    .getByRole("option", { name: /Debug a cluster/ })
    .first()
    .waitFor();
  await page.keyboard.press("ArrowDown");
  await page.keyboard.press("Enter");
  await page.waitForURL(/\/docs\/tutorials\/debugging\.html/);
});

onScreens([PHONE], () => {
  test("the laboratory links to the site, and the menu works on a phone", async ({ page }) => {
    await page.goto("/");
    await page.getByRole("link", { name: "Docs", exact: true }).click();
    await page.getByRole("button", { name: "Chapters" }).click();
    await page.locator("#site-menu summary", { hasText: "Reference" }).click();
    await page.getByRole("link", { name: "Glossary", exact: true }).click();
    await page.getByRole("heading", { name: "quorum", exact: true }).waitFor();
  });
});
