// The simulation beside the page. It runs the same wasm module, which the page downloads and hands over.
import { initSync, start } from "./quorumscope_web.js";
import { buildOf, link, linkOnDemand } from "./rest.js";

let first, exports;

function failed(error) {
  postMessage({ failed: error.message });
  // The interrupted call throws next. The page shows the reason.
  addEventListener("error", event => event.preventDefault());
}

addEventListener("message", ({ data }) => {
  if (data.first) {
    first = data.first;
    exports = initSync({ module: first });
    if (buildOf(first)) linkOnDemand(first, exports, data.restUrl, failed);
    start();
  }
  if (data.rest) link(first, exports, data.rest);
});
