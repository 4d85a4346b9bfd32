// Measures how soon the first screen and an author's figure show their cluster, and how soon they respond to a click.
// The server compresses with gzip only, and the connection has 1.6 Mbit/s and a round trip of 150 ms.
// Run it after `cargo xtask page` and `cargo build --bin quorumscope`:
//
//     node wasm/package/bench/loading.mjs [--rounds N] [--old DIR]
//
// DIR is the page of another build. Its figure has no poster.

import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { extname, join } from "node:path";
import { parseArgs } from "node:util";
import { gzipSync } from "node:zlib";
import { DIST, ROOT, TYPES, launch } from "../element/test/harness.mjs";

const NETWORK = { offline: false, latency: 150, downloadThroughput: 200_000, uploadThroughput: 90_000 };
const BINARY = process.env.QUORUMSCOPE_BIN ?? join(ROOT, "target/debug/quorumscope");
const ARTICLE = `<!doctype html><meta charset="utf-8"><title>An outage</title>SCRIPT<h1>An outage</h1>
<pre>#: quorum-scope
name = "Zürich loses its link"
nodes = 3
until = "3s"
client = [{ operations = 20 }]
step = [{ at = "1ms", timeout = "n3" }, { at = "1s", cut = { between = "n1", and = "n3" } }]
#: 1s The switch stops forwarding.</pre><p>The text continues.`;

const { values: options } = parseArgs({
  options: { rounds: { type: "string", default: "5" }, old: { type: "string" } },
});

/** Serves a copy of the page `dir` with the article. Resolves to its URL. */
async function serveGzipped(dir, hasPosters) {
  const site = mkdtempSync(join(tmpdir(), "loading-"));
  process.on("exit", () => rmSync(site, { recursive: true }));
  writeFileSync(
    join(site, "article.html"),
    ARTICLE.replace("SCRIPT", hasPosters ? "" : '<script src="quorum-scope.js"></script>'),
  );
  if (hasPosters) execFileSync(BINARY, ["embed", site, "--web-dir", dir]);
  cpSync(dir, site, { recursive: true });
  const compressed = new Map();
  const server = createServer(({ url }, response) => {
    const path = join(site, new URL(url, "http://host").pathname);
    try {
      if (!compressed.has(path)) compressed.set(path, gzipSync(readFileSync(path)));
    } catch {
      return response.writeHead(404).end();
    }
    response
      .writeHead(200, { "Content-Type": TYPES[extname(path)], "Content-Encoding": "gzip" })
      .end(compressed.get(path));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${server.address().port}`;
}

/** Runs in the page. Crashes a node as soon as the engine has drawn it. */
async function watch() {
  const frame = () => new Promise(requestAnimationFrame);
  const root = () => document.querySelector("quorum-scope")?.shadowRoot ?? document;
  const painted = async (selector) => {
    while (!root().querySelector(selector)) await frame();
    await frame();
    return performance.now();
  };
  let shift = 0;
  const addShifts = (entries) => {
    for (const { value } of entries) shift += value;
  };
  const observer = new PerformanceObserver((list) => addShifts(list.getEntries()));
  observer.observe({ type: "layout-shift", buffered: true });
  const node = '#nodes button, .app [data-testid="node-n2"]';
  const running = await painted(node);
  // The response to a real click would not count as a layout shift.
  addShifts(observer.takeRecords());
  observer.disconnect();
  root()
    .querySelector(node)
    .dispatchEvent(new MouseEvent("click", { bubbles: true }));
  const responds = await painted('#nodes [data-tip^="Restart"], [data-status="crashed"]');
  const [{ startTime }] = performance.getEntriesByName("first-contentful-paint");
  // A picture in the HTML is painted with the first text.
  const hasStill = document.querySelector(".qs-poster") || location.pathname === "/index.html";
  window.times = {
    "cluster shown": hasStill ? startTime : running,
    "cluster runs": running,
    responds,
    "layout shift": shift,
  };
}

async function visit(url) {
  const browser = await launch();
  const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
  const devtools = await page.context().newCDPSession(page);
  await devtools.send("Network.enable");
  await devtools.send("Network.emulateNetworkConditions", NETWORK);
  await page.addInitScript(watch);
  await page.goto(url, { waitUntil: "commit" });
  const times = await page.waitForFunction(() => window.times, null, { timeout: 120_000, polling: 250 });
  return times.jsonValue().finally(() => browser.close());
}

const builds = { "this tree": await serveGzipped(DIST, true) };
if (options.old) builds.older = await serveGzipped(options.old, false);
const visits = {};
// The first round fills the servers' caches, and is not counted.
for (let round = 0; round <= Number(options.rounds); round++) {
  for (const [subject, path] of Object.entries({ "first screen": "index.html", figure: "article.html" })) {
    for (const [build, url] of Object.entries(builds)) {
      const times = await visit(`${url}/${path}`);
      const name = `${subject}, ${build}`;
      visits[name] = round === 0 ? [] : [...visits[name], times];
    }
  }
}

const table = {};
for (const [name, all] of Object.entries(visits)) {
  table[name] = {};
  for (const key of Object.keys(all[0])) {
    const sorted = all.map((times) => times[key]).sort((first, second) => first - second);
    table[name][key] = key === "layout shift" ? sorted.at(-1) : Math.round(sorted[sorted.length >> 1]);
  }
}
console.log("Medians in milliseconds, and the largest layout shift:");
console.table(table);
process.exit();
