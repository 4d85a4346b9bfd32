// Tests the event list, and the zoom of the timeline and the lanes.

import { PHONE, axe, expect, onScreens, test } from "../browser/fixtures.mjs";

const TOUCH = { ...PHONE, viewport: { width: 390, height: 664 }, hasTouch: true };

/** The timeline's window, in seconds. */
const windowOf = (page) =>
  page.getByTestId("timeline").evaluate(async (strip) => {
    await window.rendered();
    return { from: Number(strip.ariaValueMin), length: strip.ariaValueMax - strip.ariaValueMin };
  });

/** The search shows a message together with its explanation. */
async function searchForMessage(lab) {
  const { page } = lab;
  const field = page.getByTestId("event-filter");
  const count = page.getByTestId("event-count");
  await lab.openAt("leader-lost", 1.2);
  await lab.press("/");
  await expect(field).toBeFocused();
  await page.getByTestId("event-messages").check();
  await field.fill("vote request");
  await expect(count).toHaveText(/\d found; searched up to /);
  await expect(page.getByTestId("hit")).not.toHaveCount(0);
  await lab.press("Shift+Enter");
  await lab.until(({ seconds }) => seconds < 1.2);
  await expect(page.getByTestId("event-list").getByRole("option", { selected: true })).toBeInViewport();
  await expect(page.getByTestId("event-detail").locator(".title")).toBeInViewport();
  await expect(page.getByTestId("event-detail").locator(".title")).toHaveText(/RequestVote/);
  const [number, total] = (await count.textContent()).split(" of ");
  await lab.press("Escape", "Shift+N");
  await expect(count).toHaveText(`${number - 1} of ${total}`);
  await lab.checkScreen("hit");
  await field.fill("n1 nothing of the kind");
  await expect(count).toHaveText(/^Nothing found; searched up to /);
  expect(await axe(page)).toEqual([]);
}

test("the event list and the zoom work by mouse and keyboard", async ({ lab, page }) => {
  await test.step("the search shows a message together with its explanation", () => searchForMessage(lab));

  await test.step("the list scrolls through more rows than it renders", async () => {
    const list = page.getByTestId("event-list");
    const selected = list.getByRole("option", { selected: true });
    await lab.openAt("leader-lost", 1.2);
    await lab.openTool("debugger");
    await page.getByTestId("event-messages").check();
    await expect(page.getByTestId("event-count")).toHaveText(/^\d{3,} found/);
    await expect(list.locator(".latest")).toBeInViewport();
    expect(await list.getByRole("option").count()).toBeLessThan(100);
    await list.hover();
    await page.mouse.wheel(0, -100_000);
    await expect(list.getByText("n1 started")).toBeInViewport();
    await list.press("End");
    await expect(selected).toBeInViewport();
    await lab.press("Home", "ArrowDown");
    await expect(page.getByTestId("event-count")).toHaveText(/^2 of /);
    await expect(selected).toBeInViewport();
  });

  await test.step("the timeline is slim, and it and the lanes zoom at the pointer", async () => {
    await lab.openAt("paxos-duelling-proposers", 0.15);
    await expect(page.locator(".time").locator("button, select, [tabindex]").filter({ visible: true })).toHaveCount(6);
    const marks = await page
      .locator(".mark")
      .evaluateAll((all) => all.map((mark) => mark.getBoundingClientRect().toJSON()));
    expect(marks.at(-1).x - marks[0].x).toBeGreaterThan(300);
    expect(marks.slice(1).filter(({ left }, before) => left < marks[before].right)).toEqual([]);

    const fitted = await windowOf(page);
    await lab.showLanesByTime();
    await expect(page.locator(".flight-name", { hasText: "promise" })).not.toHaveCount(0);
    for (const surface of ["lanes", "timeline"].map((id) => page.getByTestId(id))) {
      const cursor = () =>
        surface
          .locator(".cursor")
          .evaluate((line) => line.getBoundingClientRect().toJSON())
          .then(({ x, y, width }) => ({ x: x + width / 2, y }));
      const { x, y } = await cursor();
      // A zoom by two doubles the cursor's distance from the pointer.
      await page.mouse.move(x - 80, y + 30);
      await page.mouse.wheel(0, -300);
      await expect.poll(async () => (await cursor()).x).toBeCloseTo(x + 80, -1);
      await page.mouse.wheel(50, 0);
      await expect.poll(async () => (await cursor()).x).toBeCloseTo(x + 30, -1);
    }
    await lab.press("0");
    expect(await windowOf(page)).toEqual(fitted);
    await lab.press("}");
    const { from, length } = await windowOf(page);
    await lab.press(">");
    expect((await windowOf(page)).from).toBeCloseTo(from + length / 2, 2);
  });
});

onScreens([TOUCH], () => {
  test("the event list and the zoom work by touch", async ({ lab, page }) => {
    await test.step("a pinch zooms without seeking, and a tap seeks", async () => {
      await lab.openAt("paxos-duelling-proposers", 0.05);
      const { time } = await lab.state();
      const { length } = await windowOf(page);
      const { y } = await page.getByTestId("timeline").boundingBox();
      const fingers = (distance) => [0, 1].map((id) => ({ id, x: 200 + (id - 0.5) * distance, y: y + 30 }));
      const devtools = await page.context().newCDPSession(page);
      // The fingers rest before they lift, so that Chromium starts no fling.
      const begun = Date.now() / 1000 - 0.5;
      for (const [type, touchPoints, seconds] of [
        ["touchStart", fingers(80), 0],
        ["touchMove", fingers(160), 0.2],
        ["touchEnd", [], 0.5],
      ]) {
        await devtools.send("Input.dispatchTouchEvent", { type, touchPoints, timestamp: begun + seconds });
      }
      await expect.poll(async () => (await windowOf(page)).length).toBeCloseTo(length / 2, 2);
      expect((await lab.state()).time).toBe(time);
      await lab.click("timeline");
      const tapped = await lab.until(({ seconds }) => seconds > 0.1);
      await lab.click("time-menu");
      await lab.click("previous-mark");
      await lab.until(({ seconds }) => seconds < tapped.seconds);
      await lab.checkScreen("menu");
      await lab.press("Escape");
    });

    await test.step("the search shows a message together with its explanation", () => searchForMessage(lab));
  });
});
