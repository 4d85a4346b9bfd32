// Entry point of quorum-scope.figure.js: the player, which fetches the engine from its own directory.

import init from "engine";
import { download } from "../content.js";
import { opener } from "../engine.js";

async function startEngine() {
  const response = await download(new URL("quorum-scope.wasm", import.meta.url));
  // Streaming compilation needs the correct MIME type, which some servers do not send.
  const streams = response.headers.get("content-type") === "application/wasm";
  return init({ module_or_path: streams ? response : await response.arrayBuffer() });
}

export { AppPlayer } from "../app-player.js";
export const open = opener(startEngine);
/** The loader cannot use `import.meta`, because it is also a classic script. */
export const { url } = import.meta;
