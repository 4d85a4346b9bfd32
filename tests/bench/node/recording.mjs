// Measures the cost of a recorded run, compared with an older build. `cargo xtask bench-recording` calls this.
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { launch, serve } from "../../../wasm/package/element/test/harness.mjs";
import { decodeLink } from "../../browser/link.mjs";

const USAGE = `Measures 20 virtual seconds of seven PBFT nodes with two clients. Give one baseline or both.

  --baseline FILE      an older executable: compares the CPU time and peak memory of \`run\` (needs GNU time)
  --baseline-page DIR  an older page: compares the time and wasm memory of a seek to the end in Chromium
  --binary FILE        the executable to measure (default: a release build)
  --page DIR           the page to measure (default: dist, from \`cargo xtask page\`)
  --rounds N           the number of interleaved rounds (default: 5)`;

/** A share link to the end of the run. Old and new pages open it alike. */
const LINK =
  "#v1.m8xYUJRfkp-cn6Ngq6BUkJRWosRVnJmel1oE4idnpCYWKHHl5aekFgP55lyleSWZYJVGBsVKXNHRyTmZqXklsbFc-QWpRYklmfl5IHVGBgYGXCUZmXnZEKW5JKplNdAz1DNouHWEk4GB4dKKrVu37t50qAAA";
const { scenario: SCENARIO, seconds: SECONDS } = decodeLink(LINK);
/** The clients of this run also keep writing until its end. */
const TENFOLD = SCENARIO.replace(/(until = "|operations = )(\d+)/g, (_, key, value) => key + value * 10);
const TIMEOUT_MS = 300_000;

function measureRun(binary, scenario, { isTraced = false } = {}) {
  const directory = mkdtempSync(join(tmpdir(), "bench-recording-"));
  try {
    const file = join(directory, "scenario.toml");
    writeFileSync(file, scenario);
    const trace = isTraced ? ["--trace", join(directory, "run.qs-trace")] : [];
    const run = spawnSync("time", ["--format", "%U %S %M", binary, "run", file, "--json", ...trace], {
      encoding: "utf8",
    });
    if (run.status !== 0) throw new Error(`${binary} failed: ${run.error ?? run.stderr + run.stdout}`);
    const [user, system, kibibytes] = run.stderr.trim().split("\n").at(-1).split(" ").map(Number);
    return { "CPU, s": user + system, "peak MB": (kibibytes * 1024) / 1e6 };
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** Runs in the page. Opens `link`, and returns the seconds until its cursor is drawn. */
async function seek([link, seconds]) {
  const frame = () => new Promise(requestAnimationFrame);
  const start = performance.now();
  location.hash = link;
  while (Number(document.querySelector("[data-testid=timeline]")?.ariaValueNow) !== seconds) await frame();
  await frame();
  return (performance.now() - start) / 1000;
}

/** Runs in the page or its worker. Wasm memory never shrinks, so its size is the peak. */
async function wasmMegabytes() {
  const bindings = await import(`${location.origin}/laboratory/quorumscope_web.js`);
  return bindings.initSync().memory.buffer.byteLength / 1e6;
}

/** The CPU time of the page and its worker so far. Background load affects it less than the elapsed time. */
async function rendererSeconds(browser) {
  const devtools = await browser.newBrowserCDPSession();
  const { processInfo } = await devtools.send("SystemInfo.getProcessInfo");
  return processInfo.filter(({ type }) => type === "renderer").reduce((sum, { cpuTime }) => sum + cpuTime, 0);
}

async function measureSeek(directory) {
  const server = await serve(directory);
  const browser = await launch();
  const timeout = setTimeout(() => browser.close(), TIMEOUT_MS);
  try {
    const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
    await page.goto(`${server.url}/#laboratory`);
    await page.waitForSelector("body:not(:has(.computing)) [data-node]", { timeout: TIMEOUT_MS });
    const cpuBefore = await rendererSeconds(browser);
    const seconds = await page.evaluate(seek, [LINK, SECONDS]);
    const cpu = (await rendererSeconds(browser)) - cpuBefore;
    const inPage = await page.evaluate(wasmMegabytes);
    const inWorker = await page.workers()[0].evaluate(wasmMegabytes);
    return {
      "seek, s": seconds,
      "CPU, s": cpu,
      "wasm MB": inPage + inWorker,
      "in the page": inPage,
      "in the worker": inWorker,
    };
  } finally {
    clearTimeout(timeout);
    await browser.close();
    server.close();
  }
}

/** Alternates between two named measurements. Prints their medians, and the ratio of the second to the first. */
async function compare(title, sides) {
  const names = Object.keys(sides);
  const samples = names.map(() => []);
  for (let round = 0; round < rounds; round++) {
    for (const [side, name] of names.entries()) samples[side].push(await sides[name]());
  }
  const rounded = (value) => Number(value.toPrecision(3));
  const table = {};
  for (const metric of Object.keys(samples[0][0])) {
    const sorted = samples.map((side) => side.map((sample) => rounded(sample[metric])).sort((a, b) => a - b));
    const [first, second] = sorted.map((values) => values[values.length >> 1]);
    const ranges = sorted.map((values) => `${values[0]} to ${values.at(-1)}`).join(", ");
    table[metric] = { [names[0]]: first, [names[1]]: second, ratio: rounded(second / first), ranges };
  }
  console.log(title);
  console.table(table);
}

const { values: options } = parseArgs({
  options: {
    baseline: { type: "string" },
    "baseline-page": { type: "string" },
    binary: { type: "string" },
    page: { type: "string", default: "dist" },
    rounds: { type: "string", default: "5" },
    help: { type: "boolean" },
  },
});
const { baseline, binary, "baseline-page": baselinePage } = options;
const rounds = Number(options.rounds);
if (options.help || !(baseline ? binary : baselinePage) || !(rounds >= 1)) {
  console.log(USAGE);
  process.exit(options.help ? 0 : 2);
}
if (baseline) {
  for (const isTraced of [false, true]) {
    await compare(isTraced ? "run --trace" : "run", {
      baseline: () => measureRun(baseline, SCENARIO, { isTraced }),
      "this build": () => measureRun(binary, SCENARIO, { isTraced }),
    });
  }
  await compare("run, ten times as long", {
    once: () => measureRun(binary, SCENARIO),
    tenfold: () => measureRun(binary, TENFOLD),
  });
}
if (baselinePage) {
  await compare("seek to the end in Chromium", {
    baseline: () => measureSeek(baselinePage),
    "this build": () => measureSeek(options.page),
  });
}
