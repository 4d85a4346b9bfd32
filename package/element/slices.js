// The engine works on the page's thread, in short slices, so that the page keeps scrolling.

const SLICE_MS = 6;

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
