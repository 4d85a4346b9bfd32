// Measures the time from clicking "Find a run that breaks" until a counterexample plays, with one rule off at a time.
// Run `node wasm/package/bench/breaking.mjs [RULE…]` after `cargo xtask page`. Fails if a rule takes over 10 s.

import { DIST, launch, newTab, serve } from "../element/test/harness.mjs";

const RULES = [
  "raft.majority-quorum",
  "raft.one-vote-per-term",
  "raft.up-to-date-check",
  "raft.commit-own-term-only",
  "raft.read-index-confirms-leadership",
  "paxos.highest-ballot-wins",
  "paxos.persist-promise",
  "pbft.quorum",
  "pbft.commit-after-prepared",
  "hotstuff.safe-node",
  "hotstuff.verify-certificates",
  "hybrid.two-rounds",
];
const LIMIT_SECONDS = 10;

/** Runs in the page. Returns when a counterexample plays, the search ends without one, or 60 s have passed. */
async function find() {
  const select = (selector) => document.querySelector(selector);
  const begun = performance.now();
  let [last, longest] = [begun, 0];
  select("[data-testid=find]").click();
  while (!select(".app.playing [data-testid=pin], .searching:not(.busy)") && last - begun < 60_000) {
    await new Promise(requestAnimationFrame);
    [last, longest] = [performance.now(), Math.max(longest, performance.now() - last)];
  }
  const pin = select("[data-testid=pin]");
  return {
    seconds: Math.round((last - begun) / 100) / 10,
    played: pin?.dataset.origin ?? "nothing",
    "longest frame (ms)": Math.round(longest),
    property: pin?.querySelector("strong").textContent.split(": ")[1],
    says: (pin?.querySelector(".origin") ?? select(".searching"))?.textContent.slice(0, 80),
  };
}

const [browser, site] = await Promise.all([launch(), serve(DIST)]);
const rows = {};
for (const rule of process.argv.length > 2 ? process.argv.slice(2) : RULES) {
  const page = await newTab(browser, { viewport: { width: 1440, height: 900 } });
  await page.goto(`${site.url}/#without=${rule}`);
  await page.locator(".stage:not(.computing) [data-testid=find]").waitFor();
  rows[rule] = await page.evaluate(find);
  await page.close();
}
console.table(rows);
await Promise.all([browser.close(), site.close()]);
process.exitCode = Number(
  Object.values(rows).some(({ seconds, played }) => seconds > LIMIT_SECONDS || played === "nothing"),
);
