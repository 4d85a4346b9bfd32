// Analyzes files in a worker, so that analysis.html stays responsive.
import init, { Reading } from "./quorumscope_analysis.js";

/** @import { NamedFile, PageMessage, WorkerMessage } from "../../analysis" */

/** The minimum interval between progress reports. */
const PROGRESS_MS = 100;
/** @type {ReturnType<typeof init> | undefined} */
let ready;

/** @param {NamedFile[]} files */
async function read(files) {
  const reading = new Reading();
  let done = 0;
  let reportedAt = performance.now();
  for (const { name, blob } of files) {
    reading.begin_file(name);
    const chunks = blob.stream().getReader();
    for (let chunk = await chunks.read(); !chunk.done; chunk = await chunks.read()) {
      reading.push(chunk.value);
      done += chunk.value.length;
      if (performance.now() - reportedAt < PROGRESS_MS) continue;
      reportedAt = performance.now();
      postMessage(/** @satisfies {WorkerMessage} */ ({ done }));
    }
  }
  const analysis = reading.finish();
  postMessage(/** @satisfies {WorkerMessage} */ ({ analysis }), { transfer: [analysis.buffer] });
}

/** @param {MessageEvent<PageMessage>} event */
self.onmessage = ({ data: { module, files } }) => {
  ready ??= init({ module_or_path: module });
  ready
    .then(() => files && read(files))
    .catch((error) => postMessage(/** @satisfies {WorkerMessage} */ ({ failed: String(error.message ?? error) })));
};
