// Starts story.html. The app is in web/story.
import init, { start } from "./quorumscope_story.js";
import { connect } from "./browser.js";

try {
  const module = await WebAssembly.compileStreaming(fetch(new URL("quorumscope_story_bg.wasm", import.meta.url)));
  await init({ module_or_path: module });
  connect(start(document.getElementById("story")), module);
} catch (error) {
  const note = document.getElementById("not-started");
  if (!note) throw error;
  note.textContent = `The page could not start. Reload it to try again. Error: ${error.message}`;
}
