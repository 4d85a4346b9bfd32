// Drags and drops logs onto the built analysis.html, and measures the time to render and the longest main-thread task.
//
//     node extras/analyzer/bench/drop.mjs FILE_OR_FOLDER…

import { readdirSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import { DIST, drop, launch, newTab, serve } from "../../../wasm/package/element/test/harness.mjs";

const RUNS = 5;
const paths = process.argv.slice(2).map((path) => resolve(path));
if (paths.length === 0) {
  console.error("usage: node extras/analyzer/bench/drop.mjs FILE_OR_FOLDER…");
  process.exit(2);
}

const bytesOf = (path) =>
  statSync(path).isDirectory()
    ? readdirSync(path).reduce((sum, name) => sum + bytesOf(join(path, name)), 0)
    : statSync(path).size;

/** Runs in the page. `window.measured` resolves after the frame that paints the lanes. */
function observe() {
  const tasks = [];
  const observer = new PerformanceObserver((list) => tasks.push(...list.getEntries()));
  let dropped;
  const onDrop = () => {
    dropped = performance.now();
    observer.observe({ type: "longtask" });
  };
  addEventListener("drop", onDrop, true);
  window.measured = new Promise((resolve, reject) => {
    const finish = () => {
      const longestMs = Math.max(0, ...[...tasks, ...observer.takeRecords()].map(({ duration }) => duration));
      resolve({ pictureMs: performance.now() - dropped, longestMs, elements: document.querySelectorAll("*").length });
    };
    new MutationObserver(() => {
      const notice = document.querySelector("[data-testid=notice]");
      if (document.querySelector("[data-testid=lanes]")) requestAnimationFrame(() => setTimeout(finish));
      else if (notice) reject(new Error(notice.textContent));
    }).observe(document.body, { childList: true, subtree: true });
  });
}

const [browser, site] = [await launch(), await serve(DIST)];
try {
  console.log(
    `${(paths.reduce((sum, path) => sum + bytesOf(path), 0) / 1e6).toFixed(1)} MB in Chromium ${browser.version()}`,
  );
  const times = [];
  for (let run = 1; run <= RUNS; run++) {
    const page = await newTab(browser, { viewport: { width: 1440, height: 900 } });
    await page.goto(`${site.url}/analysis.html`);
    await page.getByTestId("example").waitFor();
    await page.evaluate(observe);
    await drop(page, paths);
    const { pictureMs, longestMs, elements } = await page.evaluate(() => window.measured);
    // The Long Tasks API does not report tasks under 50 ms.
    const longest = longestMs > 0 ? `${Math.round(longestMs)} ms` : "under 50 ms";
    console.log(`run ${run}: picture after ${Math.round(pictureMs)} ms, longest task ${longest}, ${elements} elements`);
    times.push(pictureMs);
    await page.close();
  }
  console.log(`median: ${Math.round(times.sort((a, b) => a - b)[RUNS >> 1])} ms`);
} finally {
  await browser.close();
  site.close();
}
