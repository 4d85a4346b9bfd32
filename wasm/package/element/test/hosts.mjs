// Tests a figure's effect on its host page: download size, layout, keyboard, theme, CSP and memory.

import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { brotliCompressSync } from "node:zlib";
import { DIST, axe } from "./harness.mjs";
import { LOADER, SCENARIO, documentOf, escaped, events, figureWith, inTab, site, visit, work } from "./pages.mjs";

const GAP = '<div style="height: 3000px"></div>';
const BLOCK = `#: quorum-scope nodes=5 label="Five nodes"\n${SCENARIO}`;
const policy = (scripts) =>
  `<meta http-equiv="Content-Security-Policy" content="default-src 'self'; script-src ${scripts}">${LOADER}`;
const ownFiles = (page) => page.fetched.filter((path) => path.startsWith("/quorum-scope"));

inTab("an off-screen figure downloads at most 15 KB, and a running Raft figure 309 KB with brotli", async (page) => {
  const bytes = (pack) => ownFiles(page).reduce((sum, path) => sum + pack(readFileSync(join(DIST, path))).length, 0);
  await visit(page, GAP + figureWith('autoplay speed="100" pause-at="none"'));
  assert.equal(await work(page), 0);
  const unseen = bytes((file) => file);
  await page.evaluate(() => figure.scrollIntoView());
  await events(page, "end");
  const running = bytes((file) => brotliCompressSync(file));
  console.log(`unseen: ${unseen} bytes uncompressed; running: ${running} bytes in brotli`);
  assert.ok(unseen <= 15_000 && running <= 309_000, ownFiles(page).join(" "));
});

inTab("loading and playing an element and a code block causes no layout shift", async (page) => {
  await page.setViewportSize({ width: 800, height: 1500 });
  await visit(page, `${figureWith('autoplay speed="50"')}<pre><code>${escaped(BLOCK)}</code></pre><p>Text below.</p>`);
  await events(page, "ready", 2);
  await events(page, "caption");
  assert.equal(await page.evaluate(() => waitFrames(3).then(() => seen.shift)), 0);
});

inTab("figures are added and removed with dynamically inserted code blocks", async (page) => {
  await visit(page, '<pre>nodes = 5</pre><div id="content"></div>');
  const show = (html) => page.evaluate((html) => (content.innerHTML = html), html);
  const lines = BLOCK.split("\n").map((line) => `<span class="token-line">${escaped(line) || "\n"}<br></span>`);
  await show(`<div class="language-toml"><pre><code>${lines.join("")}</code></pre></div>`);
  assert.equal((await events(page, "ready"))[0].nodes.length, 5);
  const received = await page.evaluate(() => [content.firstChild.source, content.firstChild.label]);
  assert.deepEqual(received, [BLOCK, "Five nodes"]);
  assert.ok(await page.locator(".language-toml").isVisible());
  await show('<div class="language-toml"><pre><code>#: quorum-scope protocol=pbft panels="round votes"\n</code></pre></div>');
  await page.locator("quorum-scope text", { hasText: "pre-prepare" }).first().waitFor();
  assert.ok(!(await page.locator(".language-toml").isVisible()), "a block without a scenario is not shown");
  await page.evaluate(() => content.lastChild.remove());
  assert.equal(await page.locator("quorum-scope").count(), 0);

  await show("<pre>#: quorum-scope onclick=alert(1)</pre>");
  assert.match((await events(page, "error"))[0].message, /Unknown option "onclick"/);
  assert.equal(await page.locator("[onclick]").count(), 0);
  await show("<pre>#: quorum-scope page=javascript:alert(1)</pre>");
  await page.locator("#open").waitFor({ state: "attached" });
  assert.equal(await page.getAttribute("#open", "href"), null);
});

inTab("a figure captures keys until Escape, and steals neither focus nor wheel events", async (page) => {
  await visit(page, figureWith('start="500ms" speed="0.01"') + GAP);
  await events(page, "ready");
  assert.equal(await page.evaluate(() => document.activeElement.tagName), "BODY");
  await page.keyboard.press("Tab");
  await page.evaluate(() => {
    window.heard = [];
    for (const type of ["keydown", "keypress", "keyup"]) document.addEventListener(type, ({ key }) => heard.push(key));
  });
  for (const key of ["s", "/", "ArrowRight"]) await page.keyboard.press(key);
  await page.waitForFunction(() => figure.time === 550);
  for (const key of ["Tab", "Tab", "Tab", "Enter"]) await page.keyboard.press(key);
  await page.locator('[aria-label^="Restart n1"]:focus').waitFor();
  assert.deepEqual(await page.evaluate(() => heard), []);
  for (const key of ["Escape", "n"]) await page.keyboard.press(key);
  assert.ok(await page.evaluate(() => heard.includes("n")));
  await page.hover("#slider");
  await page.mouse.wheel(0, 200);
  await page.waitForFunction(() => scrollY > 0);
});

inTab("a figure follows the page's theme, and passes axe in both themes", async (page) => {
  await visit(page, '<quorum-scope scenario="split-brain" panels="ring log"></quorum-scope>');
  await events(page, "ready");
  await page.locator('.frame[style*="light"]').waitFor();
  assert.deepEqual(await axe(page), []);
  await page.setViewportSize({ width: 360, height: 800 });
  await page.evaluate(() => document.body.setAttribute("style", "background: black; color: oklch(0.9 0.01 250)"));
  await page.locator('.frame[style*="dark"]').waitFor();
  await page.evaluate(() => waitFrames(3));
  assert.deepEqual(await axe(page), []);
});

inTab("a moved figure keeps its state, and a removed one leaks no memory", async (page) => {
  await visit(page, "");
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
  assert.ok(kept);
  assert.ok(sizes.at(-1) < 1.5 * sizes[1], `the engine reuses its memory: ${sizes}`);
  assert.equal(await work(page), 0);
  await page.requestGC();
  assert.equal(await page.evaluate(() => removed.filter((figure) => figure.deref()).length), 0);
});

inTab("twenty figures share one engine, use under 150 MB, and are idle off screen", async (page) => {
  const one = '<quorum-scope scenario="split-brain" autoplay loop pause-at="none"></quorum-scope>';
  await visit(page, one.repeat(20) + GAP);
  const figures = await page.locator("quorum-scope").all();
  await events(page, "play");
  assert.equal(await figures[5].evaluate(({ state }) => state), "idle");
  for (const figure of figures) {
    await figure.evaluate((figure) => figure.scrollIntoView());
    await figure.evaluate((figure) => figure.seek("1.7s"));
  }
  assert.ok((await work(page)) > 0);
  await page.evaluate(() => scrollBy(0, 2000));
  assert.equal(await work(page), 0);

  const engines = await page.evaluate(() => [...seen.memories].map(({ buffer }) => buffer.byteLength));
  assert.equal(engines.length, 1);
  await page.requestGC();
  const heap = await (await page.context().newCDPSession(page)).send("Runtime.getHeapUsage");
  const bytes = engines[0] + heap.totalSize + (heap.embedderHeapUsedSize ?? 0);
  console.log(`twenty figures: ${bytes} bytes in the wasm, JavaScript and DOM heaps`);
  assert.ok(bytes < 150e6);
});

inTab("a figure runs under a CSP that forbids inline scripts and styles", async (page) => {
  await visit(page, figureWith('autoplay speed="100" panels="ring log lanes"'), policy("'self' 'wasm-unsafe-eval'"));
  await events(page, "caption");
});

inTab("under a CSP that forbids wasm, a figure shows its poster and an error", async (page) => {
  site.files.set("/poster.svg", '<svg xmlns="http://www.w3.org/2000/svg" width="90" height="90"/>');
  await visit(page, figureWith('poster="/poster.svg" label="Three nodes"'), policy("'self'"));
  await events(page, "error");
  assert.match(await page.getByRole("status").innerText(), /'wasm-unsafe-eval'/);
  await page.getByAltText("Three nodes").waitFor();
  assert.ok(!page.fetched.some((path) => path.endsWith(".wasm")));
});

inTab("on file: URLs the standalone script works, and the loader's error recommends it", async (page) => {
  const folder = mkdtempSync(join(tmpdir(), "quorum-scope-"));
  const open = (script) => {
    const [file, head] = [join(folder, `${script}.html`), `<script src="${pathToFileURL(join(DIST, script))}"></script>`];
    writeFileSync(file, documentOf(figureWith('autoplay speed="100"'), head));
    return page.goto(pathToFileURL(file).href);
  };
  try {
    await open("quorum-scope.standalone.js");
    await events(page, "caption");
    await open("quorum-scope.js");
    assert.match((await events(page, "error"))[0].message, /standalone/);
  } finally {
    rmSync(folder, { recursive: true });
  }
});
