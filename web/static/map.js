// Controller for map.html: state, playback and input. The engine runs in map-worker.js.

import { readLink, readNote, writeLink, writeNote } from "./map-link.js";
import * as panels from "./map-panels.js";
import { Picture } from "./map-picture.js";
import * as shards from "./map-shards.js";
import * as timeline from "./map-time.js";
import { copyAddress, onCommands } from "./shell.js";

const SIZES = [6, 12, 24, 48, 100, 200];
/** The playback speed during the fast steps of a move or recovery. */
const SLOW_MOTION = 1 / 32;
/** The engine's real-time budget per call. A frame counts at most twice this much elapsed time. */
const SLICE_MS = 28;
const MAX_LAG_MS = 1000;
/** The search for the next mark advances by this step and gives up after `LEG_MS`. */
const STRIDE_MS = 100;
const LEG_MS = 10_000;
const MAX_ENTRIES = 120;
/** Log entries are grouped into blocks, so that a new entry repaints only the first block. */
const BLOCK_ENTRIES = 8;
/** Text layout is slow, so at most this many log entries are added per turn. */
const TURN_ENTRIES = 2;
/** The minimum interval between ARIA announcements. */
const ALOUD_MS = 2000;
const ARROWS = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] };

const $ = (id) => document.getElementById(id);
const titleOf = (lesson) => /^name = "(.*)"/.exec(lesson)[1];
const { html } = panels;
const picture = new Picture($("picture"));
/** Scenarios and rules by name, the rule names for agents and for shards, and the file size limit. */
let scenarios, rules, ruleNames, maxBytes;
/** The panel module for this run: shards or agents. */
const view = () => (state.setup.shards ? shards : panels);

const state = {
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
  leg: false,
  /** The note from a shared link. */
  note: "",
  /** The playback position, in fractional milliseconds. */
  clock: 0,
  /** The seek target, or `null` if not seeking. */
  goal: null,
  /** The current question's index. `picks` has each predicted choice, or −1 if skipped. */
  page: 0,
  picks: [],
  /** Whether the run differs from the one its questions were written for. */
  altered: false,
  /** The text of the next lesson, if there is one. */
  following: undefined,
  /** The scenario and the time before each action. */
  undo: [],
};

// The engine

const worker = new Worker(new URL("map-worker.js", import.meta.url), { type: "module" });
let [queue, onAnswer, failure] = [Promise.resolve(), () => {}, null];
worker.onmessage = ({ data }) => onAnswer(data);
worker.onerror = ({ message = "map-worker.js did not load" }) =>
  onAnswer((failure = { error: state.frame ? `the engine has stopped: save or share the run, then reload (${message})` : message }));

/** Queues a task. Only queued tasks may call the engine, so none sees a partially updated run. */
function enqueue(task) {
  queue = queue.then(task).catch((error) => tell(error.message)).then(redraw);
}

/** Calls the engine, passes the result to `onResult`, then updates `state`. */
async function call(name, values = [], onResult = () => {}) {
  const agent = state.selected?.[0] === "a" ? Number(state.selected.slice(1)) : 0;
  const { error, result, frame, why } = failure ?? await new Promise((resolve) => {
    onAnswer = resolve;
    worker.postMessage([name, agent, ...values]);
  });
  if (error) throw new Error(error);
  onResult(result);
  if (frame) take(JSON.parse(frame), { agent, ...JSON.parse(why) });
  return result;
}

function take(frame, why) {
  const before = state.frame;
  Object.assign(state, { frame, why, layout: frame.layout ?? state.layout });
  const answered = before?.answers?.[state.page] === null && frame.answers[state.page] !== null;
  if (answered && state.goal === null) state.playing = false;
  hasOutcome ||= answered || (frame.violation && !before?.violation);
  takeLog(frame.log);
}

// Runs

/** Loads a scenario. If it is invalid, keeps the old run and throws an error prefixed with `refusal`. */
async function load(text, { at = 0, playing = false, keep = false, refusal = "" } = {}) {
  const onSetup = (json) => {
    const setup = JSON.parse(json);
    const goal = Math.max(at, setup.start);
    const picks = setup.questions.filter((it) => it.at < goal).map((_, index) => (keep ? state.picks[index] : null) ?? -1);
    if (setup.shards !== state.setup?.shards) showView(setup.shards);
    Object.assign(state, { text, setup, goal, playing, picks, frame: null, page: Math.max(0, picks.length - 1) });
    if (!keep) Object.assign(state, { selected: null, undo: [] });
    backlog = [];
    $("entries").replaceChildren();
    timeline.forget();
    state.leg = false;
    if (!keep) showNote("");
    $("seed").value = setup.seed;
    if (!keep) $("settings").open = setup.questions.length === 0;
    const [name, original] = [...scenarios].find(([, it]) => titleOf(it) === setup.name) ?? [setup.shards ? "shards" : "", text];
    $("scenario").value = name;
    const lessons = [...scenarios.keys()].filter((it) => it !== "shards");
    state.following = scenarios.get(lessons[lessons.indexOf(name) + 1]);
    state.altered = text !== original || state.undo.length > 0;
    tell(null);
  };
  await call("load", [text], onSetup).catch((error) => Promise.reject(new Error(refusal + error.message)));
}

/** Starts a run that the user chose. Autoplays unless it has questions. */
async function begin(text, options) {
  await load(text, options);
  state.playing = state.setup.questions.length === 0;
  showTab("guide");
  $("guide").scrollTop = 0;
  await remember();
}

const sandbox = (size = 12) => call("sandbox", [size]);

/** Restarts the scenario with `key` set to `value`, or removed if `null`. */
function change(key, value) {
  const spellings = key === "rule-off" ? "(rule-off|without)" : key;
  const rest = state.text.replace(new RegExp(`^${spellings} *=.*\\n?`, "m"), "");
  return begin(value === null ? rest : `${key} = ${value}\n${rest}`);
}

async function act(step) {
  const { over, time, leaders } = state.frame;
  if (over) return tell("this run is over: undo an action, or go back in time");
  if (state.goal !== null) return tell("the map is still computing: wait, or press Pause");
  await call("act", [step], (text) => {
    const unheard = /^(move|quarantine|end|leave|promote|demote)/.test(step) && leaders?.[0] === null;
    tell(unheard ? "the cluster has no leader, so nobody takes this command" : null);
    state.undo.push({ text: state.text, at: time });
    Object.assign(state, { text, altered: true });
  });
  state.clock = state.frame.time;
  await remember();
}

const move = (agent, to) => act(`move = { agent = "${agent}", ${to ? `to = "${to}", ` : ""}mode = "${state.mode}" }`);

async function seek(at) {
  if (at < state.frame.time) await load(state.text, { at, playing: state.playing, keep: true });
  else Object.assign(state, { goal: at, leg: false });
}

const isLesson = () => state.setup.questions.length > 0;

const isRunning = () => state.playing || state.goal > state.setup.start;

/** The time of the first question without a prediction. Playback stops there. */
const barrier = () => state.setup.questions[state.picks.length]?.at ?? Infinity;

/** Unblocks playback at a question: the first call shows the question, the second skips it. */
function pass() {
  if (state.frame.time < barrier()) return;
  if (state.page < state.picks.length) state.page = state.picks.length;
  else state.picks.push(-1);
}

/** Saves the run in the URL. */
async function remember() {
  const lesson = [...scenarios].find(([, it]) => it === state.text)?.[0];
  history.replaceState(null, "", (lesson ? `#lesson=${lesson}` : await writeLink(state.text, state.goal ?? state.frame.time)) + writeNote(state.note));
}

async function follow(fragment) {
  let refusal = null;
  if (fragment.length > 1) {
    try {
      const { text, at } = await readLink(fragment, scenarios, maxBytes);
      await load(text, { at });
      showNote(readNote(fragment));
      return showTab("guide");
    } catch (error) {
      refusal = `this link cannot be opened: ${error.message}`;
    }
  }
  if (!state.frame) await load(await sandbox(), { playing: !matchMedia("(prefers-reduced-motion: reduce)").matches });
  tell(refusal);
}

// Frames

const written = new WeakMap();
let [requested, advancing, lastFrame, lastAloud, turn, unspoken, drawnSetup] = [false, false, 0, 0, 0, null, null];
/** Whether a question was answered or an invariant violated since the last frame. */
let hasOutcome = false;
/** Log entries not yet rendered. */
let backlog = [];

/** Replaces an element's content if it changed. Refocuses the control at the same index, or the last one. */
function write(element, content) {
  const markup = String(content);
  if (written.get(element) === markup) return;
  written.set(element, markup);
  const controls = () => [...element.querySelectorAll("button, select")];
  const focused = element.contains(document.activeElement) ? controls().indexOf(document.activeElement) : -1;
  element.innerHTML = markup;
  if (focused >= 0) (controls()[focused] ?? controls().at(-1))?.focus();
}

function tell(text) {
  write($("notice"), text ? panels.notice(text) : "");
}

function showNote(note) {
  state.note = note;
  document.querySelector("shell-header").setAttribute("note", note);
  write($("note"), note ? panels.note(note) : "");
}

function redraw() {
  if (!requested) requestAnimationFrame(onFrame);
  requested = true;
}

function onFrame(now) {
  const slow = $("slow").control.checked && state.frame?.hurried;
  const speed = Math.min(timeline.SPEEDS[state.speed][1], slow ? SLOW_MOTION : Infinity);
  if (state.playing && state.goal === null) {
    const clock = state.clock + Math.min(now - lastFrame, 2 * SLICE_MS) * speed;
    state.clock = Math.min(clock, barrier(), state.frame.time + MAX_LAG_MS);
  }
  [requested, lastFrame] = [false, now];
  draw(slow && state.playing);
  if (!state.playing && state.goal === null) return void (state.leg = false);
  if (!advancing && TURNS[turn] === drawPicture) {
    advancing = true;
    // Start the engine after this frame is painted, so the two do not compete for the CPU.
    setTimeout(enqueue, 0, advance);
  }
  redraw();
}

/** Simulates one time slice, towards the seek target or else the playback position. */
async function advance() {
  const seeks = state.goal !== null;
  const end = seeks ? Math.min(state.goal, barrier()) : state.clock;
  try {
    if (state.leg && (seeks || state.playing)) await call("step", [Math.min(end, state.frame.time + (seeks ? STRIDE_MS : MAX_LAG_MS))]);
    else if (seeks || state.playing) await call("runUntil", [end, SLICE_MS]);
  } catch (error) {
    Object.assign(state, { playing: false, goal: null });
    throw error;
  } finally {
    advancing = false;
  }
  const { time, over } = state.frame;
  if (seeks) Object.assign(state, { clock: time, goal: over || time >= end ? null : state.goal });
  else if (over || time >= barrier()) state.playing = false;
}

/** Simulates until the cluster has started, so that an early key press steps from there. */
async function started() {
  while (state.goal !== null && state.goal <= state.setup.start) await advance();
}

function drawPicture() {
  const { frame, layout, setup } = state;
  if (setup.shards) return [write($("ranges"), shards.head(state)), write($("lanes"), shards.lanes(state))];
  const isOther = layout.sites.length !== picture.layout?.sites.length || setup !== drawnSetup;
  if (layout !== picture.layout) picture.layOut(layout, setup.regions);
  picture.draw(frame, state.selected, state.playing);
  if (!isOther) return;
  const sizes = [...new Set([...SIZES, layout.sites.length])].sort((a, b) => a - b);
  write($("size"), html`${sizes.map((size) => html`<option>${size}</option>`)}`);
  [$("size").value, $("topology").value, drawnSetup] = [layout.sites.length, layout.topology, setup];
}

const drawProcedure = () => write($("procedure"), view().procedure(state));

function drawPanels() {
  write($("invariants"), panels.invariants(state.frame));
  write($("lesson"), panels.guide(state, rules, view().WELCOME));
  view().inspector(state).forEach((part, index) => write($(["facts", "actions", "reasons"][index]), part));
  if ($("mode") && $("mode").value !== state.mode) $("mode").value = state.mode;
}

/** While a large cluster plays, each frame draws one of these, round-robin. */
const TURNS = [drawPicture, drawLog, drawPicture, drawProcedure, drawPicture, drawLog, drawPicture, drawPanels];

function draw(slow) {
  const takesTurns = state.playing && state.goal === null && !state.setup.shards && picture.plan?.roomy === false && !hasOutcome;
  if (takesTurns) TURNS[turn](TURN_ENTRIES);
  else new Set(TURNS).forEach((drawPart) => drawPart(MAX_ENTRIES));
  turn = takesTurns ? (turn + 1) % TURNS.length : 0;
  if (hasOutcome) {
    hasOutcome = false;
    showTab("guide");
    ($("lesson").querySelector(".failure, .primary") ?? $("lesson")).scrollIntoView({ block: "nearest" });
    if (document.activeElement.matches(".choices button")) $("lesson").querySelector(".primary")?.focus();
  }
  drawTransport(state.frame, slow);
}

function takeLog(log) {
  backlog = [...backlog, ...log].slice(-MAX_ENTRIES);
  if (timeline.take(log) && state.leg) Object.assign(state, { leg: false, playing: false, goal: null });
  const refusal = log.findLast(({ kind }) => kind === "refusal");
  if (refusal && state.goal === null) tell(refusal.text);
  unspoken = log.findLast(({ kind }) => kind === "decision")?.text ?? unspoken;
}

function drawLog(count) {
  for (const entry of backlog.splice(0, count)) {
    if (!($("entries").firstChild?.childElementCount < BLOCK_ENTRIES)) $("entries").prepend(document.createElement("ol"));
    $("entries").firstChild.insertAdjacentHTML("afterbegin", panels.entry(entry));
  }
  while ($("entries").childElementCount > MAX_ENTRIES / BLOCK_ENTRIES + 1) $("entries").lastChild.remove();
  if (unspoken && (lastFrame - lastAloud > ALOUD_MS || !state.playing)) [$("aloud").textContent, lastAloud, unspoken] = [unspoken, lastFrame, null];
}

function drawTransport({ over }, slow) {
  timeline.draw(state, isRunning());
  const pace = state.goal !== null ? "computing" : over ? "ended" : slow ? "slow motion" : state.playing ? "playing" : "paused";
  if ($("map").dataset.pace !== pace) $("map").dataset.pace = $("pace").textContent = pace;
  $("undo").disabled = state.undo.length === 0;
}

// Input

function showView(hasShards) {
  $("map").dataset.view = hasShards ? "shards" : "agents";
  const option = (name) => html`<option ${name === "fence-records" && "selected"}>${name}</option>`;
  write($("rule"), html`${ruleNames[Number(hasShards)].map(option)}`);
  FIELDS.rule($("rule"));
}

function showTab(tab) {
  $("map").dataset.tab = tab;
  for (const button of $("tabs").children) button.setAttribute("aria-pressed", button.dataset.tab === tab);
}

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

const setSpeed = (speed) => (state.speed = Math.max(0, Math.min(speed, timeline.SPEEDS.length - 1)));

/** Command handlers, keyed by shell command name or by a button's `id` or `data-do`. */
const COMMANDS = {
  play() {
    const wasRunning = isRunning();
    if (!wasRunning) pass();
    // Pausing also cancels a seek, except for cluster startup.
    if (state.goal !== null && wasRunning) state.goal = state.frame.time < state.setup.start ? state.setup.start : null;
    Object.assign(state, { clock: state.frame.time, playing: !wasRunning, leg: false });
  },
  "step-back": () => goBack(timeline.eventBefore(state.frame.time)),
  "previous-mark": () => goBack(timeline.markBefore(state.frame.time)),
  "lead-back": () => COMMANDS[isLesson() ? "back" : "previous-mark"](),
  start: () => goBack(),
  end: () => COMMANDS.finish(),
  async "next-mark"() {
    await started();
    if (state.goal !== null) return;
    pass();
    Object.assign(state, { playing: false, leg: true, goal: state.frame.time + LEG_MS });
  },
  async "lead-on"() {
    await started();
    if (isLesson()) return COMMANDS.forward();
    if (state.goal !== null || (state.leg && state.playing)) return COMMANDS["next-mark"]();
    pass();
    Object.assign(state, { clock: state.frame.time, playing: true, leg: true });
  },
  speed: (index) => setSpeed(Number(index)),
  faster: () => setSpeed(state.speed + 1),
  slower: () => setSpeed(state.speed - 1),
  escape() {
    $(state.setup.shards ? "ranges" : "picture").querySelector(`[data-pick="${state.selected}"]:not(.spare-copy)`)?.focus();
    select(null);
    tell(null);
  },
  async "step-forward"() {
    await started();
    pass();
    state.playing = false;
    await call("step", [Math.min(barrier(), state.frame.time + 1000)]);
    state.clock = state.frame.time;
  },
  async undo() {
    if (state.undo.length === 0) return;
    const { text, at } = state.undo.pop();
    await load(text, { at, keep: true });
    await remember();
  },
  finish: () => seek(Math.max(state.frame.end, state.frame.time)),
  move: (agent) => move(agent, $("target").value),
  predict(choice) {
    if (state.picks.length > state.page) return;
    state.picks.push(Number(choice));
    state.playing = true;
  },
  /** Advances a lesson: question, run, answer, next page. */
  forward() {
    const { page, setup: { questions } } = state;
    const now = panels.phase(state);
    if (now === "asked") return COMMANDS.predict(-1);
    if (now === "running") return void Object.assign(state, { playing: false, goal: questions[page].by });
    if (page + 1 === questions.length) return COMMANDS.nextLesson();
    Object.assign(state, { page: page + 1, playing: true });
    $("guide").scrollTop = 0;
  },
  /** Returns to the question, or from it to the previous page. */
  async back() {
    const page = Math.max(0, state.page - Number(panels.phase(state) === "asked"));
    await load(state.text, { at: state.setup.questions[page].at, keep: true });
    state.page = page;
  },
  nextLesson: async () => begin(state.following ?? (await sandbox())),
  witness: async () => begin(await call("witness", [$("rule").value])),
  without: () => change("rule-off", JSON.stringify([...new Set([...state.setup.without, $("rule").value])])),
  allRules: () => change("rule-off", null),
  join: () => act(`join = "${$("invitation").value}"`),
  open: () => $("file").click(),
  save() {
    const href = URL.createObjectURL(new Blob([state.text], { type: "application/toml" }));
    Object.assign(document.createElement("a"), { href, download: "federation.toml" }).click();
    URL.revokeObjectURL(href);
  },
  "save-scenario": () => COMMANDS.save(),
  async "copy-link"(note) {
    showNote(note);
    await remember();
    tell((await copyAddress()) ? "link copied. It opens this run." : "the browser did not let the page copy. The link is in the address bar.");
  },
  closeNote: () => (showNote(""), remember()),
  dismiss: () => tell(null),
};

/** The change handler of each field, by its id. */
const FIELDS = {
  scenario: async ({ value }) => begin(scenarios.get(value) ?? (await sandbox())),
  size: async ({ value }) => begin(await sandbox(Number(value))),
  topology({ value }) {
    $("topology").value = state.layout.topology;
    return change("topology", `"${value}"`);
  },
  seed: ({ value }) => (/^\d+$/.test(value) ? change("seed", Number(value)) : tell("a seed is a whole number, such as 7")),
  rule: ({ value }) => ($("rule-says").textContent = rules.get(value)),
  mode: ({ value }) => (state.mode = value),
  seek: ({ value }) => seek(Number(value)),
  async file({ file }) {
    $("file").value = "";
    if (file) await begin(await file.slice(0, maxBytes + 1).text(), { refusal: `the file ${file.name} cannot be opened: ` });
  },
};

function onChange({ target: { id, value, files } }) {
  const field = { value, file: files?.[0] };
  enqueue(() => FIELDS[id]?.(field));
}

function onClick({ target, detail }) {
  if (target.closest("shell-header, [data-command]")) return;
  const button = target.closest("button");
  const { pick, step, tab, do: command = button?.id, with: argument } = button?.dataset ?? {};
  if (pick) {
    select(pick);
    // Keyboard selection moves focus to the actions. Escape moves it back.
    if (detail === 0) (drawPanels(), $("actions").querySelector("button, select")?.focus());
  } else if (tab) showTab(tab);
  // Ignore the second click of a double click: the button may be stale.
  else if (detail > 1 && (step || button?.dataset.do)) return;
  else if (step) enqueue(() => act(step));
  else if (button) enqueue(() => COMMANDS[command]?.(argument));
  else if ($("picture").contains(target)) select(target.closest(".zone")?.firstChild.dataset.pick ?? null);
}

/** Moves focus between nodes on arrow keys. The shell handles other keys. */
function onKey(event) {
  const { key, target } = event;
  if (event.ctrlKey || event.metaKey || event.altKey || event.shiftKey || !(key in ARROWS && target.matches(".site"))) return;
  picture.walk(target, ARROWS[key]);
  event.preventDefault();
}

/** Drags an agent with a mouse, a finger or a pen. */
function onPointerDown(down) {
  const chip = down.target.closest('#picture [data-role="holder"]');
  if (!chip || down.button !== 0) return;
  const ended = new AbortController();
  const listen = (type, listener) => chip.addEventListener(type, listener, { signal: ended.signal });
  let target;
  const aim = (node) => {
    picture.sites[target - 1]?.classList.remove("aimed");
    target = node === Number(chip.dataset.node) ? undefined : node;
    picture.sites[target - 1]?.classList.add("aimed");
  };
  chip.setPointerCapture(down.pointerId);
  listen("pointermove", ({ clientX, clientY }) => {
    const [dx, dy] = [clientX - down.clientX, clientY - down.clientY];
    if (Math.hypot(dx, dy) < 6 && !chip.classList.contains("dragged")) return;
    chip.classList.add("dragged");
    chip.style.transform = `translate(${dx}px, ${dy}px)`;
    aim(picture.nodeAt(clientX, clientY));
  });
  listen("pointerup", () => {
    const [agent, to] = [chip.dataset.pick, target];
    if (to) (select(agent), enqueue(() => move(agent, `n${to}`)));
  });
  listen("lostpointercapture", () => {
    chip.classList.remove("dragged");
    chip.style.transform = "";
    aim(undefined);
    ended.abort();
  });
}

async function start() {
  const module = await WebAssembly.compileStreaming(fetch(new URL("map_engine_bg.wasm", import.meta.url)));
  const [lessons, sharded, lists, bytes] = JSON.parse(await call("start", [module]));
  [scenarios, rules, maxBytes] = [new Map([...lessons, ["shards", sharded]]), new Map(lists.flat()), bytes];
  ruleNames = lists.map((list) => list.map(([name]) => name));
  const lesson = ([name, text], index) => html`<option value="${name}">${index + 1}. ${titleOf(text)}</option>`;
  write($("scenario"), html`<option value="">Free play: agents</option><option value="shards">Free play: shards</option>${lessons.map(lesson)}`);
  await follow(location.hash);
  $("not-started").remove();
  $("map").hidden = false;
  $("slow").before(timeline.buttons());
  for (const [name, value] of [["link", "run"], ["offers", "save-scenario"]]) document.querySelector("shell-header").setAttribute(name, value);
  draw();

  const on = (type, listener) => addEventListener(type, (event) => (listener(event), redraw()));
  on("click", onClick);
  $("picture").addEventListener("keydown", onKey);
  onCommands((name, value) => {
    // Escape bypasses the queue, because the next key press depends on the focus it sets.
    if (name === "escape") (COMMANDS.escape(), redraw());
    else if (Object.hasOwn(COMMANDS, name)) enqueue(() => COMMANDS[name](value));
  });
  for (const type of ["themechange", "input"]) addEventListener(type, redraw);
  on("pointerdown", onPointerDown);
  on("change", onChange);
  on("hashchange", () => enqueue(() => follow(location.hash)));
  new ResizeObserver(() => state.setup.shards || (picture.layOut(state.layout, state.setup.regions), drawPicture())).observe($("picture"));
  redraw();
}

start().catch((error) => {
  if (!$("not-started")) throw error;
  $("not-started").textContent = `The map could not start. Reload the page to try again. The browser says: ${error.message}`;
});
