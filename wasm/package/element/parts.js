// Links the later parts of the split wasm module to the first (docs/explanation/decisions/download-size.md).

/** @typedef {WebAssembly.Exports & { $table0: WebAssembly.Table }} LinkedExports The split adds the function table. */

/** The parts after the first, in the order in which they must be linked. */
export const LATER_PARTS = ["pbft", "rest"];

/**
 * Returns the build digest, which is the same in all parts of one build.
 * @param {WebAssembly.Module} module
 */
export function buildOf(module) {
  return new TextDecoder().decode(WebAssembly.Module.customSections(module, "build")[0]);
}

/**
 * Compiles a wasm response. Streaming compilation needs the correct MIME type, which some servers do not send.
 * @param {Response} response
 */
export async function compile(response) {
  const streams = response.headers.get("content-type") === "application/wasm";
  return streams ? WebAssembly.compileStreaming(response) : WebAssembly.compile(await response.arrayBuffer());
}

/**
 * Instantiates the module `part` against `exports`, the exports of the instance of `first`.
 * @param {WebAssembly.Module} first
 * @param {LinkedExports} exports
 * @param {WebAssembly.Module} part
 */
export function link(first, exports, part) {
  if (buildOf(first) !== buildOf(part)) throw new Error("the files on the server belong to another version");
  const slot = new Proxy({}, { get: (_, name) => exports.$table0.get(Number(name)) });
  new WebAssembly.Instance(part, { first: exports, slot });
}
