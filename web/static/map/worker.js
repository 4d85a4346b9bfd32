// Runs the map's engine (lab/federation) in a worker, so that simulation never delays a frame.
//
// A request is `[name, agent, ...values]`: a key of `CALLS`, the selected agent's ID, and the arguments. The response
// has the call's `result` and the run's current state, or an `error`. Only one request is in flight at a time.

import init, { Run, catalogue, sandbox, witness } from "./map_engine.js";
import { install } from "./agent.js";

let run;

const CALLS = {
  async start(module) {
    await Promise.all([init({ module_or_path: module }), install("counter", "counter.wasm")]);
    return catalogue();
  },
  sandbox,
  witness,
  /** Keeps the old run if the scenario is invalid. */
  load(text) {
    const next = new Run(text);
    run?.free();
    run = next;
    return run.setup();
  },
  act: (step) => run.act(step),
  step: (end) => run.step(end),
  /** Simulates towards `end` for about `budget` ms of real time. */
  runUntil(end, budget) {
    const deadline = performance.now() + budget;
    while (run.tick(end) && performance.now() < deadline);
  },
};

self.onmessage = async ({ data: [name, agent, ...values] }) => {
  try {
    const result = await CALLS[name](...values);
    postMessage({ result, frame: run?.frame(), why: run?.why(agent) });
  } catch (error) {
    postMessage({ error: error.message });
  }
};
