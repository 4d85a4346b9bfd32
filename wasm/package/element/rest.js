// Links the second part of the split wasm module to the first (docs/explanation/decisions/download-size.md).

/** Returns the build digest, which is the same in both parts of one build. */
export function buildOf(module) {
  return new TextDecoder().decode(WebAssembly.Module.customSections(module, "build")[0]);
}

/** Compiles a wasm response. Streaming compilation needs the correct MIME type, which some servers do not send. */
export async function compile(response) {
  const streams = response.headers.get("content-type") === "application/wasm";
  return streams ? WebAssembly.compileStreaming(response) : WebAssembly.compile(await response.arrayBuffer());
}

/** Instantiates the module `rest` against `exports`, the exports of the instance of `first`. Idempotent. */
export function link(first, exports, rest) {
  if (buildOf(first) !== buildOf(rest)) throw new Error("the files on the server belong to another version");
  const slot = new Proxy({}, { get: (_, name) => exports.$table0.get(Number(name)) });
  new WebAssembly.Instance(rest, { first: exports, slot });
}
