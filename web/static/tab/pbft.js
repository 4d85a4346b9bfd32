// The parts of tab.html that only a PBFT room loads: the roles, the replicas' signed replies, and the attacks.

/** @import { Attack, PbftState } from "../../../wasm/package/src/join" */
/** @import { PbftNodeState, State } from "../../tab" */
/** @import { Tab } from "./join.js" */
/** @typedef {(node: number) => string} NameOf */

/**
 * The label and the effect of each behaviour.
 *
 * @type {Record<Attack | "honest", [label: string, effect: string]>}
 */
const BEHAVIOURS = {
  honest: ["Be honest", "You follow the protocol."],
  silent: ["Stay silent", "You send no votes and no replies."],
  equivocate: ["Equivocate", "You sign two different prepares for one sequence number."],
  forge: ["Forge a vote", "You send commit votes in the names of the others, without their keys."],
  "false-reply": ["Lie to the client", "You sign your false value as the result of everyone else's requests."],
  collude: ["Collude", "You complain about each primary until it is a colluder."],
};

/** @param {string} id */
const $ = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Partial<HTMLElementTagNameMap[Tag]> | { rel: string, href: URL }} properties
 * @param {(Node | string)[]} children
 * @returns {HTMLElementTagNameMap[Tag]}
 */
const make = (tag, properties, ...children) => {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children);
  return element;
};
const falseValue = make("input", {
  id: "false-value",
  value: "Mallory",
  maxLength: 32,
  autocomplete: "off",
  autocapitalize: "off",
});

/**
 * Adds the controls to the page.
 *
 * @param {Tab} tab
 */
export function mount(tab) {
  /** @param {Attack | "honest" | null} name */
  const choose = (name) =>
    tab
      .attack(name === "honest" ? null : name, falseValue.value)
      .catch((/** @type {Error} */ error) => ($("answer").textContent = error.message));
  const buttons = Object.entries(BEHAVIOURS).map(([name, [label]]) =>
    make("button", { name, onclick: () => choose(/** @type {keyof typeof BEHAVIOURS} */ (name)) }, label),
  );
  falseValue.onchange = () => choose(/** @type {PbftState} */ (tab.state.pbft).attack);
  document.head.append(make("link", { rel: "stylesheet", href: new URL("pbft.css", import.meta.url) }));
  $("problem").after(
    make(
      "p",
      { id: "forked", role: "alert", hidden: true },
      "Agreement is broken: two different values are committed at one sequence number.",
    ),
  );
  $("asking").append(make("ul", { id: "replies", ariaLabel: "Signed replies" }));
  const parts = [
    make("div", {}, ...buttons),
    make("p", { id: "effect", role: "status" }),
    make("label", {}, "Your false value", falseValue),
  ];
  $("naming").before(make("section", { id: "attacks", ariaLabel: "Your behaviour", hidden: true }, ...parts));
}

/**
 * Returns the status heading and text. `nameOf` names a node.
 *
 * @param {PbftNodeState} state
 * @param {NameOf} nameOf
 * @returns {string[] | undefined}
 */
export function describe({ node, role, leader, term, pbft }, nameOf) {
  const convicted = pbft.convicted.includes(node) ? " The others have convicted you by your own signatures." : "";
  const follows =
    leader === null ? `You are changing to view ${term}.` : `${nameOf(leader)} is the primary of view ${term}.`;
  return /** @type {Partial<Record<State["role"], string[]>>} */ ({
    joining: ["Joining…", "Waiting for the replicas' keys."],
    client: [
      "Client",
      `You accept a result once ${pbft.needed === 1 ? "one replica has" : `${pbft.needed} replicas have`} signed it.`,
    ],
    backup: ["Backup", follows + convicted],
    primary: ["Primary", `You order the requests in view ${term}.${convicted}`],
  })[role];
}

/**
 * @param {PbftNodeState} state
 * @param {NameOf} nameOf
 */
function effect({ node, role, leader, pbft: { attack, coalition, splitsWrites } }, nameOf) {
  const splits = splitsWrites
    ? "For each write, you propose your false value to half of the honest replicas."
    : "Preparing to propose two values…";
  if (attack === "equivocate" && role === "primary") return splits;
  if (attack !== "collude") return BEHAVIOURS[attack ?? "honest"][1];
  const accomplices = coalition.filter((other) => other !== node).map(nameOf);
  const plan =
    role === "primary"
      ? splits
      : /** @type {(number | null)[]} */ (coalition).includes(leader)
        ? "You vote for both of the primary's values."
        : BEHAVIOURS.collude[1];
  return `${accomplices.length > 0 ? `With ${accomplices.join(", ")}` : "Alone so far"}. ${plan}`;
}

/**
 * @param {PbftNodeState} state
 * @param {NameOf} nameOf
 */
function showReplies({ voters, pbft: { replies, accepted, outvoted } }, nameOf) {
  /** @param {number} voter */
  const reply = (voter) => {
    const result = replies.find(([by]) => by === voter)?.[1];
    const [className, verdict] =
      result === undefined
        ? ["", "no reply"]
        : accepted === null
          ? ["", "signed"]
          : outvoted.includes(voter)
            ? ["bad", "✕ outvoted"]
            : ["ok", "✓ matches"];
    return make(
      "li",
      { className },
      make("span", {}, nameOf(voter)),
      make("span", {}, result ?? ""),
      make("small", {}, verdict),
    );
  };
  const heading = make("li", { className: "quiet" }, "Signed replies. A write returns the previous value.");
  $("replies").replaceChildren(...(replies.length > 0 ? [heading, ...voters.map(reply)] : []));
}

/**
 * @param {State} state
 * @param {NameOf} nameOf
 */
export function show(state, nameOf) {
  const { role, isClass, pbft } = state;
  $("forked").hidden = !pbft?.isForked;
  if (!pbft) return;
  $("attacks").hidden = role !== "backup" && role !== "primary";
  for (const button of $("attacks").querySelectorAll("button")) {
    button.setAttribute("aria-pressed", String(button.name === (pbft.attack ?? "honest")));
    // Beside native nodes, the tabs are too few for a coalition to achieve anything.
    button.hidden = button.name === "collude" && !isClass;
  }
  const text = effect(/** @type {PbftNodeState} */ (state), nameOf);
  if ($("effect").textContent !== text) $("effect").textContent = text;
  showReplies(/** @type {PbftNodeState} */ (state), nameOf);
}
