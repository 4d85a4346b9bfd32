// Measures how long the page takes to judge the logs of the Raft paper's Figures 7 and 8. Run it after `cargo xtask page`:
//
//     node extras/bench/node/judge.mjs
//
// Each time lasts from a click until the next frame. The page does not respond in between.

import { DIST, launch, newTab, serve } from "../../../wasm/package/element/test/harness.mjs";

/** Pairs of a paper's run and one of its stages. */
const CASES = [
  ["raft-figure-7", "Figure 7"],
  ["raft-figure-8d", "(a)"],
  ["raft-figure-8d", "(b)"],
  ["raft-figure-8d", "(c)"],
  ["raft-figure-8d", "(d)"],
  ["raft-figure-8e", "(e)"],
];
const ROUNDS = 5;

const median = (values) => values.toSorted((first, second) => first - second)[Math.floor(values.length / 2)];

/** Clicks a button, and returns the milliseconds until the next frame. */
function timeClick(button) {
  return button.evaluate(async (element) => {
    const start = performance.now();
    element.click();
    await new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));
    return performance.now() - start;
  });
}

async function measureOnce(browser, url, stage) {
  const page = await newTab(browser, { viewport: { width: 1440, height: 900 } });
  const button = (name) => page.getByRole("button", { name, exact: true });
  await page.goto(url);
  await button(stage).click();
  await page.locator(".stage:not(.computing)").waitFor();

  const answersMs = await timeClick(button("Edit logs"));
  if ((await page.locator(".log-editor li").count()) === 0) throw new Error(`${stage} has no answers`);
  await page.locator(".log-editor summary").click();
  const runMs = await timeClick(button("Show a run").last());
  await page.close();
  return { answersMs, runMs };
}

const [browser, site] = await Promise.all([launch(), serve(DIST)]);
const table = {};
try {
  for (const [scenario, stage] of CASES) {
    const rounds = [];
    for (let round = 0; round < ROUNDS; round++) {
      rounds.push(await measureOnce(browser, `${site.url}/#scenario=${scenario}`, stage));
    }
    table[stage] = {
      answers: Math.round(median(rounds.map(({ answersMs }) => answersMs))),
      "last run": Math.round(median(rounds.map(({ runMs }) => runMs))),
    };
  }
} finally {
  await browser.close();
  site.close();
}
console.log(`The time in ms to show all answers, and to build the run of the last one: medians of ${ROUNDS} rounds.`);
console.table(table);
