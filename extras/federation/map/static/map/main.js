// Controller for map.html: playback and input. The engine runs in worker.js.

import { copyUrl, onCommands } from "../shell/shell.js";
import { $, dropdown, focusWithin, input, write } from "./dom.js";
import { dragAgent } from "./drag.js";
import { request } from "./engine.js";
import { readLink, readNote, writeLink, writeNote } from "./link.js";
import * as log from "./log.js";
import * as panels from "./panels.js";
import { Picture } from "./picture.js";
import * as shards from "./shards.js";
import { barrier, isLesson, isRunning, passQuestion, state } from "./state.js";
import * as timeline from "./timeline.js";

/** @import { AgentFrame, AgentState, CallArguments, CallName, CallResult, Catalogue, Entry, Frame } from "../../map" */
/** @import { Lesson, Setup, ShardState, State, UndoEntry, Why } from "../../map" */
/** @import { InspectorParts, SafeMarkup } from "./panels.js" */
/** @typedef {{ at?: number, playing?: boolean, keep?: boolean, errorPrefix?: string }} LoadOptions */
/** @typedef {Record<string, string>} Choices The value of each dropdown, by its id. */
/** @typedef {(argument: string | undefined, choices: Choices) => unknown} Command */
/**
 * The exports that panels.js and shards.js have in common. Each module accepts only the state of its own kind of run.
 *
 * @typedef {{
 *   WELCOME: SafeMarkup,
 *   procedure(state: State): SafeMarkup | string,
 *   inspector(state: State): InspectorParts,
 * }} View
 */

const SIZES = [6, 12, 24, 48, 100, 200];
/** The playback speed during the fast steps of a move or recovery. */
const SLOW_MOTION = 1 / 32;
/** The engine's real-time budget per call. A frame counts at most twice this much elapsed time. */
const SLICE_MS = 28;
const MAX_LAG_MS = 1000;
/** The search for the next mark advances by this step and gives up after `MARK_SEARCH_MS`. */
const STRIDE_MS = 100;
const MARK_SEARCH_MS = 10_000;
/** Text layout is slow, so at most this many log entries are added per turn. */
const TURN_ENTRIES = 2;
/** @type {Record<string, [dx: number, dy: number]>} */
const ARROWS = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] };

/** @param {string} lesson */
const titleOf = (lesson) => /** @type {RegExpExecArray} */ (/^name = "(.*)"/.exec(lesson))[1];
const { html } = panels;
const picture = new Picture($("picture"));
/**
 * The text of each scenario, by name.
 *
 * @type {Map<string, string>}
 */
let scenarios;
/**
 * The description of each rule, by name.
 *
 * @type {Map<string, string>}
 */
let rules;
/**
 * The rule names for agents and for shards.
 *
 * @type {string[][]}
 */
let ruleNames;
/**
 * The size limit of a scenario.
 *
 * @type {number}
 */
let maxBytes;
/**
 * The panel module for this run: shards or agents.
 *
 * @type {() => View}
 */
const view = () => (state.setup.shards ? shards : panels);

// The engine

let queue = Promise.resolve();

/**
 * Queues a task. Only queued tasks may call the engine, so none sees a partially updated run.
 *
 * @param {() => unknown} task
 */
function enqueue(task) {
  queue = queue
    .then(task)
    .catch((/** @type {Error} */ error) => notify(error.message))
    .then(redraw);
}

/**
 * Calls the engine, passes the result to `onResult`, then updates `state`.
 *
 * @template {CallName} Name
 * @param {Name} name
 * @param {CallArguments<Name>} values
 * @param {(result: CallResult<Name>) => void} onResult
 */
async function call(name, values = /** @type {never} */ ([]), onResult = (_result) => {}) {
  const agent = state.selected?.[0] === "a" ? Number(state.selected.slice(1)) : 0;
  const { error, result, frame, why } = await request([name, agent, ...values]);
  if (error) throw new Error(error);
  onResult(/** @type {CallResult<Name>} */ (result));
  if (frame) applyFrame(JSON.parse(frame), { agent, ...JSON.parse(why) });
  return /** @type {CallResult<Name>} */ (result);
}

/**
 * @param {Frame} frame
 * @param {Why} why
 */
function applyFrame(frame, why) {
  const before = state.frame;
  Object.assign(state, { frame, why, layout: frame.layout ?? state.layout });
  const answered =
    before?.answers?.[state.page] === null && /** @type {AgentFrame} */ (frame).answers[state.page] !== null;
  if (answered && state.seekTarget === null) state.playing = false;
  hasOutcome ||= answered || (frame.violation && !before?.violation);
  appendLog(frame.log);
}

// Runs

/** Whether the seed field has text that the user has not submitted. */
let isEditingSeed = false;

/**
 * Loads a scenario. If it is invalid, keeps the old run and throws an error prefixed with `errorPrefix`.
 *
 * @param {string} text
 * @param {LoadOptions} options
 */
async function load(text, { at = 0, playing = false, keep = false, errorPrefix = "" } = {}) {
  /** @param {string} json */
  const onSetup = (json) => {
    /** @type {Setup} */
    const setup = JSON.parse(json);
    const seekTarget = Math.max(at, setup.start);
    const picks = setup.questions
      .filter((it) => it.at < seekTarget)
      .map((_, index) => (keep ? state.picks[index] : null) ?? -1);
    if (setup.shards !== state.setup?.shards) showView(setup.shards);
    Object.assign(state, { text, setup, seekTarget, playing, picks, frame: null, page: Math.max(0, picks.length - 1) });
    if (!keep) Object.assign(state, { selected: null, undo: [] });
    log.reset();
    timeline.reset();
    state.stopsAtMark = false;
    if (!keep) showNote("");
    if (!isEditingSeed) input("seed").value = setup.seed;
    if (!keep) $("settings").toggleAttribute("open", setup.questions.length === 0);
    const [name, original] = [...scenarios].find(([, it]) => titleOf(it) === setup.name) ?? [
      setup.shards ? "shards" : "",
      text,
    ];
    dropdown("scenario").value = name;
    const lessons = [...scenarios.keys()].filter((it) => it !== "shards");
    state.nextLesson = scenarios.get(lessons[lessons.indexOf(name) + 1]);
    state.altered = text !== original || state.undo.length > 0;
    notify(null);
  };
  await call("load", [text], onSetup).catch((error) => Promise.reject(new Error(errorPrefix + error.message)));
}

/**
 * Starts a run that the user chose. Autoplays unless it has questions.
 *
 * @param {string} text
 * @param {LoadOptions} [options]
 */
async function begin(text, options) {
  await load(text, options);
  state.playing = state.setup.questions.length === 0;
  showTab("guide");
  $("guide").scrollTop = 0;
  await updateUrl();
}

const sandbox = (size = 12) => call("sandbox", [size]);

/**
 * Restarts the scenario with `key` set to `value`, or removed if `null`.
 *
 * @param {string} key
 * @param {string | number | null} value
 */
function change(key, value) {
  const spellings = key === "rule-off" ? "(rule-off|without)" : key;
  const rest = state.text.replace(new RegExp(`^${spellings} *=.*\\n?`, "m"), "");
  return begin(value === null ? rest : `${key} = ${value}\n${rest}`);
}

/** @param {string} step */
async function act(step) {
  const { over, time, leaders } = state.frame;
  if (over) return notify("this run is over: undo an action, or go back in time");
  if (state.seekTarget !== null) return notify("the map is still computing: wait, or press Pause");
  await call("act", [step], (text) => {
    const isDropped = /^(move|quarantine|end|leave|promote|demote)/.test(step) && leaders?.[0] === null;
    notify(isDropped ? "the cluster has no leader, so this command has no effect" : null);
    state.undo.push({ text: state.text, at: time });
    Object.assign(state, { text, altered: true });
  });
  state.clock = state.frame.time;
  await updateUrl();
}

/** @type {(agent: string, to: string, mode: string) => Promise<void>} */
const move = (agent, to, mode) => act(`move = { agent = "${agent}", ${to ? `to = "${to}", ` : ""}mode = "${mode}" }`);

/** @param {number} at */
async function seek(at) {
  if (at < state.frame.time) await load(state.text, { at, playing: state.playing, keep: true });
  else Object.assign(state, { seekTarget: at, stopsAtMark: false });
}

/** Saves the run in the URL. */
async function updateUrl() {
  const lesson = [...scenarios].find(([, it]) => it === state.text)?.[0];
  history.replaceState(
    null,
    "",
    (lesson ? `#lesson=${lesson}` : await writeLink(state.text, state.seekTarget ?? state.frame.time)) +
      writeNote(state.note),
  );
}

/** @param {string} fragment */
async function openLink(fragment) {
  let problem = null;
  if (fragment.length > 1) {
    try {
      const { text, at } = await readLink(fragment, scenarios, maxBytes);
      await load(text, { at });
      showNote(readNote(fragment));
      return showTab("guide");
    } catch (error) {
      problem = `this link cannot be opened: ${/** @type {Error} */ (error).message}`;
    }
  }
  if (!state.frame) await load(await sandbox(), { playing: !matchMedia("(prefers-reduced-motion: reduce)").matches });
  notify(problem);
}

// Frames

let requested = false;
let advancing = false;
let lastFrame = 0;
let turn = 0;
/** @type {Setup | null} */
let drawnSetup = null;
/**
 * Whether a question was answered or an invariant violated since the last frame.
 *
 * @type {boolean | null}
 */
let hasOutcome = false;

/** @param {string | null} text */
function notify(text) {
  write($("notice"), text ? panels.notice(text) : "");
}

/** @param {string} note */
function showNote(note) {
  state.note = note;
  /** @type {Element} */ (document.querySelector("shell-header")).setAttribute("note", note);
  write($("note"), note ? panels.note(note) : "");
}

function redraw() {
  if (!requested) requestAnimationFrame(onFrame);
  requested = true;
}

/** @param {number} now */
function onFrame(now) {
  const slow = /** @type {HTMLInputElement} */ ($("slow").querySelector("input")).checked && state.frame?.hurried;
  const speed = Math.min(timeline.SPEEDS[state.speed][1], slow ? SLOW_MOTION : Infinity);
  if (state.playing && state.seekTarget === null) {
    const clock = state.clock + Math.min(now - lastFrame, 2 * SLICE_MS) * speed;
    state.clock = Math.min(clock, barrier(), state.frame.time + MAX_LAG_MS);
  }
  [requested, lastFrame] = [false, now];
  draw(slow && state.playing);
  if (!state.playing && state.seekTarget === null) {
    state.stopsAtMark = false;
    return;
  }
  if (!advancing && TURNS[turn] === drawPicture) {
    advancing = true;
    // Start the engine after this frame is painted, so the two do not compete for the CPU.
    setTimeout(enqueue, 0, advance);
  }
  redraw();
}

/** Simulates one time slice, towards the seek target or else the playback position. */
async function advance() {
  const seeks = state.seekTarget !== null;
  const end = seeks ? Math.min(/** @type {number} */ (state.seekTarget), barrier()) : state.clock;
  try {
    if (state.stopsAtMark && (seeks || state.playing))
      await call("step", [Math.min(end, state.frame.time + (seeks ? STRIDE_MS : MAX_LAG_MS))]);
    else if (seeks || state.playing) await call("runUntil", [end, SLICE_MS]);
  } catch (error) {
    Object.assign(state, { playing: false, seekTarget: null });
    throw error;
  } finally {
    advancing = false;
  }
  const { time, over } = state.frame;
  if (seeks) Object.assign(state, { clock: time, seekTarget: over || time >= end ? null : state.seekTarget });
  else if (over || time >= barrier()) state.playing = false;
}

/** Simulates until the cluster has started, so that an early key press steps from there. */
async function started() {
  while (state.seekTarget !== null && state.seekTarget <= state.setup.start) await advance();
}

function drawPicture() {
  const { frame, layout, setup } = state;
  if (setup.shards)
    return [
      write($("ranges"), shards.head(/** @type {ShardState} */ (state))),
      write($("lanes"), shards.lanes(/** @type {ShardState} */ (state))),
    ];
  const isOther = layout.sites.length !== picture.layout?.sites.length || setup !== drawnSetup;
  if (layout !== picture.layout) picture.layOut(layout, setup.regions);
  picture.draw(/** @type {AgentFrame} */ (frame), state.selected, state.playing);
  if (!isOther) return;
  const sizes = [...new Set([...SIZES, layout.sites.length])].sort((a, b) => a - b);
  write(dropdown("size"), html`${sizes.map((size) => html`<option>${size}</option>`)}`);
  [dropdown("size").value, dropdown("topology").value, drawnSetup] = [
    String(layout.sites.length),
    layout.topology,
    setup,
  ];
}

const drawProcedure = () => write($("procedure"), view().procedure(state));

function drawPanels() {
  write($("invariants"), panels.invariants(state.frame));
  write($("lesson"), panels.guide(state, rules, view().WELCOME));
  for (const [index, part] of view().inspector(state).entries()) write($(["facts", "actions", "reasons"][index]), part);
  if (dropdown("mode") && dropdown("mode").value !== state.mode) dropdown("mode").value = state.mode;
}

/** While a large cluster plays, each frame draws one of these, round-robin. */
const TURNS = [drawPicture, log.draw, drawPicture, drawProcedure, drawPicture, log.draw, drawPicture, drawPanels];

/** @param {boolean} [slow] */
function draw(slow) {
  const takesTurns =
    state.playing &&
    state.seekTarget === null &&
    !state.setup.shards &&
    picture.plan?.spacious === false &&
    !hasOutcome;
  if (takesTurns) TURNS[turn](TURN_ENTRIES);
  else for (const drawPart of new Set(TURNS)) drawPart(log.MAX_ENTRIES);
  turn = takesTurns ? (turn + 1) % TURNS.length : 0;
  if (hasOutcome) {
    hasOutcome = false;
    showTab("guide");
    ($("lesson").querySelector(".failure, .primary") ?? $("lesson")).scrollIntoView({ block: "nearest" });
    if (/** @type {Element} */ (document.activeElement).matches(".choices button"))
      focusWithin($("lesson"), ".primary");
  }
  drawTransport(state.frame, slow);
}

/** @param {Entry[]} entries */
function appendLog(entries) {
  log.append(entries);
  if (timeline.append(entries) && state.stopsAtMark)
    Object.assign(state, { stopsAtMark: false, playing: false, seekTarget: null });
  const rejection = entries.findLast(({ kind }) => kind === "rejection");
  if (rejection && state.seekTarget === null) notify(rejection.text);
}

/**
 * @param {Frame} frame
 * @param {boolean} [slow]
 */
function drawTransport({ over }, slow) {
  timeline.draw(state, isRunning());
  const pace =
    state.seekTarget !== null
      ? "computing"
      : over
        ? "ended"
        : slow
          ? "slow motion"
          : state.playing
            ? "playing"
            : "paused";
  if ($("map").dataset.pace !== pace) $("map").dataset.pace = $("pace").textContent = pace;
  $("undo").toggleAttribute("disabled", state.undo.length === 0);
}

// Input

/** @param {boolean} hasShards */
function showView(hasShards) {
  $("map").dataset.view = hasShards ? "shards" : "agents";
  /** @param {string} name */
  const option = (name) => html`<option ${name === "fence-records" && "selected"}>${name}</option>`;
  write(dropdown("rule"), html`${ruleNames[Number(hasShards)].map(option)}`);
  FIELDS.rule(dropdown("rule"));
}

/** @param {string} tab */
function showTab(tab) {
  $("map").dataset.tab = tab;
  for (const button of $("tabs").querySelectorAll("button"))
    button.setAttribute("aria-pressed", String(button.dataset.tab === tab));
}

/** @param {string | null} name */
function select(name) {
  state.selected = name;
  if (name) showTab("inspector");
  // Make a no-op call to fetch the agent's placement reasons.
  if (name?.[0] === "a") enqueue(() => call("runUntil", [0, 0]));
}

/** Pauses at an earlier time, or at the start. */
function goBack(at = 0) {
  state.playing = false;
  return seek(Math.max(at, state.setup.start));
}

/** @param {number} speed */
const setSpeed = (speed) => (state.speed = Math.max(0, Math.min(speed, timeline.SPEEDS.length - 1)));

/** Command handlers, keyed by shell command name or by a button's `id` or `data-do`. */
const COMMANDS = {
  play() {
    const wasRunning = isRunning();
    if (!wasRunning) passQuestion();
    // Pausing also cancels a seek, except for cluster startup.
    if (state.seekTarget !== null && wasRunning)
      state.seekTarget = state.frame.time < state.setup.start ? state.setup.start : null;
    Object.assign(state, { clock: state.frame.time, playing: !wasRunning, stopsAtMark: false });
  },
  "step-back": () => goBack(timeline.eventBefore(state.frame.time)),
  "previous-mark": () => goBack(timeline.markBefore(state.frame.time)),
  "lead-back": () => COMMANDS[isLesson() ? "back" : "previous-mark"](),
  start: () => goBack(),
  end: () => COMMANDS.finish(),
  async "next-mark"() {
    await started();
    if (state.seekTarget !== null) return;
    passQuestion();
    Object.assign(state, { playing: false, stopsAtMark: true, seekTarget: state.frame.time + MARK_SEARCH_MS });
  },
  async "lead-on"() {
    await started();
    if (isLesson()) return COMMANDS.forward();
    if (state.seekTarget !== null || (state.stopsAtMark && state.playing)) return COMMANDS["next-mark"]();
    passQuestion();
    Object.assign(state, { clock: state.frame.time, playing: true, stopsAtMark: true });
  },
  /** @param {string} index */
  speed: (index) => setSpeed(Number(index)),
  faster: () => setSpeed(state.speed + 1),
  slower: () => setSpeed(state.speed - 1),
  escape() {
    focusWithin($(state.setup.shards ? "ranges" : "picture"), `[data-pick="${state.selected}"]:not(.spare-copy)`);
    select(null);
    notify(null);
  },
  async "step-forward"() {
    await started();
    passQuestion();
    state.playing = false;
    await call("step", [Math.min(barrier(), state.frame.time + 1000)]);
    state.clock = state.frame.time;
  },
  async undo() {
    if (state.undo.length === 0) return;
    const { text, at } = /** @type {UndoEntry} */ (state.undo.pop());
    await load(text, { at, keep: true });
    await updateUrl();
  },
  finish: () => seek(Math.max(state.frame.end, state.frame.time)),
  /** @type {(agent: string, choices: Choices) => Promise<void>} */
  move: (agent, { target, mode }) => move(agent, target, mode),
  /** @param {string | number} choice */
  predict(choice) {
    if (state.picks.length > state.page) return;
    state.picks.push(Number(choice));
    state.playing = true;
  },
  /** Advances a lesson: question, run, answer, next page. */
  forward() {
    const {
      page,
      setup: { questions },
    } = state;
    const now = panels.phase(/** @type {AgentState} */ (state));
    if (now === "asked") return COMMANDS.predict(-1);
    if (now === "running") return void Object.assign(state, { playing: false, seekTarget: questions[page].by });
    if (page + 1 === questions.length) return COMMANDS.nextLesson();
    Object.assign(state, { page: page + 1, playing: true });
    $("guide").scrollTop = 0;
  },
  /** Returns to the question, or from it to the previous page. */
  async back() {
    const page = Math.max(0, state.page - Number(panels.phase(/** @type {AgentState} */ (state)) === "asked"));
    await load(state.text, { at: state.setup.questions[page].at, keep: true });
    state.page = page;
  },
  nextLesson: async () => begin(state.nextLesson ?? (await sandbox())),
  /** @type {Command} */
  witness: async (_, { rule }) => begin(await call("witness", [rule])),
  /** @type {Command} */
  without: (_, { rule }) => change("rule-off", JSON.stringify([...new Set([...state.setup.without, rule])])),
  allRules: () => change("rule-off", null),
  /** @type {Command} */
  join: (_, { invitation }) => act(`join = "${invitation}"`),
  open: () => input("file").click(),
  save() {
    const href = URL.createObjectURL(new Blob([state.text], { type: "application/toml" }));
    Object.assign(document.createElement("a"), { href, download: "federation.toml" }).click();
    URL.revokeObjectURL(href);
  },
  "save-scenario": () => COMMANDS.save(),
  /** @param {string} note */
  async "copy-link"(note) {
    showNote(note);
    await updateUrl();
    notify(
      (await copyUrl()) ? "link copied. It opens this run." : "could not copy the link. Copy it from the address bar.",
    );
  },
  closeNote() {
    showNote("");
    return updateUrl();
  },
  dismiss: () => notify(null),
};

/**
 * The change handler of each field, by its id.
 *
 * @type {Record<string, (field: { value: string, file?: File }) => unknown>}
 */
const FIELDS = {
  scenario: async ({ value }) => begin(scenarios.get(value) ?? (await sandbox())),
  size: async ({ value }) => begin(await sandbox(Number(value))),
  topology({ value }) {
    dropdown("topology").value = state.layout.topology;
    return change("topology", `"${value}"`);
  },
  seed: ({ value }) =>
    /^\d+$/.test(value) ? change("seed", Number(value)) : notify("the seed must be a whole number, such as 7"),
  rule: ({ value }) => ($("rule-says").textContent = /** @type {string} */ (rules.get(value))),
  seek: ({ value }) => seek(Number(value)),
  async file({ file }) {
    input("file").value = "";
    if (file)
      await begin(await file.slice(0, maxBytes + 1).text(), {
        errorPrefix: `the file ${file.name} cannot be opened: `,
      });
  },
};

/** @param {Targeted<Event, HTMLInputElement>} event A dropdown has the same fields, except `files`. */
function onChange({ target: { id, value, files } }) {
  // The mode bypasses the queue, or the next frame would restore the previous one.
  if (id === "mode") state.mode = value;
  const field = { value, file: files?.[0] };
  enqueue(() => FIELDS[id]?.(field));
}

/**
 * Queues a command with the current values of all dropdowns, which may change before the command runs.
 *
 * @param {string} name
 * @param {string | undefined} argument
 */
function enqueueCommand(name, argument) {
  const choices = Object.fromEntries([...document.querySelectorAll("select")].map(({ id, value }) => [id, value]));
  enqueue(() => /** @type {Partial<Record<string, Command>>} */ (COMMANDS)[name]?.(argument, choices));
}

/** @param {Targeted<MouseEvent>} event */
function onClick({ target, detail }) {
  if (target.closest("shell-header, [data-command]")) return;
  const button = target.closest("button");
  const { pick, step, tab, do: command = button?.id, with: argument } = button?.dataset ?? {};
  if (pick) {
    select(pick);
    // Keyboard selection moves focus to the actions. Escape moves it back.
    if (detail === 0) {
      drawPanels();
      focusWithin($("actions"), "button, select");
    }
  } else if (tab) showTab(tab);
  // Ignore the second click of a double click: the button may be stale.
  else if (detail > 1 && (step || button?.dataset.do)) return;
  else if (step) enqueue(() => act(step));
  else if (button) enqueueCommand(/** @type {string} */ (command), argument);
  else if ($("picture").contains(target))
    select(
      /** @type {{ firstChild: HTMLElement } | null} */ (target.closest(".zone"))?.firstChild.dataset.pick ?? null,
    );
}

/**
 * Moves focus between nodes on arrow keys. The shell handles other keys.
 *
 * @param {Targeted<KeyboardEvent>} event
 */
function onKey(event) {
  const { key, target } = event;
  if (event.ctrlKey || event.metaKey || event.altKey || event.shiftKey || !(key in ARROWS && target.matches(".site")))
    return;
  picture.moveFocus(target, ARROWS[key]);
  event.preventDefault();
}

/**
 * @param {string} agent
 * @param {string} node
 */
function onDrop(agent, node) {
  select(agent);
  const { mode } = state;
  enqueue(() => move(agent, node, mode));
}

async function start() {
  const module = await WebAssembly.compileStreaming(fetch(new URL("map_engine_bg.wasm", import.meta.url)));
  /** @type {Catalogue} */
  const [lessons, sharded, lists, bytes] = JSON.parse(await call("start", [module]));
  [scenarios, rules, maxBytes] = [new Map([...lessons, ["shards", sharded]]), new Map(lists.flat()), bytes];
  ruleNames = lists.map((list) => list.map(([name]) => name));
  /** @type {(lesson: Lesson, index: number) => SafeMarkup} */
  const lesson = ([name, text], index) => html`<option value="${name}">${index + 1}. ${titleOf(text)}</option>`;
  write(
    dropdown("scenario"),
    html`<option value="">Free play: agents</option><option value="shards">Free play: shards</option>${lessons.map(lesson)}`,
  );
  await openLink(location.hash);
  $("not-started").remove();
  $("map").hidden = false;
  $("slow").before(timeline.buttons());
  for (const [name, value] of [
    ["link", "run"],
    ["offers", "save-scenario"],
  ]) {
    /** @type {Element} */ (document.querySelector("shell-header")).setAttribute(name, value);
  }
  draw();

  /**
   * @template {keyof WindowEventMap} Type
   * @template {Element} [Target=HTMLElement]
   * @param {Type} type
   * @param {(event: Targeted<WindowEventMap[Type], Target>) => void} listener
   */
  const on = (type, listener) => {
    addEventListener(type, /** @type {EventListener} */ (listener));
    addEventListener(type, redraw);
  };
  on("click", onClick);
  $("picture").addEventListener("keydown", /** @type {EventListener} */ (onKey));
  onCommands((name, value) => {
    // Escape bypasses the queue, because the next key press depends on the focus it sets.
    if (name === "escape") {
      COMMANDS.escape();
      redraw();
    } else if (Object.hasOwn(COMMANDS, name)) enqueueCommand(name, value);
  });
  for (const type of ["themechange", "input"]) addEventListener(type, redraw);
  on("pointerdown", (event) => dragAgent(event, picture, onDrop));
  on("change", onChange);
  for (const type of ["input", "change", "blur"])
    input("seed").addEventListener(type, () => (isEditingSeed = type === "input"));
  on("hashchange", () => enqueue(() => openLink(location.hash)));
  new ResizeObserver(() => {
    if (state.setup.shards) return;
    picture.layOut(state.layout, state.setup.regions);
    drawPicture();
  }).observe($("picture"));
  redraw();
}

start().catch((/** @type {Error} */ error) => {
  if (!$("not-started")) throw error;
  $("not-started").textContent = `The map could not start. Reload the page to try again. Error: ${error.message}`;
});
