// Tests the built site as served by `quorumscope serve`.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { EXTRAS, axe, expect, onScreens, test } from "../../../tests/browser/fixtures.mjs";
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
/** Keeps each test well within its time limit, however many pages there are. */
const PAGES_PER_TEST = 3;
const inGroups = (paths) => Map.groupBy(paths, (_, index) => Math.floor(index / PAGES_PER_TEST)).values();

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

/** The files that only a build with the extras has. */
const EXTRA_FILES = /^\/(analysis\.html$|map\.html$|(analysis|example|map)\/)/;

/** Returns every link and resource of the site, with its target's path and whether it works. */
function links() {
  const exists = new Map();
  return [...pages].flatMap(([path, html]) =>
    [...html.matchAll(/<(\w+)\b[^<>]* (?:href|src)="([^"]*)"/g)].map(([, tag, address]) => {
      const { host, pathname, hash } = new URL(address, `http://site${path}`);
      const name = `${path}: ${address}`;
      if (host !== "site") return { name, isExtra: false, works: tag === "a" };
      // The laboratory uses the URL fragment for routing, not as an anchor.
      const hasAnchor =
        !hash || pathname === "/" || pages.get(pathname)?.includes(` id="${decodeURIComponent(hash.slice(1))}"`);
      const hasFile = exists.getOrInsertComputed(pathname, () => existsSync(join(root, "dist", pathname)));
      return { name, isExtra: EXTRA_FILES.test(pathname), works: hasFile && hasAnchor };
    }),
  );
}

function expectWorking(links) {
  expect(links.length).toBeGreaterThan(100);
  expect(links.filter(({ works }) => !works).map(({ name }) => name)).toEqual([]);
}

test("all internal links and anchors resolve, and no resource is external", () => {
  expect(pages.size).toBeGreaterThan(100);
  expectWorking(links().filter(({ isExtra }) => !isExtra));
});

test("the links to the extras resolve", EXTRAS, () => expectWorking(links().filter(({ isExtra }) => isExtra)));

/** Runs in the page. Starts the first figure and those in view, and pauses them. The others keep their posters. */
async function startPaused(figures) {
  const started = figures.filter((figure, index) => index === 0 || figure.getBoundingClientRect().top <= innerHeight);
  await Promise.all(started.map(({ ready }) => ready));
  // A lesson and a challenge reject the call, and rest by themselves.
  await Promise.allSettled(started.map((figure) => figure.pause()));
}

onScreens([WIDE, PHONE], () => {
  for (const paths of inGroups(opened)) {
    test(`pages are accessible and have no layout shift, from ${paths[0]}`, async ({ page }) => {
      for (const path of paths) {
        await test.step(path, async () => {
          await page.goto(path);
          await page.$$eval("quorum-scope", startPaused);
          const problems = [...(await axe(page)), ...(await page.evaluate(layoutShifts))];
          if (await page.evaluate(() => document.documentElement.scrollWidth > innerWidth)) problems.push("too wide");
          page.messages.push(...problems.map((problem) => `${path}: ${problem}`));
        });
      }
    });
  }
});

/** Returns the markup of the article of a page. */
const articleOf = (path) => pages.get(path).match(/<article[^>]*>(.*)<\/article>/s)[1];

/** Runs in the page. Shows the figures of `html`, starts those of a new kind, and returns the number of all. */
async function startNewKinds(article, html) {
  article.hidden = true;
  article.replaceChildren(...new DOMParser().parseFromString(html, "text/html").querySelectorAll("quorum-scope, pre"));
  // The script adds a figure without a poster to each code block that the build has missed.
  await new Promise((resolve) => setTimeout(resolve));
  const OF_ONE_RUN = ["scenario", "start", "end", "label", "data-captions"];
  const option = ({ name, value }) => (OF_ONE_RUN.includes(name) ? name : `${name}=${value}`);
  const kindOf = (figure) =>
    [figure.querySelector(".qs-poster")?.className, ...[...figure.attributes].map(option)].join();
  const figures = [...article.querySelectorAll("quorum-scope")];
  window.started ??= new Map();
  await Promise.all(figures.map((figure) => started.getOrInsertComputed(kindOf(figure), () => figure.ready)));
  return figures.length;
}

// `quorumscope embed` has run each figure to draw its poster. The browser adds only its own reading of the options.
test("every figure has a poster, and a figure with each set of options starts", async ({ page }) => {
  await page.goto("/docs/glossary.html");
  let count = 0;
  for (const path of pages.keys()) {
    const html = articleOf(path).replace(/<svg[^>]*class="qs[ "].*?<\/svg>/gs, "<svg></svg>");
    if (!html.includes("quorum-scope")) continue;
    const figures = await page.locator("article").evaluate(startNewKinds, html);
    expect(html.match(/<span class="qs-poster/g) ?? [], `the posters of ${path}`).toHaveLength(figures);
    count += figures;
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

async function expectLegibleOutcomes(page, path) {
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
}

// figures.test.js checks the scenarios' expectations. These tests check what the reader sees of the same runs.
onScreens([PHONE], () => {
  for (const paths of inGroups(explainers)) {
    const urlOf = (path) => `/${path.replace(/md$/, "html")}`;
    test(`the explanations are legible on a phone, from ${paths[0]}`, async ({ page }) => {
      await page.goto(urlOf(paths[0]));
      for (const path of paths) {
        await test.step(`every value of every control in ${path} shows a legible outcome on a phone`, async () => {
          // The explanations have the same layout, so they can share a page and its engine.
          if (path !== paths[0])
            await page
              .locator("article")
              .evaluate((article, html) => (article.innerHTML = html), articleOf(urlOf(path)));
          await expectLegibleOutcomes(page, path);
        });
      }
    });
  }
});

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
