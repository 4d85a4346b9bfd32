// Runs scenarios with the npm package, and prints their outcomes as a JSON list. `Case::outcome` builds the same text.
//
//     node replay.mjs PACKAGE/index.js FILE
//
// FILE holds `{ "scenarios": [TOML…], "maxSteps": N }`.
import { readFileSync } from "node:fs";
import { pathToFileURL } from "node:url";

const [entry, file] = process.argv.slice(2);
const { scenarios, maxSteps } = JSON.parse(readFileSync(file, "utf8"));
const { default: init, Simulation } = await import(pathToFileURL(entry).href);
await init();

function outcome(scenario) {
  try {
    const sim = new Simulation({ scenario, records: false });
    for (let steps = 0; steps < maxSteps; steps++) sim.step();
    const findings = [...sim.violations(), ...sim.expectations().filter(({ held }) => held === false)];
    const parts = [`${sim.digest()} ${sim.events()}`, ...findings.map(({ detail }) => detail)];
    sim.free();
    return parts.join("; ");
  } catch (error) {
    // The error of an invalid scenario, or the trap of a panic.
    return error.message;
  }
}

console.log(JSON.stringify(scenarios.map(outcome)));
