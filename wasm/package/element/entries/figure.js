// Entry point of quorum-scope.figure.js: the player, which fetches the engine from its own directory.

import init from "engine";
import { download } from "../content.js";
import { opener } from "../engine.js";
import { buildOf, compile, link } from "../parts.js";

/** @import { InitOutput } from "engine" */
/** @import { LinkedExports } from "../parts.js" */

/** @param {string} name */
const load = async (name) => compile(await download(new URL(name, import.meta.url)));

async function start() {
  const first = await load("quorum-scope.wasm");
  const exports = /** @type {InitOutput & LinkedExports} */ (await init({ module_or_path: first }));
  const globals = Object.values(exports).filter((item) => item instanceof WebAssembly.Global);
  return { first, exports, idle: globals.map((global) => /** @type {const} */ ([global, global.value])) };
}

/**
 * @param {Awaited<ReturnType<typeof start>>} engine
 * @param {string} name
 */
async function loadPart({ first, exports, idle }, name) {
  try {
    link(first, exports, await load(`quorum-scope.${name}.wasm?${buildOf(first)}`));
  } finally {
    // Restore the globals, because a call that traps leaves its frames on the engine's stack.
    for (const [global, value] of idle) {
      if (global.value !== value) global.value = value;
    }
  }
}

export { AppPlayer } from "../app-player.js";
export const open = opener(start, loadPart);
/** The loader cannot use `import.meta`, because it is also a classic script. */
export const { url } = import.meta;
