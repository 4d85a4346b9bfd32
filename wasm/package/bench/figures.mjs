// Scrolls past twenty playing figures and reports long tasks.
// Run `node wasm/package/bench/figures.mjs` after `cargo xtask page`.

import { DIST, launch, newTab, serve } from "../element/test/harness.mjs";

const FIGURE = '<quorum-scope scenario="split-brain" autoplay loop pause-at="none"></quorum-scope>';
const ROUNDS = 3;

async function scrollThrough() {
  const [longTasks, frames] = [[], []];
  const record = (list) => longTasks.push(...list.getEntries().map(({ duration }) => duration));
  new PerformanceObserver(record).observe({ type: "longtask" });
  while (scrollY + innerHeight < document.documentElement.scrollHeight - 1) {
    const before = performance.now();
    scrollBy(0, 25);
    await new Promise(requestAnimationFrame);
    frames.push(Math.round(performance.now() - before));
  }
  frames.sort((first, second) => first - second);
  return {
    "figures started": [...document.querySelectorAll("quorum-scope")].filter(({ state }) => state === "playing").length,
    "tasks over 50 ms": longTasks.join(" ") || "none",
    "frame p50 (ms)": frames[Math.floor(frames.length * 0.5)],
    "frame p99 (ms)": frames[Math.floor(frames.length * 0.99)],
  };
}

const [browser, site] = await Promise.all([launch(), serve(DIST)]);
// The first figure is below the fold, so the measurement includes the engine's startup.
const body = `<body style="max-width: 760px; margin: 110vh auto 0">${FIGURE.repeat(20)}`;
site.files.set("/twenty.html", `<!doctype html><script src="quorum-scope.js"></script>${body}`);
const rows = [];
for (let round = 0; round < ROUNDS; round++) {
  const page = await newTab(browser, { viewport: { width: 1440, height: 900 } });
  await page.goto(`${site.url}/twenty.html`);
  rows.push(await page.evaluate(scrollThrough));
  await page.close();
}
console.table(rows);
await Promise.all([browser.close(), site.close()]);
