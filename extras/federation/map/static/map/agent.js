// Runs agents on the browser's wasm engine. The imports are those of extras/federation/core/src/agent/wasm.rs, except `send`.
//
// Instantiation is slow, so each program has one instance, whose memory is reset before each request.

/** @typedef {(key: Uint8Array) => Uint8Array | undefined} Getter */
/** @typedef {(key: Uint8Array, value: Uint8Array | undefined) => void} Setter */
/** @typedef {{ request: Uint8Array, response: Uint8Array, get: Getter, set: Setter }} Call */
/**
 * @typedef {object} Program
 * @property {{ memory: WebAssembly.Memory, handle(): void }} exports
 * @property {Uint8Array} memory A copy of the initial memory.
 * @property {Call} call The current request. `runAgent` sets it before the program can call an import.
 */

/** @type {Map<string, Program>} */
const programs = new Map();

/**
 * Fetches a program and registers it for `runAgent`.
 *
 * @param {string} name
 * @param {string} url
 */
export async function install(name, url) {
  const program = /** @type {Program} */ ({});
  /** @type {(at: number, length: number) => Uint8Array} */
  const bytes = (at, length) => new Uint8Array(program.exports.memory.buffer, at >>> 0, length >>> 0);
  /** @type {(value: Uint8Array, at: number, capacity: number) => number} */
  const copyOut = (value, at, capacity) => {
    const fitting = value.subarray(0, capacity >>> 0);
    bytes(at, fitting.length).set(fitting);
    return value.length;
  };
  /** @type {Record<string, (...values: number[]) => number | void>} */
  const agent = {
    request: (at, capacity) => copyOut(program.call.request, at, capacity),
    get(key, length, at, capacity) {
      const value = program.call.get(bytes(key, length).slice());
      return value ? copyOut(value, at, capacity) : -1;
    },
    set: (key, length, at, size) => program.call.set(bytes(key, length).slice(), bytes(at, size).slice()),
    delete: (key, length) => program.call.set(bytes(key, length).slice(), undefined),
    answer(at, length) {
      program.call.response = bytes(at, length).slice();
    },
  };
  const { instance } = await WebAssembly.instantiateStreaming(fetch(url), { agent });
  program.exports = /** @type {Program["exports"]} */ (instance.exports);
  program.memory = bytes(0, program.exports.memory.buffer.byteLength).slice();
  programs.set(name, program);
}

/**
 * Runs one request. Returns the response, or `undefined` if the program is unknown.
 *
 * @param {string} name
 * @param {Uint8Array} request
 * @param {Getter} get
 * @param {Setter} set
 */
export function runAgent(name, request, get, set) {
  const program = programs.get(name);
  if (!program) return undefined;
  // Copy the request: `get` and `set` may grow the engine's memory.
  program.call = { request: request.slice(), get, set, response: new Uint8Array() };
  new Uint8Array(program.exports.memory.buffer).set(program.memory);
  program.exports.handle();
  return program.call.response;
}
