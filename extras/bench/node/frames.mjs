// Measures the laboratory's script time per frame, with one run and with two. Run it after `cargo xtask page`:
//
//     node extras/bench/node/frames.mjs [--old FOLDER] [--rounds 5] [--frames 400] [--only TEXT]
//
// `--old` is the directory of a baseline build. All variants play the same link and are interleaved in each round, so
// background load affects them equally.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";

import { DIST, launch, newTab, serve } from "../../../wasm/package/element/test/harness.mjs";

/** Pairs of a built-in scenario and the view to show it in. */
const CASES = [
  ["Leader crash", "both"],
  ["Network partition", "ring"],
  ["View change", "both"],
  ["View change", "lanes"],
  ["Silent leader", "both"],
];
const WINDOW = { viewport: { width: 1440, height: 900 } };

function options() {
  const text = (value) => ({ type: "string", default: value });
  const { values } = parseArgs({
    options: { old: { type: "string" }, rounds: text("5"), frames: text("400"), only: text("") },
  });
  const [rounds, frames] = [Number(values.rounds), Number(values.frames)];
  if (![rounds, frames].every((count) => Number.isInteger(count) && count > 0))
    throw new Error("--rounds and --frames take a whole number above 0");
  const missing = [DIST, values.old].find((folder) => folder && !existsSync(join(folder, "index.html")));
  if (missing) throw new Error(`${missing} has no page: build one with cargo xtask page`);
  const cases = CASES.filter((one) => one.join(" ").includes(values.only));
  if (cases.length === 0) throw new Error(`--only matches none of: ${CASES.map((one) => one.join(" ")).join(", ")}`);
  return { old: values.old, rounds, frames, cases };
}

const quantile = (values, share) =>
  values.toSorted((first, second) => first - second)[Math.ceil(values.length * share) - 1];

/** Opens a URL in a new tab and calls `use` once the run is visible. */
async function visit(browser, address, use) {
  const page = await newTab(browser, WINDOW);
  await page.goto(address);
  await page.locator(".stage:not(.computing) .picture svg").first().waitFor();
  const result = await use(page);
  await page.close();
  return result;
}

/** Calls `change` and returns the URL fragment that the page writes in response. */
async function linkAfter(page, change) {
  const before = await page.evaluate(() => location.hash);
  await change();
  await page.waitForFunction((hash) => location.hash !== hash && !document.querySelector(".computing"), before);
  // The page updates its URL after a delay.
  await page.waitForTimeout(1_500);
  return page.evaluate(() => location.hash);
}

const choose = (scenario, view) => (page) =>
  linkAfter(page, async () => {
    await page.getByTestId(`views-${view}`).dispatchEvent("click");
    await page.getByRole("combobox", { name: "Scenario" }).fill(scenario);
    await page.getByRole("option").filter({ hasText: scenario }).first().click();
  });

/** Adds a second run with a client session rule disabled, which has as much to render as the first. */
const double = (page) =>
  linkAfter(page, () => page.locator('[data-testid^="compare-session."]').first().dispatchEvent("click"));

/** Plays `count` frames and returns the 99th percentile of their script times. */
const play = (count, runs) => async (page) => {
  await page.waitForFunction((wanted) => document.querySelectorAll(".picture").length === wanted, runs);
  await page.waitForTimeout(500);
  await page.getByTestId("play").click();
  const [times, deadline] = [[], Date.now() + 120_000];
  while (times.length < count) {
    if (Date.now() > deadline) throw new Error(`the page drew only ${times.length} frames in two minutes`);
    await page.waitForTimeout(500);
    times.push(...(await page.evaluate(() => window.__quorumscope_frames())));
  }
  return quantile(times.slice(0, count), 0.99);
};

async function measure({ old, rounds, frames, cases }) {
  const [browser, site, oldSite] = await Promise.all([launch(), serve(DIST), old && serve(old)]);
  const table = {};
  try {
    for (const [scenario, view] of cases) {
      // Links are backward compatible but not forward compatible, so the old build creates the link.
      const link = await visit(browser, `${(oldSite || site).url}/#laboratory`, choose(scenario, view));
      const pair = await visit(browser, `${site.url}/${link}`, double);
      const variants = [
        ["one", `${site.url}/${link}`, 1],
        ["two", `${site.url}/${pair}`, 2],
      ];
      if (oldSite) variants.unshift(["old", `${oldSite.url}/${link}`, 1]);
      const p99 = { old: [], one: [], two: [] };
      for (let round = 0; round < rounds; round++) {
        for (const [name, address, runs] of variants) p99[name].push(await visit(browser, address, play(frames, runs)));
        variants.push(variants.shift());
      }
      const median = (name) => quantile(p99[name], 0.5);
      const shown = (name) =>
        `${median(name).toFixed(1)} (${Math.min(...p99[name]).toFixed(1)} to ${Math.max(...p99[name]).toFixed(1)})`;
      const ratio = (over, under) => ({ [`${over} / ${under}`]: Number((median(over) / median(under)).toFixed(2)) });
      const against = oldSite && { ...ratio("one", "old"), ...ratio("two", "old") };
      table[`${scenario}, ${view}`] = {
        ...(oldSite && { old: shown("old") }),
        one: shown("one"),
        two: shown("two"),
        ...ratio("two", "one"),
        ...against,
      };
    }
  } finally {
    await browser.close();
    for (const server of [site, oldSite]) server?.close();
  }
  console.log(`A frame's p99 in ms at 1440x900: the median (least to most) of ${rounds} rounds of ${frames} frames.`);
  console.table(table);
}

try {
  await measure(options());
} catch (error) {
  console.error(error.message);
  process.exitCode = 1;
}
