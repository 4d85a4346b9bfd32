// Runs map.html: the state, the clock and the input. The engine is the crate map/.

import init, { Run, catalogue, sandbox, witness } from "./map_engine.js";
import { install } from "./map-agent.js";
import { readLink, writeLink } from "./map-link.js";
import * as panels from "./map-panels.js";
import { Picture, SHAPES } from "./map-picture.js";

const SIZES = [6, 12, 24, 48, 100, 200];
/** The speed while a move or a recovery takes its quick steps. */
const SLOW_MOTION = 1 / 32;
/** A frame that seeks simulates for this long. A frame that plays counts no more real time than this. */
const SLICE_MS = 40;
/** A frame that plays simulates for this long and draws. While the run lags, every second frame only simulates. */
const PLAY_MS = 2.2;
const CATCH_UP_MS = 4.5;
const MAX_LAG_MS = 1000;
const MAX_ENTRIES = 120;
/** The live region speaks at most this often. */
const ALOUD_MS = 2000;
const ARROWS = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] };

const $ = (id) => document.getElementById(id);
const titleOf = (lesson) => /^name = "(.*)"/.exec(lesson)[1];
const { html } = panels;
const picture = new Picture($("picture"));
let lessons, rules, maxBytes;

const state = {
  run: null,
  setup: null,
  layout: null,
  frame: null,
  /** The name of a node, zone, region or agent. */
  selected: null,
  mode: "live",
  playing: false,
  /** The time that playback has reached, with its fraction. */
  clock: 0,
  /** The time that the run hurries to, if it seeks. */
  goal: null,
  /** The question that the guide shows, and each question's predicted choice; −1 if it was skipped. */
  page: 0,
  picks: [],
  /** Whether the run is no longer the one that its questions were written for. */
  altered: false,
  /** The text of the next lesson, if there is one. */
  following: undefined,
  /** The scenario and the time before each action. */
  undo: [],
};

// Runs

/** Begins a run. If the text is no scenario, it says so after `refusal`, keeps the old run, and returns false. */
function load(text, { at = 0, playing = false, keep = false, refusal = "" } = {}) {
  let run;
  try {
    run = new Run(text);
  } catch (error) {
    tell(refusal + error.message);
    return false;
  }
  state.run?.free();
  const setup = JSON.parse(run.setup());
  const goal = Math.max(at, setup.start);
  const picks = setup.questions.filter((it) => it.at < goal).map((_, index) => (keep ? state.picks[index] : null) ?? -1);
  Object.assign(state, { run, setup, goal, playing, picks, frame: null, page: Math.max(0, picks.length - 1) });
  if (!keep) Object.assign(state, { selected: null, undo: [] });
  backlog = [];
  $("entries").replaceChildren();
  $("marks").replaceChildren();
  $("seed").value = setup.seed;
  const [name, original] = [...lessons].find(([, lesson]) => titleOf(lesson) === setup.name) ?? ["", text];
  $("scenario").value = name;
  state.following = [...lessons.values()][[...lessons.keys()].indexOf(name) + 1];
  state.altered = text !== original || state.undo.length > 0;
  tell(null);
  return true;
}

/** Begins a run that the user has chosen. One without questions plays at once. */
function begin(text, options) {
  if (!load(text, options)) return;
  state.playing = state.setup.questions.length === 0;
  showTab("guide");
  $("guide").scrollTop = 0;
  remember();
}

/** Runs the scenario again with another value of a key, or without the key. */
function change(key, value) {
  const rest = state.run.text().replace(new RegExp(`^${key} *=.*\\n?`, "m"), "");
  begin(value === null ? rest : `${key} = ${value}\n${rest}`);
}

function act(step) {
  if (state.frame?.over) return tell("this run is over: undo an action, or go back in time");
  const before = { text: state.run.text(), at: state.run.now() };
  try {
    state.run.act(step);
  } catch (error) {
    return tell(error.message);
  }
  const unheard = /^(move|quarantine)/.test(step) && state.frame?.leaders[0] === null;
  tell(unheard ? "the cluster has no leader, so nobody takes this command" : null);
  state.undo.push(before);
  state.altered = true;
  state.clock = state.run.now();
  remember();
}

const move = (agent, to) => act(`move = { agent = "${agent}", ${to ? `to = "${to}", ` : ""}mode = "${state.mode}" }`);

function seek(at) {
  if (at < state.run.now()) load(state.run.text(), { at, playing: state.playing, keep: true });
  else state.goal = at;
}

/** The run waits at the first question that has no prediction. */
const barrier = () => state.setup.questions[state.picks.length]?.at ?? Infinity;

/** Lets the run pass the question at which it waits: first the guide turns to it, then it is skipped. */
function pass() {
  if (state.run.now() < barrier()) return;
  if (state.page < state.picks.length) state.page = state.picks.length;
  else state.picks.push(-1);
}

let links = 0;

/** Puts the run into the address. */
async function remember() {
  const [text, turn] = [state.run.text(), ++links];
  const lesson = [...lessons].find(([, it]) => it === text)?.[0];
  const fragment = lesson ? `#lesson=${lesson}` : await writeLink(text, state.goal ?? state.run.now());
  if (turn === links) history.replaceState(null, "", fragment);
}

async function follow(fragment) {
  const refusal = "this link cannot be opened: ";
  if (fragment.length > 1) {
    try {
      const { text, at } = await readLink(fragment, lessons, maxBytes);
      if (load(text, { at, refusal })) return showTab("guide");
    } catch (error) {
      tell(refusal + error.message);
    }
  }
  if (state.run) return;
  const said = notice;
  load(sandbox(12), { playing: !matchMedia("(prefers-reduced-motion: reduce)").matches });
  tell(said);
}

// Frames

const written = new WeakMap();
let [requested, hasDrawn, lastFrame, lastAloud, notice, unspoken] = [false, false, 0, 0, null, null];
/** The entries of the log that are not shown yet. */
let backlog = [];

/** Replaces an element's content if it differs. The focus goes to the control at the same place, or to the last. */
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
  notice = text;
  write($("notice"), text ? panels.notice(text) : "");
}

function redraw() {
  if (!requested) requestAnimationFrame(onFrame);
  requested = true;
}

function onFrame(now) {
  const slow = $("slow").control.checked && state.frame?.hurried;
  const speed = Math.min(Number($("speed").value), slow ? SLOW_MOTION : Infinity);
  requested = false;
  const catchesUp = hasDrawn && state.clock - state.run.now() > 1;
  if (state.goal !== null) hurry();
  else if (state.playing) play(speed, now - lastFrame, catchesUp ? CATCH_UP_MS : PLAY_MS);
  [lastFrame, hasDrawn] = [now, !(catchesUp && state.playing)];
  if (hasDrawn) draw(now, slow && state.playing);
  if (state.playing || state.goal !== null) redraw();
}

/** Simulates towards a time, for about `budget` ms of real time. Returns whether the run goes on. */
function runUntil(end, budget) {
  const [{ run }, deadline] = [state, performance.now() + budget];
  do {
    if (!run.runUntil(Math.min(end, run.now() + 1))) return false;
  } while (run.now() + 1 <= end && performance.now() < deadline);
  return true;
}

function hurry() {
  const goal = Math.min(state.goal, barrier());
  if (!runUntil(goal, SLICE_MS) || state.run.now() >= goal) state.goal = null;
  state.clock = state.run.now();
}

function play(speed, elapsed, budget) {
  const ms = Math.min(elapsed, SLICE_MS) * speed;
  state.clock = Math.min(state.clock + ms, barrier(), state.run.now() + MAX_LAG_MS);
  if (!runUntil(state.clock, budget * Math.max(1, speed)) || state.run.now() >= barrier()) state.playing = false;
}

function draw(now, slow) {
  const [before, frame] = [state.frame, JSON.parse(state.run.frame())];
  state.frame = frame;
  if (frame.layout) {
    state.layout = frame.layout;
    picture.layOut(frame.layout, state.setup.regions);
  }
  if (frame.nodes.length !== before?.nodes.length) {
    const sizes = [...new Set([...SIZES, frame.nodes.length])].sort((a, b) => a - b);
    write($("size"), html`${sizes.map((size) => html`<option>${size}</option>`)}`);
    [$("size").value, $("topology").value] = [frame.nodes.length, state.layout.topology];
  }
  const answered = before?.answers[state.page] === null && frame.answers[state.page] !== null;
  if (answered && state.goal === null) state.playing = false;
  picture.draw(frame, state.selected, state.playing);
  write($("invariants"), panels.invariants(frame));
  write($("procedure"), panels.procedure(state));
  write($("lesson"), panels.guide(state, rules));
  panels.inspector(state, SHAPES).forEach((part, index) => write($(["facts", "actions", "reasons"][index]), part));
  if ($("mode") && $("mode").value !== state.mode) $("mode").value = state.mode;
  if (answered || (frame.violation && !before?.violation)) {
    showTab("guide");
    ($("lesson").querySelector(".failure, .primary") ?? $("lesson")).scrollIntoView({ block: "nearest" });
    if (document.activeElement.matches(".choices button")) $("lesson").querySelector(".primary")?.focus();
  }
  drawLog(frame.log, now);
  drawTransport(frame, slow);
}

function drawLog(log, now) {
  // Text is slow to lay out, so a playing run shows one new entry in a frame.
  backlog = [...backlog, ...log].slice(-MAX_ENTRIES);
  const shown = backlog.splice(0, state.playing && state.goal === null ? 1 : MAX_ENTRIES);
  if (shown.length > 0) $("entries").insertAdjacentHTML("afterbegin", html`${shown.reverse().map(panels.entry)}`);
  while ($("entries").childElementCount > MAX_ENTRIES) $("entries").lastElementChild.remove();
  if (log.length > 0) {
    const times = new Set(log.filter(({ kind }) => kind === "action").map(({ time }) => time));
    if (times.size > 0) $("marks").insertAdjacentHTML("beforeend", html`${[...times].map((time) => html`<i style="--at:${time}"></i>`)}`);
    const refusal = log.findLast(({ kind }) => kind === "refusal");
    if (refusal && state.goal === null) tell(refusal.text);
    unspoken = log.findLast(({ kind }) => kind === "decision")?.text ?? unspoken;
  }
  if (unspoken && (now - lastAloud > ALOUD_MS || !state.playing)) [$("aloud").textContent, lastAloud, unspoken] = [unspoken, now, null];
}

function drawTransport({ time, end, over }, slow) {
  const { start } = state.setup;
  const span = Math.ceil(Math.max(end, time + 1) / 30_000) * 30_000;
  if (Number($("seek").max) !== span || Number($("seek").min) !== start) {
    Object.assign($("seek"), { min: start, max: span });
    $("marks").style.cssText = `--from:${start};--span:${span - start}`;
  }
  const place = Math.round((state.goal ?? time) / 100) * 100;
  if ($("seek").valueAsNumber !== place && !$("seek").matches(":active")) $("seek").value = place;
  $("clock").textContent = panels.seconds(time);
  const pace = state.goal !== null ? "computing" : over ? "ended" : slow ? "slow motion" : state.playing ? "playing" : "paused";
  if ($("map").dataset.pace !== pace) $("map").dataset.pace = $("pace").textContent = pace;
  const label = state.playing ? "Pause" : "Play";
  if ($("play").ariaLabel !== label) $("play").ariaLabel = label;
  $("undo").disabled = state.undo.length === 0;
}

// Input

function showTab(tab) {
  $("map").dataset.tab = tab;
  for (const button of $("tabs").children) button.setAttribute("aria-pressed", button.dataset.tab === tab);
}

function select(name) {
  state.selected = name;
  if (name) showTab("inspector");
}

/** What a button does, by its id or its `data-do`. */
const COMMANDS = {
  play() {
    if (!state.playing) pass();
    state.clock = state.run.now();
    state.playing = !state.playing;
  },
  step() {
    pass();
    state.run.step(Math.min(barrier(), state.run.now() + 1000));
    Object.assign(state, { playing: false, clock: state.run.now() });
  },
  undo() {
    const { text, at } = state.undo.pop();
    load(text, { at, keep: true });
    remember();
  },
  finish: () => seek(state.frame.end),
  move: (agent) => move(agent, $("target").value),
  predict(choice) {
    if (state.picks.length > state.page) return;
    state.picks.push(Number(choice));
    state.playing = true;
  },
  nextQuestion() {
    Object.assign(state, { page: state.page + 1, playing: true });
    $("guide").scrollTop = 0;
  },
  nextLesson: () => begin(state.following ?? sandbox(12)),
  witness: () => begin(witness($("rule").value)),
  without: () => change("without", JSON.stringify([...new Set([...state.setup.without, $("rule").value])])),
  allRules: () => change("without", null),
  open: () => $("file").click(),
  save() {
    const href = URL.createObjectURL(new Blob([state.run.text()], { type: "application/toml" }));
    Object.assign(document.createElement("a"), { href, download: "federation.toml" }).click();
    URL.revokeObjectURL(href);
  },
  async share() {
    await remember();
    const copied = await navigator.clipboard?.writeText(location.href).then(() => true, () => false);
    tell(copied ? "the link to this run is copied" : "the address bar has the link to this run");
  },
  theme() {
    const theme = (document.documentElement.dataset.theme = document.documentElement.dataset.theme === "dark" ? "light" : "dark");
    stored((storage) => storage.setItem("quorumscope.theme", theme));
  },
  dismiss: () => tell(null),
};

/** What a changed field does, by its id. */
const FIELDS = {
  scenario: ({ value }) => begin(lessons.get(value) ?? sandbox(12)),
  size: ({ value }) => begin(sandbox(Number(value))),
  topology({ value }) {
    $("topology").value = state.layout.topology;
    change("topology", `"${value}"`);
  },
  seed: ({ value }) => (/^\d+$/.test(value) ? change("seed", Number(value)) : tell("a seed is a whole number, such as 7")),
  rule: ({ value }) => ($("rule-says").textContent = rules.get(value)),
  mode: ({ value }) => (state.mode = value),
  seek: ({ value }) => seek(Number(value)),
  async file(field) {
    const [file] = field.files;
    if (file) begin(await file.slice(0, maxBytes + 1).text(), { refusal: `the file ${file.name} cannot be opened: ` });
    field.value = "";
    redraw();
  },
};

function onClick({ target, detail }) {
  const button = target.closest("button");
  const { pick, step, tab, do: command = button?.id, with: argument } = button?.dataset ?? {};
  if (pick) {
    select(pick);
    // From the keyboard, a selection leads on to its actions. Escape leads back.
    if (detail === 0) (draw(lastFrame), $("actions").querySelector("button, select")?.focus());
  } else if (step) act(step);
  else if (tab) showTab(tab);
  else if (button) COMMANDS[command]?.(argument);
  else if ($("picture").contains(target)) select(target.closest(".zone")?.firstChild.dataset.pick ?? null);
}

function onKey(event) {
  const { key, target } = event;
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  if (key === "Escape") {
    picture.element(state.selected)?.focus();
    select(null);
    tell(null);
  } else if (key in ARROWS && target.matches(".site")) picture.walk(target, ARROWS[key]);
  else if (key === " " && !target.matches("button, select, input")) COMMANDS.play();
  else if (key === "." && !target.matches("select, input")) COMMANDS.step();
  else return;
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
  listen("pointerup", () => target && (select(chip.dataset.pick), move(chip.dataset.pick, `n${target}`), redraw()));
  listen("lostpointercapture", () => {
    chip.classList.remove("dragged");
    chip.style.transform = "";
    aim(undefined);
    ended.abort();
  });
}

function stored(use) {
  try {
    return use(localStorage);
  } catch {
    return null; // The browser refuses storage.
  }
}

async function start() {
  await Promise.all([init(), install("counter", "map-counter.wasm")]);
  const [named, sentences, bytes] = JSON.parse(catalogue());
  [lessons, rules, maxBytes] = [new Map(named), new Map(sentences), bytes];
  const lesson = ([name, text], index) => html`<option value="${name}">${index + 1}. ${titleOf(text)}</option>`;
  write($("scenario"), html`<option value="">Free play</option>${named.map(lesson)}`);
  write($("rule"), html`${sentences.map(([name]) => html`<option ${name === "fence-records" && "selected"}>${name}</option>`)}`);
  FIELDS.rule($("rule"));
  await follow(location.hash);
  $("not-started").remove();
  $("map").hidden = false;
  draw(0);

  const on = (type, listener) => addEventListener(type, async (event) => (await listener(event), redraw()));
  on("click", onClick);
  on("keydown", onKey);
  on("pointerdown", onPointerDown);
  on("change", ({ target }) => FIELDS[target.id]?.(target));
  on("hashchange", () => follow(location.hash));
  new ResizeObserver(() => state.frame && (picture.layOut(state.layout, state.setup.regions), picture.draw(state.frame, state.selected))).observe($("picture"));
  redraw();
}

document.documentElement.dataset.theme =
  stored((storage) => storage.getItem("quorumscope.theme")) ?? (matchMedia("(prefers-color-scheme: light)").matches ? "light" : "dark");

start().catch((error) => {
  if (!$("not-started")) throw error;
  $("not-started").textContent = `The map could not start. Reload the page to try again. The browser says: ${error.message}`;
});
