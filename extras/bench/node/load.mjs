// node load.mjs ROUNDS OLD_BINARY OLD_PAGE NEW_BINARY NEW_PAGE (`cargo xtask bench-load` calls this)
// Times cold loads of the first screen and of a figure with `autoplay`, at 1.6 Mbit/s with gzip: when the picture first
// moves, and when the engine first responds. The new build is also loaded without its films, which shows their cost.
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { launch, serve } from "../../../wasm/package/element/test/harness.mjs";

/** In milliseconds and bytes per second. */
const SLOW_LINK = { offline: false, latency: 150, downloadThroughput: 200_000, uploadThroughput: 93_750 };
const FIGURES = { "by-steps": "autoplay", continuous: "autoplay speed=1" };

/** Serves the page and a prepared figure, with every file compressed. */
async function serveCompressed(binary, page, withFilms) {
  const dir = mkdtempSync(join(tmpdir(), "quorumscope-load-"));
  for (const [name, options] of Object.entries(FIGURES)) {
    const figure = `<quorum-scope scenario="split-brain" ${options}></quorum-scope>`;
    writeFileSync(join(dir, `${name}.html`), `<!doctype html><meta charset="utf-8">${figure}`);
  }
  execFileSync(binary, ["embed", dir, "--web-dir", page]);
  const site = await serve(join(dir, "nothing"), (path) =>
    site.files.get(path) ? { "Content-Encoding": "gzip" } : {},
  );
  for (const root of [page, dir]) {
    for (const name of readdirSync(root, { recursive: true })) {
      const isServed = /\.(html|js|css|json|wasm)$/.test(name) && !name.startsWith("docs");
      if (isServed && (withFilms || !name.includes("films/")))
        site.files.set(`/${name}`, gzipSync(readFileSync(join(root, name))));
    }
  }
  rmSync(dir, { recursive: true });
  return site;
}

/** Runs in the page. A picture moves once it has changed in three frames. The takeover from a poster is only one. */
async function watch() {
  const frame = () => new Promise(requestAnimationFrame);
  const times = { "layout shift": 0 };
  new PerformanceObserver((list) => {
    for (const { value } of list.getEntries()) times["layout shift"] += value;
  }).observe({ type: "layout-shift" });
  addEventListener("qs-ready", () => (times.responds = performance.now()));
  const picture = () =>
    document.querySelector("still-picture")?.root?.querySelector(".film") ??
    document.querySelector(".ring, .qs-film > svg") ??
    document.querySelector("quorum-scope")?.shadowRoot?.getElementById("picture");
  let markup;
  let changes = 0;
  while (!times.moves || !times.responds) {
    await frame();
    if (document.querySelector(".app") && !document.getElementById("still")) times.responds ??= performance.now();
    if (times.moves) continue;
    const next = picture()?.innerHTML;
    if (markup && next !== markup && ++changes === 3) times.moves = performance.now();
    markup = next;
  }
  await new Promise((resolve) => setTimeout(resolve, 500));
  window.times = times;
}

async function visit(browser, url) {
  const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
  const devtools = await page.context().newCDPSession(page);
  await devtools.send("Network.enable");
  await devtools.send("Network.emulateNetworkConditions", SLOW_LINK);
  await page.addInitScript(watch);
  await page.goto(url, { waitUntil: "commit" });
  const times = await (
    await page.waitForFunction(() => window.times, null, { polling: 500, timeout: 120_000 })
  ).jsonValue();
  await page.close();
  return times;
}

const [rounds, oldBinary, oldPage, newBinary, newPage] = process.argv.slice(2);
const sites = {
  old: await serveCompressed(oldBinary, oldPage, true),
  new: await serveCompressed(newBinary, newPage, true),
  "new, no film": await serveCompressed(newBinary, newPage, false),
};
const browser = await launch();
const table = {};
for (const subject of ["index", ...Object.keys(FIGURES)]) {
  const visits = Object.fromEntries(Object.keys(sites).map((name) => [name, []]));
  for (let round = 0; round < Number(rounds); round++) {
    for (const [name, { url }] of Object.entries(sites))
      visits[name].push(await visit(browser, `${url}/${subject}.html`));
  }
  for (const [name, all] of Object.entries(visits)) {
    const sorted = (key) => all.map((times) => times[key]).sort((first, second) => first - second);
    const median = (key) => Math.round(sorted(key)[all.length >> 1]);
    const moves = median("moves");
    table[`${subject}, ${name}`] = {
      "moves, ms": moves,
      "of old": Number((moves / (table[`${subject}, old`]?.["moves, ms"] ?? moves)).toFixed(2)),
      "responds, ms": median("responds"),
      "largest layout shift": sorted("layout shift").at(-1),
    };
  }
}
console.table(table);
await browser.close();
for (const site of Object.values(sites)) site.close();
