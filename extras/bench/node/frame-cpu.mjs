// Measures the CPU time of drawing, with style, layout and paint. Run it after `cargo xtask page`:
//
//     node extras/bench/node/frame-cpu.mjs [--subject laboratory] [--old FOLDER] [--rounds 5] [--frames 600]
//
// `--old` is the directory of a baseline build. The subjects:
// - `laboratory` plays seven PBFT nodes, and `figure` plays `--scenario` without a rest. Both report the main thread's
//   time per frame. Each frame advances the run by the same time, so both builds draw the same moments.
// - `idle` leaves the first screen alone, and reports the time of all of the browser's processes after the first minute.

import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";

import { DIST, launch, newTab, serve } from "../../../wasm/package/element/test/harness.mjs";

const FIRST_SCREEN = readFileSync(new URL("../../../web/figure/first-screen/pbft.toml", import.meta.url), "utf8");
const SCENARIO = FIRST_SCREEN.replace("nodes = 4", "nodes = 7");
const WARM_UP_FRAMES = 200;
const IDLE_WAIT_MS = 62_000;
const IDLE_SAMPLE_MS = 15_000;
const WINDOW = { viewport: { width: 1440, height: 900 } };

/** Runs in the page. Gives each animation frame a timestamp 1/60 s after the previous one. */
function useFixedFrames() {
  const request = requestAnimationFrame;
  let realTime;
  window.frameCount = 0;
  window.requestAnimationFrame = (callback) =>
    request((now) => {
      if (now !== realTime) window.frameCount++;
      realTime = now;
      callback((window.frameCount * 1000) / 60);
    });
}

/** Runs in the page. */
function dropScenario(text) {
  const dataTransfer = new DataTransfer();
  dataTransfer.items.add(new File([text], "seven.toml"));
  dispatchEvent(new DragEvent("drop", { dataTransfer }));
}

async function playLaboratory(page, { url }) {
  await page.goto(`${url}/#laboratory`);
  await page.locator(".stage:not(.computing) [data-node]").first().waitFor();
  await page.evaluate(dropScenario, SCENARIO);
  await page.locator(".stage:not(.computing) [data-node=n7]").waitFor();
  await page.getByTestId("play").click();
}

async function playFigure(page, { url, files }) {
  const figure = `<quorum-scope scenario="${values.scenario}" autoplay loop speed="1" pause-at="none"></quorum-scope>`;
  files.set(
    "/figure.html",
    `<!doctype html><script src="quorum-scope.js"></script><main style="width: 720px">${figure}`,
  );
  await page.goto(`${url}/figure.html`);
  await page.locator("quorum-scope").evaluate((figure) => figure.ready);
}

/** Returns the milliseconds of CPU time per second. */
async function measureIdle(browser, { url }) {
  const page = await newTab(browser, WINDOW);
  await page.goto(url);
  const session = await browser.newBrowserCDPSession();
  const sample = async () => {
    const { processInfo } = await session.send("SystemInfo.getProcessInfo");
    return processInfo.reduce((sum, { cpuTime }) => sum + 1000 * cpuTime, 0);
  };
  await sleep(IDLE_WAIT_MS);
  const first = await sample();
  await sleep(IDLE_SAMPLE_MS);
  const last = await sample();
  await page.close();
  return (last - first) / (IDLE_SAMPLE_MS / 1000);
}

/** Returns the milliseconds of CPU time per frame. */
async function measureFrames(browser, site) {
  const page = await newTab(browser, WINDOW);
  await page.addInitScript(useFixedFrames);
  await { laboratory: playLaboratory, figure: playFigure }[values.subject](page, site);
  const session = await page.context().newCDPSession(page);
  await session.send("Performance.enable", { timeDomain: "threadTicks" });
  const sampleAt = async (count) => {
    await page.waitForFunction((count) => window.frameCount >= count, count, { polling: 500, timeout: 300_000 });
    const [{ metrics }, frame] = await Promise.all([
      session.send("Performance.getMetrics"),
      page.evaluate("frameCount"),
    ]);
    return { frame, ms: 1000 * metrics.find(({ name }) => name === "TaskDuration").value };
  };
  const first = await sampleAt(WARM_UP_FRAMES);
  const last = await sampleAt(first.frame + Number(values.frames));
  await page.close();
  return (last.ms - first.ms) / (last.frame - first.frame);
}

const text = (value) => ({ type: "string", default: value });
const { values } = parseArgs({
  options: {
    old: { type: "string" },
    subject: text("laboratory"),
    scenario: text("split-brain"),
    rounds: text("5"),
    frames: text("600"),
  },
});
const [measure, unit] = values.subject === "idle" ? [measureIdle, "second"] : [measureFrames, "frame"];
const browser = await launch();
const sites = { new: await serve(DIST), ...(values.old && { old: await serve(values.old) }) };
try {
  const times = { new: [], old: [] };
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const [name, site] of Object.entries(sites)) times[name].push(await measure(browser, site));
  }
  const median = (name) => times[name].toSorted((first, second) => first - second)[times[name].length >> 1];
  for (const name of Object.keys(sites)) {
    console.log(
      `${name}: ${median(name).toFixed(2)} ms a ${unit} (${times[name].map((ms) => ms.toFixed(1)).join(", ")})`,
    );
  }
  if (sites.old) console.log(`new / old: ${(median("new") / median("old")).toFixed(2)}`);
} finally {
  await browser.close();
  for (const site of Object.values(sites)) site.close();
}
