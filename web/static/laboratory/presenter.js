// The presenter's view of a live cluster's tab nodes: the invitation, the voters, and a class's predictions.
//
// Connects to the host at `desk` with the live view's token and renders each `<tab-room>`. Class mode adds one as a
// sidebar that stays visible during lessons. Names are always set as text.

/**
 * @typedef {object} Room `Overview` in `core/tabs/src/host/presenter.rs`, which documents the fields, and four more.
 * @property {number | null} seats
 * @property {boolean} isFounding
 * @property {number} voters
 * @property {number} places
 * @property {Tab[]} tabs
 * @property {number | null} leader
 * @property {boolean} isCut
 * @property {keyof typeof PACES} pace
 * @property {boolean} hasRelay
 * @property {number} minutesLeft
 * @property {Slide | null} slide
 * @property {number[]} tally
 * @property {Pbft | null} pbft
 * @property {string} link The invitation.
 * @property {string[]} code The rows of the invitation's QR code, with "1" for a dark module.
 * @property {string} round The cluster's ID.
 * @property {string | null} trouble The error that prevents tabs from joining.
 */

/**
 * @typedef {object} Tab
 * @property {number} node
 * @property {string} name
 * @property {"voter" | "learner" | "client" | "joining"} part
 * @property {boolean} isAwake
 * @property {boolean} isChanging
 */

/**
 * @typedef {object} Pbft
 * @property {number} tolerated
 * @property {number} quorum
 * @property {[node: number, attack: keyof typeof ATTACKS][]} attacks
 * @property {number[]} convicted
 * @property {Fork | null} fork
 */

/** @typedef {{ sequence: number, branches: { text: string, nodes: number[] }[], signedBoth: number[] }} Fork */
/** @typedef {{ link: string, question: string, choices: string[], asks: boolean, answer: number | null }} Slide */
/** @typedef {Room & { seats: number }} ClassRoom */
/** @typedef {Room & { pbft: Pbft }} PbftRoom */
/** @typedef {Room & { slide: Slide }} RoomWithSlide */
/** @typedef {(Room & { rejected?: undefined }) | { rejected: string, tabs?: undefined }} HostMessage */

/**
 * @typedef {"start" | "invite" | "cut" | "heal" | "new-round"
 *   | { seat: number } | { unseat: number } | { remove: number } | { show: Slide | null } | { pace: string }
 * } PresenterCommand
 */

/** @typedef {Node | string | false | 0 | null} Child A falsy child is left out. */

/**
 * The properties of an element. The setters of `style` and `href` accept more than their getters return.
 *
 * @template E
 * @typedef {Partial<Omit<E, "style" | "href">> & { style?: string, href?: string | URL }} Properties
 */

/** How long the reason for a rejected command is shown. */
const REJECTION_MS = 8_000;
/** A QR code's quiet zone, in modules. */
const MARGIN = 3;
/** The speeds of a class, with their labels. */
const PACES = { full: "Full", quarter: "1/4", tenth: "1/10" };
/** What a tab with each attack does. */
const ATTACKS = {
  silent: "stays silent",
  equivocate: "equivocates",
  forge: "forges votes",
  "false-reply": "lies to clients",
  collude: "colludes",
};

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Properties<HTMLElementTagNameMap[Tag]>} properties
 * @param {...Child} children
 * @returns {HTMLElementTagNameMap[Tag]}
 */
const make = (tag, properties, ...children) => {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(.../** @type {(Node | string)[]} */ (children.filter((child) => child)));
  return element;
};
/** @type {(name: string, value: string) => boolean} */
const command = (name, value) => document.dispatchEvent(new CustomEvent("shell-command", { detail: { name, value } }));
/** @type {(number: number, thing: string) => string} */
const count = (number, thing) => `${number} ${thing}${number === 1 ? "" : "s"}`;

/** @type {WebSocket} */
let socket;
/**
 * Unset until the first message. `draw` renders nothing before then.
 *
 * @type {Room}
 */
let room;
/** @type {string | undefined} */
let rejection;
/** @type {string | undefined} */
let shownSlide;
/**
 * The sections that the presenter has opened or closed.
 *
 * @type {Set<string>}
 */
const toggled = new Set();

/** @param {PresenterCommand} request */
const send = (request) => socket.readyState === WebSocket.OPEN && socket.send(JSON.stringify(request));

/**
 * `name` is used to restore focus after a redraw.
 *
 * @param {string} text
 * @param {PresenterCommand} request
 * @param {Properties<HTMLButtonElement>} [properties]
 */
const button = (text, request, properties) =>
  make("button", { name: JSON.stringify(request), onclick: () => send(request), ...properties }, text);

/** @param {string[]} rows */
function qrCode(rows) {
  const size = rows.length + 2 * MARGIN;
  const path = rows
    .flatMap((row, y) => [...row].map((dark, x) => (dark === "1" ? `M${x + MARGIN} ${y + MARGIN}h1v1h-1z` : "")))
    .join("");
  const box = make("div", {
    innerHTML: `<svg viewBox="0 0 ${size} ${size}" role="img" aria-label="The invitation as a QR code"><path d="${path}"/></svg>`,
  });
  return box.firstChild;
}

/** @param {Room} room */
function invitation({ link, code: rows, minutesLeft, seats, tabs, places }) {
  if (minutesLeft === 0)
    return [
      make("p", {}, "The invitation has expired."),
      make("div", { className: "wishes" }, button("New invitation", "invite")),
    ];
  const isLocal = /^(127\.|localhost$|\[::1\])/.test(new URL(link).hostname);
  const join = make("a", { href: link, target: "_blank", name: "join" }, "Join as a node");
  const validity = `${tabs.length >= places ? "The room is full. " : ""}The invitation expires in ${count(minutesLeft, "minute")}.`;
  return [
    !isLocal && qrCode(rows),
    isLocal &&
      seats &&
      make(
        "p",
        { className: "trouble" },
        "Phones cannot reach this address. Start without --listen, or set the public address with --public-url.",
      ),
    make(
      "div",
      { className: "wishes" },
      join,
      button("New invitation", "invite", { title: "Revokes the current invitation." }),
    ),
    make("p", { className: "quiet" }, validity),
  ];
}

/**
 * @param {Tab} tab
 * @param {...Child} actions
 */
function row({ node, name, part, isAwake, isChanging }, ...actions) {
  const state = !isAwake
    ? "silent"
    : isChanging
      ? "changing"
      : node === room.leader
        ? room.pbft
          ? "primary"
          : "leader"
        : part;
  const line = make(
    "li",
    { className: isAwake ? "" : "asleep" },
    make("b", {}, `n${node}`),
    make("span", {}, name),
    make("small", {}, state),
    ...actions,
  );
  /** @type {{ tab?: string | number }} */ (line.dataset).tab = node;
  return line;
}

/** @param {Room} room */
function tabList({ tabs }) {
  /** @param {Tab} tab */
  const actions = ({ node, part, isChanging }) =>
    part === "voter" || isChanging
      ? [button("Demote", { unseat: node }, { name: `vote-${node}` })]
      : [
          button("Promote", { seat: node }, { name: `vote-${node}` }),
          button("✕", { remove: node }, { ariaLabel: `Remove n${node}`, className: "plain" }),
        ];
  return [
    make("h2", {}, "Browser tabs"),
    ...invitation(room),
    make("ul", {}, ...tabs.map((tab) => row(tab, ...actions(tab)))),
  ];
}

/** @param {ClassRoom} room */
function status({ seats, voters, tabs, isFounding, leader, isCut, pbft }) {
  const awake = tabs.filter(({ part, isAwake }) => isAwake && (isFounding || part === "voter")).length;
  if (isFounding)
    return `${Math.min(awake, seats)} of ${count(seats, "phone")}. A native node leads until the seats are full.`;
  if (pbft?.fork) return "The replicas cannot recover. Start a new round.";
  if (pbft ? awake < pbft.quorum : 2 * awake <= voters)
    return `Only ${awake} of ${count(voters, "voter")} reachable, so nothing commits. Unlock a phone, or start a new round.`;
  if (pbft && leader === null) return "No primary responds. The next request will start a view change.";
  return leader === null ? "The host has not heard from a leader yet." : isCut ? "The room is partitioned." : "";
}

/**
 * A section that is open if `isUsuallyOpen`, until the presenter toggles it.
 *
 * @param {string} name
 * @param {string} title
 * @param {boolean} isUsuallyOpen
 * @param {Child[]} parts
 */
function folded(name, title, isUsuallyOpen, parts) {
  const key = `${name} ${isUsuallyOpen}`;
  const open = toggled.has(key) !== isUsuallyOpen;
  const summary = make("summary", { onclick: () => toggled.delete(key) || toggled.add(key) }, title);
  summary.setAttribute("name", name);
  return make("details", { open }, summary, make("div", {}, ...parts));
}

/** @param {Room} room */
function paces({ pace }) {
  /** @param {[string, string]} entry */
  const choice = ([value, text]) => button(text, { pace: value }, { ariaPressed: String(value === pace) });
  return make(
    "div",
    { className: "pace", role: "group", ariaLabel: "Speed" },
    make("span", {}, "Speed"),
    ...Object.entries(PACES).map(choice),
  );
}

/** @param {Room} room */
function controls({ isFounding, isCut }) {
  const first = isFounding
    ? button("Start with fewer", "start")
    : isCut
      ? button("Heal the partition", "heal")
      : button("Partition the room", "cut");
  return [
    !isFounding && paces(room),
    make("div", { className: "wishes" }, first, button("New round", "new-round")),
    status(/** @type {ClassRoom} */ (room)) && make("p", { role: "status" }, status(/** @type {ClassRoom} */ (room))),
  ];
}

/** @param {Room} room */
function seats({ tabs }) {
  const [voters, learners] = [true, false].map((votes) => tabs.filter(({ part }) => (part === "voter") === votes));
  /** @param {Tab} tab */
  const learner = ({ node, name, isAwake }) => {
    const properties = {
      className: isAwake ? "" : "asleep",
      title: `Promote n${node} to voter. Shift-click to remove it.`,
    };
    return button(
      name || `n${node}`,
      { seat: node },
      { ...properties, onclick: ({ shiftKey }) => send(shiftKey ? { remove: node } : { seat: node }) },
    );
  };
  return [
    voters.length > 0 &&
      make(
        "ul",
        { ariaLabel: "Seats" },
        ...voters.map((tab) =>
          row(tab, button("Swap", { unseat: tab.node }, { ariaLabel: `Swap the seat of n${tab.node}` })),
        ),
      ),
    learners.length > 0 && make("h2", {}, count(learners.length, room.pbft ? "client" : "learner")),
    make("div", { className: "learners" }, ...learners.map(learner)),
  ];
}

/** @param {number} id */
const nameOf = (id) => room.tabs.find(({ node }) => node === id)?.name || `n${id}`;

/**
 * The announced attacks, against the number that the cluster tolerates.
 *
 * @param {PbftRoom} room
 */
function attackers({ voters, pbft: { attacks, convicted, tolerated } }) {
  const cells = Array.from({ length: voters }, (_, seat) =>
    make("i", { className: seat < attacks.length ? "attacks" : "" }),
  );
  cells.splice(tolerated, 0, make("b", {}));
  /** @param {Pbft["attacks"][number]} attack */
  const attacker = ([node, attack]) =>
    make("li", {}, make("span", {}, nameOf(node)), make("small", {}, ATTACKS[attack]));
  return [
    make("p", {}, `${count(attacks.length, "attacker")} of ${voters}. PBFT tolerates ${tolerated}.`),
    make("div", { className: "faults" }, ...cells),
    attacks.length > 0 && make("ul", { className: "attackers", ariaLabel: "Attackers" }, ...attacks.map(attacker)),
    convicted.length > 0 && make("p", {}, `Convicted: ${convicted.map(nameOf).join(", ")}`),
  ];
}

/**
 * The two committed values, each with the replicas that executed it and did not sign both.
 *
 * @param {Fork} fork
 */
function fork({ sequence, branches, signedBoth }) {
  const sides = branches.map(({ text, nodes }) => ({
    text,
    honest: nodes.filter((node) => !signedBoth.includes(node)),
  }));
  // The picture assigns the two colours in this order.
  sides.sort((one, other) => Math.min(...one.honest) - Math.min(...other.honest));
  /** @param {{ text: string, honest: number[] }} side */
  const branch = ({ text, honest }) =>
    make("p", { className: "branch" }, make("code", {}, text), honest.map(nameOf).join(", "));
  const cause = make("p", {}, `${signedBoth.map(nameOf).join(", ")} signed both at sequence number ${sequence}.`);
  return make("div", { className: "fork" }, make("strong", {}, "Agreement is broken"), ...sides.map(branch), cause);
}

/**
 * While the question is open, only the number of predictions shows, so that nobody copies the majority.
 *
 * @param {RoomWithSlide} room
 */
function tally({ slide, tally }) {
  const all = tally.reduce((sum, each) => sum + each, 0);
  /** @type {(text: string, choice: number) => HTMLElement} */
  const bar = (text, choice) => {
    const isRight = choice === slide.answer;
    const length = make("i", { style: `width:${(100 * tally[choice]) / (all || 1)}%` });
    return make(
      "li",
      { className: isRight ? "right" : "" },
      make("span", {}, isRight ? `✓ ${text}` : text),
      make("b", {}, `${tally[choice]}`),
      length,
    );
  };
  const result = slide.asks
    ? make("p", {}, "The tally appears when the run starts.")
    : make("ol", { className: "tally" }, ...slide.choices.map(bar));
  return [make("h2", { className: "predictions", ariaLive: "polite" }, count(all, "prediction")), result];
}

function draw() {
  const parts = () => {
    const problem =
      rejection ??
      (socket.readyState !== WebSocket.OPEN
        ? "Disconnected from the host. Reload the page."
        : room.trouble && `Tabs cannot join: ${room.trouble}.`);
    const note = problem && make("p", { className: "trouble", role: "alert" }, problem);
    if (room.seats === null) return [...tabList(room), note];
    const code = folded("invitation", "Invitation", room.isFounding, invitation(room));
    if (room.slide) return [note, ...tally(/** @type {RoomWithSlide} */ (room)), code];
    const byzantine =
      room.pbft && !room.isFounding
        ? [...attackers(/** @type {PbftRoom} */ (room)), room.pbft.fork && fork(room.pbft.fork)]
        : [];
    return [
      ...controls(room),
      note,
      ...byzantine,
      code,
      folded("seats", `Seats (${count(room.tabs.length, "phone")})`, false, seats(room)),
    ];
  };
  for (const element of room ? document.querySelectorAll("tab-room") : []) {
    const focused =
      element.contains(document.activeElement) && /** @type {Element} */ (document.activeElement).getAttribute("name");
    element.replaceChildren(.../** @type {(Node | string)[]} */ (parts().filter((part) => part)));
    const named = /** @type {HTMLElement[]} */ ([...element.querySelectorAll("[name]")]);
    named.find((control) => control.getAttribute("name") === focused)?.focus();
  }
}

/**
 * @param {HTMLElement} page
 * @returns {Slide}
 */
function slideOf(page) {
  const buttons = [...page.querySelectorAll(".choices button")];
  const answer = buttons.findIndex((choice) => choice.classList.contains("ok"));
  return {
    link: /** @type {string} */ (page.dataset.link),
    question: /** @type {string} */ (
      /** @type {Element} */ (page.querySelector(".choices")).getAttribute("aria-label")
    ),
    choices: buttons.map((choice) => choice.textContent),
    asks: page.dataset.phase === "asked",
    answer: answer < 0 ? null : answer,
  };
}

/** Sends the current lesson page to the class. */
function present() {
  const page = /** @type {HTMLElement | null} */ (document.querySelector(".page[data-link]"));
  const slide = page && slideOf(page);
  if (JSON.stringify(slide) === shownSlide || socket.readyState !== WebSocket.OPEN || !document.querySelector(".app"))
    return;
  shownSlide = JSON.stringify(slide);
  send({ show: slide });
}

function openClass() {
  document.body.classList.add("class");
  document.body.append(make("tab-room", { role: "complementary", ariaLabel: "The class" }));
  // A narrow window has no sidebar, and is not a projector.
  if (matchMedia("(min-width: 1000px)").matches) command("class", "");
  new MutationObserver(present).observe(document.body, {
    subtree: true,
    childList: true,
    attributeFilter: ["data-link", "data-phase"],
  });
}

/** @param {HostMessage} message */
function onMessage(message) {
  if (message.rejected) {
    rejection = message.rejected;
    setTimeout(() => {
      if (rejection !== message.rejected) return;
      rejection = undefined;
      draw();
    }, REJECTION_MS);
  } else if (message.tabs) {
    // A new round is a new cluster: reload.
    if (room && room.round !== message.round && /[#&]live\b/.test(location.hash)) return location.reload();
    if (!room && message.seats !== null) openClass();
    room = message;
    if (room.seats !== null) present();
  }
  draw();
}

const RECONNECT_MS = 1000;

/** @param {string} token */
function connect(token) {
  socket = new WebSocket(new URL("desk", location.href).href.replace(/^http/, "ws"));
  socket.onopen = () => socket.send(token);
  /** @param {MessageEvent<string>} event */
  socket.onmessage = ({ data }) => onMessage(JSON.parse(data));
  socket.onclose = () => {
    draw();
    // A server without a room closes each connection.
    if (room) setTimeout(connect, RECONNECT_MS, token);
  };
}

/**
 * Shows the room if the token's server accepts tab nodes.
 *
 * @param {string} token
 */
export function open(token) {
  document.head.append(make("link", { rel: "stylesheet", href: new URL("presenter.css", import.meta.url) }));
  connect(token);
  customElements.define(
    "tab-room",
    class extends HTMLElement {
      connectedCallback() {
        this.classList.add("room");
        draw();
      }
    },
  );
}
