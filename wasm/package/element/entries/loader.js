// Entry point of quorum-scope.js, which works as a classic script and as an ES module. It fetches the player from its
// own directory.

import { watchBlocks } from "../blocks.js";
import { create, register } from "../element.js";

const PLAYER_FILE = "./quorum-scope.figure.js";
// `currentScript` is null in an ES module, where a relative import already resolves against the module's URL.
const scriptUrl = /** @type {HTMLScriptElement} */ (globalThis.document?.currentScript)?.src;

/** @returns {Promise<typeof import("./figure.js")>} */
async function fetchPlayer() {
  if (scriptUrl?.startsWith("file:")) {
    throw new Error("A page opened from disk needs quorum-scope.standalone.js instead of quorum-scope.js.");
  }
  return import(scriptUrl ? new URL(PLAYER_FILE, scriptUrl).href : PLAYER_FILE).catch((cause) => {
    throw new Error("quorum-scope.figure.js did not load. It must be in the same directory as quorum-scope.js.", {
      cause,
    });
  });
}

const locateFiles = async () => (scriptUrl?.startsWith("http") ? scriptUrl : (await fetchPlayer()).url);

if (register(fetchPlayer, fetchPlayer, locateFiles)) watchBlocks();
globalThis.Quorumscope ??= { create };
