// The map's user-facing text and panels. Each function renders state as markup.

import { SHAPES } from "./node.js";

/** @import { Agent, AgentFrame, AgentState, Entry, Frame, MigrationStep, NodeKind, NodeStatus } from "../../map" */
/** @import { PlacementScores, Power, Procedure, ProcedureOutcome, RecoveryStep, Role, State, Why } from "../../map" */

/** @typedef {Markup} SafeMarkup The result of `html`. */
/** @typedef {SafeMarkup | string | number | false | null | undefined | ContentList} Content A value in `html`. */
/** @typedef {Content[]} ContentList */
/** @typedef {[name: string, value: Content]} Fact */
/** @typedef {[facts: SafeMarkup, actions: SafeMarkup | "", reasons: SafeMarkup | ""]} InspectorParts */

class Markup extends String {}
/** @type {Record<string, string>} */
const ESCAPES = { "&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;" };

/**
 * @param {Content} value
 * @returns {Markup | string}
 */
function escaped(value) {
  if (Array.isArray(value)) return value.map(escaped).join("");
  if (value instanceof Markup) return value;
  return value === false || value == null ? "" : String(value).replace(/[&<>"]/g, (letter) => ESCAPES[letter]);
}

/**
 * Template tag that escapes values, since links are untrusted. `false` and `null` render as "".
 *
 * @param {TemplateStringsArray} parts
 * @param {Content[]} values
 */
export const html = (parts, ...values) => new Markup(String.raw({ raw: parts }, ...values.map(escaped)));

/** @param {number} ms */
export const seconds = (ms) => `${(ms / 1000).toFixed(3)} s`;
/**
 * An agent's hue. Warning-like hues are used last.
 *
 * @param {number} agent
 */
export const hue = (agent) => [1, 3, 4, 6, 5, 2][(agent - 1) % 6];
/** @param {string} text */
const sentence = (text) => (/^[a-z]\d/.test(text) ? text : text[0].toUpperCase() + text.slice(1));
/** @param {number} tenths */
const phi = (tenths) => `φ ${(tenths / 10).toFixed(1)}`;
/** @param {number[]} nodes */
const listNodes = (nodes) =>
  nodes
    .slice(0, 6)
    .map((node) => `n${node}`)
    .join(", ") + (nodes.length > 6 ? ` and ${nodes.length - 6} more` : "");

/**
 * Returns a node's label, which shows its most important state.
 *
 * @param {object} node
 * @param {NodeKind} node.kind
 * @param {NodeStatus} node.status
 * @param {Power} node.power
 * @param {number} node.level φ in tenths.
 * @param {boolean} node.leased
 * @param {[cluster: boolean, data: boolean]} node.leads
 */
export function nodeLabel({ kind, status, power, level, leased, leads: [cluster, data] }) {
  const fault = { on: "", off: "off", paused: "paused" }[power];
  const health = status !== "up" ? status : level >= 5 ? (level >= 80 ? "φ ≥ 8" : phi(level)) : "";
  if (fault || health) return [fault, health].filter(Boolean).join(" · ");
  if (!leased) return "no lease";
  return cluster && data ? "leads both" : cluster ? "leads cluster" : data ? "leads data" : kind;
}

/**
 * The label next to an agent replica's name.
 *
 * @param {Agent} agent
 * @param {Role | "pending"} role
 * @param {boolean} terse
 */
export function roleLabel({ count, writes }, role, terse) {
  const holder = writes === "waiting" ? "waits" : terse ? "runs" : String(count);
  return { holder, pending: "no host", standby: "standby", target: "arrives", leaving: "leaves" }[role];
}

/** @param {Entry} entry */
export const entry = ({ time, kind, text }) =>
  html`<li data-kind="${kind}"><time>${seconds(time)}</time><span>${sentence(text)}</span></li>`;

/** @param {Frame} frame */
export const invariants = ({ violation }) =>
  violation
    ? html`<span class="bad"><i>✕</i> <span>An invariant is </span>violated</span>`
    : html`<span class="ok"><i>✓</i> <span>All </span>invariants<span> hold</span></span>`;

/** @param {string} text */
export const notice = (text) =>
  html`<div class="notice"><span>${sentence(text)}</span><button data-do="dismiss">Close</button></div>`;

/**
 * Renders a link's note.
 *
 * @param {string} text
 */
export const note = (text) =>
  html`<div class="from-link" data-testid="shared-note"><span>${text}</span><button data-do="closeNote">Close</button></div>`;

// Progress bar below the picture

/**
 * Describes the work after each step.
 *
 * @type {Record<RecoveryStep | MigrationStep, (procedure: Procedure) => string>}
 */
const STEP_DESCRIPTIONS = {
  suspend: ({ from }) => `The leader waits until the lease of n${from} has expired.`,
  confirm: () => "No node fits, so the agent waits for one.",
  reassign: ({ to }) => `n${to} acquires the next epoch and loads the history.`,
  recover: ({ to }) => `n${to} is serving. The clients have not discovered it yet.`,
  quiesce: ({ from }) => `n${from} stops serving, and requests wait.`,
  serialize: () => "The data group compacts the history into a checkpoint.",
  transfer: ({ to }) => `n${to} loads the state.`,
  resume: ({ to }) => `n${to} acquires the next epoch and loads the rest.`,
  "re-route": ({ from, to }) => `n${from} forwards the waiting requests to n${to}.`,
  "clean up": ({ from }) => `n${from} deletes its copy.`,
};
/** @type {Record<ProcedureOutcome, (procedure: Procedure, first: number, last: number) => string>} */
const OUTCOMES = {
  done: ({ to }, first, last) => `n${to} took over at ${seconds(last)}. All steps took ${last - first} ms.`,
  aborted: ({ from }, _, last) => `The move was aborted at ${seconds(last)}, and n${from} resumed in a new epoch.`,
  refuted: ({ from }, _, last) => `n${from} refuted the suspicion at ${seconds(last)} and kept the agent.`,
  lost: ({ from }, _, last) => `n${from} was lost during the move, at ${seconds(last)}.`,
};

/**
 * Renders the selected agent's move or recovery, else the first in progress, else the last to end.
 *
 * @param {AgentState} state
 */
export function procedure({ frame, setup, selected }) {
  /** @param {Procedure} it */
  const rank = (it) => (selected === `a${it.agent}` ? 2e6 : 0) + (it.outcome ? it.changed : 1e6);
  const it = frame.procedures.reduce(
    (best, other) => (!best || rank(other) > rank(best) ? other : best),
    /** @type {Procedure | null} */ (null),
  );
  // Lessons show no hint.
  if (!it)
    return setup.questions.length > 0
      ? ""
      : html`<p class="hint">Select a node and pull its plug, or drag an agent to another node.</p>`;
  const times = it.steps.map(([, time]) => time).filter((time) => time !== null);
  const [first, last] = [Math.min(...times), Math.max(...times)];
  const current = it.steps.findLastIndex(([, time]) => time === last);
  const description = current < 0 ? "The move is committed to the log." : STEP_DESCRIPTIONS[it.steps[current][0]](it);
  const others = frame.procedures.filter((other) => other !== it && !other.outcome).length;
  /** @type {(step: Procedure["steps"][number], index: number) => Content} */
  const step = ([name, time], index) =>
    html`<li data-state="${time === null ? "ahead" : index === current && !it.outcome ? "current" : "reached"}">${name}</li>`;
  return html`<p><b class="hued" data-hue="${hue(it.agent)}">a${it.agent}</b>
      <b>${it.kind === "recovery" ? "recovery" : `${it.kind} move`} from n${it.from}${it.to && ` to n${it.to}`}</b>
      ${others > 0 && html`<span class="quiet">and ${others} more</span>`}</p>
    <ol>${it.steps.map(step)}</ol>
    <p class="doing">${it.outcome ? OUTCOMES[it.outcome](it, Math.min(first, it.changed), it.changed) : description}</p>`;
}

// Guide

const SUGGESTIONS = [
  "Select a node, and pull its plug.",
  "Drag an agent to another node.",
  "Select a zone, and partition it from the others.",
  "Select an agent to see why it runs where it does.",
];

export const WELCOME = html`<p>Each agent is a WebAssembly program that counts.
  When its machine fails, it resumes elsewhere with the same count.</p>
  <div class="tries"><h2>Try</h2><ol>${SUGGESTIONS.map((text) => html`<li>${text}</li>`)}</ol></div>
  <div class="actions"><button class="primary" data-do="nextLesson">Start the lessons</button></div>`;

/**
 * Renders the guide. `greeting` is the fallback text.
 *
 * @param {State} state
 * @param {Map<string, string>} rules
 * @param {Markup} greeting
 */
export function guide(state, rules, greeting) {
  const { setup, frame } = state;
  const failure =
    frame.violation &&
    html`<div class="why failure"><h2>Invariant violated</h2>
    <p>${sentence(frame.violation[0])}.</p><p class="cite">${frame.violation[1]}</p></div>`;
  const off =
    setup.without.length > 0 &&
    html`${setup.without.map((rule) => html`<p class="note"><b>${rule}</b> is disabled. The rule: ${rules.get(rule)}</p>`)}
    <div class="actions">${!frame.over && frame.time < frame.end && html`<button data-do="finish">Skip to the end</button>`}
    <button data-do="allRules">Run with all rules</button></div>`;
  /** @type {(text: string, at: number) => Content} */
  const expectation = (text, at) => {
    // Only a run with agents has expectations or questions.
    const met = String(/** @type {AgentFrame} */ (frame).met[at]);
    return html`<li class="${{ true: "ok", false: "bad" }[met]}"><i>${{ true: "✓", false: "✕" }[met] ?? "…"}</i> ${text}</li>`;
  };
  const expectations =
    setup.expectations.length > 0 &&
    html`<h2>Expectations</h2><ul id="expectations">${setup.expectations.map(expectation)}</ul>`;
  const welcome = !off && !expectations && !setup.about && greeting;
  if (setup.questions.length > 0) return html`${failure}${off}${question(/** @type {AgentState} */ (state))}`;
  return html`<h2 class="name">${setup.name || "A scenario"}</h2>${failure}${setup.about && html`<p>${setup.about}</p>`}${off}
    ${welcome}${expectations}`;
}

/**
 * The phase of the current lesson page: "asked", "running" or "answered".
 *
 * @param {AgentState} state
 */
export function phase({ setup: { questions }, frame, page, picks }) {
  if (frame.answers[page] !== null || frame.time >= questions[page].by) return "answered";
  return picks[page] === undefined ? "asked" : "running";
}

/**
 * Renders a lesson page with the laboratory's markup and wording (`web/src/lesson/view.rs`).
 *
 * @param {AgentState} state
 */
function question(state) {
  const {
    setup: { name, questions },
    frame,
    page,
    picks,
    altered,
    nextLesson,
  } = state;
  const [it, picked, answer, now] = [questions[page], picks[page], frame.answers[page], phase(state)];
  /** @param {number} index */
  const mark = (index) => now === "answered" && (index === answer ? "ok" : index === picked && "bad");
  /** @type {(label: string, index: number) => Content} */
  const choice = (label, index) => html`<button data-do="predict" data-with="${index}" class="${mark(index)}"
    aria-pressed="${String(index === picked)}" aria-disabled="${String(now !== "asked")}">${label}</button>`;
  const why = altered
    ? "This run differs from the lesson's. See the log for what happened."
    : answer !== null && it.why;
  const verdict = html`<p class="verdict" id="answer"><b>${/** @type {string[]} */ (it.verdicts.at(answer ?? -1)).at(picked ?? -1)}</b> ${why}
    ${it.source && html`<cite>${it.source}</cite>`}</p>`;
  const next = page + 1 < questions.length ? "Next" : nextLesson ? "Next lesson" : "Free play";
  const forward = { asked: "Just watch", running: "Skip ahead", answered: next }[now];
  return html`<div class="page" data-phase="${now}"><div class="place"><p>${page + 1} of ${questions.length}</p></div><h1>${name}</h1>
    <p class="idea">${it.text}</p><p class="ask">${it.ask}</p>
    <div class="choices" role="group" aria-label="${it.ask}">${it.choices.map(choice)}</div>${now === "answered" && verdict}
    <div class="ways">${(page > 0 || now !== "asked") && html`<button data-do="back">${now === "asked" ? "Back" : "Again"}</button>`}
      <button class="${now === "answered" && "primary"}" data-do="forward">${forward}</button></div></div>`;
}

// Inspector. The facts change every frame, so the controls are rendered separately.

/** @param {Fact[]} rows */
export const values = (rows) =>
  html`<dl class="values">${rows.map(([name, value]) => html`<dt>${name}</dt><dd>${value}</dd>`)}</dl>`;
/** @type {(label: string, step: string, danger?: boolean) => Markup} */
export const button = (label, step, danger) =>
  html`<button data-step="${step}" class="${danger && "danger"}">${label}</button>`;

/**
 * Returns the selection's markup.
 *
 * @param {AgentState} state
 * @returns {InspectorParts}
 */
export function inspector(state) {
  const [kind, id] = [state.selected?.[0], Number(state.selected?.slice(1))];
  const agent = kind === "a" && state.frame.agents.find((it) => it.id === id);
  if (agent) return inspectAgent(state, agent);
  if (kind === "n" && state.frame.nodes[id - 1]) return inspectNode(state, id);
  const zones = { z: [id], r: state.setup.regions[id - 1] }[/** @type {string} */ (kind)];
  if (zones) return inspectArea(state, zones);
  return [LEGEND, "", ""];
}

const LEGEND = legend();

function legend() {
  /** @param {NodeKind} kind */
  const shape = (kind, more = html``) =>
    html`<svg viewBox="-50 -50 100 100" aria-hidden="true"><path d="${SHAPES[kind]}"/>${more}</svg>`;
  /** @param {Role} role */
  const chip = (role) => html`<span class="agent" data-role="${role}" data-hue="1"><b>a1</b></span>`;
  const rows = [
    [shape("voter"), "A voter stores the cluster log and the data log. A crown marks the cluster leader."],
    [shape("observer"), "An observer has no vote and hosts agents."],
    [shape("edge"), "An edge node hosts agents near the clients."],
    [
      shape("observer", html`<path class="gauge" pathLength="8" stroke-dasharray="5 8" d="${SHAPES.observer}"/>`),
      "φ fills while a node is silent. Lines show who probes whom.",
    ],
    [chip("holder"), "An agent, with its count."],
    [chip("standby"), "A standby, ready to take over."],
  ];
  return html`<h2>Nothing is selected</h2><ul id="key">${rows.map(([glyph, label]) => html`<li>${glyph}<span>${label}</span></li>`)}</ul>`;
}

/**
 * @param {AgentState} state
 * @param {number} id
 * @returns {InspectorParts}
 */
function inspectNode({ frame, layout }, id) {
  const [{ status, power, phi: level, lease }, { kind, zone, room }] = [frame.nodes[id - 1], layout.sites[id - 1]];
  const copies = frame.agents
    .filter((agent) => agent.copies.some(([node]) => node === id))
    .map((agent) => `a${agent.id}`);
  const facts = values([
    ["machine", { on: "running", paused: "paused", off: "powered off" }[power]],
    ["committed status", status],
    ["φ", level ? `${(level[1] / 10).toFixed(1)} at n${level[0]}` : "not monitored"],
    ["lease", lease > 0 ? `${(lease / 1000).toFixed(1)} s left` : "none"],
    ["copies", room ? `${copies.join(" ") || "none"}; capacity ${room}` : "hosts no agents"],
  ]);
  const actions = [
    power === "off" ? button("Restore power", `restart = "n${id}"`) : button("Pull the plug", `crash = "n${id}"`, true),
    power !== "off" && [1, 5].map((length) => button(`Pause ${length} s`, `pause = "n${id}"\nfor = "${length}s"`)),
    !["quarantined", "left"].includes(status) && button("Quarantine", `quarantine = "n${id}"`),
    status === "up" && kind !== "voter" && button("Remove", `leave = "n${id}"`),
    status === "up" && kind !== "voter" && button("Promote to voter", `promote = "n${id}"`),
    kind === "voter" && [button("Demote", `demote = "n${id}"`), button("Wipe its disk", `lose-disk = "n${id}"`, true)],
  ];
  return [
    html`<h2 class="name">n${id} <small>${kind} in z${zone}</small></h2>${facts}`,
    html`<div class="actions">${actions}</div>`,
    "",
  ];
}

/**
 * @param {AgentState} state
 * @param {number[]} zones
 * @returns {InspectorParts}
 */
function inspectArea({ frame, layout, selected }, zones) {
  const nodes = frame.nodes.filter((_, at) => zones.includes(layout.sites[at].zone));
  const voters = layout.sites.filter(({ kind }) => kind === "voter");
  const [off, cut] = [
    nodes.filter(({ power }) => power === "off").length,
    layout.cuts.some((it) => zones.every((zone) => it.includes(zone))),
  ];
  const word = /** @type {string} */ (selected)[0] === "z" ? "zone" : "region";
  const facts = values([
    ["powered on", `${nodes.length - off} of ${nodes.length} nodes`],
    ["voters", `${voters.filter(({ zone }) => zones.includes(zone)).length} of the cluster's ${voters.length}`],
    ["network", cut ? "partitioned" : "connected"],
  ]);
  const actions = [
    cut ? button("Heal", "heal = true") : button("Partition", `cut = "${selected}"`, true),
    off < nodes.length && button(`Fail the ${word}`, `crash = "${selected}"`, true),
    off > 0 && button("Restore power", `restart = "${selected}"`),
    word === "zone" && button("Start an agent here", `start = { zone = "${selected}" }`),
  ];
  return [
    html`<h2 class="name">${selected} <small>${word}</small></h2>${facts}`,
    html`<div class="actions">${actions}</div>`,
    "",
  ];
}

/**
 * @param {AgentState} state
 * @param {Agent} agent
 * @returns {InspectorParts}
 */
function inspectAgent({ why, layout }, agent) {
  const holder = agent.copies.find(([, role]) => role === "holder")?.[0];
  const facts = values([
    ["count", agent.count],
    ["epoch", agent.epoch],
    ["writes", agent.writes ?? "no client"],
    ["reads", agent.reads ?? "no client"],
  ]);
  const targets = layout.sites.map(
    ({ room }, at) => room > 0 && html`<option value="n${at + 1}">to n${at + 1}</option>`,
  );
  const actions = html`<div class="actions">
    <span class="pick"><select id="target" name="target-a${agent.id}" aria-label="Target node"><option value="">to any</option>${targets}</select></span>
    <span class="pick"><select id="mode" aria-label="Migration mode"><option>live</option><option>stop-start</option></select></span>
    <button data-do="move" data-with="a${agent.id}">Move</button>${button("End", `end = "a${agent.id}"`, true)}</div>`;
  const title = html`<h2 class="name"><span class="hued" data-hue="${hue(agent.id)}">a${agent.id}</span> <small>${holder ? `agent on n${holder}` : "agent without a host"}</small></h2>`;
  return [html`${title}${facts}`, actions, why.agent === agent.id ? reasons(why, holder) : ""];
}

/**
 * @param {Why} why
 * @param {number | undefined} holder
 */
function reasons(why, holder) {
  if (!why.here) return "";
  const moved =
    why.moved.length > 0 &&
    html`<div class="why" id="why-moved"><h2>Why did it move?</h2><ol class="entries">${why.moved.map(entry)}</ol></div>`;
  return html`<div class="why" id="why-here"><h2>${holder ? "Why is it here?" : "Why does it have no host?"}</h2>
    <p>${sentence(why.here.text)}.</p><p class="cite"><time>at ${seconds(why.here.time)}</time></p>${why.judgement && judgement(why.judgement)}</div>${moved}`;
}

/** @param {PlacementScores} placement */
function judgement({ scores, others, filtered }) {
  /** @param {PlacementScores["scores"][number]} score */
  const row = ([
    node,
    [data, zone, affinity, load, copies],
  ]) => html`<tr><th scope="row">n${node}${copies > 0 && "*"}</th>
    ${[data, zone, affinity, load, data + zone + affinity + load].map((points) => html`<td>${points || "·"}</td>`)}</tr>`;
  const heads = ["node", "data", "zone", "affinity", "load", "sum"].map((name) => html`<th scope="col">${name}</th>`);
  return html`${scores.length > 0 && html`<table class="scores"><caption>The scores when n${scores[0][0]} got its copy</caption><thead><tr>${heads}</tr></thead><tbody>${scores.map(row)}</tbody></table>`}
    ${scores.some(([, points]) => points[4] > 0) && html`<p class="quiet">* Its zone has a copy already, which outweighs any sum.</p>`}
    ${others > 0 && html`<p class="quiet">${others === 1 ? "One more node fits but scores no higher" : `${others} more nodes fit but score no higher`}. The lowest node ID breaks a tie.</p>`}
    ${filtered.map(([reason, nodes]) => html`<p class="quiet">${sentence(reason.replace(/^(is|has) /, ""))}: ${listNodes(nodes)}</p>`)}`;
}
