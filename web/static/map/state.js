// The map's mutable state. main.js updates it, and the other modules render it.

export const state = {
  /** The scenario's TOML, plus a step per user action. */
  text: "",
  setup: null,
  layout: null,
  /** The run's current state. `why` explains the selected agent's placement. */
  frame: null,
  why: null,
  /** The name of a node, zone, region or agent. */
  selected: null,
  mode: "live",
  playing: false,
  /** An index into `timeline.SPEEDS`. */
  speed: 2,
  /** Whether the run stops at its next mark. */
  stopsAtMark: false,
  /** The note from a shared link. */
  note: "",
  /** The playback position, in fractional milliseconds. */
  clock: 0,
  /** The seek target, or `null` if not seeking. */
  seekTarget: null,
  /** The current question's index. `picks` has each predicted choice, or −1 if skipped. */
  page: 0,
  picks: [],
  /** Whether the run differs from the one its questions were written for. */
  altered: false,
  /** The text of the next lesson, if there is one. */
  nextLesson: undefined,
  /** The scenario and the time before each action. */
  undo: [],
};

export const isLesson = () => state.setup.questions.length > 0;

export const isRunning = () => state.playing || state.seekTarget > state.setup.start;

/** The time of the first question without a prediction. Playback stops there. */
export const barrier = () => state.setup.questions[state.picks.length]?.at ?? Infinity;

/** Unblocks playback at a question: the first call shows the question, the second skips it. */
export function passQuestion() {
  if (state.frame.time < barrier()) return;
  if (state.page < state.picks.length) state.page = state.picks.length;
  else state.picks.push(-1);
}
