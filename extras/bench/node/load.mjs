// node load.mjs ROUNDS OLD_SERVER OLD_PAGE NEW_SERVER NEW_PAGE (`cargo xtask bench-load` calls this)
// Times cold page loads with network and CPU throttling. Each build is served by its own `quorumscope serve`.
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { launch } from "../../../wasm/package/element/test/harness.mjs";

/** Chrome DevTools' "Fast 3G" preset, in milliseconds and bytes per second. */
const FAST_3G = { offline: false, latency: 562.5, downloadThroughput: 180_000, uploadThroughput: 84_375 };
const CPU_SLOWDOWN = 4;

async function serve(program, page) {
  const words = ["serve", "--listen", "127.0.0.1:0", "--web-dir", page];
  const server = spawn(program, words, { stdio: ["ignore", "pipe", "inherit"] });
  process.on("exit", () => server.kill());
  for await (const line of createInterface(server.stdout)) {
    const url = /page +(http\S+)/.exec(line)?.[1];
    if (url) return url;
  }
  throw new Error(`${program} printed no address`);
}

/** Runs in the page. The page counts as interactive once a click on the crash button has visibly crashed a node. */
async function watch() {
  const frame = () => new Promise(requestAnimationFrame);
  const painted = async (selector) => {
    while (!document.querySelector(selector)) await frame();
    await frame();
    return performance.now();
  };
  const click = (selector) =>
    document.querySelector(selector).dispatchEvent(new MouseEvent("click", { bubbles: true }));
  const times = { "first frame": await painted(".app"), "cluster drawn": await painted("[data-node]") };
  click("[data-node]");
  await painted("[data-testid=menu-crash]");
  click("[data-testid=menu-crash]");
  window.times = { ...times, interactive: await painted("[data-status=crashed]") };
}

async function visit(url) {
  const browser = await launch();
  const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
  const devtools = await page.context().newCDPSession(page);
  await devtools.send("Network.enable");
  await devtools.send("Network.emulateNetworkConditions", FAST_3G);
  await devtools.send("Emulation.setCPUThrottlingRate", { rate: CPU_SLOWDOWN });
  await page.addInitScript(watch);
  const downloads = [];
  page.on("request", (request) => downloads.push(request.response().then((response) => response?.finished())));
  await page.goto(url, { waitUntil: "commit" });
  await page.waitForSelector("[data-status=crashed]", { timeout: 120_000 });
  await Promise.all(downloads);
  const times = await page.evaluate(async () => {
    while (!window.times) await new Promise(requestAnimationFrame);
    const ends = performance.getEntriesByType("resource").map(({ responseEnd }) => responseEnd);
    const [{ startTime }] = performance.getEntriesByName("first-contentful-paint");
    return { "first paint": startTime, ...window.times, "all downloaded": Math.max(...ends) };
  });
  await browser.close();
  return times;
}

const [rounds, oldServer, oldPage, newServer, newPage] = process.argv.slice(2);
const urls = [await serve(oldServer, oldPage), await serve(newServer, newPage)];
const visits = [[], []];
for (let round = 0; round < Number(rounds); round++) {
  for (const [side, url] of urls.entries()) visits[side].push(await visit(url));
}

const table = {};
for (const moment of Object.keys(visits[0][0])) {
  const sorted = visits.map((side) => side.map((times) => Math.round(times[moment])).sort((a, b) => a - b));
  const [before, now] = sorted.map((times) => times[times.length >> 1]);
  const ranges = sorted.map((times) => `${times[0]} to ${times.at(-1)}`).join(", ");
  table[moment] = { "older, ms": before, "this tree, ms": now, ratio: Number((now / before).toFixed(2)), ranges };
}
console.table(table);
process.exit();
