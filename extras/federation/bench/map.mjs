// Measures frame times of map.html with 200 nodes: `node extras/federation/bench/map.mjs`, after `cargo xtask page`.
//
// Frame time covers all main-thread work from the start of one frame to the next: handling the engine's response,
// scripts, style, layout, paint and garbage collection. Other threads simulate and rasterise. Chromium's trace gives
// each task's wall time and CPU time, which differ on a busy machine. The table also shows the playback speed achieved.

import { DIST, launch, newTab, serve } from "../../../wasm/package/element/test/harness.mjs";

/** Each case plays in real time, from 4 s of simulated time to its end time (in s). A failed zone is down by 20 s. */
const CASES = [
  ["calm", 10, () => {}],
  [
    "a zone of 40 nodes fails",
    22,
    async (page) => {
      await page.locator('[data-pick="z4"]').click();
      await page.getByRole("button", { name: "Fail the zone" }).click();
    },
  ],
];

/** Runs in the page. Returns simulated seconds per real second. */
function playUntil(end) {
  const now = () => parseFloat(document.getElementById("clock").textContent);
  const [from, started] = [now(), performance.now()];
  document.querySelector(".play").click();
  const speed = () => ((now() - from) * 1000) / (performance.now() - started);
  return new Promise((resolve) => setInterval(() => now() >= end && resolve(speed()), 500));
}

function framesOf({ traceEvents }) {
  const thread = ({ pid, tid }) => `${pid} ${tid}`;
  const begins = ({ args }) => args?.src_func === "ScheduledActionSendBeginMainFrame";
  const tasks = traceEvents.filter((it) => it.name === "ThreadControllerImpl::RunTask" && it.dur);
  const main = thread(tasks.findLast(begins));
  const frames = [];
  for (const task of tasks.filter((it) => thread(it) === main).sort((a, b) => a.ts - b.ts)) {
    const { dur, tdur = 0 } = task;
    if (begins(task)) frames.push({ dur: 0, tdur: 0 });
    const frame = frames.at(-1);
    if (frame) Object.assign(frame, { dur: frame.dur + dur, tdur: frame.tdur + tdur });
  }
  return frames.slice(0, -1);
}

const [browser, site] = await Promise.all([launch(), serve(DIST)]);
const rows = {};
for (const [name, end, act] of CASES) {
  const page = await newTab(browser, { viewport: { width: 1440, height: 900 } });
  await page.goto(`${site.url}/map.html`);
  await page.getByTestId("speed").selectOption({ label: "1 ×" });
  await page.uncheck("#slow input");
  await page.evaluate(() => {
    const size = Object.assign(document.getElementById("size"), { value: 200 });
    size.dispatchEvent(new Event("change", { bubbles: true }));
    document.querySelector(".play").click();
  });
  await page.locator('#map[data-pace="paused"] [data-pick="n200"]').waitFor();
  await act(page);
  await browser.startTracing(page, { categories: ["toplevel"] });
  const speed = await page.evaluate(playUntil, end);
  const frames = framesOf(JSON.parse(await browser.stopTracing()));
  const ms = (field, share) =>
    Math.round(frames.map((it) => it[field]).sort((a, b) => a - b)[Math.ceil(frames.length * share) - 1] / 100) / 10;
  rows[name] = {
    frames: frames.length,
    "median (ms)": ms("dur", 0.5),
    "p99 (ms)": ms("dur", 0.99),
    "max (ms)": ms("dur", 1),
    "processor: median": ms("tdur", 0.5),
    "processor: p99": ms("tdur", 0.99),
    speed: Number(speed.toFixed(2)),
  };
  if (page.messages.length > 0) throw new Error(page.messages.join("\n"));
  await page.close();
}
console.table(rows);
await Promise.all([browser.close(), site.close()]);
