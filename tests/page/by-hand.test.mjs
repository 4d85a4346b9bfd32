// Builds exam executions from an empty run, and answers them through the students' links.

import { spawnSync } from "node:child_process";
import {
  BINARY,
  DESKTOP,
  PHONE,
  acrossScreens,
  axe,
  expect,
  light,
  onScreens,
  reducedMotion,
  test,
} from "../browser/fixtures.mjs";
import { expectClusterVisible } from "../browser/layout.mjs";

/** Makes the decisions of a run by hand. Each is one press. */
class Teacher {
  presses = 0;

  constructor(lab, usesKeys = false) {
    this.lab = lab;
    this.page = lab.page;
    this.usesKeys = usesKeys;
    this.steps = this.page.getByTestId("decisions").getByRole("button");
  }

  async start(protocol, voters) {
    await this.lab.open();
    await this.lab.openTool("byHand");
    await expect(this.page.getByTestId("hand-switch")).toBeChecked();
    await this.lab.click("own-run");
    await this.lab.choose("own-protocol", protocol);
    await this.lab.choose("own-voters", `${voters}`);
    await this.lab.click("own-start");
    await expect(this.steps).toHaveCount(1);
    await expect(this.lab.nodes).toHaveCount(voters);
  }

  /** Presses `button`, and waits until the cursor is behind the new steps. */
  async decide(button) {
    const state = () =>
      this.steps.evaluateAll((steps) => steps.map((step) => (step.ariaCurrent ? ">" : "") + step.textContent));
    const before = await state();
    await (this.usesKeys ? this.lab.pressByKeys(button) : this.lab.click(button));
    this.presses++;
    await expect.poll(state, { intervals: [20] }).not.toEqual(before);
    await expect(this.steps.last()).toHaveAttribute("aria-current", "step");
    await this.lab.expectPlaying(false);
  }

  /** Presses a button in the row or the group with this name. */
  press(row, button) {
    const group = this.page.getByRole("group", { name: row, exact: true });
    return this.decide(group.getByRole("button", { name: button, exact: true }));
  }

  async hop(count = 1) {
    for (let hop = 0; hop < count; hop++) await this.decide(this.page.getByTestId("next-hop"));
  }

  deliverAll() {
    return this.decide(this.page.getByTestId("deliver-all"));
  }

  /** The options of the form for a question, each with its answer. */
  async answers() {
    const button = this.page.getByTestId("hand-ask");
    if ((await button.getAttribute("aria-expanded")) === "false") await this.lab.click(button);
    return this.page.getByTestId("hand-question");
  }

  /** Sets the run as a "question" or a "goal", and returns the students' link. */
  async assign(kind, text) {
    await this.answers();
    const list = this.page.getByTestId(`hand-${kind}`);
    await list.selectOption(await list.locator("option", { hasText: text }).getAttribute("value"));
    await this.lab.click(`hand-${kind}-make`);
    const link = this.page.getByTestId("hand-students-link");
    await expect(link).toHaveValue(kind === "goal" ? /#challenge=/ : /#learn=/);
    return link.inputValue();
  }

  /** PBFT: all replicas prepare x = 1, and only n2 commits it. */
  async commitOnOneReplica() {
    await this.press("Ann sends to", "n1");
    await this.hop(3);
    await this.press("commit s1 · view 0 to n2", "Deliver");
    await this.press("commit s1 · view 0", "Drop");
  }
}

/** Waits until the logs hold these values of `x`. A committed entry is in brackets. */
function expectLogs(lab, expected) {
  const value = (title) => (title.includes("· committed") ? "[$1]" : "$1");
  const text = (log) => log.map((title) => title.replace(/^.*x = (\d+).*$/s, value(title))).join(" ");
  return expect.poll(async () => (await lab.state()).logs.map(text)).toEqual(expected);
}

/** A request that one replica commits survives the view change. */
async function changeView(teacher) {
  const { lab, page } = teacher;

  await teacher.press("Ann sends to", "n1");
  await teacher.hop(3);
  await lab.checkScreen("commits");
  await expectClusterVisible(page);
  expect(await axe(page)).toEqual([]);
  await teacher.press("commit s1 · view 0 to n2", "Deliver");
  await teacher.press("commit s1 · view 0", "Drop");
  await expect(await teacher.answers()).toContainText("Which replicas have committed sequence number 1? — n2");
  await teacher.press("Crashed", "n1");
  await teacher.press("Time out", "n3");
  await teacher.press("Time out", "n4");
  expect(teacher.presses).toBeLessThanOrEqual(12);

  await teacher.deliverAll();
  await expect(lab.node("n2")).toHaveAttribute("data-role", "leader");
  await expect(await teacher.answers()).toContainText("have committed sequence number 1? — n2, n3, n4");
  await expect(await teacher.answers()).toContainText("Has any replica committed “set x = 1”? — Yes");
}

onScreens([reducedMotion(DESKTOP)], () => {
  test("a teacher builds runs by mouse, and students answer them", async ({ lab, page }, { outputDir }) => {
    await test.step("Figure 8 of the Raft paper is built to both of its ends", async () => {
      const teacher = new Teacher(lab);
      await teacher.start("raft", 5);
      await teacher.press("Time out", "n2");
      await teacher.deliverAll();
      await teacher.press("Ann sends to", "n2");
      await teacher.deliverAll();

      await teacher.press("Time out", "n1");
      await teacher.deliverAll();
      await teacher.press("Ann sends to", "n1");
      await teacher.hop();
      await teacher.press("append-entries · term 2 to n2", "Deliver");
      await teacher.press("append-entries · term 2", "Drop");
      await teacher.press("Crashed", "n1");

      await teacher.press("Time out", "n5");
      await teacher.deliverAll();
      await teacher.press("Bob sends to", "n5");
      await teacher.hop();
      await teacher.press("append-entries · term 3", "Drop");
      await teacher.press("Crashed", "n5");

      await teacher.press("Crashed", "n1");
      await teacher.press("Time out", "n1");
      await teacher.press("Time out", "n1");
      await teacher.hop(2);
      await teacher.press("append-entries · term 4 to n4", "Drop");
      await teacher.deliverAll();
      await expectLogs(lab, ["1 2", "[1] 2", "1 2", "1", "1 3"]);
      const fork = (await teacher.steps.count()) - 1;
      await expect(await teacher.answers()).toContainText("if all are up? — n1, n2, n3, n5");

      await teacher.press("Crashed", "n1");
      await teacher.press("Crashed", "n5");
      await teacher.press("Time out", "n5");
      await teacher.press("Time out", "n5");
      await teacher.deliverAll();
      await expectLogs(lab, ["1 2", "[1] 3", "1 3", "1 3", "1 3"]);

      await lab.click(teacher.steps.nth(fork));
      await expect(teacher.steps.nth(fork)).toHaveAttribute("aria-current", "step");
      await teacher.press("Ann sends to", "n1");
      await teacher.deliverAll();
      await expectLogs(lab, ["[1] [2] [4]", "[1] 2 4", "1 2 4", "1", "1 3"]);
      await expect(await teacher.answers()).toContainText("if all are up? — n1, n2, n3");
    });

    await test.step("a run becomes a question and a challenge, which students answer", async () => {
      const teacher = new Teacher(lab);
      await teacher.start("pbft", 4);
      await teacher.commitOnOneReplica();
      await lab.click(teacher.steps.nth(4));
      await expect(teacher.steps.nth(4)).toHaveAttribute("aria-current", "step");
      const question = await teacher.assign("question", "have committed sequence number 1");
      const challenge = await teacher.assign("goal", "have committed sequence number 1");
      await lab.checkScreen("form");
      expect(await axe(page)).toEqual([]);
      const download = page.waitForEvent("download");
      await lab.click("hand-save");
      await (await download).saveAs(`${outputDir}/challenge.toml`);

      await lab.open(question);
      await expect(page.getByTestId("page")).toContainText("Which replicas have committed sequence number 1?");
      await lab.checkScreen("question");
      await page.getByRole("button", { name: "n2", exact: true }).click();
      await expect(page.getByTestId("outcome")).toContainText("Correct");
      await lab.checkScreen("answer");

      await lab.open(challenge);
      await page.getByRole("group", { name: "commit s1 · view 0 to n2" }).waitFor();
      await lab.checkScreen("challenge");
      await page
        .getByRole("group", { name: "commit s1 · view 0 to n2" })
        .getByRole("button", { name: "Deliver" })
        .click();
      await expect(page.getByTestId("result")).toContainText("Solved in 1 move");
      await expect(page).toHaveURL(/\/deliver/);
      const verdict = spawnSync(BINARY, [
        "challenge",
        "verify",
        "--challenge",
        `${outputDir}/challenge.toml`,
        page.url(),
      ]);
      expect(verdict.status, `${verdict.stdout}${verdict.stderr}`).toBe(0);
    });
  });
});

test("a teacher changes the view by mouse and keyboard", async ({ lab, page }) => {
  await test.step("a request that one replica commits survives the view change, by mouse", async () => {
    const teacher = new Teacher(lab);
    await teacher.start("pbft", 4);
    await changeView(teacher);
  });

  await acrossScreens(page, [reducedMotion(DESKTOP)], async () => {
    await test.step("a new view without the committed request is rejected", async () => {
      const teacher = new Teacher(lab);
      await teacher.start("pbft", 4);
      await teacher.commitOnOneReplica();
      await teacher.press("Byzantine", "n2");
      await teacher.press("Time out", "n3");
      await teacher.press("Time out", "n4");
      await teacher.hop();
      await teacher.press("new-view · view 1", "Lie: omit s1");
      await lab.checkScreen("lie");
      await teacher.press("new-view · view 1 to n3", "Deliver");
      await expect(page.getByText("n3 rejected a new view")).toBeVisible();
      await lab.expectEvent("n3 rejected the new view 1");
      await lab.click(lab.events.getByRole("option").filter({ hasText: "n3 rejected the new view 1" }).first());
      await expect(page.locator("[data-paper-rule][data-outcome=failed]")).toContainText("Does O follow from V?");
      await lab.checkScreen("check");
    });
  });

  await acrossScreens(page, [reducedMotion(light({ viewport: { width: 1366, height: 650 } }))], async () => {
    await test.step("a request that one replica commits survives the view change, by keyboard", async () => {
      const teacher = new Teacher(lab, true);
      await teacher.start("pbft", 4);
      await lab.press("l");
      await expect(page.locator(".app.lecture")).toBeVisible();
      await changeView(teacher);
    });
  });
});

onScreens([reducedMotion({ ...PHONE, viewport: { width: 390, height: 664 }, hasTouch: true })], () => {
  test("a request that one replica commits survives the view change, by touch", async ({ lab }) => {
    const teacher = new Teacher(lab);
    await teacher.start("pbft", 4);
    await changeView(teacher);
  });
});
