// quorum-scope.figure.js: the player. It fetches the engine from its own folder.

import init from "engine";
import { download, opener } from "../engine.js";

async function start() {
  const response = await download(new URL("quorum-scope.wasm", import.meta.url));
  // Streaming compilation needs the right type, and some servers send another.
  const streams = response.headers.get("Content-Type") === "application/wasm";
  return init({ module_or_path: streams ? response : await response.arrayBuffer() });
}

export const open = opener(start);
