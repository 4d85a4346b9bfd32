// Trace files are read and written by a module of their own, which is fetched when it is first needed.
// One that could not be fetched, or ran out of memory, is fetched anew: some browsers keep it under its address.
let module, tries = 0;
/** Fails with the server's status if there is one. `./run` answers 503 until it has built the module. */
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
    // What is wrong with a file is a text.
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
