// Starts analysis.html. The app is in extras/analyzer/page.
import init, { start } from "./quorumscope_analysis.js";
import { connect } from "./browser.js";

try {
  const module = await WebAssembly.compileStreaming(fetch(new URL("quorumscope_analysis_bg.wasm", import.meta.url)));
  await init({ module_or_path: module });
  connect(start(/** @type {HTMLElement} */ (document.getElementById("analysis"))), module);
} catch (error) {
  const note = document.getElementById("not-started");
  if (!note) throw error;
  note.textContent = `The page could not start. Reload it to try again. Error: ${/** @type {Error} */ (error).message}`;
}
