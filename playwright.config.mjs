// Configures the browser tests. CONTRIBUTING.md describes how to run and write them.

import { launchOptions } from "./wasm/package/element/test/harness.mjs";

/** The limit of each wait. It allows for the unoptimised page on a busy machine; no test measures time with it. */
const WAIT_MS = Number(process.env.QUORUMSCOPE_WAIT_MS ?? 60_000);

/** A test's page closes before it gains from V8's optimising WebAssembly compiler, which takes a tenth of the CPU time. */
const SHORT_LIVED = { ...launchOptions(), args: [...launchOptions().args, "--js-flags=--liftoff-only"] };

const project = (name, testDir, options) => ({
  name,
  testDir,
  workers: 2,
  outputDir: `target/browser-tests/${name}`,
  ...options,
});

export default {
  retries: 0,
  // The tests of the page often wait for a frame or for a cluster, so more of them run at once.
  workers: 4,
  forbidOnly: Boolean(process.env.CI),
  reporter: [["list"], ["./tests/browser/reporter.mjs"]],
  outputDir: "target/browser-tests",
  timeout: 3 * WAIT_MS,
  expect: { timeout: WAIT_MS, toPass: { timeout: 2 * WAIT_MS } },
  use: {
    launchOptions: launchOptions(),
    actionTimeout: WAIT_MS,
    navigationTimeout: WAIT_MS,
    screenshot: "only-on-failure",
  },
  projects: [
    project("page", "tests/page", {
      workers: 4,
      fullyParallel: true,
      use: { viewport: { width: 1440, height: 900 }, colorScheme: "dark", launchOptions: SHORT_LIVED },
    }),
    project("element", "wasm/package/element/test", { fullyParallel: true, use: { launchOptions: SHORT_LIVED } }),
    // The pages of the extras. `./test extras` runs this project.
    project("extras", "extras", { fullyParallel: true }),
    // These tests start their own browsers. Their nodes have real timeouts, so they must not compete for the CPU.
    project("tabs", "tests/tabs", { workers: 1 }),
    project("site", "docs/site/test", { use: { launchOptions: SHORT_LIVED } }),
    project("run", "tests/run"),
    // Some recipes record an animation frame by frame.
    project("screenshots", "tests/screenshots", { timeout: 10 * WAIT_MS }),
    project("dist", "xtask", { testMatch: "dist.test.mjs" }),
  ],
};
