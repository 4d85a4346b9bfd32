// Runs the map's engine (extras/federation/lab) in a worker, so that simulation never delays a frame.
//
// A request is `[name, agent, ...values]`: a key of `CALLS`, the selected agent's ID, and the arguments. The response
// has the call's `result` and the run's current state, or an `error`. Only one request is in flight at a time.

import init, { Run, catalogue, sandbox, witness } from "./map_engine.js";
import { install } from "./agent.js";

/** @import { EngineFailure, EngineRequest, EngineResponse } from "../../map" */
/** @typedef {typeof CALLS} Calls */

/**
 * Unset until the first `load`, which precedes every call that needs a run.
 *
 * @type {Run}
 */
let run;

const CALLS = {
  /** @param {WebAssembly.Module} module */
  async start(module) {
    await Promise.all([init({ module_or_path: module }), install("counter", "counter.wasm")]);
    return catalogue();
  },
  sandbox,
  witness,
  /**
   * Keeps the old run if the scenario is invalid.
   *
   * @param {string} text
   */
  load(text) {
    const next = new Run(text);
    run?.free();
    run = next;
    return run.setup();
  },
  /** @param {string} step */
  act: (step) => run.act(step),
  /** @param {number} end */
  step: (end) => run.step(end),
  /**
   * Simulates towards `end` for about `budget` ms of real time.
   *
   * @param {number} end
   * @param {number} budget
   */
  runUntil(end, budget) {
    const deadline = performance.now() + budget;
    while (run.tick(end) && performance.now() < deadline);
  },
};

/** @param {MessageEvent<EngineRequest>} event */
self.onmessage = async ({ data: [name, agent, ...values] }) => {
  try {
    // `EngineRequest` matches the values to the name on the sending side.
    const result = await /** @type {(...values: unknown[]) => unknown} */ (CALLS[name])(...values);
    postMessage(/** @satisfies {EngineResponse} */ ({ result, frame: run?.frame(), why: run?.why(agent) }));
  } catch (error) {
    postMessage(/** @satisfies {EngineFailure} */ ({ error: /** @type {Error} */ (error).message }));
  }
};
