// Renders the node that runs in tab.html. Names and values are always set as text.
import { Tab } from "./tab-join.js";

/** The number of term hues in style.css. */
const HUES = 6;

const $ = (id) => document.getElementById(id);
const hue = (term) => (term === 0 ? 0 : ((term - 1) % HUES) + 1);
const make = (tag, properties, ...children) => {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children);
  return element;
};
/** Sets text only if it changed, so that screen readers do not repeat it. */
const say = (id, text) => $(id).textContent !== text && ($(id).textContent = text);

/** The node. Exported for the browser console: `import("./tab.js")`. */
export const tab = new Tab(location.href);
let [timer, received, choices, frame] = [];

function nameOf({ names }, node) {
  const name = names.find(([named]) => named === node)?.[1];
  return name ? `${name} (n${node})` : `n${node}`;
}

/** Returns the status heading and text. */
function standing(state) {
  const { runs, node, role, leader, term, votedFor, voters, cut, problem } = state;
  if (!runs) return node === null ? [problem ? "Not joined" : "Joining…", ""] : ["Stopped", "Your node does not run."];
  if (node === null) return [problem ? "Not joined" : "Joining…", problem ? "" : "This tab asks the host for a place."];
  const vote = votedFor === null ? "" : ` You voted for ${votedFor === node ? "yourself" : nameOf(state, votedFor)} in term ${term}.`;
  const apart = cut.length > 0 ? ` You are cut off from ${cut.length} of ${voters.length} voters.` : "";
  const follows = leader === null ? "You know no leader." : `You follow ${nameOf(state, leader)}.`;
  const [title, text] = {
    joining: ["Joining…", "The leader has not added you yet."],
    learner: ["Learner", `You copy the log and have no vote. ${follows}`],
    follower: ["Follower", follows + vote],
    "pre-candidate": ["Pre-candidate", "Your timer ran out. You ask whether you could win an election."],
    candidate: ["Candidate", `You ask for votes in term ${term}.`],
    leader: ["Leader", `You lead term ${term}.`],
  }[role];
  return [title, text + apart];
}

function showNode(state) {
  const { runs, node, role, term, commit, log, messages } = state;
  const [title, text] = standing(state);
  say("role", title), say("doing", text);
  say("id", node === null ? "" : `n${node}`), say("term", node === null ? "" : `term ${term}`);
  Object.assign(document.querySelector("main").dataset, { role: runs || node === null ? role : "down", hue: hue(term ?? 0), node: node ?? "" });
  $("member").hidden = node === null || !runs;
  if (node === null) return;
  $("write").disabled = !state.mayWrite;
  const own = state.names.find(([named]) => named === node)?.[1] ?? "";
  if ($("name").defaultValue !== own) $("name").defaultValue = own;
  say("hint", state.isClass ? "Locking your phone crashes your node. Tap the screen now and then to keep it awake." : "Closing this tab crashes your node. Its log stays in this browser.");
  const entry = ({ index, term, text }) => {
    const line = make("li", { className: index <= commit ? "committed" : "" }, make("b", {}, index), make("span", {}, text));
    line.append(make("small", {}, `term ${term}, ${index <= commit ? "committed" : "not known to be committed"}`));
    line.dataset.hue = hue(term);
    return line;
  };
  $("log").replaceChildren(...log.map(entry).reverse());
  const message = ({ sent, peer, kind, count }) => make("li", {}, make("span", {}, `${kind} ${sent ? "to" : "from"} ${nameOf(state, peer)}`), make("small", {}, `× ${count}`));
  $("messages").replaceChildren(...messages.map(message));
}

/** Syncs the lesson with the presenter. It runs locally in an iframe, driven by shell commands. */
function follow({ link, asks }, prediction) {
  if (!frame) $("lesson").prepend((frame = make("iframe", { title: "The lesson", src: `./${link}` })));
  const inner = frame.contentDocument;
  inner?.documentElement?.classList.add("follows");
  const shown = inner?.querySelector(".page")?.dataset;
  const command = (name, value = "") => inner.dispatchEvent(new CustomEvent("shell-command", { detail: { name, value } }));
  if (!shown) return;
  if (shown.link !== link) {
    if (frame.dataset.wanted !== link) frame.contentWindow.location.replace(`./${link}`);
  } else if (asks && shown.phase !== "asked") command("lead-back");
  else if (!asks && shown.phase === "asked") prediction ? command("number", String(prediction[0] + 1)) : command("lead-on");
  frame.dataset.wanted = link;
}

function showLesson({ slide, prediction }) {
  $("lesson").hidden = !slide;
  if (!slide) return frame?.remove(), void (frame = choices = undefined);
  if (choices !== JSON.stringify(slide.choices)) {
    choices = JSON.stringify(slide.choices);
    $("choices").replaceChildren(...slide.choices.map((text, choice) => make("button", { onclick: () => tab.predict(choice) }, text)));
  }
  [...$("choices").children].forEach((button, choice) => {
    button.disabled = !slide.asks;
    button.setAttribute("aria-pressed", prediction?.[0] === choice);
  });
  const open = prediction ? (prediction[1] ? "Counted. You can still change it." : "Sending…") : "What will happen? Choose one.";
  say("counted", slide.asks ? open : "The run decides.");
  follow(slide, prediction);
}

function draw() {
  const { state } = tab;
  if (state !== received?.state) {
    received = { state, at: performance.now() };
    timer = state.runs && state.timer;
    const rolledBack = state.wasRolledBack && "This browser had an old copy of your node's log, so you have joined under a new id.";
    // Hide "class-full" during a lesson to save space.
    const problem = state.slide && state.problem?.[0] === "class-full" ? "" : (state.problem?.[1] ?? (rolledBack || ""));
    say("problem", problem);
    $("problem").hidden = !problem;
    showNode(state);
    showLesson(state);
  }
  const left = timer ? Math.max(0, timer[1] - (performance.now() - received.at)) / timer[0] : 0;
  $("timer").style.strokeDasharray = `${100 * left} 100`;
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

$("naming").onsubmit = (event) => {
  event.preventDefault();
  tab.setName($("name").value);
  $("name").blur();
};
$("asking").onsubmit = async (event) => {
  event.preventDefault();
  const [key, value] = [$("key").value, $("value").value];
  const writes = event.submitter?.value !== "get";
  $("answer").value = "Waiting for a majority…";
  const read = (found) => (found === null ? `${key} has no value.` : `${key} is ${found}.`);
  $("answer").value = await (writes ? tab.set(key, value).then(() => `Committed: ${key} = ${value}`) : tab.get(key).then(read)).catch((error) => error.message);
};
$("leave").onclick = () => tab.leave();
// A new invitation changes only the fragment, so force a reload.
addEventListener("hashchange", () => location.reload());
