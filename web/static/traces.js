// Lazily loads the separate wasm module that reads and writes trace files.
// After a failed fetch or running out of memory, it retries with a new URL, because some browsers cache the failure.
let module, tries = 0;
/** Throws the HTTP error status, if any. `./run` returns 503 until it has built the module. */
const explain = async error => {
  const answer = await fetch(new URL("quorumscope_traces.js", import.meta.url), { method: "HEAD" });
  throw answer.ok ? error : answer.status;
};
const load = async () => {
  const found = await import(`./quorumscope_traces.js?${tries++}`).catch(explain);
  await found.default();
  return found;
};
const ask = async question => {
  try {
    return question(await (module ??= load()));
  } catch (error) {
    // An error in the file is a string. Any other error means that the module has failed.
    if (typeof error !== "string") module = undefined;
    throw error;
  }
};

export const read = text => ask(traces => traces.read(text));
export const write = (protocol, name, scenario, records) => {
  // `records` is a view of the page's memory. It becomes invalid if that memory grows while the module loads.
  const copy = records.slice();
  return ask(traces => traces.write(protocol, name, scenario, copy));
};
