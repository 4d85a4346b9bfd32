// Tests that forms submit what their fields contain, however late the page renders: `node --test tests/page/forms.test.mjs`.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, test } from "node:test";
import { DIST, ROOT, launch, newTab, serve } from "../../wasm/package/element/test/harness.mjs";

const BINARY = process.env.QUORUMSCOPE_BIN ?? join(ROOT, "target/debug/quorumscope");
const WIDE = { viewport: { width: 1440, height: 900 }, reducedMotion: "reduce" };

const site = await serve(DIST);
const browser = await launch();
after(() => Promise.all([browser.close(), site.close()]));

/** Defines a test in a new tab. It fails on console output. */
function inTab(name, check) {
  test(name, async (context) => {
    const page = await newTab(browser, WIDE);
    context.after(() => page.close());
    await check(page, context);
    assert.deepEqual(page.messages, []);
  });
}

async function openScenario(page, id) {
  await page.goto(`${site.url}/#laboratory`);
  await page.getByTestId("node-n1").waitFor();
  await page.getByTestId("scenario").click();
  await page.click(`#scenario-${id}`);
  await page.locator(`[data-running=${id}]`).waitFor();
  await page.locator(".stage:not(.computing)").waitFor();
}

/** Performs steps of the form `[action, test ID or ID, text]` in one task, so that no render can intervene. */
const withoutRender = (page, ...steps) =>
  page.evaluate((steps) => {
    const bubbles = true;
    const actions = {
      fill: (field, value) => Object.assign(field, { value }).dispatchEvent(new InputEvent("input", { bubbles })),
      append: (field, text) => actions.fill(field, field.value + text),
      change: (field, value) => Object.assign(field, { value }).dispatchEvent(new Event("change", { bubbles })),
      press: (field, key) => field.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles })),
      click: (control) => control.click(),
      submit: (field) => field.form.requestSubmit(),
    };
    for (const [action, name, text] of steps) actions[action](document.querySelector(`[data-testid=${name}], #${name}`), text);
  }, steps);

const hasFocus = (field) => field.evaluate((element) => element === document.activeElement);
const operation = (page, hasText) => page.getByTestId("operation").filter({ hasText }).first();

/** Waits until the scenario in the open editor contains `part`. */
const untilScenario = (page, part) => page.waitForFunction((part) => document.querySelector("scenario-editor")?.getAttribute("text").includes(part), part);

inTab("key-value buttons send the current fields", async (page) => {
  await openScenario(page, "three");
  await page.getByTestId("tab-edit").click();
  await page.getByTestId("propose-value").fill("berr");
  await withoutRender(page, ["append", "propose-value", "y"], ["submit", "propose-value"]);
  assert.match(await operation(page, "berr").textContent(), /set x = berry/);
  for (const button of ["propose-set", "propose-get", "propose-delete", "read-index", "read-lease", "read-stale"]) {
    await withoutRender(page, ["fill", "propose-key", `key-${button}`], ["click", button]);
    await untilScenario(page, `key-${button}`);
  }
});

inTab("validation uses the current fields", async (page) => {
  await openScenario(page, "three");
  await page.getByTestId("propose-value").fill("fig");
  await withoutRender(page, ["fill", "propose-key", ""], ["click", "propose-set"]);
  await page.getByTestId("propose-set").and(page.getByRole("button", { disabled: true })).waitFor();
  await withoutRender(page, ["fill", "propose-key", "fruit"], ["click", "propose-set"]);
  await operation(page, "fig").waitFor();
  assert.deepEqual(await page.getByTestId("operation").getByText("fig").allTextContents(), ["set fruit = fig"]);
});

inTab("workflow forms send the current fields", async (page) => {
  await openScenario(page, "workflow");
  await page.getByTestId("tab-edit").click();
  await withoutRender(page, ["fill", "propose-command", "create case berry open"], ["click", "propose-order"]);
  await untilScenario(page, "berry");
  await withoutRender(page, ["fill", "read-name", "cherry"], ["submit", "read-name"]);
  await untilScenario(page, "cherry");
  await withoutRender(page, ["fill", "read-name", "damson"], ["click", "read-stale"]);
  await untilScenario(page, "damson");
});

for (const [scenario, name, text] of [
  ["three", "propose-value", "berry"],
  ["workflow", "propose-command", "create case berry open"],
  ["workflow", "read-name", "berry"],
]) {
  inTab(`Enter keeps the focus in ${name}`, async (page) => {
    await openScenario(page, scenario);
    await page.getByTestId("tab-edit").click();
    if (name === "read-name") await page.getByTestId("read-modes").click();
    const field = page.getByTestId(name);
    await field.fill(text);
    await field.press("Enter");
    await untilScenario(page, "berry");
    assert.ok(await hasFocus(field));
    assert.equal(await field.inputValue(), text);
  });
}

inTab("the inspector keeps the focus when the edge form closes", async (page) => {
  await openScenario(page, "three");
  // A custom run has the spare nodes n4 and n5.
  await withoutRender(page, ["click", "own-start"]);
  await page.getByTestId("node-n4").waitFor();
  await page.locator(".stage:not(.computing)").waitFor();
  await page.getByTestId("tab-edit").click();
  await page.keyboard.press("End");
  await page.keyboard.press("4");
  const field = page.getByTestId("subscribe-keys");
  await field.fill("berry");
  await field.press("Enter");
  await untilScenario(page, "berry");
  await field.waitFor({ state: "detached" });
  await page.locator(".inspect :focus").waitFor();
});

inTab("a live cluster commits the typed values", async (page, context) => {
  const server = spawn(BINARY, ["serve", "--listen", "127.0.0.1:0", "--nodes", "1", "--web-dir", DIST], { stdio: ["ignore", "pipe", "inherit"] });
  context.after(() => server.kill());
  let link;
  for await (const line of createInterface(server.stdout)) {
    link = /live cluster +(http\S+)/.exec(line)?.[1];
    if (link) break;
  }
  await page.goto(link);
  await page.locator("[data-role=leader]").waitFor();
  const committed = (text) => operation(page, text).and(page.locator(".ok"));
  await page.getByTestId("propose-value").fill("berr");
  await withoutRender(page, ["append", "propose-value", "y"], ["submit", "propose-value"]);
  assert.match(await committed("berr").textContent(), /set x = berry/);
  await page.keyboard.type("-apple\n-plum\n");
  await committed("set x = berry-apple-plum").waitFor();
});

inTab("the picker follows keys between renders", async (page) => {
  await openScenario(page, "three");
  await withoutRender(page, ["click", "scenario"], ["append", "scenario", "pbft"], ["press", "scenario", "ArrowDown"]);
  await page.getByRole("listbox").waitFor();
  assert.equal(await page.getByTestId("scenario").inputValue(), "pbft");
  await withoutRender(page, ["fill", "scenario", "joint"], ["press", "scenario", "Enter"]);
  await page.locator("[data-running=members]").waitFor();
});

inTab("a custom run uses the current protocol", async (page) => {
  await openScenario(page, "three");
  await withoutRender(page, ["change", "own-protocol", "pbft"], ["click", "own-start"]);
  await page.getByTestId("tab-edit").click();
  await untilScenario(page, 'protocol = "pbft"');
});

inTab("a render keeps a partly typed seed", async (page) => {
  await openScenario(page, "three");
  await page.getByTestId("tab-edit").click();
  const seed = page.getByTestId("seed-field");
  await seed.fill("47");
  await withoutRender(page, ["click", "views-log"]);
  await page.locator(".log-only").waitFor();
  assert.equal(await seed.inputValue(), "47");
  await page.keyboard.type("1\n1");
  await untilScenario(page, "seed = 471\n");
  assert.equal(await seed.inputValue(), "4711");
  await page.keyboard.press("Enter");
  await untilScenario(page, "seed = 4711\n");

  // After an edit, valid or not, the field follows the run again.
  await seed.fill("none");
  await page.getByTestId("seed").click();
  await untilScenario(page, "seed = 4712\n");
  assert.equal(await seed.inputValue(), "4712");
});

inTab("search buttons use the current query", async (page) => {
  await openScenario(page, "cut-off-leader");
  await page.getByTestId("search").click();
  await page.getByTestId("search-field").waitFor();
  await withoutRender(page, ["fill", "search-field", "became leader"], ["click", "hit-before"]);
  await page.getByTestId("search-found").getByText(/\d of \d/).waitFor();
});

inTab("a checkbox counts clicks between renders", async (page) => {
  await openScenario(page, "three");
  await page.getByTestId("tab-debug").click();
  await page.getByTestId("event-messages").waitFor();
  await withoutRender(page, ["click", "event-messages"], ["click", "event-messages"], ["click", "views-log"]);
  await page.locator(".log-only").waitFor();
  assert.equal(await page.getByTestId("event-messages").isChecked(), false);
});

inTab("CodeMirror takes over text that is not rendered yet", async (page) => {
  site.files.set("/editor.html", '<script type="module" src="laboratory/editor.js"></script>');
  await page.goto(`${site.url}/editor.html`);
  await page.evaluate(() => {
    document.body.innerHTML = '<scenario-editor label="Scenario" text="berr"></scenario-editor>';
    document.querySelector("textarea").value += "y";
  });
  assert.equal(await page.locator(".cm-content").textContent(), "berry");
});

async function openMap(page) {
  await page.goto(`${site.url}/map.html`);
  await page.locator("#map[data-pace=paused]").waitFor();
}

inTab("the map queues a command with the current choices", async (page) => {
  await openMap(page);
  const [first, second] = await page.locator("#rule option").evaluateAll((options) => options.map(({ value }) => value));
  await withoutRender(page, ["change", "rule", first], ["click", "without"], ["change", "rule", second]);
  assert.equal(await page.locator("#lesson .note b").textContent(), first);
});

inTab("the map keeps a partly typed seed", async (page) => {
  await openMap(page);
  await withoutRender(page, ["click", "without"], ["fill", "seed", "47"]);
  await page.locator("#lesson .note b").waitFor();
  assert.equal(await page.inputValue("#seed"), "47");
});

inTab("the map keeps a choice when its options change", async (page) => {
  await openMap(page);
  const chosen = await page.evaluate(async () => {
    const { write } = await import("./map/dom.js");
    const panel = document.createElement("div");
    write(panel, '<select name="target"><option>any<option>n1<option>n2</select>');
    panel.firstChild.value = "n2";
    write(panel, '<select name="target"><option>any<option>n2</select>');
    return panel.firstChild.value;
  });
  assert.equal(chosen, "n2");
});
