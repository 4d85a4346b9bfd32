// Tests that a student can take the lessons with a pointer, with a presenter remote, or on a phone.

import { PHONE, PROJECTOR, expect, onScreens, test } from "../browser/fixtures.mjs";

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

test("the first lesson shows a question and few controls", async ({ lab, page }) => {
  await lab.open("#learn");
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

  await lab.open("#learn");
  await expectPage(page, "why-agree", 1, "asked");
  await lab.click("all-lessons");
  await expect(page.getByTestId("lesson-why-agree")).toHaveText(/1 of 3 pages seen, 0 correct$/);
  await lab.click("lesson-split-vote");
  await expectPage(page, "split-vote", 0, "asked");
  await lab.click("to-laboratory");
  await lab.openTool("about");
  await expect(lab.scenarioTitle).toHaveText("Split vote, page 1");
});

onScreens([PROJECTOR, PHONE], () => {
  test("a presenter remote drives a lesson, and each page fits", async ({ lab, page }) => {
    const lesson = "pbft-normal-case";
    await lab.visit(`#learn=${lesson}${lab.isPhone ? "" : "&lecture"}`);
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
  });
});
