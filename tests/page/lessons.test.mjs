// Tests that a student can take the lessons with a pointer, with a presenter remote, or on a phone.

import { PHONE, axe, expect, onScreens, test } from "../browser/fixtures.mjs";
import { resize } from "../browser/layout.mjs";
import { auditBothThemes } from "../browser/themes.mjs";

const expectPage = (page, lesson, number, phase) =>
  expect(page.locator(`[data-lesson=${lesson}][data-page="${number}"][data-phase=${phase}]`)).toBeAttached();

/** Runs in the page. Counts the visible elements that can take the focus. */
function countControls() {
  const controls = [
    ...document.querySelectorAll("a[href], button, input, select, textarea, summary, [tabindex], .word"),
  ];
  return controls.filter(
    (control) => control.checkVisibility({ visibilityProperty: true }) && !control.matches(".slide"),
  ).length;
}

/** Runs in the page. Whether the text fits without scrolling, with the picture beside or above it. */
function slideFits() {
  const slide = document.querySelector(".slide");
  const text = slide.getBoundingClientRect();
  const picture = document.querySelector(".stage").getBoundingClientRect();
  return (
    slide.scrollHeight <= slide.clientHeight + 1 && (picture.left >= text.right - 1 || picture.bottom <= text.top + 1)
  );
}

async function openLesson(lab, address) {
  // A lesson may show no cluster, which `lab.open` waits for.
  await lab.follow(`#learn=${address}`);
  const [lesson, number = 1] = address.split("/");
  await expectPage(lab.page, lesson, number - 1, "asked");
}

/** Picks the choice with this text, and skips to the answer. */
async function predict(page, text) {
  await page.getByRole("button", { name: text, exact: true }).click();
  await page.getByTestId("hint").filter({ hasText: /./ }).waitFor();
  await page.getByRole("button", { name: "Skip ahead" }).click();
  await page.locator("[data-phase=answered]").waitFor();
}

/** Presents the four pages of a lesson with a remote's keys, and checks that each question and answer fits. */
async function presentWithRemote(lab, page) {
  const lesson = "pbft-normal-case";
  await lab.open(`#learn=${lesson}${lab.isPhone ? "" : "&lecture"}`);
  for (let number = 0; number < 4; number++) {
    await expectPage(page, lesson, number, "asked");
    await expect.poll(() => page.evaluate(slideFits), `question ${number}`).toBe(true);
    await lab.press("PageDown");
    await page.waitForFunction(() => document.querySelector("[data-testid=hint]").textContent !== "");
    const captions = new Set();
    while ((await page.getByTestId("page").getAttribute("data-phase")) === "running") {
      const { seconds } = await lab.state();
      captions.add(await lab.hint.textContent());
      await lab.press("PageDown");
      await lab.until((state) => !state.playing && state.seconds > seconds);
    }
    expect(captions.size, "the remote stops at each caption").toBeGreaterThan(1);
    await expectPage(page, lesson, number, "answered");
    await expect.poll(() => page.evaluate(slideFits), `answer ${number}`).toBe(true);
    await lab.checkScreen(`answer ${number}`);
    await lab.press("PageDown");
  }
  await expectPage(page, "pbft-view-change", 0, "asked");
  await lab.press("PageUp");
  await expectPage(page, lesson, 3, "asked");
  await lab.checkScreen("previous lesson");
}

test("lessons are taken on a laptop and on a projector", async ({ lab, page }) => {
  await test.step("the first lesson shows a question and few controls", async () => {
    await lab.load("#learn");
    await expectPage(page, "why-agree", 0, "asked");
    const controls = await page.evaluate(countControls);
    expect(controls).toBeGreaterThanOrEqual(10);
    expect(controls).toBeLessThanOrEqual(16);
    await lab.click("choice-0");
    await lab.click("turn");
    await expectPage(page, "why-agree", 0, "answered");
    await expect(page.locator("[aria-live][data-testid=outcome]")).toHaveText(
      /^The answer: Both\. The copies have diverged/,
    );
  });

  await test.step("a new visit resumes the lesson, which leads to the list and the Laboratory", async () => {
    await lab.load("#learn");
    await expectPage(page, "why-agree", 1, "asked");
    await lab.click("all-lessons");
    await expect(page.getByTestId("lesson-why-agree")).toHaveText(/1 of 3 pages seen, 0 correct$/);
    await lab.click("lesson-split-vote");
    await expectPage(page, "split-vote", 0, "asked");
    await lab.click("to-laboratory");
    await lab.openTool("about");
    await expect(lab.scenarioTitle).toHaveText("Split vote, page 1");
    await lab.closePanel();
  });

  await test.step("a log folds into a snapshot, and a wrong prediction is not listed as correct", async () => {
    await openLesson(lab, "snapshot");
    await page.locator('[data-of="n2"] .entry').nth(5).waitFor();
    await predict(page, "None while n3 is down");
    await expect(page.locator('[data-of="n2"] .entry')).toHaveCount(0);
    await expect(page.locator('[data-of="n2"] .compacted')).toHaveAttribute(
      "aria-label",
      /^snapshot of entries 1–6: x=3 y=2;/,
    );
    await expect(page.getByTestId("mark-snapshot-taken")).toHaveCount(1);
    await auditBothThemes(page);
    await page.getByTestId("all-lessons").click();
    await expect(page.getByTestId("lesson-snapshot")).toHaveText(/1 of 3 pages seen, 0 correct$/);
  });

  await test.step("a presenter remote drives a lesson, and each page fits", async () => {
    await resize(page, 1280, 720);
    await presentWithRemote(lab, page);
  });
});

onScreens([{ ...PHONE, hasTouch: true }], () => {
  test("lessons are taken on a phone", async ({ lab, page }) => {
    await test.step("a presenter remote drives a lesson, and each page fits", async () => {
      await presentWithRemote(lab, page);
    });

    await test.step("a phone shows both majorities of a joint configuration", async () => {
      await openLesson(lab, "membership-change/3");
      await predict(page, "No, they need a third node");
      await expect(page.locator('[data-of="n1"]').getByTestId("log-tally")).toHaveText([
        /old.*majority/,
        /new.*too few/,
      ]);
      expect(await axe(page)).toEqual([]);
    });

    await test.step("a phone shows the votes alone, with the certificates in the view change", async () => {
      await openLesson(lab, "pbft-normal-case/4");
      await page.locator(".board .row[data-of=n4]").waitFor();
      await expect(page.locator("[data-node]"), "the cluster is left out").toHaveCount(0);
      await predict(page, "Ann's, on all replicas");
      await expect(page.getByTestId("new-view").getByTestId("certificate")).toHaveCount(2);
      await expect(page.locator(".entry.committed").filter({ hasText: "seat=Ann" })).toHaveCount(4);
      expect(await axe(page)).toEqual([]);
    });
  });
});
