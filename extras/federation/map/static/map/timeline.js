// The map's timeline and clock. They reuse the laboratory's CSS classes.

import { $, input } from "./dom.js";
import { html, seconds } from "./panels.js";

/** @import { Coercing, Entry, State } from "../../map" */
/** @typedef {Entry & { kind: keyof typeof GLYPHS }} Mark */
/** @typedef {(time: number) => number} PercentOf */

/** @type {[label: string, factor: number][]} */
export const SPEEDS = [
  ["1/10 ×", 0.1],
  ["1/4 ×", 0.25],
  ["1/2 ×", 0.5],
  ["1 ×", 1],
  ["4 ×", 4],
  ["16 ×", 16],
];
/** The timeline grows in steps of this many milliseconds. */
const GROWTH_MS = 30_000;
/** The approximate number of marks that fit. Overlapping marks are omitted. */
const MAX_MARKS = 60;
const MAX_TICKS = 6;
/** The SVG path for each kind of mark. */
const GLYPHS = { action: "M0 5-5.5-5h11Z", decision: "M0-3.8a3.8 3.8 0 1 1 0 7.6a3.8 3.8 0 1 1 0-7.6Z" };

const slider = input("seek");
/** @type {(element: HTMLElement, name: string, value: boolean | number | string) => void} */
const update = (element, name, value) =>
  element.getAttribute(name) === String(value) || /** @type {Coercing} */ (element).setAttribute(name, value);

/**
 * The times of all log entries, and the entries shown as marks.
 *
 * @type {[number[], Mark[]]}
 */
let [events, marks] = [[], []];
/** @type {string | null | undefined} */
let drawn;

export function reset() {
  [events, marks, drawn] = [[], [], null];
}

/**
 * Adds new log entries. Returns whether a mark was added.
 *
 * @param {Entry[]} log
 */
export function append(log) {
  const before = marks.length;
  for (const entry of log) {
    if (events.at(-1) !== entry.time) events.push(entry.time);
    if (entry.kind in GLYPHS && (marks.at(-1)?.time !== entry.time || entry.kind === "action"))
      marks.push(/** @type {Mark} */ (entry));
  }
  return marks.length > before;
}

/** @param {number} time */
export const eventBefore = (time) => events.findLast((at) => at < time);
/** @param {number} time */
export const markBefore = (time) => marks.findLast((mark) => mark.time < time)?.time;

/**
 * Drops overlapping marks, preferring actions to decisions.
 *
 * @param {PercentOf} percentOf
 */
function thinned(percentOf) {
  /** @type {Mark[]} */
  const shown = [];
  for (const mark of marks) {
    const touches =
      shown.length > 0 && percentOf(mark.time) - percentOf(/** @type {Mark} */ (shown.at(-1)).time) < 100 / MAX_MARKS;
    if (!touches) shown.push(mark);
    else if (mark.kind === "action" && /** @type {Mark} */ (shown.at(-1)).kind !== "action")
      shown[shown.length - 1] = mark;
  }
  return shown;
}

/**
 * @param {number} start
 * @param {number} span
 * @param {PercentOf} percentOf
 */
function drawStrip(start, span, percentOf) {
  const step = Math.ceil(span / MAX_TICKS / 5000) * 5000;
  const ticks = Array.from({ length: MAX_TICKS }, (_, index) => index * step).filter(
    (time) => time >= start && time < span,
  );
  /** @param {number} time */
  const tick = (time) =>
    html`<svg class="tick" x="${percentOf(time)}%"><path d="M0 60v4"/><text y="75">${time / 1000} s</text></svg>`;
  /** @param {Mark} mark */
  const mark = ({ time, kind }) =>
    html`<svg class="mark ${kind}" x="${percentOf(time)}%" y="15"><path d="${GLYPHS[kind]}"/></svg>`;
  $("marks").innerHTML = String(html`${ticks.map(tick)}${thinned(percentOf).map(mark)}`);
  Object.assign(slider, { min: start, max: span });
}

/**
 * Draws the timeline. Skips unchanged values, as each DOM write costs a layout.
 *
 * @param {State} state
 * @param {boolean} isRunning
 */
export function draw({ frame: { time, end }, setup: { start }, seekTarget, speed }, isRunning) {
  const span = Math.ceil(Math.max(end, time + 1) / GROWTH_MS) * GROWTH_MS;
  /** @type {PercentOf} */
  const percentOf = (at) => (Math.max(0, at - start) / (span - start)) * 100;
  const key = `${start} ${span} ${marks.length}`;
  if (drawn !== key) drawStrip(start, span, percentOf);
  drawn = key;
  if (!slider.matches(":active")) {
    const position = Math.round((seekTarget ?? time) / 100) * 100;
    if (slider.valueAsNumber !== position) slider.valueAsNumber = position;
  }
  update($("needle"), "style", `translate:${percentOf(slider.valueAsNumber).toFixed(2)}%`);
  if ($("clock").textContent !== seconds(time)) $("clock").textContent = seconds(time);
  update($("buttons"), "playing", isRunning);
  update($("buttons"), "speed", speed);
}

/** Creates the playback controls. `speeds` must be set before insertion. */
export function buttons() {
  const element = Object.assign(document.createElement("shell-transport"), { id: "buttons" });
  element.setAttribute("speeds", SPEEDS.map(([label]) => label).join("|"));
  return element;
}
