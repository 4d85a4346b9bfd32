// The map's mutable state. main.js updates it, and the other modules render it.

/** @import { State } from "../../map" */

/**
 * `State` documents the fields, and when those that start as `null` are set.
 *
 * @type {State}
 */
export const state = {
  text: "",
  setup: /** @type {never} */ (null),
  layout: /** @type {never} */ (null),
  frame: /** @type {never} */ (null),
  why: /** @type {never} */ (null),
  selected: null,
  mode: "live",
  playing: false,
  speed: 2,
  stopsAtMark: false,
  note: "",
  clock: 0,
  seekTarget: null,
  page: 0,
  picks: [],
  altered: false,
  nextLesson: undefined,
  undo: [],
};

export const isLesson = () => state.setup.questions.length > 0;

// A `seekTarget` of `null` compares as 0.
export const isRunning = () => state.playing || /** @type {number} */ (state.seekTarget) > state.setup.start;

/** The time of the first question without a prediction. Playback stops there. */
export const barrier = () => state.setup.questions[state.picks.length]?.at ?? Infinity;

/** Unblocks playback at a question: the first call shows the question, the second skips it. */
export function passQuestion() {
  if (state.frame.time < barrier()) return;
  if (state.page < state.picks.length) state.page = state.picks.length;
  else state.picks.push(-1);
}
