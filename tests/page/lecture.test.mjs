// Tests that the page is legible in a lecture hall, and that a speaker can present a run without a mouse.

import { PROJECTOR, expect, test } from "../browser/fixtures.mjs";
import { expectClusterVisible, resize, untilStill } from "../browser/layout.mjs";
import { inBothThemes } from "../browser/themes.mjs";

test.use(PROJECTOR);

/** Runs in the page. Lists the texts below 20 pixels, which is 1/36 of a projector's height. */
function findSmallText() {
  const hasText = (element) =>
    [...element.childNodes].some((node) => node.nodeType === Node.TEXT_NODE && node.textContent.trim());
  const isOnScreen = ({ left, top, right, bottom }) =>
    right > Math.max(left, 0) && bottom > Math.max(top, 0) && left < innerWidth && top < innerHeight;
  const size = (element) => {
    // Lanes, logs and boards are enlarged by their view box.
    const picture = element.closest(".lanes, :is(.log, .board) > svg");
    const scale = picture
      ? picture.getBoundingClientRect().width / picture.viewBox.baseVal.width
      : element.currentCSSZoom;
    return parseFloat(getComputedStyle(element).fontSize) * scale;
  };
  return [...document.querySelectorAll("body *")]
    .filter((element) => hasText(element) && !element.closest(".aloud, title, option, optgroup"))
    .filter(
      (element) =>
        isOnScreen(element.getBoundingClientRect()) &&
        element.checkVisibility({ visibilityProperty: true, opacityProperty: true }),
    )
    .filter((element) => size(element) < 19.9)
    .map(
      (element) =>
        `${size(element).toFixed(1)} px: ${element.getAttribute("class")} ${element.textContent.slice(0, 30)}`,
    );
}

test("a run is presented on a projector", async ({ lab, page }) => {
  await test.step("the presenter goes from step to step and blanks the screen", async () => {
    await lab.open();
    await lab.press("l");
    const start = await lab.state();
    await lab.press("PageDown");
    const first = await lab.until(({ playing, seconds }) => !playing && seconds > start.seconds);
    await expect(lab.hint).toContainText("candidate");
    await lab.checkScreen("first step");

    // A second press during playback jumps straight to the target.
    await lab.press("PageDown", "PageDown");
    const second = await lab.until(({ playing, seconds }) => !playing && seconds > first.seconds);
    await lab.press("PageUp");
    await lab.until(({ seconds }) => seconds < second.seconds);

    await lab.press("b");
    await expect(page.getByTestId("blank")).toBeVisible();
    await lab.press("Space");
    await expect(page.getByTestId("blank")).toHaveCount(0);
    expect((await lab.state()).playing, "the key only restores the picture").toBe(false);
    await lab.press("Escape");
    await expect(page.locator(".app.lecture")).toHaveCount(0);
  });

  await test.step("lecture mode uses large text", async () => {
    const expectLarge = (view) =>
      inBothThemes(page, async (theme) => {
        await untilStill(page);
        await expect.poll(() => page.evaluate(findSmallText), view).toEqual([]);
        await lab.checkScreen(`${view} ${theme}`);
      });
    await lab.openAt("leader-lost", 0.8);
    await lab.press("l");
    await expect(page.locator(".app.lecture")).toBeVisible();
    for (const [key, view] of [
      ["1", "both"],
      ["2", "lanes"],
      ["3", "log"],
    ]) {
      await lab.press(key);
      await lab.untilView(view);
      await expectLarge(view);
    }
    await lab.press("1");
    await expectClusterVisible(page);
    await lab.press("i");
    await expect(lab.inspector).toBeVisible();
    await expectLarge("inspector");
    await lab.press("Escape");

    for (const [scenario, seconds] of [
      ["pbft-members", 1.9],
      ["pbft-two-faced-primary", 0.52],
    ]) {
      await lab.openAt(scenario, seconds);
      await lab.press("l", "4");
      await expect(page.locator(".board-only")).toBeVisible();
      await expectLarge(scenario);
      await expect(page.locator(".board .row").first()).toBeVisible();
    }
  });

  await test.step("a link carries a plain-text note and lecture mode", async () => {
    const note = "Who can win? <img src=x onerror=alert(1)> <b>n2</b>";
    await lab.openAt("leader-lost", 0.8);
    await lab.openTool("share");
    await page.getByTestId("note").fill(note);
    await lab.click("in-lecture");
    // Rendering again must not clear the tick.
    await resize(page, 1281, 720);
    await resize(page, 1280, 720);
    await lab.checkScreen("dialog");
    const link = await lab.copyLink();
    await expect(page.locator(".app.lecture")).toHaveCount(0);

    await lab.open();
    await lab.open(link);
    await expect(page.locator(".app.lecture")).toBeVisible();
    await expect(page.getByTestId("shared-note")).toContainText(note);
    await expect(page.locator(".from-link img, .from-link b")).toHaveCount(0);
    await expectClusterVisible(page);
    await lab.checkScreen("note");
    await lab.click("note-close");
    await expect(page.getByTestId("shared-note")).toHaveCount(0);
  });
});
