// Keyboard shortcuts for all pages. One table maps keys to commands and fills the help dialog.

const LABORATORY = ["laboratory", "live"];
const LECTURES = ["home", "learn", "challenge", ...LABORATORY];
const PLAYERS = [...LABORATORY, "analysis", "map"];
const TIMELINES = ["home", ...PLAYERS];
const EVERYWHERE = ["home", "learn", "challenge", ...PLAYERS, "docs", "other"];

/** @typedef {Record<string, string | null>} Bindings */
/** @typedef {[bindings: Bindings, pages: string[], description: string]} KeyRow */

/**
 * Each row is `[{ key: command }, pages, description]`. A key with a `null` command is handled by the focused
 * control. A test in `web/src/shortcuts` parses this table, so keep one row per line.
 *
 * @type {KeyRow[]}
 */
// biome-ignore format: one row per line, which a test in web/src/shortcuts reads
export const KEYS = [
  [{ Space: "play" }, ["learn", ...TIMELINES], "play, pause"],
  [{ "→": "lead-on", PageDown: "lead-on" }, ["home"], "next step; press again to skip its animation"],
  [{ "←": "lead-back", PageUp: "lead-back" }, ["home"], "previous step"],
  [{ "←": "backward", "→": "forward" }, LABORATORY, "previous or next step; one event in the debugger, the event list and the lanes"],
  [{ "←": "step-back", "→": "step-forward" }, ["analysis", "map"], "previous or next event"],
  [{ "Shift ←": "previous-mark", "Shift →": "next-mark" }, PLAYERS, "previous or next mark"],
  [{ PageDown: "lead-on" }, LABORATORY, "next step; press again to skip its animation"],
  [{ PageUp: "lead-back" }, LABORATORY, "previous step"],
  [{ PageDown: "lead-on" }, ["analysis", "map"], "go on to the next mark"],
  [{ PageUp: "lead-back" }, ["analysis", "map"], "previous mark"],
  [{ Home: "start", End: "end" }, PLAYERS, "jump to the start or the end"],
  [{ "−": "slower", "+": "faster" }, TIMELINES, "slower, faster"],
  [{ "[": "more-time", "]": "less-time" }, [...LABORATORY, "analysis"], "zoom the lanes out or in"],
  [{ "{": "zoom-out", "}": "zoom-in", 0: "zoom-fit" }, LABORATORY, "zoom the timeline out, in, or to fit"],
  [{ "<": "pan-earlier", ">": "pan-later" }, LABORATORY, "pan the timeline"],
  [{ 0: "all-time" }, ["analysis"], "zoom the lanes to fit"],
  [{ "→": "lead-on", PageDown: "lead-on" }, ["learn"], "next step: question, run, answer, next page"],
  [{ "←": "lead-back", PageUp: "lead-back" }, ["learn"], "back"],
  [{ "1 … 9": "number" }, ["learn"], "choose an answer"],
  [{ "1 … 9": "number" }, ["challenge"], "select or deselect a node"],
  [{ Tab: null, Enter: null }, ["challenge"], "focus a move and make it"],
  [{ "→": "lead-on", Space: "lead-on" }, ["challenge"], "skip to the end of the turn"],
  [{ "←": "undo", "Ctrl Z": "undo" }, ["challenge"], "undo the last move"],
  [{ "1 … 9": "number" }, LABORATORY, "select a node; in lecture mode, select a view"],
  [{ A: "actions" }, ["challenge", ...LABORATORY], "focus the actions of the selected node, link or message"],
  [{ K: "crash" }, LABORATORY, "crash or restart the selected node"],
  [{ Z: "pause-node" }, LABORATORY, "pause or resume the selected node"],
  [{ T: "time-out" }, LABORATORY, "time out the selected node"],
  [{ X: "partition", Enter: "confirm" }, LABORATORY, "choose the nodes of one side, then partition the network"],
  [{ H: "heal" }, LABORATORY, "heal all links"],
  [{ P: "propose" }, LABORATORY, "send a client request"],
  [{ F: "rules" }, ["laboratory"], "disable rules and search for a failing run"],
  [{ V: "views" }, LABORATORY, "switch views: ring and table, ring, lanes, log, votes or blocks"],
  [{ R: "phases" }, LABORATORY, "show the lanes by phase or by time"],
  [{ "↑": null, "↓": null }, LABORATORY, "previous or next message, log entry or underlined term"],
  [{ Tab: null, Enter: null }, ["map"], "focus and select a zone, node or agent; the arrow keys move between nodes"],
  [{ "/": "search" }, [...LABORATORY, "docs"], "search"],
  [{ N: "next", "Shift N": "previous" }, LABORATORY, "next or previous listed event, or debugger step; otherwise the scenario's text"],
  [{ I: "inspector" }, LABORATORY, "open or close the inspector"],
  [{ "Ctrl Z": "undo" }, [...LABORATORY, "map"], "undo"],
  [{ "Ctrl Y": "redo", "Ctrl Shift Z": "redo" }, LABORATORY, "redo"],
  [{ L: "lecture" }, LECTURES, "lecture mode: large text"],
  [{ B: "blank", ".": "blank" }, LECTURES, "blank the screen; any key restores it"],
  [{ S: "share" }, EVERYWHERE, "share"],
  [{ D: "theme" }, EVERYWHERE, "dark or light theme"],
  [{ Esc: "escape" }, EVERYWHERE, "close, deselect"],
  [{ "?": "help" }, EVERYWHERE, "show this help"],
];

/**
 * Maps `KeyboardEvent.key` to the names in `KEYS`.
 *
 * @type {Record<string, string | undefined>}
 */
const NAMES = { " ": "Space", ArrowLeft: "←", ArrowRight: "→", Escape: "Esc", "-": "−", _: "−", "=": "+" };

/** @param {string} page */
export const keysOf = (page) => KEYS.filter(([, pages]) => pages.includes(page));

/**
 * Returns the command for a key press on `page`, if any.
 *
 * @param {KeyboardEvent} event
 * @param {string} page
 */
export function commandOf({ key, shiftKey, ctrlKey, metaKey, altKey }, page) {
  // Some keyboard layouts need AltGr (Ctrl+Alt) or Option to type a bracket.
  const isSymbol = /^[^\w\s]$/.test(key);
  if (altKey && !isSymbol) return undefined;
  const name = NAMES[key] ?? (/^[1-9]$/.test(key) ? "1 … 9" : key.length === 1 ? key.toUpperCase() : key);
  const control = (ctrlKey && !altKey) || metaKey ? "Ctrl " : "";
  /** @type {Partial<Bindings>} */
  const commands = Object.assign({}, ...keysOf(page).map(([keys]) => keys));
  return (shiftKey && commands[`${control}Shift ${name}`]) || commands[control + name];
}

/**
 * Returns the first key bound to `command` on `page`.
 *
 * @param {string} command
 * @param {string} page
 */
export const keyOf = (command, page) =>
  keysOf(page)
    .flatMap(([keys]) => Object.entries(keys))
    .find(([, name]) => name === command)?.[0];
