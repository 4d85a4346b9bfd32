// Tests that all essential actions work without a pointer.

import { expect, test } from "../browser/fixtures.mjs";

async function playAndPause(lab) {
  const before = await lab.state();
  await lab.press("Space");
  await lab.until(({ playing, time }) => playing && time !== before.time);
  await lab.press("Space");
  await lab.expectPlaying(false);
}

test("the keyboard reaches every essential action", async ({ lab, page }) => {
  await test.step("the keyboard plays, steps and seeks", async () => {
    await lab.open();
    await lab.press("Space");
    await lab.expectPlaying(true);
    await lab.press("Space");
    await lab.expectPlaying(false);
    await lab.seek(0.5);
    const paused = await lab.state();

    // The arrow keys move by steps, and by single events beside the event list.
    await lab.press("ArrowLeft", "ArrowLeft");
    const { position: previous } = await lab.state();
    expect(previous).not.toBe(paused.position);
    await lab.press("ArrowRight");
    const next = await lab.until(({ position, playing }) => !playing && position !== previous);
    await lab.openPanel("events");
    await lab.press("ArrowRight");
    const event = await lab.until(({ position }) => position !== next.position);
    await lab.press("ArrowLeft");
    await lab.until(({ position }) => position === next.position);
    expect(await lab.step(next)).toMatchObject({ position: event.position, moment: event.moment });

    await lab.press("Home");
    await lab.until(({ seconds, leader }) => seconds === 0 && !leader);
    await lab.press("Shift+ArrowRight");
    await lab.until(({ seconds }) => seconds > 0);
    await lab.press("End");
    await lab.until(({ seconds, end, leader }) => seconds === end && leader);
  });

  await test.step("the keyboard crashes a node and sends a request", async () => {
    await lab.open();
    await lab.seekToEnd();
    const { id } = await lab.leader();
    await lab.press("p");
    await expect(page.getByTestId("propose-key")).toBeFocused();
    await lab.edit(() => lab.press("Enter"));
    await expect(lab.operation("set x = 1")).toBeAttached();
    await lab.press("Escape", "Tab", "Tab", id.slice(1));
    for (const [key, status] of [
      ["k", "crashed"],
      ["Control+z", "up"],
      ["Control+y", "crashed"],
    ]) {
      await lab.edit(() => lab.press(key));
      await lab.expectStatus(id, status);
    }
  });

  await test.step("glossary terms and entries use roving focus", async () => {
    const words = lab.inspector.locator(".word");
    await lab.open();
    await lab.seekToEnd();
    await lab.leader();
    await lab.untilCommitted("", 5);
    await lab.press("1");
    await expect(words.nth(3)).toBeAttached();
    await lab.press("Tab");
    await expect(page.locator("[data-stop]").nth(15)).toBeAttached();
    // One stop for the terms of each of two regions, one for the logs' names, and one for the only log column.
    const countStops = (items) => items.filter(({ tabIndex }) => tabIndex === 0).length;
    await expect.poll(() => page.locator("[data-stop]").evaluateAll(countStops)).toBe(4);

    await words.first().focus();
    await lab.press("ArrowDown", "ArrowDown", "ArrowUp");
    await expect(words.nth(1)).toBeFocused();
    await expect(page.getByTestId("tip")).toBeVisible();
    await lab.press("Tab");
    await expect(words.and(page.locator(":focus"))).toHaveCount(0);
  });

  await test.step("the focus survives list and button updates", async () => {
    const speed = page.getByTestId("speed");
    await lab.open();
    const before = await speed.inputValue();
    await lab.tabTo("speed");
    await lab.press("ArrowDown", "ArrowDown");
    await expect(speed).not.toHaveValue(before);
    await expect(speed).toBeFocused();

    await lab.press("Escape", "1");
    await lab.tabTo("menu-crash");
    await lab.press("Enter");
    await expect(page.getByTestId("menu-restart")).toBeFocused();
    await lab.press("Enter");
    await lab.expectStatus("n1", "up");
    await expect(page.getByTestId("menu-crash")).toBeFocused();
  });

  await test.step("help and theme shortcuts work, and the focus is visible", async () => {
    await lab.open();
    for (const theme of ["light", "dark"]) {
      await lab.press("d");
      await lab.expectTheme(theme);
    }
    await lab.press("?");
    await expect(page.getByTestId("help")).toBeVisible();
    await lab.checkScreen("help");
    await lab.press("Escape");
    await expect(page.getByTestId("help")).toHaveCount(0);

    await lab.tabTo("play");
    await expect(page.getByTestId("play")).not.toHaveCSS("outline-style", "none");
    await playAndPause(lab);
    await lab.tabTo("timeline");
    await lab.step(await lab.state());
  });

  await test.step("the help sheet takes the focus and the keys", async () => {
    await lab.open();
    await lab.press("?");
    await expect(page.locator("#help-close")).toBeFocused();
    const { time } = await lab.state();
    await lab.press("ArrowRight", "PageDown", "Enter");
    await expect(page.getByTestId("help")).toHaveCount(0);
    expect(await lab.state()).toMatchObject({ time, playing: false });
  });

  await test.step("shortcuts work after leaving form controls", async () => {
    const field = page.getByTestId("propose-key");
    await lab.open();
    await lab.speedUp();
    await playAndPause(lab);

    await lab.press("p");
    await expect(field).toBeFocused();
    await lab.press("Escape");
    await expect(field).not.toBeFocused();
    await lab.press("p");
    await expect(field).toBeFocused();
    await lab.edit(() => lab.press("Enter"));
    await expect(lab.operation("set x = 1")).toBeAttached();
    await expect(field).toBeFocused();
    await lab.press("Escape", "k");
    await expect(lab.notice).toContainText("Select a node first");
  });

  await test.step("the keyboard adds a learner", async () => {
    await lab.openAt("members", 0.9);
    await lab.press("4");
    await lab.tabTo("add");
    await lab.edit(() => lab.press("Enter"));
    await lab.seek(0.98);
    await expect(lab.node("n4")).toHaveAttribute("data-part", "learner");
  });

  await test.step("the keyboard adds an edge", async () => {
    await lab.openAt("members", 0.9);
    await lab.press("4");
    await lab.tabTo("subscribe-keys");
    await lab.press("Enter");
    await expect(page.getByTestId("subscribe-keys"), "an empty form is not submitted").toBeFocused();
    await page.keyboard.type("cart/1 user");
    await lab.checkScreen("form");
    await lab.edit(() => lab.press("Enter"));
    await expect(page.locator("[data-testid=subscribe-keys]:focus")).toHaveCount(0);
    await lab.seek(0.98);
    await expect(lab.node("n4")).toHaveAttribute("data-part", "edge");
    await expect(lab.values).toContainText("cart, user");
    await lab.checkScreen("edge");
  });

  await test.step("the keyboard adds a voter and makes a node Byzantine", async () => {
    await lab.openAt("pbft-members", 1.5);
    await lab.press("5");
    await lab.tabTo("promote");
    await lab.edit(() => lab.press("Enter"));
    await lab.seek(1.95);
    await lab.expectMembership(Array(5).fill("voter"));

    await lab.press("2");
    await expect(lab.selectionHeading).toContainText("n2");
    await lab.tabTo("menu-attacks");
    await lab.press("Enter");
    await lab.tabTo("menu-attack");
    await lab.press("Tab");
    await expect(page.locator(":focus")).toHaveAccessibleDescription("it sends no messages");
    await lab.press("Enter");
    await expect(page.getByTestId("liar-n2")).toBeAttached();
    await expect(page.getByTestId("lies")).not.toContainText("It targets");
  });

  await test.step("a focused menu item keeps its action when the run adds another", async () => {
    await lab.open();
    await lab.selectNode("n2");
    await lab.click("menu-more");
    await page.getByTestId("menu-disk-normal").focus();
    await expect(page.getByTestId("menu-transfer")).toHaveCount(0);
    await page.evaluate(() =>
      document.dispatchEvent(new CustomEvent("shell-command", { detail: { name: "end", value: "" } })),
    );
    await expect(page.getByTestId("menu-transfer")).toBeVisible();
    await expect(page.getByTestId("menu-disk-normal")).toBeFocused();
  });
});
