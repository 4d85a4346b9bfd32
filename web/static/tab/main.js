// Renders the node that runs in tab.html. Names and values are set as text. The pictures are markup from
// web/figure/src/draw/tab.rs, which escapes them.
import { Tab, isPbft } from "./join.js";

/** @import { PbftNodeState, Prediction, Slide, State } from "../../tab" */

/** @param {string} id */
const $ = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
/** @param {string} id */
const input = (id) => /** @type {HTMLInputElement} */ ($(id));
/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Partial<HTMLElementTagNameMap[Tag]>} properties
 * @param {(Node | string)[]} children
 * @returns {HTMLElementTagNameMap[Tag]}
 */
const make = (tag, properties, ...children) => {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children);
  return element;
};
/**
 * Sets text only if it changed, so that screen readers do not repeat it.
 *
 * @param {string} id
 * @param {string} text
 */
function setText(id, text) {
  if ($(id).textContent !== text) $(id).textContent = text;
}

/** @type {Map<string, string>} */
const drawn = new Map();
/**
 * @param {string} id
 * @param {string} svg
 */
function setPicture(id, svg) {
  if (drawn.get(id) !== svg) $(id).innerHTML = svg;
  drawn.set(id, svg);
}

const pbft = isPbft(location.href) ? await import("./pbft.js") : undefined;

/** The node. Exported for the browser console: `import("./tab/main.js")`. */
export const tab = new Tab(location.href, { draws: true });
pbft?.mount(tab);
/** @type {State["timer"] | false} */
let timer;
/**
 * The state that was last drawn, and when it was first drawn.
 *
 * @type {{ state: State, at: number }}
 */
let received;
/**
 * The JSON of the choices on screen.
 *
 * @type {string | undefined}
 */
let choices;
/** @type {HTMLIFrameElement | undefined} */
let frame;

/**
 * @param {State} state
 * @param {number} node
 */
function nameOf({ names = [] }, node) {
  const name = names.find(([named]) => named === node)?.[1];
  return name ? `${name} (n${node})` : `n${node}`;
}

/**
 * Returns the status heading and text.
 *
 * @param {State} state
 * @returns {string[]}
 */
function describe(state) {
  const { runs, node, role, leader, term, votedFor, voters, cut, problem } = state;
  if (!runs)
    return node === null ? [problem ? "Not joined" : "Joining…", ""] : ["Stopped", "Your node is not running."];
  if (node === null)
    return [problem ? "Not joined" : "Joining…", problem ? "" : "Waiting for the host to admit this tab."];
  const vote =
    votedFor === null
      ? ""
      : ` You voted for ${votedFor === node ? "yourself" : nameOf(state, votedFor)} in term ${term}.`;
  const partition = cut.length > 0 ? ` You are cut off from ${cut.length} of ${voters.length} voters.` : "";
  const follows = leader === null ? "No leader is known." : `You follow ${nameOf(state, leader)}.`;
  const [title, text] =
    pbft?.describe(/** @type {PbftNodeState} */ (state), (node) => nameOf(state, node)) ??
    /** @type {Record<string, string[]>} */ ({
      joining: ["Joining…", "The leader has not added you yet."],
      learner: ["Learner", `You replicate the log but do not vote. ${follows}`],
      follower: ["Follower", follows + vote],
      "pre-candidate": [
        "Pre-candidate",
        "Your election timer expired. You are checking whether you could win an election.",
      ],
      candidate: ["Candidate", `You are requesting votes in term ${term}.`],
      leader: ["Leader", `You lead term ${term}.`],
    })[role];
  return [title, text + partition];
}

/** @param {State} state */
function showNode(state) {
  const { runs, node, role, messages } = state;
  const [title, text] = describe(state);
  setText("role", title);
  setText("doing", text);
  setText("id", node === null ? "" : `is n${node}`);
  const [running, stopped, log] = tab.pictures;
  setPicture("ring", node === null ? "" : runs ? running : stopped);
  setPicture("log", log);
  Object.assign(/** @type {HTMLElement} */ (document.querySelector("main")).dataset, {
    role: runs || node === null ? role : "down",
    node: node ?? "",
  });
  $("member").hidden = node === null || !runs;
  if (node === null) return;
  $("write").toggleAttribute("disabled", !state.mayWrite);
  const own = state.names.find(([named]) => named === node)?.[1] ?? "";
  if (input("name").defaultValue !== own) input("name").defaultValue = own;
  setText(
    "hint",
    state.isClass
      ? "Locking your phone crashes your node. Tap the screen now and then to keep it awake."
      : "Closing this tab crashes your node. Its log stays in this browser.",
  );
  /** @param {typeof messages[number]} counter */
  const message = ({ sent, peer, kind, count }) =>
    make(
      "li",
      {},
      make("span", {}, `${kind} ${sent ? "to" : "from"} ${nameOf(state, peer)}`),
      make("small", {}, `× ${count}`),
    );
  $("messages").replaceChildren(...messages.map(message));
}

/**
 * Syncs the lesson with the presenter. It runs locally in an iframe, driven by shell commands.
 *
 * @param {Slide} slide
 * @param {Prediction | null | undefined} prediction
 */
function follow({ link, asks, question }, prediction) {
  if (!frame) {
    frame = make("iframe", { title: "The lesson", src: `./${link}` });
    frame.dataset.follows = "";
    $("lesson").prepend(frame);
  }
  const inner = frame.contentDocument;
  inner?.documentElement?.classList.add("follows");
  const shown = /** @type {HTMLElement | null | undefined} */ (inner?.querySelector(".page"))?.dataset;
  /** @param {string} name */
  const command = (name, value = "") =>
    /** @type {Document} */ (inner).dispatchEvent(new CustomEvent("shell-command", { detail: { name, value } }));
  setText("question", shown?.link === link ? "" : question);
  if (!shown) return;
  if (shown.link !== link) {
    if (frame.dataset.wanted !== link) /** @type {Window} */ (frame.contentWindow).location.replace(`./${link}`);
  } else if (asks && shown.phase !== "asked") command("lead-back");
  else if (!asks && shown.phase === "asked")
    prediction ? command("number", String(prediction[0] + 1)) : command("lead-on");
  frame.dataset.wanted = link;
}

/** @param {State} state */
function showLesson({ slide, prediction }) {
  $("lesson").hidden = !slide;
  if (!slide) {
    frame?.remove();
    frame = choices = undefined;
    return;
  }
  if (choices !== JSON.stringify(slide.choices)) {
    choices = JSON.stringify(slide.choices);
    $("choices").replaceChildren(
      ...slide.choices.map((text, choice) => make("button", { onclick: () => tab.predict(choice) }, text)),
    );
  }
  $("choices")
    .querySelectorAll("button")
    .forEach((button, choice) => {
      button.disabled = !slide.asks;
      button.setAttribute("aria-pressed", String(prediction?.[0] === choice));
      const isWrong = slide.answer !== null && prediction?.[0] === choice;
      button.className = slide.answer === choice ? "right" : isWrong ? "wrong" : "";
    });
  const open = prediction
    ? prediction[1]
      ? "Counted. You can still change it."
      : "Sending…"
    : "What will happen? Choose one.";
  // `verdict` is shown only if there is an answer.
  const verdict =
    prediction?.[0] === slide.answer
      ? "You were right."
      : `The answer: ${slide.choices[/** @type {number} */ (slide.answer)]}`;
  setText("counted", slide.asks ? open : slide.answer === null ? "Watch the run to find out." : verdict);
  follow(slide, prediction);
}

function draw() {
  const { state } = tab;
  if (state !== received?.state) {
    received = { state, at: performance.now() };
    timer = state.runs && state.timer;
    const rolledBack =
      state.wasRolledBack && "This browser had an old copy of your node's log, so you have joined under a new id.";
    // Hide "class-full" during a lesson to save space.
    const problem =
      state.slide && state.problem?.[0] === "class-full" ? "" : (state.problem?.[1] ?? (rolledBack || ""));
    setText("problem", problem);
    $("problem").hidden = !problem;
    showNode(state);
    pbft?.show(state, (node) => nameOf(state, node));
    showLesson(state);
  }
  const left = timer ? Math.max(0, timer[1] - (performance.now() - received.at)) / timer[0] : 0;
  /** @type {SVGCircleElement | null} */
  const arc = $("ring").querySelector("[stroke-dashoffset] circle");
  if (!arc) return;
  arc.style.strokeDashoffset = String(2 * Math.PI * arc.r.baseVal.value * (1 - left));
  arc.style.visibility = left > 0 ? "" : "hidden";
}

// Redraw every frame while a timer runs, otherwise once per change.
let isDue = false;
function schedule() {
  if (isDue) return;
  isDue = true;
  requestAnimationFrame(() => {
    isDue = false;
    draw();
    if (timer && !matchMedia("(prefers-reduced-motion: reduce)").matches) schedule();
  });
}
tab.addEventListener("change", schedule);
tab.addEventListener(
  "change",
  () => dispatchEvent(new Event(tab.state.problem?.[0] === "not-running" ? "node-failed" : "node-started")),
  { once: true },
);

$("naming").onsubmit = (event) => {
  event.preventDefault();
  tab.setName(input("name").value);
};
$("asking").onsubmit = async (event) => {
  event.preventDefault();
  const [key, value] = [input("key").value, input("value").value];
  const writes = event.submitter !== $("read");
  $("answer").textContent = pbft ? "Waiting for matching replies…" : "Waiting for a majority…";
  /** @param {string | null} found */
  const read = (found) => (found === null ? `${key} has no value.` : `${key} is ${found}.`);
  $("answer").textContent = await (writes
    ? tab.set(key, value).then(() => `Committed: ${key} = ${value}`)
    : tab.get(key).then(read)
  ).catch((/** @type {Error} */ error) => error.message);
};
$("leave").onclick = () => tab.leave();
// A new invitation changes only the fragment, so force a reload.
addEventListener("hashchange", () => location.reload());
