// Measures the CPU time of the main thread per frame, while the Laboratory plays seven PBFT nodes. It includes style,
// layout and paint. Run it after `cargo xtask page`:
//
//     node extras/bench/node/frame-cpu.mjs [--old FOLDER] [--rounds 5] [--frames 600]
//
// `--old` is the directory of a baseline build. Each frame advances the run by the same time, so both builds draw the
// same moments.

import { readFileSync } from "node:fs";
import { parseArgs } from "node:util";

import { DIST, launch, newTab, serve } from "../../../wasm/package/element/test/harness.mjs";

const FIRST_SCREEN = readFileSync(new URL("../../../web/figure/first-screen/pbft.toml", import.meta.url), "utf8");
const SCENARIO = FIRST_SCREEN.replace("nodes = 4", "nodes = 7");
const WARM_UP_FRAMES = 200;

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

/** Returns the milliseconds of CPU time per frame. */
async function measure(browser, url, frames) {
  const page = await newTab(browser, { viewport: { width: 1440, height: 900 } });
  await page.addInitScript(useFixedFrames);
  await page.goto(`${url}/#laboratory`);
  await page.locator(".stage:not(.computing) [data-node]").first().waitFor();
  await page.evaluate(dropScenario, SCENARIO);
  await page.locator(".stage:not(.computing) [data-node=n7]").waitFor();
  await page.getByTestId("play").click();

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
  const last = await sampleAt(first.frame + frames);
  await page.close();
  return (last.ms - first.ms) / (last.frame - first.frame);
}

const text = (value) => ({ type: "string", default: value });
const { values } = parseArgs({ options: { old: { type: "string" }, rounds: text("5"), frames: text("600") } });
const browser = await launch();
const sites = { new: await serve(DIST), ...(values.old && { old: await serve(values.old) }) };
try {
  const times = { new: [], old: [] };
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const [name, { url }] of Object.entries(sites))
      times[name].push(await measure(browser, url, Number(values.frames)));
  }
  const median = (name) => times[name].toSorted((first, second) => first - second)[times[name].length >> 1];
  for (const name of Object.keys(sites)) {
    console.log(
      `${name}: ${median(name).toFixed(2)} ms a frame (${times[name].map((ms) => ms.toFixed(1)).join(", ")})`,
    );
  }
  if (sites.old) console.log(`new / old: ${(median("new") / median("old")).toFixed(2)}`);
} finally {
  await browser.close();
  for (const site of Object.values(sites)) site.close();
}
