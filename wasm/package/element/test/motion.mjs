// Clocks for the frames of a test, and the comparison of a film's picture with the engine's.

import { expect } from "../../../../tests/browser/fixtures.mjs";

export const MAX_PIXELS_APART = 4;
const MAX_LABEL_SHIFT = 24;
/** The time between two frames of `controlClock`. */
export const STEP_MS = 50;

/**
 * Lets frames advance the clock only as far as the page's `play(ms)` allows. So a test can compare two pictures of one
 * moment, whatever the machine's load. A film shows events only at multiples of 100 ms.
 */
export const controlClock = (page) => page.addInitScript(replaceFrames, STEP_MS);

function replaceFrames(stepMs) {
  const request = requestAnimationFrame;
  let now = 0;
  let callbacks = [];
  window.requestAnimationFrame = (callback) => callbacks.push(callback);
  window.play = async (duration) => {
    for (const end = now + duration; now <= end; now += stepMs) {
      const due = callbacks;
      callbacks = [];
      for (const callback of due) callback(now);
    }
    await new Promise(request);
  };
}

/**
 * Gives all pages and frames of `context` few animation frames, each of which plays as much as one frame may. Drawing
 * is most of the cost of a test that waits for a run, or that lets one play meanwhile.
 */
export function coarsenFrames(context) {
  return context.addInitScript(() => {
    const LONGEST_FRAME_MS = 100;
    const INTERVAL_MS = 50;
    const request = requestAnimationFrame;
    let now = 0;
    const callbacks = [];
    const runFrame = () => {
      now += LONGEST_FRAME_MS;
      for (const callback of callbacks.splice(0)) callback(now);
    };
    window.requestAnimationFrame = (callback) => {
      if (callbacks.push(callback) === 1) setTimeout(() => request(runFrame), INTERVAL_MS);
    };
  });
}

/** Like `expect.poll(read)`, but advances the controlled clock before each attempt. */
export function expectWhilePlaying(page, read) {
  return expect.poll(() => page.evaluate(() => play(100)).then(read), { intervals: [0] });
}

/**
 * Runs in the page. Returns the position of each visible text and message. A message's label is left out, because its
 * form depends on the earlier frames, which the engine has not drawn.
 */
export function visibleParts(picture) {
  const isShown = (element) => !element.closest('[display="none"]');
  const messages = [...picture.querySelectorAll("svg.qs > [transform]:not(:has([data-node])), .message")].filter(
    isShown,
  );
  const isFixed = (text) => text.textContent && isShown(text) && !messages.some((message) => message.contains(text));
  const texts = [...picture.querySelectorAll("text")].filter(isFixed);
  const part = (text, element) => {
    const { x, y, width, height } = element.getBoundingClientRect();
    return { text, x: x + width / 2, y: y + height / 2 };
  };
  return [...texts.map((text) => part(text.textContent, text)), ...messages.map((message) => part("", message))];
}

/** Expects each part of one picture at the same place in the other. A label may be displaced from its message. */
export function expectSamePicture(before, after, maxPixels = MAX_PIXELS_APART) {
  const isNear = (one, other) =>
    one.text === other.text && Math.hypot(one.x - other.x, one.y - other.y) <= (one.text ? maxPixels : MAX_LABEL_SHIFT);
  const unmatched = (parts, others) => parts.filter((one) => !others.some((other) => isNear(one, other)));
  expect(before.length).toBeGreaterThan(5);
  expect({ gone: unmatched(before, after), new: unmatched(after, before) }).toEqual({ gone: [], new: [] });
}
