// The browser checks that the embedding matrix runs on a figure.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { blocks, read } from "../../../docs/site/sources.js";
import { serve } from "../element/test/harness.mjs";
import { install, root } from "./tools.mjs";

export const GUIDE = blocks(read("docs/how-to/embedding.md"));

/** A scenario with lines that Markdown, template engines and smart punctuation tend to corrupt. */
export const SCENARIO = `#: quorum-scope
name = "The leader loses its majority"
nodes = 5
seed = 11

#: 600ms The network splits. The leader reaches only one follower.
[[step]]
at = "600ms"
bind = { old = "leader" }
partition = [["old", "any-follower"], ["rest"]]

# a -- b... "quoted" it's 1 < 2 && *1* _x_ {{ y }}
[network]
latency = [
    "4ms",

    "14ms",
]`;

/** Keys that at least one site generator uses as a shortcut. */
const SHORTCUTS = ["ArrowLeft", "ArrowRight", ..."snpfo/?.,+-"];

const tool = createRequire(join(await install("pictures"), "/"));
const { default: pixelmatch } = await import(pathToFileURL(tool.resolve("pixelmatch")));
const { PNG } = tool("pngjs");

/** Captures the figure at a fixed size in the top layer, where the page's styles apply but its transforms do not. */
async function pictureOf(figure) {
  await figure.evaluate(async (element) => {
    Object.assign(element, { theme: "light", popover: "manual" });
    element.style.cssText = "position: fixed; inset: 0 auto auto 0; width: 640px; margin: 0; padding: 0; border: 0";
    // VitePress ships Inter, which the figure prefers.
    element.style.setProperty("--qs-font", "sans-serif");
    element.showPopover();
    for (let frame = 0; frame < 3; frame++) await new Promise(requestAnimationFrame);
    await element.seek("1s");
  });
  await figure.page().mouse.move(1000, 0);
  const stage = figure.locator(".stage svg").first();
  const picture = { png: await stage.screenshot(), svg: await stage.evaluate((svg) => svg.outerHTML) };
  await figure.evaluate((element) => {
    for (const name of ["theme", "popover", "style"]) element.removeAttribute(name);
  });
  return picture;
}

async function pictureOnEmptyPage(browser) {
  const server = await serve(join(root, "target/package"));
  server.files.set("/index.html", '<!doctype html><script src="quorum-scope.js"></script><body>');
  const page = await browser.newPage();
  try {
    await page.goto(server.url);
    await page.evaluate((scenario) => Quorumscope.create(document.body, { scenario }).ready, SCENARIO);
    return await pictureOf(page.locator("quorum-scope"));
  } finally {
    await page.close();
    server.close();
  }
}

let expected;

/** Checks that a figure starts when it scrolls into view and is at least 400 × 400 pixels. */
export async function checkStarts(figure) {
  await figure.scrollIntoViewIfNeeded();
  await figure.locator(".stage [data-node]").first().waitFor();
  const { width, height } = await figure.boundingBox();
  assert.ok(width >= 400 && height >= 400, `the figure has only ${width} × ${height} pixels`);
}

/** Checks a figure's scenario text, and compares its rendering with that of a figure on an empty page. */
export async function checkFigure(figure) {
  expected ??= await pictureOnEmptyPage(figure.page().context().browser());
  await checkStarts(figure);
  assert.equal(await figure.evaluate((element) => element.source.trim()), SCENARIO);
  const actual = await pictureOf(figure);
  for (const [name, { png }] of Object.entries({ actual, expected })) {
    writeFileSync(join(root, `target/embed-matrix/${name}.png`), png);
  }
  assert.equal(actual.svg, expected.svg);
  const [one, other] = [actual, expected].map(({ png }) => PNG.sync.read(png));
  const different = pixelmatch(one.data, other.data, undefined, one.width, one.height);
  assert.equal(different, 0, `${different} pixels differ between actual.png and expected.png in target/embed-matrix`);
}

/** Checks that key presses in the figure do not reach the page, and that Escape returns the keyboard to the page. */
export async function checkKeys(figure) {
  const page = figure.page();
  const time = () => figure.evaluate((element) => element.ready.then(() => element.time));
  const heard = await page.evaluateHandle(() => {
    const keys = [];
    for (const type of ["keydown", "keypress", "keyup"]) document.addEventListener(type, ({ key }) => keys.push(key));
    return keys;
  });
  const [url, before] = [page.url(), await time()];
  await figure.locator(".stage button").first().focus();
  for (const key of [...SHORTCUTS, "ArrowRight"]) await page.keyboard.press(key);
  assert.equal(page.url(), url);
  assert.deepEqual(await heard.jsonValue(), []);
  assert.ok(await figure.evaluate((element) => document.activeElement === element), "the page took the focus");
  const after = await time();
  assert.notEqual(after, before, "the arrow keys did not move the figure");

  await page.keyboard.press("Escape");
  await page.keyboard.press("Space");
  assert.ok((await heard.jsonValue()).includes(" "), "the page did not get its key");
  assert.deepEqual([await figure.evaluate((element) => element.state), await time()], ["paused", after]);
}
