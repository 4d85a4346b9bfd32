// Tests a figure's effect on its host page: download size, layout, keyboard, theme, CSP and memory.

import { mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { DIST, axe, expect, requireOptimisedPage } from "../../../../tests/browser/fixtures.mjs";
import { GAP, LOADER, SCENARIO, documentOf, escaped, events, figureWith, show, test, work } from "./pages.mjs";

const BLOCK = `#: quorum-scope nodes=5 label="Five nodes"\n${SCENARIO}`;
const policy = (scripts) =>
  `<meta http-equiv="Content-Security-Policy" content="default-src 'self'; script-src ${scripts}">${LOADER}`;
const ownFiles = (page) => page.fetched.filter((path) => path.startsWith("/quorum-scope"));

test("an off-screen figure downloads at most 15 KB, and a running figure 970 KB with brotli", async ({
  page,
  visit,
}) => {
  requireOptimisedPage();
  const bytes = (suffix) => ownFiles(page).reduce((sum, path) => sum + statSync(join(DIST, path + suffix)).size, 0);
  await visit(GAP + figureWith('autoplay speed="100" pause-at="none"'));
  expect(await work(page)).toBe(0);
  const unseen = bytes("");
  await page.evaluate(() => figure.scrollIntoView());
  await events(page, "end");
  const running = bytes(".br");
  console.log(`unseen: ${unseen} bytes uncompressed; running: ${running} bytes in brotli`);
  expect(unseen <= 15_000 && running <= 970_000, ownFiles(page).join(" ")).toBeTruthy();
});

test("loading and playing an element and a code block causes no layout shift", async ({ page, visit }) => {
  await page.setViewportSize({ width: 800, height: 1500 });
  await visit(`${figureWith('autoplay speed="50"')}<pre><code>${escaped(BLOCK)}</code></pre><p>Text below.</p>`);
  await events(page, "ready", 2);
  await events(page, "caption");
  expect(await page.evaluate(() => waitFrames(3).then(() => seen.shift))).toBe(0);
});

test("a figure fits into its host page", async ({ page, visit }) => {
  await test.step("a figure captures keys until Escape, and steals neither focus nor wheel events", async () => {
    await visit(figureWith('start="500ms" speed="0.01"') + GAP);
    await events(page, "ready");
    expect(await page.evaluate(() => document.activeElement.tagName)).toBe("BODY");
    await page.keyboard.press("Tab");
    await page.evaluate(() => {
      window.heard = [];
      for (const type of ["keydown", "keypress", "keyup"])
        document.addEventListener(type, ({ key }) => heard.push(key));
    });
    for (const key of ["s", "/", "ArrowRight"]) await page.keyboard.press(key);
    await page.waitForFunction(() => figure.time === 550);
    for (const key of ["Tab", "Tab", "Tab", "Enter"]) await page.keyboard.press(key);
    await page.locator('[aria-label^="Restart n1"]:focus').waitFor();
    expect(await page.evaluate(() => heard)).toEqual([]);
    for (const key of ["Escape", "n"]) await page.keyboard.press(key);
    expect(await page.evaluate(() => heard.includes("n"))).toBeTruthy();
    await page.hover("#slider");
    await page.mouse.wheel(0, 200);
    await page.waitForFunction(() => scrollY > 0);
  });

  await test.step("figures are added and removed with dynamically inserted code blocks", async () => {
    await show(page, '<pre>nodes = 5</pre><div id="content"></div>');
    const insert = (html) => page.evaluate((html) => (content.innerHTML = html), html);
    const lines = BLOCK.split("\n").map((line) => `<span class="token-line">${escaped(line) || "\n"}<br></span>`);
    await insert(`<div class="language-toml"><pre><code>${lines.join("")}</code></pre></div>`);
    expect((await events(page, "ready"))[0].nodes.length).toBe(5);
    const received = await page.evaluate(() => [content.firstChild.source, content.firstChild.label]);
    expect(received).toEqual([BLOCK, "Five nodes"]);
    await expect(page.locator(".language-toml")).toBeVisible();
    await insert(
      '<div class="language-toml"><pre><code>#: quorum-scope protocol=pbft panels="round votes"\n</code></pre></div>',
    );
    await page.locator("quorum-scope text", { hasText: "pre-prepare" }).first().waitFor();
    await expect(page.locator(".language-toml"), "a block without a scenario is not shown").toBeHidden();
    await page.evaluate(() => content.lastChild.remove());
    await expect(page.locator("quorum-scope")).toHaveCount(0);

    await insert("<pre>#: quorum-scope onclick=alert(1)</pre>");
    expect((await events(page, "error"))[0].message).toMatch(/Unknown option "onclick"/);
    await expect(page.locator("[onclick]")).toHaveCount(0);
    await insert("<pre>#: quorum-scope scenario=split-brain page=javascript:alert(1)</pre>");
    await page.locator("#open").waitFor({ state: "attached" });
    expect(await page.getAttribute("#open", "href")).toBe(null);
  });

  await test.step("a figure follows the page's theme, and passes axe in both themes", async () => {
    await show(page, '<quorum-scope scenario="split-brain" panels="ring log"></quorum-scope>');
    await events(page, "ready");
    await page.locator('.frame[style*="light"]').waitFor();
    expect(await axe(page)).toEqual([]);
    await page.setViewportSize({ width: 360, height: 800 });
    await page.evaluate(() => document.body.setAttribute("style", "background: black; color: oklch(0.9 0.01 250)"));
    await page.locator('.frame[style*="dark"]').waitFor();
    await page.evaluate(() => waitFrames(3));
    expect(await axe(page)).toEqual([]);
  });
});

test("figures use little memory", async ({ page, visit }) => {
  // This step comes first, because memory that earlier figures have freed would hide a leak.
  await test.step("a moved figure keeps its state, and a removed one leaks no memory", async () => {
    await visit("");
    const { kept, sizes } = await page.evaluate(async () => {
      const result = { kept: true, sizes: [] };
      window.removed = [];
      for (let round = 0; round < 16; round++) {
        const figure = Quorumscope.create(document.body, { scenario: "split-brain", autoplay: true });
        await figure.seek("1.5s");
        document.body.prepend(figure);
        await waitFrames(2);
        result.kept &&= figure.time >= 1500;
        await figure.seek("60s");
        await figure.play();
        figure.remove();
        removed.push(new WeakRef(figure));
        result.sizes.push([...seen.memories][0].buffer.byteLength);
      }
      return result;
    });
    expect(kept).toBeTruthy();
    expect(sizes.at(-1), `the engine reuses its memory: ${sizes}`).toBeLessThan(1.5 * sizes[1]);
    expect(await work(page)).toBe(0);
    await page.requestGC();
    expect(await page.evaluate(() => removed.filter((figure) => figure.deref()).length)).toBe(0);
  });

  await test.step("twenty figures share one engine, use under 150 MB, and are idle off screen", async () => {
    const one = '<quorum-scope scenario="split-brain" autoplay loop pause-at="none"></quorum-scope>';
    await show(page, one.repeat(20) + GAP);
    const figures = await page.locator("quorum-scope").all();
    await events(page, "play");
    // A figure out of view starts in advance, for printing, but its clock waits.
    await events(page, "ready", 20);
    expect(await figures[5].evaluate(({ time }) => time)).toBe(await figures[19].evaluate(({ time }) => time));
    await page.locator("quorum-scope").evaluateAll(async (figures) => {
      for (const figure of figures) {
        figure.scrollIntoView();
        await Promise.all([figure.seek("1.7s"), waitFrames(1)]);
      }
    });
    await expect.poll(() => work(page)).toBeGreaterThan(0);
    await page.evaluate(() => scrollBy(0, 2000));
    expect(await work(page)).toBe(0);

    const engines = await page.evaluate(() => [...seen.memories].map(({ buffer }) => buffer.byteLength));
    expect(engines.length).toBe(1);
    await page.requestGC();
    const heap = await (await page.context().newCDPSession(page)).send("Runtime.getHeapUsage");
    const bytes = engines[0] + heap.totalSize + (heap.embedderHeapUsedSize ?? 0);
    console.log(`twenty figures: ${bytes} bytes in the wasm, JavaScript and DOM heaps`);
    expect(bytes).toBeLessThan(150e6);
  });
});

test("a figure runs under a CSP that forbids inline scripts and styles", async ({ page, visit }) => {
  await visit(figureWith('autoplay speed="100" panels="ring log lanes"'), policy("'self' 'wasm-unsafe-eval'"));
  await events(page, "caption");
});

test("under a CSP that forbids wasm, a figure shows its poster and an error", async ({ site, page, visit }) => {
  site.files.set("/poster.svg", '<svg xmlns="http://www.w3.org/2000/svg" width="90" height="90"/>');
  await visit(figureWith('poster="/poster.svg" label="Three nodes"'), policy("'self'"));
  await events(page, "error");
  await expect(page.getByRole("status")).toHaveText(/'wasm-unsafe-eval'/, { useInnerText: true });
  await page.getByAltText("Three nodes").waitFor();
  expect(page.fetched.some((path) => path.endsWith(".wasm"))).toBe(false);
});

test("on file: URLs the standalone script works, and the loader's error recommends it", async ({ page }) => {
  const folder = mkdtempSync(join(tmpdir(), "quorum-scope-"));
  const open = (script) => {
    const [file, head] = [
      join(folder, `${script}.html`),
      `<script src="${pathToFileURL(join(DIST, script))}"></script>`,
    ];
    writeFileSync(file, documentOf(figureWith('autoplay speed="100"'), head));
    return page.goto(pathToFileURL(file).href);
  };
  try {
    await open("quorum-scope.standalone.js");
    await events(page, "caption");
    await open("quorum-scope.js");
    expect((await events(page, "error"))[0].message).toMatch(/standalone/);
  } finally {
    rmSync(folder, { recursive: true });
  }
});
