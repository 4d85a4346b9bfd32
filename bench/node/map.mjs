// Measures the frames of map.html with 200 nodes: `node bench/node/map.mjs`, after `cargo xtask page`.
//
// A frame lasts from the start of its animation callback to the first task after it. That covers the simulation, the
// scripts, style, layout and paint on the main thread. It leaves out rasterisation, which other threads do.
// The page spreads a burst of events over several frames, so the table also has the speed that the run has kept.

import { DIST, launch, newTab, serve } from "../../package/element/test/harness.mjs";

/** Each case runs at the speed of real time, from 4 s of simulated time on. A failed zone is down after 14 s. */
const CASES = [
  ["calm", 10_000, () => {}],
  ["a zone of 40 nodes fails", 20_000, async (page) => {
    await page.locator('[data-pick="z4"]').click();
    await page.getByRole("button", { name: "Fail the zone" }).click();
  }],
];

function timeFrames() {
  const request = requestAnimationFrame;
  window.frameTimes = [];
  window.requestAnimationFrame = (callback) =>
    request((now) => {
      const [start, { port1, port2 }] = [performance.now(), new MessageChannel()];
      callback(now);
      const script = performance.now() - start;
      port1.onmessage = () => (frameTimes.push([performance.now() - start, script]), port1.close());
      port2.postMessage(null);
    });
}

function record(end) {
  frameTimes.length = 0;
  document.getElementById("play").click();
  const now = () => parseFloat(document.getElementById("clock").textContent) * 1000;
  const [from, started] = [now(), performance.now()];
  const result = () => ({ frames: frameTimes, speed: (now() - from) / (performance.now() - started) });
  return new Promise((resolve) => setInterval(() => now() >= end && resolve(result()), 500));
}

// An isolated page has a finer clock.
const ISOLATED = { "Cross-Origin-Opener-Policy": "same-origin", "Cross-Origin-Embedder-Policy": "require-corp" };
const [browser, site] = await Promise.all([launch(), serve(DIST, () => ISOLATED)]);
const rows = {};
for (const [name, end, act] of CASES) {
  const page = await newTab(browser, { viewport: { width: 1440, height: 900 } });
  await page.addInitScript(timeFrames);
  await page.goto(`${site.url}/map.html`);
  await page.selectOption("#speed", "1");
  await page.uncheck("#slow input");
  await page.evaluate(() => {
    const size = Object.assign(document.getElementById("size"), { value: 200 });
    size.dispatchEvent(new Event("change", { bubbles: true }));
    document.getElementById("play").click();
  });
  await page.locator('#map[data-pace="paused"] [data-pick="n200"]').waitFor();
  await act(page);
  const { frames, speed } = await page.evaluate(record, end);
  const at = (share, column = 0) => Number(frames.map((it) => it[column]).sort((a, b) => a - b)[Math.ceil(frames.length * share) - 1].toFixed(1));
  rows[name] = { frames: frames.length, "median (ms)": at(0.5), "p99 (ms)": at(0.99), "longest (ms)": at(1), "p99 of scripts (ms)": at(0.99, 1), speed: Number(speed.toFixed(2)) };
  if (page.messages.length > 0) throw new Error(page.messages.join("\n"));
  await page.close();
}
console.table(rows);
await Promise.all([browser.close(), site.close()]);
