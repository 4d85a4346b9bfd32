// Links the rest of the engine to its first part (docs/decisions/download-size.md).

/** The digest that both parts of one build carry. */
export function buildOf(module) {
  return new TextDecoder().decode(WebAssembly.Module.customSections(module, "build")[0]);
}

/** Compiles a download. Streaming needs the right type, and some servers send another. */
export async function compile(response) {
  const streams = response.headers.get("content-type") === "application/wasm";
  return streams ? WebAssembly.compileStreaming(response) : WebAssembly.compile(await response.arrayBuffer());
}

/** Adds the module `rest` to the instance of `first` that has these exports. Doing so twice changes nothing. */
export function link(first, exports, rest) {
  if (buildOf(first) !== buildOf(rest)) throw new Error("the files on the server belong to another version");
  const slot = new Proxy({}, { get: (_, name) => exports.$table0.get(Number(name)) });
  new WebAssembly.Instance(rest, { first: exports, slot });
}
