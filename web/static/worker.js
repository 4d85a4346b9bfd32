// The simulation beside the page. It runs the same wasm module, which the page downloads and hands over.
import { initSync, start } from "./quorumscope_web.js";

function run({ data: module }) {
  initSync({ module });
  start();
}

addEventListener("message", run, { once: true });
