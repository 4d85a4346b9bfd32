// Keyboard shortcuts for all pages. One table maps keys to commands and fills the help dialog.

const LABORATORY = ["laboratory", "live"];
const LECTURES = ["learn", ...LABORATORY];
const PLAYERS = [...LABORATORY, "story", "map"];
const EVERYWHERE = ["learn", ...PLAYERS, "docs", "other"];

/**
 * Each row is `[{ key: command }, pages, description]`. A key with a `null` command is handled by the focused
 * control. A test in `web/src/keys.rs` parses this table, so keep one row per line.
 */
export const KEYS = [
  [{ Space: "play" }, ["learn", ...PLAYERS], "play, pause"],
  [{ "←": "step-back", "→": "step-forward" }, PLAYERS, "one event back, forward"],
  [{ "Shift ←": "previous-mark", "Shift →": "next-mark" }, PLAYERS, "to the previous mark, the next mark"],
  [{ PageDown: "lead-on" }, PLAYERS, "play to the next mark and stop there; again: go there at once"],
  [{ PageUp: "lead-back" }, PLAYERS, "to the previous mark"],
  [{ Home: "start", End: "end" }, PLAYERS, "to the start, to the end"],
  [{ "−": "slower", "+": "faster" }, PLAYERS, "slower, faster"],
  [{ "[": "more-time", "]": "less-time" }, [...LABORATORY, "story"], "more, less time in the lanes"],
  [{ 0: "all-time" }, ["story"], "all time in the lanes"],
  [{ "→": "lead-on", PageDown: "lead-on" }, ["learn"], "forward: the question, the run, the answer, the next page"],
  [{ "←": "lead-back", PageUp: "lead-back" }, ["learn"], "back"],
  [{ "1 … 9": "number" }, ["learn"], "choose an answer"],
  [{ "1 … 9": "number" }, LABORATORY, "select a node; in lecture mode ring, lanes, log, votes or blocks"],
  [{ K: "crash" }, LABORATORY, "crash the selected node, or restart it"],
  [{ Z: "pause-node" }, LABORATORY, "pause the selected node, or let it go on"],
  [{ T: "time-out" }, LABORATORY, "time out the selected node"],
  [{ X: "partition", Enter: "confirm" }, LABORATORY, "choose the nodes of one side, then partition the network"],
  [{ H: "heal" }, LABORATORY, "heal all links"],
  [{ P: "propose" }, LABORATORY, "ask as a client"],
  [{ F: "rules" }, ["laboratory"], "switch rules off, and find a run that breaks"],
  [{ V: "views" }, LABORATORY, "both views, ring, lanes, log, votes or blocks"],
  [{ R: "phases" }, LABORATORY, "lanes by phase or in real time"],
  [{ "↑": null, "↓": null }, LABORATORY, "the message in the lanes, the entry in the logs, or the underlined word before, after"],
  [{ Tab: null, Enter: null }, ["map"], "go to a zone, a node or an agent, and select it. On a node, the arrows go to its neighbours"],
  [{ "/": "search" }, [...LABORATORY, "docs"], "search"],
  [{ N: "next", "Shift N": "previous" }, LABORATORY, "the next, the previous match; without a search, the scenario's text"],
  [{ I: "inspector" }, LABORATORY, "open or close the inspector, in lecture mode and on a phone"],
  [{ "Ctrl Z": "undo" }, [...LABORATORY, "map"], "undo"],
  [{ "Ctrl Y": "redo", "Ctrl Shift Z": "redo" }, LABORATORY, "redo"],
  [{ L: "lecture" }, LECTURES, "lecture mode: large, and one thing at a time"],
  [{ B: "blank", ".": "blank" }, LECTURES, "black screen; any key brings the picture back"],
  [{ S: "share" }, EVERYWHERE, "share"],
  [{ D: "theme" }, EVERYWHERE, "dark or light theme"],
  [{ Esc: "escape" }, EVERYWHERE, "close, deselect"],
  [{ "?": "help" }, EVERYWHERE, "this sheet"],
];

/** Maps `KeyboardEvent.key` to the names in `KEYS`. */
const NAMES = { " ": "Space", ArrowLeft: "←", ArrowRight: "→", Escape: "Esc", "-": "−", _: "−", "=": "+" };

export const keysOf = (page) => KEYS.filter(([, pages]) => pages.includes(page));

/** Returns the command for a key press on `page`, if any. */
export function commandOf({ key, shiftKey, ctrlKey, metaKey, altKey }, page) {
  // Some keyboard layouts need AltGr (Ctrl+Alt) or Option to type a bracket.
  const isSign = /^[^\w\s]$/.test(key);
  if (altKey && !isSign) return undefined;
  const name = NAMES[key] ?? (/^[1-9]$/.test(key) ? "1 … 9" : key.length === 1 ? key.toUpperCase() : key);
  const control = (ctrlKey && !altKey) || metaKey ? "Ctrl " : "";
  const commands = Object.assign({}, ...keysOf(page).map(([keys]) => keys));
  return (shiftKey && commands[`${control}Shift ${name}`]) || commands[control + name];
}

/** Returns the first key bound to `command` on `page`. */
export const keyOf = (command, page) =>
  keysOf(page).flatMap(([keys]) => Object.entries(keys)).find(([, name]) => name === command)?.[0];
