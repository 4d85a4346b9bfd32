// Cooperative scheduling. The engine runs on the main thread in short time slices, so the page stays responsive.

import { requestLimitedFrame } from "../../../web/static/shell/frames.js";

const SLICE_MS = 6;
/** The script budget per animation frame. Layout and paint take about twice as long on top of this. */
const FRAME_SLICE_MS = 3;

/**
 * Yields to the event loop. Throws if the figure was removed in the meantime.
 * @param {AbortSignal} signal
 */
export async function nextTask(signal, delay = 0) {
  await new Promise((resolve) => setTimeout(resolve, delay));
  signal.throwIfAborted();
}

/**
 * Calls `step` until it returns a truthy value, yielding between time slices. Returns that value.
 * @template T
 * @param {AbortSignal} signal
 * @param {() => T} step
 */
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

/**
 * The jobs waiting for an animation frame, oldest first.
 * @type {Set<FrameRequestCallback>}
 */
const waiting = new Set();
let isScheduled = false;

/**
 * Schedules `job` for an animation frame. Jobs that exceed the frame's budget wait for the next frame.
 * @param {FrameRequestCallback} job
 */
export function requestFrame(job) {
  waiting.add(job);
  if (!isScheduled) requestLimitedFrame(runFrame);
  isScheduled = true;
}

/** @param {FrameRequestCallback} job */
export const cancelFrame = (job) => waiting.delete(job);

/** @param {number} now */
function runFrame(now) {
  const deadline = performance.now() + FRAME_SLICE_MS;
  for (const job of [...waiting]) {
    if (waiting.delete(job)) job(now);
    if (performance.now() > deadline) break;
  }
  isScheduled = waiting.size > 0;
  if (isScheduled) requestLimitedFrame(runFrame);
}
