// Runs scenarios with the built package and prints their digests, event counts and durations as JSON.
//
//     node tests/golden/replay.mjs node|chromium FILE
//
// FILE holds `{ "scenarios": [TOML…], "warmUp": N }`. `cargo xtask bench-events` and the parity test call this script.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { ROOT, launch, serve } from "../../wasm/package/element/test/harness.mjs";

const PACKAGE = join(ROOT, "target/package");

/** Runs in Node or is serialized into a page, so it must not capture any outer variables. */
async function measure({ entry, scenarios, warmUp = 0 }) {
  const { default: init, Simulation } = await import(entry);
  await init();
  const run = (scenario) => {
    const sim = new Simulation({ scenario, records: false });
    const began = performance.now();
    sim.runUntil(3_600_000);
    const seconds = (performance.now() - began) / 1000;
    const outcome = { seconds, events: sim.events(), digest: sim.digest() };
    sim.free();
    return outcome;
  };
  scenarios.slice(0, warmUp).forEach(run);
  const runs = scenarios.map(run);
  const total = (part) => runs.reduce((sum, outcome) => sum + outcome[part], 0);
  return { events: total("events"), seconds: total("seconds"), digests: runs.map(({ digest }) => digest), runs };
}

const places = {
  node: (work) => measure({ ...work, entry: pathToFileURL(join(PACKAGE, "index.js")).href }),
  async chromium(work) {
    const [browser, server] = await Promise.all([launch(), serve(PACKAGE)]);
    try {
      server.files.set("/index.html", "<!doctype html><title>Replay</title>");
      const page = await browser.newPage();
      await page.goto(server.url);
      return await page.evaluate(measure, { ...work, entry: `${server.url}/index.js` });
    } finally {
      await browser.close();
      server.close();
    }
  },
};

const [place, file] = process.argv.slice(2);
console.log(JSON.stringify(await places[place](JSON.parse(readFileSync(file, "utf8")))));
