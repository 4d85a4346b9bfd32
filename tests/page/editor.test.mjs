// Tests the laboratory's scenario editor and debugging views.

import { DESKTOP, acrossScreens, axe, expect, light, onScreens, settle, test } from "../browser/fixtures.mjs";

const TOUCH = { viewport: { width: 390, height: 844 }, colorScheme: "light", hasTouch: true, reducedMotion: "reduce" };

async function openScenario(lab) {
  await lab.open("#scenario=cut-off-leader");
  await lab.leader();
}

const editorText = (page) => page.locator("scenario-editor").getAttribute("text");
const untilText = (page, part) =>
  page.waitForFunction((part) => document.querySelector("scenario-editor").getAttribute("text").includes(part), part);
const step = (page, name) => page.getByTestId("step").and(page.getByRole("slider", { name }));
const timeOf = async (handle) => Number(await handle.getAttribute("aria-valuenow"));

async function middleOf(handle) {
  const { x, y, height } = await handle.boundingBox();
  return { x: x + 10, y: y + height / 2 };
}

test("the editor changes the scenario by text, sliders and handles", async ({ lab, page }) => {
  // Once the user has typed, the editor keeps their formatting, so only the first step can compare whole texts.
  await test.step("steps move and disappear by pointer and by keyboard, and undo restores them", async () => {
    await openScenario(lab);
    expect(page.fetched.some((path) => path.includes("codemirror"))).toBe(false);
    await lab.openTool("editor");
    const original = await editorText(page);
    const heal = step(page, "Heal the network");
    await step(page, /^Send “set x = 3” to n\d/).waitFor();
    const from = await middleOf(heal);
    await page.mouse.move(from.x, from.y);
    await page.mouse.down();
    // The pointer may leave the lane during a drag.
    await page.mouse.move(from.x - 200, from.y - 80, { steps: 3 });
    await page.mouse.up();
    await settle(page);
    const dragged = await timeOf(heal);
    expect(dragged > 640 && dragged < 1400, `${dragged} ms is before the last request`).toBeTruthy();
    await untilText(page, `at = "${dragged}ms"\nheal`);

    // The step has changed its place in the list, and still has the focus.
    await page.keyboard.press("ArrowLeft");
    await untilText(page, `at = "${dragged - 10}ms"\nheal`);
    await page.keyboard.press("Delete");
    await heal.waitFor({ state: "detached" });
    for (const left of [`${dragged - 10}ms`, `${dragged}ms`, original]) {
      await page.keyboard.press("Control+z");
      await untilText(page, left);
    }
  });

  await test.step("invalid text keeps the run, and loses neither its own edit nor a slider's", async () => {
    await openScenario(lab);
    await lab.openTool("editor");
    const time = await page.getByTestId("time").textContent();
    await page.locator(".cm-line", { hasText: "nodes = 5" }).click();
    await page.keyboard.press("End");
    await page.keyboard.type("k");
    await page.locator(".error-line", { hasText: "nodes = 5k" }).waitFor();
    await expect(page.locator(".error-line + .error-message")).toHaveText(/nodes/);
    await expect(page.locator("[data-node]")).toHaveCount(5);
    expect(await axe(page)).toEqual([]);

    await page.getByRole("slider", { name: "Message loss" }).press("ArrowRight");
    await untilText(page, "drop = 0.01");
    await lab.openTool("about");
    await lab.openTool("editor");
    await page.locator(".error-message").waitFor();
    await page.getByTestId("show-error").click();
    await page.keyboard.press("Backspace");
    await page.keyboard.press("Backspace");
    await page.keyboard.type("7");
    await page.getByTestId("node-n7").waitFor();
    await expect(page.getByTestId("time")).toHaveText(time);

    await page.context().grantPermissions(["clipboard-write"]);
    const link = await lab.share();
    await openScenario(lab);
    await lab.open(link);
    await page.getByTestId("node-n7").waitFor();
    await lab.openTool("editor");
    await expect.poll(() => editorText(page)).toMatch(/drop = 0\.01/);
  });

  await test.step("the editor completes tables, keys and values", async () => {
    await openScenario(lab);
    await lab.openTool("editor");
    await page.locator(".cm-content").press("ControlOrMeta+End");
    for (const [typed, name] of [
      ["\n[[st", "step"],
      ["]]\nlose", "lose-disk"],
      [' = "any', "any-follower"],
    ]) {
      await page.keyboard.insertText(typed);
      await page.getByRole("option", { name, exact: true }).click();
    }
    await untilText(page, '[[step]]\nlose-disk = "any-follower"');
  });

  await acrossScreens(page, [light(DESKTOP)], async () => {
    await test.step("a click on a filtered event moves the cursor, and the node table follows", async () => {
      await openScenario(lab);
      await lab.openTool("debugger");
      await lab.openTool("nodeTable");
      const rows = page.getByTestId("event-list").getByRole("option");
      await page.getByTestId("event-messages").check();
      await page.getByTestId("event-list").getByText("→").first().waitFor();
      await page.getByTestId("event-filter").fill("became leader");
      await settle(page);
      const second = rows.nth(1);
      await second.click();
      const [, time, node, term] = /^(.* ms)(n\d) became leader in term (\d+)/.exec(await second.textContent());
      await expect(page.getByTestId("time")).toHaveText(time);
      const cells = await page.getByTestId(`state-${node}`).getByRole("cell").allTextContents();
      expect(cells.slice(0, 3)).toEqual(["leader", term, node]);
      expect(await axe(page)).toEqual([]);

      // The inspector starts with the node's state, and leaves Crash to the menu at the node.
      await page.getByTestId(`state-${node}`).getByRole("button").click();
      await lab.openTool("inspector");
      await page.getByTestId("menu-crash").waitFor();
      await expect(page.getByRole("button", { name: "Crash", exact: true })).toHaveCount(1);
      const [panel, progress] = await Promise.all([
        lab.selection.boundingBox(),
        page.getByTestId("progress").boundingBox(),
      ]);
      expect(
        progress.y + progress.height <= panel.y + panel.height,
        "the followers' progress needs no scrolling",
      ).toBeTruthy();
      await lab.showView("log");
      await page.getByTestId("menu-crash").waitFor();
    });
  });
});

onScreens([TOUCH], () => {
  test("without CodeMirror, a phone edits the text and moves steps by touch", async ({ lab, page }) => {
    await openScenario(lab);
    await page.route("**/codemirror.js*", (route) =>
      route.fulfill({ contentType: "text/javascript", body: "throw new Error()" }),
    );
    await lab.openTool("editor");
    const area = page.getByRole("textbox", { name: "Scenario as TOML" });
    await area.fill((await editorText(page)).replace("seed =", "sead ="));
    await page.getByTestId("show-error").tap();
    await expect(page.getByTestId("text-status")).toHaveText(/^Error in line 5\. .*"seed"/);
    expect(await area.evaluate((area) => area.value.slice(area.selectionStart, area.selectionEnd))).toMatch(
      /^sead = \d+$/,
    );
    expect(await axe(page)).toEqual([]);
    await page.getByTestId("discard-text").tap();

    const request = step(page, "set x = 3");
    await request.tap();
    await page.getByTestId("delete-step").tap();
    await request.waitFor({ state: "detached" });
    await expect(area).not.toHaveValue(/value = "3"/);

    const heal = step(page, "Heal the network");
    const from = await middleOf(heal);
    const devtools = await page.context().newCDPSession(page);
    // The finger rests before it lifts. Otherwise Chromium starts a fling, and the next tap only ends that.
    const begun = Date.now() / 1000 - 0.5;
    for (const [type, touchPoints, seconds] of [
      ["touchStart", [from], 0],
      ["touchMove", [{ ...from, x: from.x + 30 }], 0.2],
      ["touchEnd", [], 0.5],
    ]) {
      await devtools.send("Input.dispatchTouchEvent", { type, touchPoints, timestamp: begun + seconds });
    }
    await page.waitForFunction(() => !document.querySelector("scenario-editor textarea").value.includes("1700ms"));
    await expect.poll(() => timeOf(heal)).toBeGreaterThan(1700);

    await lab.closeSheet();
    await page.getByTestId("node-n3").locator(".name").tap();
    await page.getByTestId("menu-crash").waitFor();
    await expect(page.getByRole("button", { name: "Crash", exact: true })).toHaveCount(1);
  });
});
