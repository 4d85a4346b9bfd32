// Lazily loads the separate wasm module that reads and writes trace files.
// After a failed fetch or running out of memory, it retries with a new URL, because some browsers cache the failure.

/** @import * as Traces from "./quorumscope_traces.js" */

/** @type {Promise<typeof Traces> | undefined} */
let module;
let attempts = 0;
/**
 * Throws the HTTP error status, if any. `./run` returns 503 until it has built the module.
 *
 * @param {unknown} error
 */
const throwStatus = async (error) => {
  const response = await fetch(new URL("quorumscope_traces.js", import.meta.url), { method: "HEAD" });
  throw response.ok ? error : response.status;
};
const load = async () => {
  /** @type {typeof Traces} */
  const bindings = await import(`./quorumscope_traces.js?${attempts++}`).catch(throwStatus);
  await bindings.default();
  return bindings;
};
/**
 * @template T
 * @param {(traces: typeof Traces) => T} call
 */
const withModule = async (call) => {
  try {
    module ??= load();
    return call(await module);
  } catch (error) {
    // An error in the file is a string. Any other error means that the module has failed.
    if (typeof error !== "string") module = undefined;
    throw error;
  }
};

/** @param {string} text */
export const read = (text) => withModule((traces) => traces.read(text));
/** @type {(protocol: string, name: string, scenario: string, records: Uint8Array) => Promise<string>} */
export const write = (protocol, name, scenario, records) => {
  // `records` is a view of the page's memory. It becomes invalid if that memory grows while the module loads.
  const copy = records.slice();
  return withModule((traces) => traces.write(protocol, name, scenario, copy));
};
