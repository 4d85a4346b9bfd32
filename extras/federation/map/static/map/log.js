// The map's log panel, and the announcements of its decisions to screen readers.

import { $ } from "./dom.js";
import { entry } from "./panels.js";
import { state } from "./state.js";

/** @import { Entry } from "../../map" */

export const MAX_ENTRIES = 120;
/** Log entries are grouped into blocks, so that a new entry repaints only the first block. */
const BLOCK_ENTRIES = 8;
/** The minimum interval between ARIA announcements. */
const ANNOUNCE_MS = 2000;

/**
 * Log entries not yet rendered.
 *
 * @type {Entry[]}
 */
let backlog = [];
/** @type {string | null} */
let announcement = null;
let announcedAt = 0;

export function reset() {
  backlog = [];
  $("entries").replaceChildren();
}

/** @param {Entry[]} entries */
export function append(entries) {
  backlog = [...backlog, ...entries].slice(-MAX_ENTRIES);
  announcement = entries.findLast(({ kind }) => kind === "decision")?.text ?? announcement;
}

/**
 * Renders up to `count` entries of the backlog.
 *
 * @param {number} count
 */
export function draw(count) {
  const list = $("entries");
  for (const next of backlog.splice(0, count)) {
    // Without a block the count is `undefined`, and the comparison is false.
    const filled = /** @type {number} */ (list.firstElementChild?.childElementCount);
    if (!(filled < BLOCK_ENTRIES)) list.prepend(document.createElement("ol"));
    /** @type {Element} */ (list.firstElementChild).insertAdjacentHTML("afterbegin", String(entry(next)));
  }
  while (list.childElementCount > MAX_ENTRIES / BLOCK_ENTRIES + 1) /** @type {Element} */ (list.lastChild).remove();
  if (announcement && (performance.now() - announcedAt > ANNOUNCE_MS || !state.playing)) {
    $("aloud").textContent = announcement;
    announcedAt = performance.now();
    announcement = null;
  }
}
