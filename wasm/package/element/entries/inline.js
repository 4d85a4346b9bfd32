// Entry point of quorum-scope.inline.js: the player with the whole engine embedded, so it needs no download.

import init from "engine";
import { opener } from "../engine.js";

async function unpackEngine() {
  // build.mjs defines PACKED_WASM: the module, gzipped, in base64.
  const text = atob(PACKED_WASM);
  const packed = new Uint8Array(text.length).map((_, index) => text.charCodeAt(index));
  const wasm = /** @type {ReadableStream<BufferSource>} */ (new Response(packed).body).pipeThrough(
    new DecompressionStream("gzip"),
  );
  return init({ module_or_path: await new Response(wasm).arrayBuffer() });
}

export const open = opener(unpackEngine);
