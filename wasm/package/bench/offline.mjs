// Checks that generated figures play and take every action with the network switched off.
// Run it after `cargo xtask page`:
//
//     node wasm/package/bench/offline.mjs [SCENARIOS]

import { randomIntegers } from "../../../tests/tla/generate.mjs";
import { takeEveryAction } from "../element/test/actions.mjs";
import { DIST, launch, newTab, serve } from "../element/test/harness.mjs";

const PROTOCOLS = ["raft", "paxos", "pbft", "hotstuff", "hybrid"];
const NAMES = ["db", "Zürich-", "東京", "etcd-prod-eu-west-1a-00", "<b>&"];
const PANELS = ["ring", "ring log", "round", "lanes", "ring board", "ring timers"];

/** Returns the options of the figure for a seed. */
function generateFigure(seed) {
  const random = randomIntegers(seed);
  const pick = (values) => values[random(0, values.length - 1)];
  const protocol = PROTOCOLS[seed % PROTOCOLS.length];
  const nodes = Array.from({ length: random(4, 7) }, (_, index) => `n${index + 1}`);
  const faults = [
    () => `crash = "${pick(nodes)}"`,
    () => `pause = "${pick(nodes)}"`,
    () => `partition = [["${pick(nodes)}"], ["rest"]]`,
    () => 'cut = { between = "n1", and = "n3" }',
    () => `disk = { node = "${pick(nodes)}", latency = "${random(20, 900)}ms" }`,
    () => `skew = { node = "${pick(nodes)}", by = "50ms" }`,
    () => "heal = true",
  ];
  if (["raft", "paxos"].includes(protocol)) faults.push(() => `snapshot = "${pick(nodes)}"`);
  else faults.push(() => 'byzantine = { node = "n1", as = ["twins"] }');
  const steps = [450, 550, 650].map((at) => `{ at = "${at + random(0, 99)}ms", ${pick(faults)()} }`);
  const lines = [
    "#: outcome elections outage wait values",
    `protocol = "${protocol}"\nnodes = ${nodes.length}\nseed = ${seed}\nuntil = "1s"`,
    `client = [{ operations = ${random(1, 8)} }]\nstep = [${steps.join(", ")}]`,
  ];
  if (random(0, 1)) lines.push(...nodes.map((id, index) => `node.${id}.name = "${pick(NAMES)}${index}"`));
  if (random(0, 1)) lines.push('zones = { east = ["n1", "n3"], west = ["n2", "n4"] }');
  return { scenario: lines.join("\n").replaceAll("\n", pick(["\n", "\r\n"])), panels: pick(PANELS) };
}

const count = Number(process.argv[2] ?? 100);
const [browser, site] = await Promise.all([launch(), serve(DIST)]);
site.files.set("/index.html", '<!doctype html><meta charset="utf-8"><script src="quorum-scope.js"></script><body>');
let failures = 0;
for (let seed = 0; seed < count; seed++) {
  const options = generateFigure(seed);
  const page = await newTab(browser);
  try {
    await page.goto(site.url);
    await page.evaluate((options) => Quorumscope.create(document.body, options).ready, options);
    await page.context().setOffline(true);
    page.fetched.length = 0;
    await page.locator("quorum-scope").evaluate(takeEveryAction);
    page.messages.push(...page.fetched.filter((path) => path.startsWith("/")));
  } catch (error) {
    page.messages.push(error.message);
  }
  if (page.messages.length > 0) {
    failures++;
    console.log(`seed ${seed}: ${page.messages.join("; ")}\n${options.scenario}\n`);
  }
  await page.close();
}
console.log(`${count - failures} of ${count} figures played and took every action offline`);
await Promise.all([browser.close(), site.close()]);
process.exitCode = failures > 0 ? 1 : 0;
