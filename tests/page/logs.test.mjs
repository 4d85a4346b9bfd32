// Tests that the log table shows whole logs, and scrolls those that do not fit.

import { DESKTOP, PHONE, axe, expect, onScreens, settle, test } from "../browser/fixtures.mjs";

const SMALL_PHONE = { ...PHONE, viewport: { width: 390, height: 664 }, hasTouch: true };

const FIGURE_7 = [
  "1 1 1 4 4 5 5 6 6 6",
  "1 1 1 4 4 5 5 6 6",
  "1 1 1 4",
  "1 1 1 4 4 5 5 6 6 6 6",
  "1 1 1 4 4 5 5 6 6 6 7 7",
  "1 1 1 4 4 4 4",
  "1 1 1 2 2 2 3 3 3 3 3",
];

/** Logs of up to 60 entries that diverge at index 21. */
const LONG = ["3 ".repeat(40), "3 ".repeat(40), "2 ".repeat(5)].map((end) => "1 ".repeat(20) + end.trim());

/** Opens the Log view of a cluster that starts with these logs. */
async function openLogs(lab, logs) {
  const lines = logs.map((terms, node) => `n${node + 1} = "${terms}"`);
  const scenario = [
    `nodes = ${logs.length}`,
    'protocol = "raft"',
    'protocol-config.election_timeout = ["10s", "20s"]',
    "[logs]",
    ...lines,
  ];
  await lab.open();
  await lab.openTool("editor");
  await lab.page.locator(".cm-content").press("ControlOrMeta+a");
  await lab.page.keyboard.insertText(scenario.join("\n"));
  await expect(lab.nodes).toHaveCount(logs.length);
  await lab.untilComputed();
  await lab.closePanel();
  await lab.showView("log");
}

/** Drags to the right across the table, starting on `cell`. */
async function drag({ page, hasTouch }, cell) {
  const box = await cell.boundingBox();
  const [start, ...path] = [10, 40, 80, 120, 160, 200].map((offset) => ({ x: box.x + offset, y: box.y + 10 }));
  if (hasTouch) {
    const session = await page.context().newCDPSession(page);
    const touch = (type, ...touchPoints) => session.send("Input.dispatchTouchEvent", { type, touchPoints });
    await touch("touchStart", start);
    for (const point of path) await touch("touchMove", point);
    return touch("touchEnd");
  }
  await page.mouse.move(start.x, start.y);
  await page.mouse.down();
  for (const { x, y } of path) await page.mouse.move(x, y);
  await page.mouse.up();
}

onScreens([DESKTOP, SMALL_PHONE], () => {
  test("the log table shows whole logs, or scrolls", async ({ lab, page }) => {
    await test.step("Figure 7 shows all twelve columns", async () => {
      await openLogs(lab, FIGURE_7);
      await expect(page.locator(".log .entry")).toHaveCount(FIGURE_7.join(" ").split(" ").length);
      await expect(page.locator(".log-scroll")).toHaveCount(0);
      await lab.checkScreen("log");
    });

    await test.step("a long log scrolls, and keeps its first divergence", async () => {
      await openLogs(lab, LONG);
      const entry = (index) => page.getByRole("button", { name: `n1, index ${index},` });
      const bar = page.getByRole("slider", { name: "Scroll to log index" });
      await expect(entry(60)).toBeVisible();
      await lab.checkScreen("end");
      const { time } = await lab.state();

      const wheel = async () => {
        await entry(21).hover();
        await page.mouse.wheel(0, -300);
      };
      for (const scroll of [wheel, () => drag(lab, entry(21)), () => entry(21).press("PageUp")]) {
        await scroll();
        await expect(entry(60)).toHaveCount(0);
        await expect(entry(21)).toHaveAttribute("aria-pressed", "false");
        await settle(page);
        await bar.press("End");
        await expect(entry(60)).toBeVisible();
      }
      await bar.press("Home");
      await expect(entry(1)).toBeVisible();
      await bar.fill("40");
      await expect(entry(40)).toBeVisible();
      await expect(entry(41)).toHaveCount(0);
      await bar.press("ArrowRight");
      await expect(entry(41)).toBeVisible();
      expect((await lab.state()).time, "the keys do not move the cursor").toBe(time);
      expect(await axe(page)).toEqual([]);
      await lab.click(entry(21));
      await expect(entry(21)).toHaveAttribute("aria-pressed", "true");
    });
  });
});
