// Initialization shared by all entry points, which differ only in how they obtain the WebAssembly module.
import instantiate, { Simulation as Bound } from "./glue.js";

/** @type {Promise<{ memory: WebAssembly.Memory }> | undefined} */
let starting;
let started = false;

/**
 * Instantiates the module that `load` returns, once. After a failure, the next call retries.
 * @param {() => WebAssembly.Module | Promise<ArrayBuffer>} load
 */
export function start(load) {
  starting ??= instantiate({ module_or_path: load() }).then(
    ({ memory }) => {
      started = true;
      return { memory };
    },
    (error) => {
      starting = undefined;
      throw error;
    },
  );
  return starting;
}

export const Simulation = new Proxy(Bound, {
  construct(...call) {
    if (started) return Reflect.construct(...call);
    throw Object.assign(new Error("call `await init()` before `new Simulation()`"), { code: "not-initialized" });
  },
});
