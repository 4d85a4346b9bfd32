// What the element's tests share: one browser, one server, and host pages.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { DIST, launch, newTab, serve } from "./harness.mjs";

export const browser = await launch();
export const site = await serve(DIST);
after(() => Promise.all([browser.close(), site.close()]));

export const LOADER = '<script src="/quorum-scope.js"></script>';
export const SCENARIO = `# Text that markup likes to change: a < b && "c" -- *d*
name = "A leader fails"
nodes = 3
seed = 7

#: 550ms The leader is about to crash.
[[step]]
at = "600ms"
crash = "leader"`;

export const escaped = (text) => text.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
export const figureWith = (attributes = "") =>
  `<quorum-scope id="figure" ${attributes}><script type="application/toml">${SCENARIO}</script></quorum-scope>`;
export const documentOf = (body, head = LOADER) =>
  `<!doctype html><html lang="en"><meta charset="utf-8"><title>Host</title>${head}<main><h1>Host</h1>${body}</main>`;

/** Runs in the page before its scripts. It records events, layout shifts, frames and the engine's memories. */
function observe() {
  const seen = (window.seen = { events: [], shift: 0, frames: 0, memories: new Set() });
  for (const type of "ready error play pause end caption election commit fault violation".split(" ")) {
    addEventListener(`qs-${type}`, ({ detail }) => seen.events.push({ type, ...detail }));
  }
  const addShifts = (list) => list.getEntries().forEach(({ value }) => (seen.shift += value));
  new PerformanceObserver(addShifts).observe({ type: "layout-shift" });
  const request = requestAnimationFrame;
  window.requestAnimationFrame = (callback) => (seen.frames++, request(callback));
  window.waitFrames = async (count) => {
    while (count--) await new Promise((resolve) => request(resolve));
  };
  for (const name of ["instantiate", "instantiateStreaming"]) {
    const original = WebAssembly[name];
    WebAssembly[name] = async (...values) => {
      const result = await original(...values);
      const { memory } = (result.instance ?? result).exports;
      if (memory) seen.memories.add(memory);
      return result;
    };
  }
}

/** A test with a fresh tab. It fails on any console message that the test does not take out of `page.messages`. */
export function inTab(name, body, options) {
  test(name, { timeout: 240_000 }, async () => {
    const page = await newTab(browser, options);
    try {
      await page.context().addInitScript(observe);
      await body(page);
      assert.deepEqual(page.messages, []);
    } finally {
      await page.close();
    }
  });
}

/** Opens a host page in a folder of its own, so that the loader has to find its files by itself. */
export function visit(page, body, head) {
  const path = `/host/${site.files.size}.html`;
  site.files.set(path, documentOf(body, head));
  return page.goto(site.url + path);
}

/** Waits for `count` events of a type, and returns all of them. An unexpected error ends the wait. */
export async function events(page, type, count = 1) {
  for (;;) {
    const all = await page.evaluate(() => waitFrames(1).then(() => seen.events));
    const found = all.filter((event) => event.type === type);
    if (found.length >= count) return found;
    if (type !== "error") assert.equal(all.find((event) => event.type === "error")?.message, undefined);
  }
}

/** How many frames the figures ask for while the browser shows ten. */
export function work(page) {
  return page.evaluate(async () => {
    await waitFrames(5);
    const before = seen.frames;
    await waitFrames(10);
    return seen.frames - before;
  });
}
