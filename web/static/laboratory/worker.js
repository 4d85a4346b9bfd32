// Runs the simulation in a worker. The page compiles the wasm module and passes it in.
import { initSync, start } from "./quorumscope_web.js";

/** @param {MessageEvent<WebAssembly.Module>} event */
function run({ data: module }) {
  initSync({ module });
  start();
}

addEventListener("message", run, { once: true });
