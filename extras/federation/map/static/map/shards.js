// The map's shard view. Each Raft group has a lane that spans all slots from left to right. Each function renders
// state as markup. A range is `[start, end]`, with `end` exclusive.

import { button, html, hue, values } from "./panels.js";

/** @import { Group, MoveStage, RangeStatus, ShardFrame, ShardMove, ShardState, SlotRange } from "../../map" */
/** @import { Content, Fact, InspectorParts } from "./panels.js" */

const SLOTS = 65536;
/** How long a key is highlighted after a write. */
const FRESH_MS = 120;
/** @type {Record<MoveStage, (move: ShardMove) => string>} */
const STAGES = {
  expect: ({ to }) => `g${to} is notified first, so that nothing is frozen if the target has no quorum.`,
  freeze: ({ from }) => `g${from} stops serving the range, and requests wait.`,
  export: ({ from }) => `g${from} exports a chunk of keys and sessions.`,
  install: ({ to }) => `g${to} installs the chunk. After the last one, it serves the range.`,
  record: ({ to }) => `The map records the result from g${to}.`,
  release: ({ from }) => `g${from} drops the range, or serves it again if the move was rejected.`,
  finish: () => "Both groups become free for another move.",
};

/** @param {string} name */
const isShard = (name) => /^g\d/.test(name);
/** @param {string} name */
const hueOf = (name) => (isShard(name) ? hue(Number(name.slice(1))) : 0);
/** @param {SlotRange} range */
const slots = ([start, end]) => `slots ${start} to ${end - 1}`;
/** @param {SlotRange} range */
const position = ([start, end]) => `left:${(start / SLOTS) * 100}%;width:${((end - start) / SLOTS) * 100}%`;

/**
 * Renders the range and node buttons, separately from the lanes so they are rarely replaced.
 *
 * @param {ShardState} state
 */
export function head({ frame, selected }) {
  /** @param {string} name */
  const pick = (name) => html`data-pick="${name}" aria-pressed="${String(selected === name)}"`;
  /** @param {ShardFrame["ranges"][number]} assignment */
  const range = ([bounds, group]) =>
    html`<button ${pick(`s${bounds[0]}`)} data-hue="${hueOf(group)}" style="${position(bounds)}" aria-label="${group} in the map: ${slots(bounds)}">${group}</button>`;
  /** @type {(up: boolean, at: number) => Content} */
  const node = (up, at) =>
    html`<button ${pick(`n${at + 1}`)} data-up="${String(up)}" aria-label="n${at + 1}${!up && ", powered off"}">n${at + 1}</button>`;
  return html`<b>the map</b><div class="slots">${frame.ranges.map(range)}</div>${frame.up.map(node)}`;
}

/** @typedef {[revision: number, time: number]} Write */

/**
 * Maps group name + key to the key's latest write.
 *
 * @type {Map<string, Write>}
 */
const written = new Map();
let drawnAt = -Infinity;

/**
 * Renders one lane per group, from that group's own log.
 *
 * @param {ShardState} state
 */
export function lanes({ frame }) {
  // After a seek, it is unknown which writes are recent.
  const now = frame.time >= drawnAt && frame.time - drawnAt < FRESH_MS ? frame.time : -Infinity;
  if (now < 0) written.clear();
  drawnAt = frame.time;
  /** @param {Group} group */
  const lane = ({ name, voters, leader, parts, keys }) => {
    /** @param {Group["parts"][number]} part */
    const part = ([bounds, word]) =>
      html`<div data-part="${word}" style="${position(bounds)}">${word !== "served" && html`<em>${word}</em>`}</div>`;
    /** @param {Group["keys"][number]} entry */
    const key = ([key, slot, revision]) => {
      if (written.get(name + key)?.[0] !== revision) written.set(name + key, [revision, now]);
      const [, since] = /** @type {Write} */ (written.get(name + key));
      return html`<span style="--slot:${slot / SLOTS};--row:${Number(key.slice(1)) % 3}" data-fresh="${String(frame.time - since < FRESH_MS)}">${key}</span>`;
    };
    /** @type {(up: boolean, at: number) => Content} */
    const replica = (up, at) => {
      const role = !voters.includes(at + 1) ? "no replica" : !up ? "off" : leader === at + 1 ? "leads" : "follows";
      return html`<i data-replica="${role}" role="img" aria-label="n${at + 1}: ${role}"></i>`;
    };
    return html`<div class="lane" data-hue="${hueOf(name)}"><b>${name}</b><div class="slots">${parts.map(part)}${keys.map(key)}</div>${frame.up.map(replica)}</div>`;
  };
  return html`${frame.groups.map(lane)}`;
}

/** @param {ShardState} state */
export function procedure({ frame: { moving, clients, up } }) {
  const waiting = clients[1] > 0 && html` <span class="warn">Waiting clients: ${clients[1]} of ${clients[0]}.</span>`;
  if (!moving) return html`<p class="hint">Select a range of the map, and split or move it.${waiting}</p>`;
  const { range, from, to, driver, stage, outcome } = moving;
  const names = Object.keys(STAGES);
  /** @type {(name: string, index: number) => Content} */
  const step = (name, index) =>
    html`<li data-state="${outcome || index < names.indexOf(stage) ? "reached" : name === stage ? "current" : "ahead"}">${name}</li>`;
  const progress = up[driver - 1] ? STAGES[stage](moving) : "The global group's next leader continues the move.";
  // An `outcome` of `null` matches no key.
  const description =
    { done: `g${to} serves them.`, rejected: `g${to} rejected them, and g${from} serves them again.` }[
      /** @type {"done" | "rejected"} */ (outcome)
    ] ?? progress;
  return html`<p><b>${slots(range)} from g${from} to g${to}</b> ${!outcome && html`<span class="quiet">n${driver} ${up[driver - 1] ? "coordinates" : "is off"}</span>`}</p>
    <ol>${names.map(step)}</ol><p class="doing">${description}${waiting}</p>`;
}

export const WELCOME = html`<p>A key's hash is its slot, and the map assigns each range of slots to a Raft group. The map is only a hint:
  each group's own log says what it serves.</p><div class="tries"><h2>Try</h2><ol><li>Select a range of the map, and split it.</li>
  <li>Move one part to another group.</li><li>During a move, pull the plug of the node that coordinates it.</li></ol></div>`;

/**
 * Returns the selection's markup. Shards have no placement reasons.
 *
 * @param {ShardState} state
 * @returns {InspectorParts}
 */
export function inspector({ frame, selected }) {
  const [kind, id] = [selected?.[0], Number(selected?.slice(1))];
  const [bounds, owner] = (kind === "s" && frame.ranges.find(([[start]]) => start === id)) || [];
  /** @param {(group: Group) => boolean} predicate */
  const names = (predicate) => frame.groups.filter(predicate).map(({ name }) => name);
  /** @type {(title: Content, word: string, facts: Fact[], actions: Content) => InspectorParts} */
  const panel = (title, word, facts, actions) => [
    html`<h2 class="name">${title} <small>${word}</small></h2>${values(facts)}`,
    html`<div class="actions">${actions}</div>`,
    "",
  ];
  if (bounds) {
    /** @param {Group} group */
    const serves = ({ name, parts }) =>
      isShard(name) &&
      parts.some(([[start, end], word]) => word === "served" && start <= bounds[0] && bounds[1] <= end);
    /** @param {string} to */
    const move = (to) => button(`Move to ${to}`, `move = ${id}\nto = "${to}"`);
    const actions = [
      bounds[1] - id > 1 && button("Split in half", `split = ${(id + bounds[1]) >> 1}`),
      names(({ name }) => isShard(name) && name !== owner).map(move),
    ];
    return panel(
      `${id} to ${bounds[1] - 1}`,
      "slots",
      [
        ["assigned to", owner],
        ["served by", names(serves).join(" ") || "no group"],
      ],
      actions,
    );
  }
  if (kind === "n" && id <= frame.up.length) {
    /** @type {Fact[]} */
    const facts = [
      ["machine", frame.up[id - 1] ? "running" : "powered off"],
      ["leads", names(({ leader }) => leader === id).join(" ") || "no group"],
    ];
    /** @type {(label: string, step: string) => Content} */
    const fault = (label, step) =>
      [3, 10].map((length) => button(`${label} ${length} s`, `${step} = "n${id}"\nfor = "${length}s"`, true));
    return panel(selected, "node", facts, [fault("Pull the plug for", "crash"), fault("Partition it for", "cut")]);
  }
  /** @param {RangeStatus} word */
  const part = (word) => html`<div class="slots" data-hue="1"><div data-part="${word}"></div></div>`;
  const rows = [
    [part("served"), "A group serves these slots. A key lights up at each write."],
    [part("frozen"), "It has frozen them for a move."],
    [part("arriving"), "It is receiving them, chunk by chunk."],
    [html`<i data-replica="leads" data-hue="1"></i>`, "A replica. The filled one leads its group."],
    [html`<span></span>`, "The global group holds the map and the global keys. Only n3 holds the keys of local-n3."],
  ];
  return [
    html`<h2>Nothing is selected</h2><ul id="key">${rows.map(([glyph, label]) => html`<li>${glyph}<span>${label}</span></li>`)}</ul>`,
    "",
    "",
  ];
}
