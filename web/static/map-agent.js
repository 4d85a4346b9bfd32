// Runs agents in the browser's own WebAssembly. core/federation/src/agent/wasm.rs describes the imports; `send` is left out.
//
// A browser is slow to make instances. So each program has one, and each request gets its first memory back.

const programs = new Map();

/** Fetches a program and makes it known to `runAgent`. */
export async function install(name, url) {
  const program = {};
  const bytes = (at, length) => new Uint8Array(program.exports.memory.buffer, at >>> 0, length >>> 0);
  const give = (value, at, room) => {
    const fitting = value.subarray(0, room >>> 0);
    bytes(at, fitting.length).set(fitting);
    return value.length;
  };
  const agent = {
    request: (at, room) => give(program.call.request, at, room),
    get(key, length, at, room) {
      const value = program.call.get(bytes(key, length).slice());
      return value ? give(value, at, room) : -1;
    },
    set: (key, length, at, size) => program.call.set(bytes(key, length).slice(), bytes(at, size).slice()),
    delete: (key, length) => program.call.set(bytes(key, length).slice(), undefined),
    answer: (at, length) => void (program.call.answer = bytes(at, length).slice()),
  };
  program.exports = (await WebAssembly.instantiateStreaming(fetch(url), { agent })).instance.exports;
  program.memory = bytes(0, program.exports.memory.buffer.byteLength).slice();
  programs.set(name, program);
}

/** Runs one request for the engine. Returns the answer, or nothing if the program is unknown. */
export function runAgent(name, request, get, set) {
  const program = programs.get(name);
  if (!program) return undefined;
  // The request lies in the engine's memory, which `get` and `set` may move.
  program.call = { request: request.slice(), get, set, answer: new Uint8Array() };
  new Uint8Array(program.exports.memory.buffer).set(program.memory);
  program.exports.handle();
  return program.call.answer;
}
