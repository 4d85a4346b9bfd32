// Shared fixtures for the element tests: host pages and their observers.

import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BINARY, DIST, expect, test as base } from "../../../../tests/browser/fixtures.mjs";

export const LOADER = '<script src="/quorum-scope.js"></script>';
export const HEAD =
  '<meta name="viewport" content="width=device-width"><meta name="color-scheme" content="light dark">';
export const GAP = '<div style="height: 3000px"></div>';
export const SCENARIO = `# Text that markup likes to change: a < b && "c" -- *d*
name = "A leader fails"
nodes = 3
seed = 7

#: 550ms The leader is about to crash.
[[step]]
at = "600ms"
crash = "leader"`;

export const escaped = (text) => text.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
export const block = (text) => `<pre>#: quorum-scope ${escaped(text)}</pre>`;
export const figureWith = (attributes = "") =>
  `<quorum-scope id="figure" ${attributes}><script type="application/toml">${SCENARIO}</script></quorum-scope>`;
export const documentOf = (body, head = LOADER) =>
  `<!doctype html><html lang="en"><meta charset="utf-8"><title>Host</title>${head}<main><h1>Host</h1>${body}</main>`;

/** Runs before the page's scripts. Records events, layout shifts, animation frame requests and wasm memories. */
function observe() {
  const seen = { events: [], targets: new WeakMap(), shift: 0, frames: 0, memories: new Set(), onEvent() {} };
  window.seen = seen;
  for (const type of "ready error play pause end caption election commit fault violation answer solved".split(" ")) {
    addEventListener(`qs-${type}`, ({ detail, target }) => {
      const event = { type, ...detail };
      seen.events.push(event);
      seen.targets.set(event, new WeakRef(target));
      seen.onEvent();
    });
  }
  const addShifts = (list) => {
    for (const { value } of list.getEntries()) seen.shift += value;
  };
  new PerformanceObserver(addShifts).observe({ type: "layout-shift" });
  const request = requestAnimationFrame;
  window.requestAnimationFrame = (callback) => {
    seen.frames++;
    return request(callback);
  };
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

export const test = base.extend({
  baseURL: ({ site }, use) => use(site.url),

  context: async ({ context }, use) => {
    await context.addInitScript(observe);
    await use(context);
  },

  /** Opens a host page in a different directory than the loader, so that the loader must resolve its own file URLs. */
  visit: ({ page, site }, use) =>
    use((body, head) => {
      const path = `/host/${site.files.size}.html`;
      site.files.set(path, documentOf(body, head));
      return page.goto(path);
    }),

  /** Prepares a page with this body by `quorumscope embed`, serves it as /prepared.html, and returns its HTML. */
  prepare: ({ site }, use) =>
    use((body, head = HEAD) => {
      const dir = mkdtempSync(join(tmpdir(), "quorum-scope-"));
      try {
        writeFileSync(join(dir, "prepared.html"), documentOf(body, head));
        execFileSync(BINARY, ["embed", dir, "--web-dir", DIST]);
        const films = readdirSync(dir, { recursive: true }).filter((name) => name.startsWith("quorum-scope.films/"));
        for (const name of ["prepared.html", "quorum-scope.css", ...films])
          site.files.set(`/${name}`, readFileSync(join(dir, name)));
      } finally {
        rmSync(dir, { recursive: true });
      }
      return String(site.files.get("/prepared.html"));
    }),

  /** Prepares a page, and opens it. */
  visitPrepared: ({ page, prepare }, use) =>
    use((body, head) => {
      prepare(body, head);
      return page.goto("/prepared.html", { waitUntil: "commit" });
    }),
});

/** Replaces the content of the open host page, and forgets the events so far. The engine stays loaded. */
export function show(page, body) {
  return page.evaluate((body) => {
    // Unlike `innerHTML`, a contextual fragment runs its scripts.
    const content = document.createRange().createContextualFragment(body);
    document.querySelector("main").replaceChildren(document.querySelector("h1"), content);
    scrollTo(0, 0);
    seen.events = [];
  }, body);
}

/** Holds the requests for `pattern`, and returns a function that releases them. */
export async function hold(page, pattern) {
  let release;
  const released = new Promise((resolve) => (release = resolve));
  await page.route(pattern, (route) => released.then(() => route.continue()));
  return release;
}

/** Runs in the page. Waits for an error or for `count` events of a type, from the figures in `scope`. */
async function waitForEvents(scope, { type, count }) {
  const ofType = (type) =>
    seen.events.filter((event) => {
      return event.type === type && (scope.localName === "html" || seen.targets.get(event).deref() === scope);
    });
  const errors = () => (type === "error" ? [] : ofType("error").map(({ message }) => message));
  while (ofType(type).length < count && errors().length === 0) await new Promise((resolve) => (seen.onEvent = resolve));
  await waitFrames(1);
  return { found: ofType(type), errors: errors() };
}

/**
 * Waits for `count` events of a type, and returns all of them. `source` is a page, or the locator of one figure. Fails
 * on an unexpected error event.
 */
export async function events(source, type, count = 1) {
  const scope = "goto" in source ? source.locator("html") : source;
  let result;
  // `evaluate` has no deadline of its own.
  await expect
    .poll(async () => (result = await scope.evaluate(waitForEvents, { type, count })), `${count} × qs-${type}`)
    .toBeDefined();
  expect(result.errors).toEqual([]);
  return result.found;
}

/** Returns the number of animation frames that the figures request during ten browser frames. */
export function work(page) {
  return page.evaluate(async () => {
    await waitFrames(5);
    const before = seen.frames;
    await waitFrames(10);
    return seen.frames - before;
  });
}
