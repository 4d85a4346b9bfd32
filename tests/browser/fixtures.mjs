// The fixtures of all browser tests. Each worker has one browser, and each test has a fresh context in it.
// Read next: laboratory.mjs, the page object.

import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { DIST, ROOT, record, serve, tool } from "../../wasm/package/element/test/harness.mjs";
import { Laboratory, PHONE_SIZE } from "./laboratory.mjs";
import { untilLaidOut } from "./layout.mjs";
import { trackRenders } from "./renders.mjs";
import { countLoads } from "./reporter.mjs";

export { DIST, ROOT, axe, drop, record, serve, tool } from "../../wasm/package/element/test/harness.mjs";
export { settle } from "./renders.mjs";

const playwright = tool("@playwright/test");
export const { expect } = playwright;

export const BINARY = process.env.QUORUMSCOPE_BIN ?? join(ROOT, "target/debug/quorumscope");

export const DESKTOP = { viewport: { width: 1440, height: 900 }, colorScheme: "dark" };
export const PROJECTOR = { ...DESKTOP, viewport: { width: 1280, height: 720 } };
export const PHONE = { viewport: PHONE_SIZE, colorScheme: "light", isMobile: true };
export const light = (screen) => ({ ...screen, colorScheme: "light" });
export const dark = (screen) => ({ ...screen, colorScheme: "dark" });
export const reducedMotion = (screen) => ({ ...screen, reducedMotion: "reduce" });

/**
 * Runs `quorumscope serve` with `options` for the duration of `use({ url, live, stop })`. `url` is the page, and `live`
 * is the link that attaches to the native nodes.
 */
export async function withServer(options, use) {
  if (!existsSync(join(DIST, "index.html"))) throw new Error(`there is no page in ${DIST}; run \`cargo xtask page\``);
  const child = spawn(BINARY, ["serve", "--listen", "127.0.0.1:0", "--web-dir", DIST, ...options]);
  const closed = new Promise((resolve) => child.on("close", resolve));
  const stop = () => {
    child.kill("SIGKILL");
    return closed;
  };
  try {
    const addresses = await new Promise((resolve, reject) => {
      let output = "";
      const read = (chunk) => {
        output += chunk;
        const found = /page {2,}(?<url>\S+)\n.*live cluster {2,}(?<live>\S+)\n/s.exec(output);
        if (found) resolve(found.groups);
      };
      child.stdout.on("data", read);
      child.stderr.on("data", read);
      child.on("error", reject).on("close", () => reject(new Error(`${BINARY} exited: ${output}`)));
    });
    await use({ ...addresses, stop });
  } finally {
    await stop();
  }
}

/** The tag of a test that needs an extra: its page, or its command. The gate builds none, so `./test extras` runs it. */
export const EXTRAS = { tag: "@extras" };

export const test = playwright.test.extend({
  context: async ({ context }, use, testInfo) => {
    context.on("page", (page) => countLoads(page, testInfo));
    await use(context);
  },

  /** Has the `messages` and `fetched` of `record`. A test fails if it leaves console output in `messages`. */
  page: async ({ page }, use) => {
    await page.addInitScript(trackRenders);
    await use(record(page));
    // Live reconnects once a test has stopped its server, and the browser logs each attempt.
    const isRetry = (text) =>
      /^WebSocket connection to '.*\/(live|desk)' failed: .*(ERR_CONNECTION_|closed before)/.test(text);
    expect(
      page.messages.filter((text) => !isRetry(text)),
      "console output",
    ).toEqual([]);
  },

  /** The page object. It loads the page from `server`. */
  lab: async ({ page, server, hasTouch }, use) => {
    const lab = new Laboratory(page, server.url, hasTouch);
    await use(lab);
    await lab.state(); // Checks the final screen for glossary markup.
  },

  /** The worker's `quorumscope serve`. Its single node sends no heartbeats, and tests must not change its state. */
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's dependencies from this pattern.
  server: [({}, use) => withServer(["--nodes", "1"], use), { scope: "worker" }],

  /** The test's own `quorumscope serve`, started with the command-line options in `clusterOptions`. */
  cluster: ({ clusterOptions }, use) => withServer(clusterOptions.split(" "), use),
  clusterOptions: ["--nodes 3", { option: true }],

  /** The test's own static server. `siteOptions` has the arguments of `serve`. */
  site: async ({ siteOptions: { dir = DIST, headersOf } }, use) => {
    const site = await serve(dir, headersOf);
    await use(site);
    site.close();
  },
  siteOptions: [{}, { option: true }],
});

const screenName = ({ viewport, colorScheme = "light" }) => `${viewport.width}x${viewport.height} ${colorScheme}`;

/** Defines the tests of `define(screen)` once for each screen. A screen is a set of Playwright's context options. */
export function onScreens(screens, define) {
  for (const screen of screens) {
    test.describe(screenName(screen), () => {
      test.use(screen);
      define(screen);
    });
  }
}

/**
 * Runs `steps(screen)` once for each screen, in the same page, which keeps the last one. It changes the size and the
 * media queries. Touch is fixed when a context is created, so a test of touch needs `onScreens`.
 */
export async function acrossScreens(page, screens, steps) {
  for (const screen of screens) {
    const { viewport, colorScheme = "light", reducedMotion = "no-preference" } = screen;
    await test.step(screenName(screen), async () => {
      await page.emulateMedia({ colorScheme, reducedMotion });
      await page.setViewportSize(viewport);
      if (page.url() !== "about:blank") await untilLaidOut(page);
      await steps(screen);
    });
  }
}

/** Skips a test of compression if the page was built with `--dev`. CI never skips it. */
export function requireOptimisedPage() {
  test.skip(!process.env.CI && !existsSync(join(DIST, "index.html.br")), "the page is unoptimised");
}

/** Removes the expected console output that matches `pattern`. */
export function ignoreMessages(page, pattern) {
  page.messages = page.messages.filter((message) => !pattern.test(message));
}
