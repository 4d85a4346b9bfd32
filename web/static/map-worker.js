// Runs the map's engine beside the page, so that no burst of the simulation delays a frame. The engine is the crate map/.
//
// A message is `[name, agent, ...values]`: one of `CALLS`, the selected agent's number, and the call's arguments. Its
// answer has the call's `result` and the run's present state, or an `error`. The page sends one message at a time.

import init, { Run, catalogue, sandbox, witness } from "./map_engine.js";
import { install } from "./map-agent.js";

let run;

const CALLS = {
  async start(module) {
    await Promise.all([init({ module_or_path: module }), install("counter", "map-counter.wasm")]);
    return catalogue();
  },
  sandbox,
  witness,
  /** An invalid scenario keeps the old run. */
  load(text) {
    const next = new Run(text);
    run?.free();
    run = next;
    return run.setup();
  },
  act: (step) => run.act(step),
  step: (end) => run.step(end),
  /** Simulates towards a time, for about `budget` ms of real time. */
  runUntil(end, budget) {
    const deadline = performance.now() + budget;
    while (run.tick(end) && performance.now() < deadline);
  },
};

onmessage = async ({ data: [name, agent, ...values] }) => {
  try {
    const result = await CALLS[name](...values);
    postMessage({ result, frame: run?.frame(), why: run?.why(agent) });
  } catch (error) {
    postMessage({ error: error.message });
  }
};
