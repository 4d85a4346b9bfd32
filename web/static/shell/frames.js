// Animation frames at a limited rate, for the page and for figures. Drawing is most of their CPU time.

/** The interval between frames on any display, and the one after `IDLE_AFTER_MS` without input. */
const ACTIVE_INTERVAL_MS = 1000 / 60;
const IDLE_INTERVAL_MS = 1000 / 30;
const IDLE_AFTER_MS = 60_000;
/** A frame may be this early, because browsers round its timestamp. */
const TOLERANCE_MS = 2;

/** @type {FrameRequestCallback[]} */
let callbacks = [];
let dueAt = 0;
/** The timestamp of the first frame after the latest input. It is undefined until that frame. */
let inputAt = /** @type {number | undefined} */ (undefined);

// A server that renders the element has no window.
for (const type of ["pointermove", "pointerdown", "keydown", "wheel"]) {
  globalThis.addEventListener?.(type, () => (inputAt = undefined), { capture: true, passive: true });
}

/**
 * Like `requestAnimationFrame`, but skips the display's frames that exceed the rate.
 * @param {FrameRequestCallback} callback
 */
export function requestLimitedFrame(callback) {
  if (callbacks.push(callback) === 1) requestAnimationFrame(onFrame);
}

/** @param {number} now */
function onFrame(now) {
  inputAt ??= now;
  if (now < dueAt - TOLERANCE_MS) {
    requestAnimationFrame(onFrame);
    return;
  }
  // Counting from the due time keeps the average rate on a display whose rate is not a multiple of it.
  dueAt = Math.max(dueAt + (now - inputAt > IDLE_AFTER_MS ? IDLE_INTERVAL_MS : ACTIVE_INTERVAL_MS), now);
  const due = callbacks;
  callbacks = [];
  for (const callback of due) callback(now);
}
