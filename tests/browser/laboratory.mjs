// The page object of the main page. Only this file knows how a user reaches a tool, a panel or a view.
// Tests read `data-` attributes and accessible text, never internal state.

import { join } from "node:path";
import { ROOT, tool } from "../../wasm/package/element/test/harness.mjs";
import { expectFits, resize, untilLaidOut, untilStill } from "./layout.mjs";
import { decodeLink } from "./link.mjs";
import { settle, trackRenders } from "./renders.mjs";

const { expect, test } = tool("@playwright/test");

/** The test ID of the button that opens each tool. */
const TOOLS = {
  byHand: "open-by-hand",
  compare: "compare",
  lecture: "lecture",
  rules: "open-rules",
  scenarios: "scenario",
  share: "share",
};

/** The tools in the side panel, with its `data-panel`. */
const PANELS = { about: "about", debugger: "events", editor: "editor", inspector: "inspector" };

/** The tools in a collapsible section, with the test ID of the section or of its summary. */
const SECTIONS = {
  customRun: "own-run",
  membership: "change-members",
  nodeTable: "all-nodes",
  otherRuns: "pin-origin",
  reads: "read-modes",
  state: "state",
};

const LABORATORY = ".app:not(.at-home, .learning)";
/** The only screen without a run. */
const CHALLENGE_LIST = "main.lessons";

export const PHONE_SIZE = { width: 390, height: 844 };
/** Below this width a selection does not open the side panel. */
const PHONE_WIDTH_PX = 900;
/** Poll intervals in milliseconds. Playwright's default grows to a second, during which a playing run moves on. */
const OFTEN = { intervals: [20, 50, 100] };

/** Runs in the page. Returns the displayed state. `moment` is the part that depends only on the run and the cursor. */
async function readState() {
  await window.rendered();
  const all = (selector, root = document) => [...root.querySelectorAll(selector)];
  const byId = (id) => document.querySelector(`[data-testid=${id}]`);
  const nodes = all("[data-node]").map(({ dataset }) => ({
    id: dataset.node,
    role: dataset.role,
    term: Number(dataset.term),
    status: dataset.status,
  }));
  const leaders = nodes.filter(({ role, status }) => role === "leader" && status === "up");
  // The editor shows the scenario's source, which includes glossary markup.
  const html = document.querySelector(".app")?.outerHTML.replace(/<scenario-editor.*<\/scenario-editor>/s, "");
  const moment = {
    nodes,
    logs: all("[data-testid=log] .row").map((row) => all(".entry > title", row).map((title) => title.textContent)),
    operations: all("[data-testid=operation]").map((line) => `${line.className}: ${line.textContent}`),
    time: byId("time")?.textContent,
  };
  return {
    ...moment,
    moment,
    leader: leaders.sort((a, b) => a.term - b.term).at(-1),
    messages: all("[data-testid=message]").length,
    // The total after "of" depends on how far the run has been computed.
    position: byId("position")?.textContent.split(" of ")[0],
    seconds: Number(byId("timeline")?.ariaValueNow),
    end: Number(byId("timeline")?.ariaValueMax),
    playing: document.querySelector(".app.playing") !== null,
    glossaryMarkup: html?.match(/\[\[(?!(?:step|expect|client)\]\])[^\]]*\]\]/)?.[0],
  };
}

/** Runs in the page. Resolves once the page has handled the fragment. */
async function followFragment(fragment) {
  // The page's own listener is older, so it runs first.
  const handled = new Promise((resolve) => addEventListener("hashchange", resolve, { once: true }));
  if (location.hash === fragment) dispatchEvent(new HashChangeEvent("hashchange"));
  else location.hash = fragment;
  await handled;
  await window.rendered();
}

/** Runs in the page. Reads the ruler and clicks it in one task, because it changes while more of the run arrives. */
function clickTimeline(seconds) {
  const MARGIN_PX = 12;
  const strip = document.querySelector("[data-testid=timeline]");
  const { x, y, width, height } = strip.getBoundingClientRect();
  const fraction = (seconds - strip.ariaValueMin) / (strip.ariaValueMax - strip.ariaValueMin);
  const point = { clientX: x + MARGIN_PX + (width - 2 * MARGIN_PX) * fraction, clientY: y + height / 2 };
  for (const type of ["pointerdown", "pointerup"]) {
    strip.dispatchEvent(new PointerEvent(type, { bubbles: true, isPrimary: true, buttons: 1, ...point }));
  }
}

/** Runs in the page. Requests more of the run until the timeline includes `seconds`, for a limited number of polls. */
async function extendTimeline(seconds) {
  const MAX_POLLS = 200;
  const POLL_MS = 10;
  const end = () => window.rendered().then(() => Number(document.querySelector("[data-testid=timeline]").ariaValueMax));
  // The timeline leaves out the idle end of a run.
  if ((await end()) < seconds) document.querySelector("[data-testid=zoom-all]").click();
  let requested;
  for (let poll = 0; poll < MAX_POLLS; poll++) {
    const known = await end();
    if (known >= seconds) return;
    if (known !== requested) {
      // A step beyond the end requests more of the run.
      for (const name of ["end", "step-forward"])
        document.dispatchEvent(new CustomEvent("shell-command", { detail: { name, value: "" } }));
      requested = known;
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

export class Laboratory {
  constructor(page, url, hasTouch) {
    this.page = page;
    this.url = url;
    this.hasTouch = hasTouch;
    this.nodes = page.locator("[data-node]");
    this.hint = page.getByTestId("hint");
    this.notice = page.getByTestId("notice");
    this.error = page.locator("[data-testid=notice].bad");
    this.reasons = page.getByTestId("why");
    this.checks = page.getByTestId("checks");
    this.about = page.locator(".lesson");
    this.scenarioTitle = this.about.locator("h3").first();
    this.inspector = page.locator(".inspect");
    this.selection = this.inspector.locator(".upper");
    this.selectionHeading = this.inspector.locator("h2").first();
    this.values = this.selection.locator(".values").first();
    this.events = page.locator(".events");
    this.scenarioPicker = page.getByTestId(TOOLS.scenarios);
    this.viewMenu = page.locator("#views");
  }

  get isPhone() {
    return this.page.viewportSize().width < PHONE_WIDTH_PX;
  }

  /** Lets `page.clock` advance the timers of later visits. */
  async installClock() {
    await this.page.clock.install();
    // The clock replaces the tracked `setTimeout`.
    await this.page.addInitScript(trackRenders);
  }

  // Opening runs

  /** Loads a URL or a fragment as a new visit. */
  async visit(address) {
    // Changing only the fragment would not load the page again.
    if (this.page.url() !== "about:blank") await this.page.goto("about:blank");
    await this.page.goto(new URL(address, this.url).href);
  }

  /** Like `visit`, and waits for the run. For tests of loading and storage; the others use `open`, which costs less. */
  async load(address = "#laboratory") {
    await this.visit(address);
    await this.untilComputed();
  }

  /**
   * Opens a URL or a fragment in the running page, with the side panel closed and nothing focused, and waits for the new
   * run. Loads the page only if it is not running, or to enter or leave a live cluster.
   *
   * Unlike `load`, it keeps the undo history, the stored progress, the theme, and any open dialog or menu. The first
   * screen also keeps lecture mode, and continues a run that the Laboratory has taken from it.
   */
  async open(address = "#laboratory") {
    await this.#replaceRun(address);
    await this.untilComputed();
  }

  /** Requests a run. Afterwards, the page no longer shows the previous one, or marks it with `.computing`. */
  async #replaceRun(address) {
    const url = new URL(address, this.url);
    const current = new URL(this.page.url());
    const isSamePage = url.href.split("#")[0] === current.href.split("#")[0];
    const needsOtherSource = [url, current].some(({ hash }) => /[#&]live\b/.test(hash));
    if (!isSamePage || needsOtherSource || !(await this.#shows(".app"))) return this.visit(address);

    // Only the Laboratory marks a picture as outdated, and `settle` is only exact while it is paused.
    if (!(await this.#shows(`${LABORATORY}:not(.playing)`))) {
      await this.follow("#challenges");
      await this.untilShown(CHALLENGE_LIST);
      await this.follow(url.hash);
      await this.untilShown(`.app:not(:has(${CHALLENGE_LIST}))`);
      // The Laboratory may have resumed its previous run, so it needs the fragment a second time.
      if (!(await this.#shows(LABORATORY))) return;
    }
    await this.closePanel();
    await this.page.evaluate(() => document.activeElement.blur());
    await this.follow(url.hash);
  }

  /** Changes the fragment as a link does, also to the present one. It does not wait for a run. */
  follow(fragment) {
    return this.page.evaluate(followFragment, fragment);
  }

  #shows(selector) {
    const matches = (selector) => window.rendered().then(() => document.querySelector(selector) !== null);
    return this.page.evaluate(matches, selector);
  }

  untilComputed() {
    // In a small window, a paper's figure shows only its logs.
    return this.untilShown("body:not(:has(.computing)) :is([data-node], .log-only .log)");
  }

  async chooseScenario(id) {
    await this.openTool("scenarios");
    await this.click(this.page.locator(`#scenario-${id}`));
    await this.untilScenario(id);
  }

  /** Types a scenario's title into the picker, and chooses the first match. */
  async searchScenario(title) {
    await this.scenarioPicker.fill(title);
    await this.click(this.page.getByRole("option", { name: title }).first());
  }

  untilScenario(id) {
    return this.untilShown(`body:not(:has(.computing)) [data-running=${id}]`);
  }

  /** Opens a built-in scenario like `open`, and shows the cluster at a time. */
  async openAt(scenario, seconds) {
    await this.#replaceRun(`#scenario=${scenario}`);
    await this.untilScenario(scenario);
    await this.seek(seconds);
  }

  /** Submits the open form for a custom run. */
  async startCustomRun() {
    await this.click("own-start");
    await expect(this.scenarioTitle).toHaveText("A run of your own");
    await this.untilComputed();
  }

  // Tools, panels and views

  /** Opens one of `PANELS`, `TOOLS` or `SECTIONS`. */
  async openTool(name) {
    if (name in PANELS) return this.openPanel(PANELS[name]);
    if (name in TOOLS) return this.clickTool(TOOLS[name]);
    if (name !== "otherRuns") await this.openPanel({ customRun: "about", nodeTable: "events" }[name] ?? "inspector");
    const id = SECTIONS[name];
    const summary = this.page.locator(`[data-testid=${id}] > summary, summary[data-testid=${id}]`);
    if (!(await summary.evaluate(({ parentElement }) => parentElement.open))) await this.click(summary);
  }

  /** Clicks a control that may be in the menu of tools. */
  async clickTool(id) {
    await this.page.getByTestId(id).waitFor({ state: "attached" });
    await settle(this.page);
    const isInClosedMenu = await this.page.locator(`#toolbox[popover]:not(:popover-open) [data-testid=${id}]`).count();
    if (isInClosedMenu) await this.click("toolbox");
    await this.click(id);
  }

  async openPanel(name) {
    const panel = this.page.locator(`.side-panel[data-panel=${name}]`);
    await settle(this.page);
    if (await panel.count()) return;
    await this.clickTool(`open-${name}`);
    await panel.waitFor();
    await untilLaidOut(this.page);
  }

  /** Closes the side panel, if it is open. */
  async closePanel() {
    const panel = this.page.locator(".side-panel");
    await settle(this.page);
    if (!(await panel.count())) return;
    await this.click("close-panel");
    await expect(panel).toHaveCount(0);
    await untilLaidOut(this.page);
  }

  /** Closes the side panel on a phone, where it hides the timeline. */
  async closeSheet() {
    if (this.isPhone) await this.closePanel();
  }

  /** Runs `action` while the inspector is visible. */
  async inInspector(action) {
    await this.openTool("inspector");
    await action();
    await this.closeSheet();
  }

  /** Shows "both", "ring", "lanes", "log" or "board". */
  async showView(name) {
    await this.clickTool("views");
    await this.click(`views-${name}`);
    await this.untilView(name);
  }

  untilView(name) {
    return expect(this.page.getByTestId(`views-${name}`)).toHaveAttribute("aria-pressed", "true");
  }

  /** Shows the lanes by time. Some protocols show them by phase at first. */
  async showLanesByTime() {
    await this.showView("lanes");
    await this.untilShown("[data-testid=lanes]");
    if (await this.page.locator(".lanes .round").count()) await this.click("lanes-axis");
    await this.untilShown(".lanes .cursor");
  }

  /** Follows the header's link to a fragment. */
  followHeaderLink(fragment) {
    return this.page.locator(`shell-header a[href$="${fragment}"]`).click();
  }

  /** Copies the link to the current view, and returns it. */
  async share() {
    await this.openTool("share");
    return this.copyLink();
  }

  /** Like `share`, in the open dialog. */
  async copyLink() {
    await this.click("copy-link");
    await expect(this.notice).toContainText(/Link copied|Copy the link/);
    return this.page.evaluate(() => location.href);
  }

  // Input

  /** Clicks or taps a control, given as a test ID or a locator. */
  async click(target) {
    const control = typeof target === "string" ? this.page.getByTestId(target) : target;
    if (this.page.url().includes("#live")) {
      // The panels of a live cluster change their height all the time, so a pointer can miss. A key cannot.
      await control.waitFor();
      await control.press("Enter");
    } else if (this.hasTouch) {
      await control.tap();
    } else {
      await control.click();
    }
  }

  /** Presses keys, each after the page has handled the previous one. */
  async press(...keys) {
    await settle(this.page);
    for (const key of keys) {
      await this.page.keyboard.press(key);
      await settle(this.page);
    }
  }

  /** Presses Tab until the control with this test ID has the focus. */
  async tabTo(id) {
    const MAX_TAB_STOPS = 160;
    await expect(this.page.getByTestId(id).first()).toBeAttached();
    for (let stop = 0; stop < MAX_TAB_STOPS; stop++) {
      await this.page.keyboard.press("Tab");
      if ((await this.page.evaluate(() => window.rendered().then(() => document.activeElement.dataset.testid))) === id)
        return;
    }
    throw new Error(`Tab does not reach ${id}`);
  }

  /** Presses Tab or Shift+Tab until the control has the focus, and then presses Enter. */
  async pressByKeys(locator) {
    const MAX_TAB_STOPS = 160;
    for (let stop = 0; stop < MAX_TAB_STOPS; stop++) {
      const key = await locator.evaluate((target) => {
        if (document.activeElement === target) return "Enter";
        const isBefore = document.activeElement.compareDocumentPosition(target) & Node.DOCUMENT_POSITION_PRECEDING;
        return isBefore ? "Shift+Tab" : "Tab";
      });
      await this.page.keyboard.press(key);
      if (key === "Enter") return;
    }
    throw new Error(`the keyboard does not reach ${locator}`);
  }

  /** Selects an option as a mouse does. `selectOption` alone neither presses nor focuses the list. */
  async choose(id, value) {
    const list = this.page.getByTestId(id);
    await list.dispatchEvent("mousedown");
    await list.focus();
    await list.selectOption(value);
  }

  async selectNode(id) {
    // The node's centre shows its term, which opens the glossary.
    await this.page.getByTestId(`node-${id}`).locator(".name").click();
    await settle(this.page);
    if (this.isPhone && (await this.page.getByTestId("details").isVisible())) await this.click("details");
    await untilLaidOut(this.page);
  }

  /** Presses an item of the selected node's menu, such as "crash", "attacks" or "disk-hang". */
  async actOnNode(action) {
    const MAIN_PAGE = ["crash", "restart", "timeout", "resume", "partition", "attacks"];
    if (this.isPhone) await this.closeSheet();
    if (!MAIN_PAGE.includes(action)) await this.click("menu-more");
    await this.click(`menu-${action}`);
  }

  async crash(id) {
    await this.selectNode(id);
    await this.actOnNode("crash");
    await this.expectStatus(id, "crashed");
  }

  propose(key, value) {
    return this.inInspector(async () => {
      await this.page.getByTestId("propose-key").fill(key);
      await this.page.getByTestId("propose-value").fill(value);
      await this.click("propose-set");
    });
  }

  /** Runs an `action` that changes the scenario, and waits for the worker, whose response would undo an earlier seek. */
  async edit(action) {
    const scenario = async () => decodeLink(await this.page.evaluate(() => location.hash)).scenario;
    // A first visit has no link until the cursor has moved.
    await expect.poll(scenario, OFTEN).toBeDefined();
    const before = await scenario();
    await action();
    await expect.poll(scenario, OFTEN).not.toBe(before);
  }

  // Playback

  /** Selects a tenth of real time, at which an election is quick but still takes several frames. */
  speedUp() {
    return this.choose("speed", "6");
  }

  async play() {
    await this.click("play");
    await this.expectPlaying(true);
  }

  /** Pauses, and returns the state. */
  async pause() {
    await this.click("play");
    return this.until(({ playing }) => !playing);
  }

  /** Moves the cursor to a time, which the run may not have reached yet. */
  async seek(seconds) {
    const TOLERANCE_SECONDS = 0.01;
    await expect(async () => {
      await this.page.evaluate(extendTimeline, seconds);
      await this.page.evaluate(clickTimeline, seconds);
      expect(Math.abs((await this.state()).seconds - seconds)).toBeLessThan(TOLERANCE_SECONDS);
    }).toPass(OFTEN);
  }

  /** Moves the cursor to the end of the part that a new run computes in advance, and returns the state. */
  async seekToEnd() {
    const COMPUTED_SECONDS = 1.5;
    await this.press("End");
    return this.until(({ seconds, end }) => seconds >= COMPUTED_SECONDS && seconds === end);
  }

  /** Steps forward by one event from the state `from`, and returns the new state. */
  async step(from) {
    await this.#send("step-forward");
    return this.until(({ position }) => position !== from.position);
  }

  /** Steps back by one event. */
  stepBack() {
    return this.#send("step-back");
  }

  /** Sends the command of a transport button, which a small window may hide. */
  #send(name) {
    const dispatch = (name) =>
      document.dispatchEvent(new CustomEvent("shell-command", { detail: { name, value: "" } }));
    return this.page.evaluate(dispatch, name);
  }

  /** Runs until the next hit of a paper's rule, which it chooses from the debugger's list of all rules. */
  async runUntilRule(name) {
    await this.openPanel("debugger");
    await this.click(this.page.locator(`[data-paper-rule="${name}"]`).first().getByRole("button").first());
    await this.click("run-until");
  }

  /** Steps forward until `locator` matches an element. */
  async stepUntil(locator) {
    const MAX_EVENTS = 400;
    let state = await this.state();
    for (let event = 0; event < MAX_EVENTS; event++) {
      if (await locator.count()) return;
      state = await this.step(state);
    }
    throw new Error(`none of ${MAX_EVENTS} events shows ${locator}`);
  }

  // Observations

  /** Returns the result of `readState`. Fails if a text or an attribute shows the brackets of a glossary term. */
  async state() {
    const state = await this.page.evaluate(readState);
    if (state.glossaryMarkup) throw new Error(`the page shows glossary markup: ${state.glossaryMarkup}`);
    return state;
  }

  /** Waits for a state that meets `condition`, and returns it. A failure prints the last state. */
  async until(condition) {
    let state = await this.state();
    if (condition(state)) return state;
    const check = async () => {
      state = await this.state();
      return condition(state) ? "met" : state;
    };
    await expect.poll(check, { ...OFTEN, message: String(condition) }).toBe("met");
    return state;
  }

  /** Waits for a CSS selector. It checks every frame, so it also sees an element that playback soon removes. */
  untilShown(selector) {
    return this.page.waitForFunction((selector) => document.querySelector(selector) !== null, selector);
  }

  /** Waits for a running leader other than the node `except`. Returns the one with the highest term. */
  async leader(except) {
    return (await this.until(({ leader }) => leader && leader.id !== except)).leader;
  }

  /** Waits until at least `count` logs show a committed entry with this text. */
  untilCommitted(text, count) {
    const hasEntry = (log) => log.some((entry) => entry.includes(text) && entry.includes("· committed"));
    return this.until(({ logs }) => logs.filter(hasEntry).length >= count);
  }

  node(id) {
    return this.page.locator(`[data-node=${id}]`);
  }

  /** The element that has the accessible name of a node, in the cluster or in the lanes. */
  nodeButton(id) {
    return this.page.locator(`[data-node=${id}], [data-testid=lane-${id}]`).locator("[role=button]").first();
  }

  /** Searches the event list, and expects an event with this text. */
  async expectEvent(text) {
    await this.openTool("debugger");
    await this.events.locator(".filter > input").fill(text);
    await expect(this.events.getByRole("option").filter({ hasText: text }).first()).toBeVisible();
    await this.events.locator(".filter > input").blur();
  }

  /** The first client operation with this text. */
  operation(hasText) {
    return this.page.getByTestId("operation").filter({ hasText }).first();
  }

  expectSucceeded(hasText) {
    return this.inInspector(() =>
      expect(this.page.locator("[data-testid=operation].ok", { hasText }).first()).toBeAttached(),
    );
  }

  expectStatus(id, status) {
    return expect(this.node(id)).toHaveAttribute("data-status", status);
  }

  expectPlaying(isPlaying) {
    return expect(this.page.locator(".app.playing")).toHaveCount(Number(isPlaying));
  }

  expectTheme(theme) {
    return expect(this.page.locator("html")).toHaveAttribute("data-theme", theme);
  }

  /** Each node's membership, such as "voter" or "learner". */
  membership() {
    return this.nodes.evaluateAll((nodes) => nodes.map(({ dataset }) => dataset.part));
  }

  expectMembership(expected) {
    return expect.poll(() => this.membership()).toEqual(expected);
  }

  /**
   * Checks that the page fits its window and shows no glossary markup. If QUORUMSCOPE_SCREENSHOTS is set, also saves a
   * screenshot in `target/screenshots`.
   */
  async checkScreen(name) {
    const { playing } = await this.state();
    await expectFits(this.page);
    if (!process.env.QUORUMSCOPE_SCREENSHOTS) return;
    if (!playing) await untilStill(this.page);
    const file = [...test.info().titlePath.slice(1), name].join(" ").replace(/\W+/g, "-");
    await this.page.screenshot({ path: join(ROOT, "target/screenshots", `${file}.png`) });
  }

  /** Like `checkScreen`, and then again at the size of a phone. */
  async checkScreenAndPhone(name) {
    const { width, height } = this.page.viewportSize();
    await this.checkScreen(name);
    await resize(this.page, PHONE_SIZE.width, PHONE_SIZE.height);
    await this.checkScreen(`${name} on a phone`);
    await resize(this.page, width, height);
  }
}
