// Analyses files in a worker, so that story.html stays responsive.
import init, { Reading } from "./quorumscope_story.js";

/** The minimum interval between progress reports. */
const PROGRESS_MS = 100;
let ready;

async function read(files) {
  const reading = new Reading();
  let [done, told] = [0, performance.now()];
  for (const { name, blob } of files) {
    reading.begin_file(name);
    const chunks = blob.stream().getReader();
    for (let chunk; !(chunk = await chunks.read()).done; ) {
      reading.push(chunk.value);
      done += chunk.value.length;
      if (performance.now() - told < PROGRESS_MS) continue;
      told = performance.now();
      postMessage({ done });
    }
  }
  const story = reading.finish();
  postMessage({ story }, [story.buffer]);
}

onmessage = ({ data: { module, files } }) => {
  ready ??= init({ module_or_path: module });
  ready.then(() => files && read(files)).catch((error) => postMessage({ failed: String(error.message ?? error) }));
};
