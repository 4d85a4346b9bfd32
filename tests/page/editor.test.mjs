// Tests the laboratory's scenario editor and debugging views: `node --test tests/page/editor.test.mjs`.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { DIST, axe, launch, newTab, serve } from "../../wasm/package/element/test/harness.mjs";

/** The directives of `quorumscope serve` that concern the editor. That server allows the inline script by its hash. */
const POLICY = "default-src 'self'; script-src 'self' 'unsafe-inline' 'wasm-unsafe-eval'; style-src 'self' 'unsafe-inline'; img-src data:";
const WIDE = { viewport: { width: 1440, height: 900 }, colorScheme: "dark" };
const PHONE = { viewport: { width: 390, height: 844 }, colorScheme: "light", hasTouch: true, reducedMotion: "reduce" };

const site = await serve(DIST, () => ({ "Content-Security-Policy": POLICY }));
const browser = await launch();
after(() => Promise.all([browser.close(), site.close()]));

/** Defines a test that starts in the scenario "Split brain". It fails on console output. */
function inLaboratory(name, options, check) {
  test(name, async (context) => {
    const page = await newTab(browser, options);
    context.after(() => page.close());
    await page.goto(`${site.url}/#laboratory`);
    await page.getByTestId("node-n1").waitFor();
    await page.getByTestId("scenario").click();
    await page.click("#scenario-cut-off-leader");
    await page.locator("[data-running=cut-off-leader]").waitFor();
    await page.locator("[data-role=leader]").waitFor();
    await check(page);
    assert.deepEqual(page.messages, []);
  });
}

const editorText = (page) => page.locator("scenario-editor").getAttribute("text");
const untilText = (page, part) => page.waitForFunction((part) => document.querySelector("scenario-editor").getAttribute("text").includes(part), part);
const step = (page, name) => page.getByTestId("step").and(page.getByRole("slider", { name }));
const timeOf = async (handle) => Number(await handle.getAttribute("aria-valuenow"));

async function middleOf(handle) {
  const { x, y, height } = await handle.boundingBox();
  return { x: x + 10, y: y + height / 2 };
}

inLaboratory("invalid text keeps the run, and loses neither its own edit nor a slider's", WIDE, async (page) => {
  assert.ok(!page.fetched.some((path) => path.includes("codemirror")));
  await page.getByTestId("tab-edit").click();
  const time = await page.getByTestId("time").textContent();
  await page.locator(".cm-line", { hasText: "nodes = 5" }).click();
  await page.keyboard.press("End");
  await page.keyboard.type("k");
  await page.locator(".error-line", { hasText: "nodes = 5k" }).waitFor();
  assert.match(await page.locator(".error-line + .error-message").textContent(), /nodes/);
  assert.equal(await page.locator("[data-node]").count(), 5);
  assert.deepEqual(await axe(page), []);

  await page.getByRole("slider", { name: "Message loss" }).press("ArrowRight");
  await untilText(page, "drop = 0.01");
  await page.getByTestId("tab-about").click();
  await page.getByTestId("tab-edit").click();
  await page.locator(".error-message").waitFor();
  await page.getByTestId("show-error").click();
  await page.keyboard.press("Backspace");
  await page.keyboard.press("Backspace");
  await page.keyboard.type("7");
  await page.getByTestId("node-n7").waitFor();
  assert.equal(await page.getByTestId("time").textContent(), time);

  await page.getByTestId("share").click();
  await page.context().grantPermissions(["clipboard-write"]);
  await page.getByTestId("copy-link").click();
  await page.getByTestId("notice").waitFor();
  await page.reload();
  await page.getByTestId("node-n7").waitFor();
  await page.getByTestId("tab-edit").click();
  assert.match(await editorText(page), /drop = 0\.01/);
});

inLaboratory("steps move and disappear by pointer and by keyboard, and undo restores them", WIDE, async (page) => {
  await page.getByTestId("tab-edit").click();
  const original = await editorText(page);
  const heal = step(page, "Heal the network");
  await step(page, /^Send “set x = 3” to n\d/).waitFor();
  const from = await middleOf(heal);
  await page.mouse.move(from.x, from.y);
  await page.mouse.down();
  // The pointer may leave the lane during a drag.
  await page.mouse.move(from.x - 200, from.y - 80, { steps: 3 });
  await page.mouse.up();
  const dragged = await timeOf(heal);
  assert.ok(dragged > 640 && dragged < 1400, `${dragged} ms is before the last request`);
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

inLaboratory("without CodeMirror, a phone edits the text and moves steps by touch", PHONE, async (page) => {
  await page.route("**/codemirror.js*", (route) => route.fulfill({ contentType: "text/javascript", body: "throw new Error()" }));
  await page.getByTestId("open-lesson").tap();
  await page.getByTestId("tab-edit").tap();
  const area = page.getByRole("textbox", { name: "Scenario as TOML" });
  await area.fill((await editorText(page)).replace("seed =", "sead ="));
  await page.getByTestId("show-error").tap();
  assert.match(await page.getByTestId("text-status").textContent(), /^Error in line 5\. .*"seed"/);
  assert.match(await area.evaluate((area) => area.value.slice(area.selectionStart, area.selectionEnd)), /^sead = \d+$/);
  assert.deepEqual(await axe(page), []);
  await page.getByTestId("discard-text").tap();

  const request = step(page, "set x = 3");
  await request.tap();
  await page.getByTestId("delete-step").tap();
  await request.waitFor({ state: "detached" });
  assert.doesNotMatch(await area.inputValue(), /value = "3"/);

  const heal = step(page, "Heal the network");
  const from = await middleOf(heal);
  const devtools = await page.context().newCDPSession(page);
  // The finger rests before it lifts. Otherwise Chromium starts a fling, and the next tap only ends that.
  const begun = Date.now() / 1000 - 0.5;
  for (const [type, touchPoints, seconds] of [["touchStart", [from], 0], ["touchMove", [{ ...from, x: from.x + 30 }], 0.2], ["touchEnd", [], 0.5]]) {
    await devtools.send("Input.dispatchTouchEvent", { type, touchPoints, timestamp: begun + seconds });
  }
  await page.waitForFunction(() => !document.querySelector("scenario-editor textarea").value.includes("1700ms"));
  assert.ok((await timeOf(heal)) > 1700);

  // A phone has no space for the menu above the inspector, which therefore has the node's actions.
  await page.tap(".lesson .sheet-close");
  await page.getByTestId("node-n3").locator(".name").tap();
  await page.getByTestId("crash").waitFor();
  assert.equal(await page.getByRole("button", { name: "Crash", exact: true }).count(), 1);
});

inLaboratory("a click on a filtered event moves the cursor, and the node table follows", { ...WIDE, colorScheme: "light" }, async (page) => {
  await page.getByTestId("tab-debug").click();
  const rows = page.getByTestId("event-list").getByRole("button");
  await page.getByTestId("event-messages").check();
  await page.getByTestId("event-list").getByText("→").first().waitFor();
  assert.equal(await rows.count(), 50);
  await page.getByTestId("event-filter").fill("became leader");
  const second = rows.nth(1);
  await second.click();
  const [, time, node, term] = /^(.* ms)(n\d) became leader in term (\d+)/.exec(await second.textContent());
  assert.equal(await page.getByTestId("time").textContent(), time);
  const cells = await page.getByTestId(`state-${node}`).getByRole("cell").allTextContents();
  assert.deepEqual(cells.slice(0, 3), ["leader", term, node]);
  assert.deepEqual(await axe(page), []);

  // The inspector starts with the node's state, and leaves Crash to the menu at the node.
  await page.getByTestId(`state-${node}`).getByRole("button").click();
  await page.getByTestId("tab-inspector").click();
  await page.getByTestId("menu-crash").waitFor();
  assert.equal(await page.getByRole("button", { name: "Crash", exact: true }).count(), 1);
  const [panel, progress] = await Promise.all([page.locator(".upper").boundingBox(), page.getByTestId("progress").boundingBox()]);
  assert.ok(progress.y + progress.height <= panel.y + panel.height, "the followers' progress needs no scrolling");
  await page.getByTestId("views-log").click();
  await page.getByTestId("crash").waitFor();
});
