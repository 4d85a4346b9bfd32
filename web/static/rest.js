// Links the rest of a split module to its first part (docs/decisions/download-size.md).

/** `(module (func (export "f") (import "" "f")))`: a table accepts a JavaScript function only from a module. */
const WRAPPER = [0, 97, 115, 109, 1, 0, 0, 0, 1, 4, 1, 96, 0, 0, 2, 6, 1, 0, 1, 102, 0, 0, 7, 5, 1, 1, 102, 0, 0];

/** The digest that both parts of one build carry. It is empty if the module is whole. */
export function buildOf(module) {
  return new TextDecoder().decode(WebAssembly.Module.customSections(module, "build")[0]);
}

/** Compiles a download. Streaming needs the right type, and some servers send another. */
export async function compile(response) {
  if (!response.ok) throw new Error(`${response.url} answered with status ${response.status}`);
  const streams = response.headers.get("content-type") === "application/wasm";
  return streams ? WebAssembly.compileStreaming(response) : WebAssembly.compile(await response.arrayBuffer());
}

/** Downloads and compiles a module while the thread waits. A window gets the answer to such a request only as text. */
function downloadNow(url) {
  const request = new XMLHttpRequest();
  request.open("GET", url, false);
  request.overrideMimeType("text/plain; charset=x-user-defined");
  request.send();
  if (request.status !== 200) throw new Error(`${url} answered with status ${request.status}`);
  const text = request.responseText;
  return new WebAssembly.Module(new Uint8Array(text.length).map((_, at) => text.charCodeAt(at)));
}

/** Adds the module `rest` to the instance of `first` that has these exports. Doing so twice changes nothing. */
export function link(first, exports, rest) {
  if (buildOf(first) !== buildOf(rest)) throw new Error("the files on the server belong to another version");
  const slot = new Proxy({}, { get: (_, name) => exports.$table0.get(Number(name)) });
  new WebAssembly.Instance(rest, { first: exports, slot });
}

/** Runs `handler` when the first part calls code that is missing. The call goes on if the handler links the rest. */
export function onMissing({ $table0: table }, handler) {
  const wrapper = new WebAssembly.Instance(new WebAssembly.Module(new Uint8Array(WRAPPER)), { "": { f: handler } });
  table.set(table.length - 1, wrapper.exports.f);
}

/** Makes a call of missing code wait for the download. If that fails, `failed` gets the error and the call throws. */
export function linkOnDemand(first, exports, url, failed) {
  onMissing(exports, () => {
    try {
      link(first, exports, downloadNow(url));
    } catch (error) {
      failed(error);
      throw error;
    }
  });
}
