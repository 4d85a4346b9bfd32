// The engine works on the page's thread, in short slices, so that the page keeps scrolling.

const SLICE_MS = 6;
/** Layout and paint take about twice as long again. */
const FRAME_SLICE_MS = 3;

/** Lets the browser work. Throws if the figure was removed in the meantime. */
export async function nextTask(signal, delay = 0) {
  await new Promise((resolve) => setTimeout(resolve, delay));
  signal.throwIfAborted();
}

/** Calls `step` until it has a result, and returns that. */
export async function inSlices(signal, step) {
  signal.throwIfAborted();
  for (;;) {
    const deadline = performance.now() + SLICE_MS;
    do {
      const result = step();
      if (result) return result;
    } while (performance.now() < deadline);
    await nextTask(signal);
  }
}

/** The jobs that wait for an animation frame, the oldest first. */
const waiting = new Set();
let request;

/** Calls `job` in an animation frame. A frame takes jobs for one slice, so on a slow machine the figures take turns. */
export function requestFrame(job) {
  waiting.add(job);
  request ??= requestAnimationFrame(runFrame);
}

export const cancelFrame = (job) => waiting.delete(job);

function runFrame(now) {
  const deadline = performance.now() + FRAME_SLICE_MS;
  for (const job of [...waiting]) {
    if (waiting.delete(job)) job(now);
    if (performance.now() > deadline) break;
  }
  request = waiting.size ? requestAnimationFrame(runFrame) : undefined;
}
