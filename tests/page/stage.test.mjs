// Tests the stage's theme, motion and partition tool.

import { expect, test } from "../browser/fixtures.mjs";
import { untilStill } from "../browser/layout.mjs";

/** A message takes three steps. At each, it moves aside while another dot has the same position. */
const MAX_STEPPED_POSITIONS = 6;

/** Runs in the page. Samples 120 frames that have messages, and returns the most positions that one message had. */
async function countPositions() {
  const positions = new Map();
  let frames = 0;
  while (frames < 120) {
    await new Promise(requestAnimationFrame);
    // A label also moves to make way for another one.
    const messages = document.querySelectorAll("[data-testid=message]:not(:has(text)) .reach");
    if (messages.length > 0) frames++;
    for (const { parentNode: message } of messages) {
      if (!positions.has(message)) positions.set(message, new Set());
      positions.get(message).add(message.getAttribute("transform"));
    }
  }
  return Math.max(...[...positions.values()].map(({ size }) => size));
}

test("the stage moves, takes a partition and follows the theme", async ({ lab, page }) => {
  await test.step("messages are animated", async () => {
    await lab.open();
    await lab.play();
    expect(await page.evaluate(countPositions)).toBeGreaterThan(MAX_STEPPED_POSITIONS);
    await lab.pause();
  });

  await test.step("reduced motion moves messages in steps", async () => {
    await page.emulateMedia({ reducedMotion: "reduce" });
    await lab.open();
    await lab.play();
    expect(await page.evaluate(countPositions)).toBeLessThanOrEqual(MAX_STEPPED_POSITIONS);
    expect(await page.evaluate(() => document.getAnimations().length)).toBe(0);
    await lab.checkScreen("playing");
    await lab.pause();
    await page.emulateMedia({ reducedMotion: "no-preference" });
  });

  await test.step("the partition tool splits the selected nodes and heals", async () => {
    await lab.open();
    await lab.speedUp();
    await lab.play();
    const old = await lab.leader();
    const { nodes } = await lab.pause();
    await lab.selectNode(old.id);
    await lab.actOnNode("partition");
    await lab.selectNode(nodes.find(({ id }) => id !== old.id).id);
    await lab.checkScreen("selecting");
    await lab.click("split");
    await lab.play();
    await lab.leader(old.id);
    await lab.pause();
    await lab.checkScreen("partition");
    await lab.click("cut-network");
    await lab.expectPlaying(true);
    await expect(lab.node(old.id)).toHaveAttribute("data-role", "follower");
    await lab.pause();
  });

  await test.step("the lasso selects the enclosed node", async () => {
    const MARGIN_PX = 20;
    await lab.open();
    await lab.press("x");
    await untilStill(page);
    const { x, y, width } = await lab.node("n2").locator(".body").boundingBox();
    const side = width + 2 * MARGIN_PX;
    const moveTo = (right, down) => page.mouse.move(x - MARGIN_PX + right, y - MARGIN_PX + down, { steps: 4 });
    await moveTo(0, 0);
    await page.mouse.down();
    for (const corner of [
      [side, 0],
      [side, side],
      [0, side],
      [0, side / 4],
    ])
      await moveTo(...corner);
    await page.mouse.up();
    await expect(page.locator(".node.chosen")).toHaveAttribute("data-node", "n2");
    await lab.press("Escape");
  });

  await test.step("the theme follows the system until it is overridden", async () => {
    await lab.expectTheme("dark");
    await page.emulateMedia({ colorScheme: "light" });
    await lab.expectTheme("light");
    const background = await page.evaluate(() => getComputedStyle(document.body).backgroundColor);
    await lab.click("theme");
    await lab.expectTheme("dark");
    await expect(page.locator("body")).not.toHaveCSS("background-color", background);
    await lab.load();
    await lab.expectTheme("dark");
  });
});
