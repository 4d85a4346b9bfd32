// Measures the cost of a recorded run, compared with an older build. `cargo xtask bench-recording` calls this.
import { spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { ROOT, launch, serve } from "../../../wasm/package/element/test/harness.mjs";

const USAGE = `Measures runs of 20 virtual seconds with two clients and default settings. Give at least one of the first three.

  --baseline FILE      an older executable: compares the CPU time and peak memory of \`run\` (needs GNU time)
  --baseline-page DIR  an older page: compares the CPU time, the wasm memory, seeks and frames in Chromium
  --large-trace        opens and searches a trace ten times as large as that of any built-in scenario
  --binary FILE        the executable to measure (default: a release build)
  --page DIR           the page to measure (default: dist, from \`cargo xtask page\`)
  --rounds N           the number of interleaved rounds (default: 5)`;

const SECONDS = 20;
const CLIENTS = '[[client]]\noperations = 100000\nthink = "20ms"\n'.repeat(2);
const scenarioOf = (protocol, nodes, { seconds = SECONDS } = {}) =>
  `protocol = "${protocol}"\nnodes = ${nodes}\nuntil = "${seconds}s"\n${CLIENTS}`;
const SCENARIO = scenarioOf("pbft", 7);
const TENFOLD = scenarioOf("pbft", 7, { seconds: 10 * SECONDS });
/** Share links to the end of such runs. Each page applies its own defaults. */
const LINKS = {
  "five Raft nodes":
    "#v1.a2MsKMovyU_Oz1GwVVAqSkwrUeLKy09JLQZyTblK80oywRJGBsVKXNHRyTmZqXklsbFc-QWpRYklmfl5IHWGBiDAVZKRmZcNUZxLsmp2Az1DPQNtw4ZbRzgZGBh2TD69-Gz7891KAA",
  "seven PBFT nodes":
    "#v1.a2MsKMovyU_Oz1GwVVAqSEorUeLKy09JLQZyzblK80oywRJGBsVKXNHRyTmZqXklsbFc-QWpRYklmfl5IHWGBiDAVZKRmZcNUZxLsmp2Az1DPQNtw4ZbRzgZGBiObPt3_uXr7Q0TGAE",
  "seven PBFT nodes with Ed25519":
    "#v1.m8ZYUJRfkp-cn6Ngq6BUkJRWosSVl5-SWgzkmnOV5pVkgiWMDIqVuIoz0_NSi0DcotTEHCWu6OjknMzUvJLYWK78gtSixJLM_DyQPkMDEOAqycjMy4Zozi0mVTW7gZ6hnoG2YcOtI5wMDAwLXqxecWn-n-nRAA",
};
const BUILT_IN_DIRECTORIES = ["scenarios", "web/figure/scenarios"];
const SEEKS = 100;
/** At the default speed, this covers more than one decision. */
const FRAMES = 700;
const TIMEOUT_MS = 120_000;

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

const quantile = (values, share) => values.toSorted((a, b) => a - b)[Math.ceil(values.length * share) - 1];

/** Runs in the page. Clicks scattered times on the timeline, and returns the milliseconds until each is in the DOM. */
async function seekAround(count) {
  const strip = document.querySelector("[data-testid=timeline]");
  const { left, top, width } = strip.getBoundingClientRect();
  const times = [];
  for (let seek = 1; seek <= count; seek++) {
    await new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));
    const drawn = new Promise((resolve) => {
      new MutationObserver((_, observer) => resolve(observer.disconnect())).observe(strip, {
        attributeFilter: ["aria-valuenow"],
      });
    });
    const clientX = left + width * (0.05 + 0.85 * ((seek * 0.618_034) % 1));
    const start = performance.now();
    for (const type of ["pointerdown", "pointerup"])
      strip.dispatchEvent(new PointerEvent(type, { clientX, clientY: top + 10, pointerId: 1, bubbles: true }));
    await drawn;
    times.push(performance.now() - start);
  }
  return times;
}

/** Plays from the cursor, and returns the script times of the frames. */
async function playFrames(page) {
  await page.evaluate(() => window.__quorumscope_frames());
  await page.getByTestId("play").dispatchEvent("click");
  const times = [];
  while (times.length < FRAMES) {
    await page.waitForTimeout(500);
    times.push(...(await page.evaluate(() => window.__quorumscope_frames())));
  }
  return times;
}

/** Drops a file on the page. */
async function openFile(page, file) {
  await page.evaluate(() => {
    const input = Object.assign(document.createElement("input"), { type: "file", id: "bench-file", hidden: true });
    document.body.append(input);
  });
  await page.setInputFiles("#bench-file", file);
  await page.evaluate(() => {
    const dataTransfer = new DataTransfer();
    dataTransfer.items.add(document.querySelector("#bench-file").files[0]);
    dispatchEvent(new DragEvent("drop", { dataTransfer, cancelable: true }));
  });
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

/** Opens the laboratory in a new browser, and returns the result of `measure`. */
async function inLaboratory(directory, measure) {
  const server = await serve(directory);
  const browser = await launch();
  const timeout = setTimeout(() => browser.close(), TIMEOUT_MS);
  try {
    const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
    page.setDefaultTimeout(TIMEOUT_MS);
    await page.goto(`${server.url}/#laboratory`);
    await page.waitForSelector("body:not(:has(.computing)) [data-node]");
    return await measure(page, browser);
  } finally {
    clearTimeout(timeout);
    await browser.close();
    server.close();
  }
}

/** The timeline's memory is the growth of the page's wasm memory, so it includes everything that a run needs briefly. */
const measureSeek = (directory, link) =>
  inLaboratory(directory, async (page, browser) => {
    const emptyMegabytes = await page.evaluate(wasmMegabytes);
    const cpuBefore = await rendererSeconds(browser);
    const start = performance.now();
    await page.evaluate((link) => (location.hash = link), link);
    const isAtEnd = (end) => Number(document.querySelector("[data-testid=timeline]")?.ariaValueNow) >= end;
    await page.waitForFunction(isAtEnd, SECONDS, { polling: 50 });
    const seconds = (performance.now() - start) / 1000;
    const cpu = (await rendererSeconds(browser)) - cpuBefore;
    const recordedMegabytes = await page.evaluate(wasmMegabytes);

    await page.getByTestId("zoom-all").dispatchEvent("click");
    const seeks = await page.evaluate(seekAround, SEEKS);
    const frames = await playFrames(page);
    return {
      "seek to the end, s": seconds,
      "its CPU, s": cpu,
      "timeline, MB": recordedMegabytes - emptyMegabytes,
      "after seeks and frames, MB": (await page.evaluate(wasmMegabytes)) - emptyMegabytes,
      "worker, MB": await page.workers()[0].evaluate(wasmMegabytes),
      "seek p99, ms": quantile(seeks, 0.99),
      "frame p99, ms": quantile(frames, 0.99),
    };
  });

/** Runs a scenario file, and returns the size of its trace. A scenario may end with a violation. */
function writeTrace(scenarioFile, traceFile) {
  rmSync(traceFile, { force: true });
  spawnSync(binary, ["run", scenarioFile, "--trace", traceFile]);
  return statSync(traceFile, { throwIfNoEntry: false })?.size ?? 0;
}

async function measureLargeTrace() {
  const directory = mkdtempSync(join(tmpdir(), "bench-recording-"));
  try {
    const trace = join(directory, "large.qs-trace");
    let largest = { bytes: 0 };
    for (const parent of BUILT_IN_DIRECTORIES) {
      for (const name of readdirSync(join(ROOT, parent)).filter((name) => name.endsWith(".toml"))) {
        const bytes = writeTrace(join(ROOT, parent, name), trace);
        if (bytes > largest.bytes) largest = { name, bytes };
      }
    }

    const scenario = join(directory, "large.toml");
    const writeRunOf = (seconds) => {
      const lateCrash = `[[step]]\nat = "${seconds - 1}s"\ncrash = "n3"\n`;
      writeFileSync(scenario, scenarioOf("pbft", 7, { seconds }) + lateCrash);
      return writeTrace(scenario, trace);
    };
    const bytesPerSecond = writeRunOf(5) / 5;
    const bytes = writeRunOf(Math.ceil((10.5 * largest.bytes) / bytesPerSecond));
    console.log(`The largest built-in trace has ${largest.bytes} bytes (${largest.name}), and this one ${bytes}.`);

    await inLaboratory(options.page, async (page) => {
      const start = performance.now();
      await openFile(page, trace);
      await page.getByTestId("recorded").waitFor();
      const opened = performance.now();
      await page.keyboard.press("/");
      await page.getByTestId("event-filter").fill("n3 crashed");
      await page
        .getByTestId("event-count")
        .getByText(/^1 found$/)
        .waitFor();
      console.table({
        records: await page.getByTestId("position").textContent(),
        "opening, s": Math.round(opened - start) / 1000,
        "search for a late crash, s": Math.round(performance.now() - opened) / 1000,
        "wasm MB": await page.evaluate(wasmMegabytes),
      });
    });
  } finally {
    rmSync(directory, { recursive: true });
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
    "large-trace": { type: "boolean" },
    binary: { type: "string" },
    page: { type: "string", default: "dist" },
    rounds: { type: "string", default: "5" },
    help: { type: "boolean" },
  },
});
const { baseline, binary, "baseline-page": baselinePage, "large-trace": hasLargeTrace } = options;
const rounds = Number(options.rounds);
if (options.help || !(baseline || hasLargeTrace ? binary : baselinePage) || !(rounds >= 1)) {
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
  for (const [title, link] of Object.entries(LINKS)) {
    await compare(`${title} in Chromium`, {
      baseline: () => measureSeek(baselinePage, link),
      "this build": () => measureSeek(options.page, link),
    });
  }
}
if (hasLargeTrace) await measureLargeTrace();
