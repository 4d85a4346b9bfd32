// Wheel and two-finger gestures on a time axis. An element's `data-gesture` names the shell command to send, and its
// `.gesture-axis` spans the time window. `web/src/timeline/zoom.rs` applies the gesture.

/** @typedef {GlobalEventHandlers & HTMLOrSVGElement & Element} Surface An element with `data-gesture`. */

/** The wheel distance that doubles the window, in pixels. A touchpad reports a pinch as a much slower Ctrl-wheel. */
const WHEEL_DOUBLING = 300;
const PINCH_DOUBLING = 100;
const LINE_PIXELS = 30;

/** @type {(event: Event) => Surface | null | undefined} */
const surfaceOf = ({ target }) => /** @type {Partial<Element>} */ (target).closest?.("[data-gesture]");

/**
 * Scales the window by `factor` around the client coordinate `x`, and moves it `pixels` towards later times.
 *
 * @param {Surface} surface
 * @param {number} factor
 * @param {number} x
 * @param {number} pixels
 */
function send(surface, factor, x, pixels) {
  const { left, width } = /** @type {Element} */ (surface.querySelector(".gesture-axis")).getBoundingClientRect();
  const value = [factor, (x - left) / width, pixels / width].map((share) => Math.round(share * 1e6)).join(" ");
  document.dispatchEvent(new CustomEvent("shell-command", { detail: { name: surface.dataset.gesture, value } }));
}

/** @param {WheelEvent} event */
function onWheel(event) {
  const surface = surfaceOf(event);
  if (!surface) return;
  event.preventDefault();
  const unit = event.deltaMode ? LINE_PIXELS : 1;
  const { deltaX, deltaY, clientX, shiftKey, ctrlKey } = event;
  if (shiftKey || Math.abs(deltaX) > Math.abs(deltaY)) send(surface, 1, clientX, (deltaX || deltaY) * unit);
  else send(surface, 2 ** ((deltaY * unit) / (ctrlKey ? PINCH_DOUBLING : WHEEL_DOUBLING)), clientX, 0);
}

/**
 * The latest event of each finger on a surface, by pointer id.
 *
 * @type {Map<number, PointerEvent>}
 */
const fingers = new Map();

/** The midpoint and the distance of the two fingers. */
function pinch() {
  const [a, b] = fingers.values();
  return { x: (a.clientX + b.clientX) / 2, distance: Math.hypot(a.clientX - b.clientX, a.clientY - b.clientY) || 1 };
}

/** @param {PointerEvent} event */
function onDown(event) {
  const surface = surfaceOf(event);
  if (event.isPrimary) fingers.clear();
  if (!surface || event.pointerType !== "touch") return;
  fingers.set(event.pointerId, event);
  if (fingers.size === 1) return;
  // End the first finger's drag, and start no other.
  event.stopPropagation();
  surface.dispatchEvent(new PointerEvent("pointercancel", { bubbles: true, pointerId: -1 }));
}

/** @param {PointerEvent} event */
function onMove(event) {
  const surface = surfaceOf(event);
  if (!surface || !fingers.has(event.pointerId)) return;
  const before = fingers.size === 2 && pinch();
  fingers.set(event.pointerId, event);
  if (!before) return;
  const after = pinch();
  send(surface, before.distance / after.distance, before.x, before.x - after.x);
}

// A blocking wheel listener on the window would delay the scrolling of every panel.
addEventListener("pointerover", (event) => surfaceOf(event)?.addEventListener("wheel", onWheel, { passive: false }));
addEventListener("pointerdown", onDown, true);
addEventListener("pointermove", onMove);
addEventListener("pointerup", ({ pointerId }) => fingers.delete(pointerId));
addEventListener("pointercancel", ({ pointerId }) => fingers.delete(pointerId));
