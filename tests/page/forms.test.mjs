// Tests that forms submit what their fields contain, however late the page renders.

import { EXTRAS, expect, test } from "../browser/fixtures.mjs";
import { decodeLink } from "../browser/link.mjs";
import { withoutRender } from "../browser/renders.mjs";

test.use({ colorScheme: "light", reducedMotion: "reduce" });

async function openScenario(lab, id, tool = "inspector") {
  await lab.open(`#scenario=${id}`);
  await lab.openTool(tool);
}

/** Waits until the scenario in the page's link contains `part`. */
const untilScenario = (page, part) => expect.poll(() => decodeLink(page.url()).scenario ?? "").toContain(part);

test("forms submit what their fields contain", async ({ lab, page }) => {
  await test.step("key-value buttons send the current fields", async () => {
    await openScenario(lab, "three");
    await page.getByTestId("propose-value").fill("berr");
    await withoutRender(page, ["append", "propose-value", "y"], ["submit", "propose-value"]);
    await expect(lab.operation("berr")).toHaveText(/set x = berry/);
    for (const button of ["propose-set", "propose-get", "propose-delete", "read-index", "read-lease", "read-stale"]) {
      await withoutRender(page, ["fill", "propose-key", `key-${button}`], ["click", button]);
      await untilScenario(page, `key-${button}`);
    }
  });

  await test.step("validation uses the current fields", async () => {
    await openScenario(lab, "three");
    await page.getByTestId("propose-value").fill("fig");
    await withoutRender(page, ["fill", "propose-key", ""], ["click", "propose-set"]);
    await page
      .getByTestId("propose-set")
      .and(page.getByRole("button", { disabled: true }))
      .waitFor();
    await withoutRender(page, ["fill", "propose-key", "fruit"], ["click", "propose-set"]);
    await lab.operation("fig").waitFor();
    await expect(page.getByTestId("operation").getByText("fig")).toHaveText(["set fruit = fig"]);
  });

  await test.step("workflow forms send the current fields", async () => {
    await openScenario(lab, "workflow");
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
    await test.step(`Enter keeps the focus in ${name}`, async () => {
      await openScenario(lab, scenario);
      if (name === "read-name") await lab.openTool("reads");
      const field = page.getByTestId(name);
      await field.fill(text);
      await field.press("Enter");
      await untilScenario(page, "berry");
      await expect(field).toBeFocused();
      await expect(field).toHaveValue(text);
    });
  }

  await test.step("the inspector keeps the focus when the edge form closes", async () => {
    await openScenario(lab, "three", "about");
    // A custom run has the spare nodes n4 and n5.
    await withoutRender(page, ["click", "own-start"]);
    await page.getByTestId("node-n4").waitFor();
    await page.locator(".stage:not(.computing)").waitFor();
    await page.keyboard.press("End");
    await page.keyboard.press("4");
    const field = page.getByTestId("subscribe-keys");
    await field.fill("berry");
    await field.press("Enter");
    await untilScenario(page, "berry");
    await field.waitFor({ state: "detached" });
    await page.locator(".inspect :focus").waitFor();
  });

  await test.step("the picker follows keys between renders", async () => {
    await openScenario(lab, "three");
    const picker = await lab.scenarioPicker.elementHandle();
    await withoutRender(page, ["click", picker], ["append", picker, "pbft"], ["press", picker, "ArrowDown"]);
    await page.getByRole("listbox").waitFor();
    await expect(lab.scenarioPicker).toHaveValue("pbft");
    await withoutRender(page, ["fill", picker, "figure 11"], ["press", picker, "Enter"]);
    await lab.untilScenario("raft-figure-11");
  });

  await test.step("a custom run uses the current protocol", async () => {
    await openScenario(lab, "three", "about");
    await withoutRender(page, ["change", "own-protocol", "pbft"], ["click", "own-start"]);
    await untilScenario(page, 'protocol = "pbft"');
  });

  await test.step("a render keeps a partly typed seed", async () => {
    await openScenario(lab, "three", "about");
    const seed = page.getByTestId("seed-field");
    await seed.fill("47");
    await lab.step(await lab.state());
    await expect(seed).toHaveValue("47");
    await page.keyboard.type("1\n1");
    await untilScenario(page, "seed = 471\n");
    await expect(seed).toHaveValue("4711");
    await page.keyboard.press("Enter");
    await untilScenario(page, "seed = 4711\n");

    // After an edit, valid or not, the field follows the run again.
    await seed.fill("none");
    await page.getByTestId("seed").click();
    await untilScenario(page, "seed = 4712\n");
    await expect(seed).toHaveValue("4712");
  });

  await test.step("Enter in the search uses the current query", async () => {
    await openScenario(lab, "cut-off-leader");
    await lab.openTool("debugger");
    await page.getByTestId("event-filter").waitFor();
    await withoutRender(page, ["fill", "event-filter", "became leader"], ["press", "event-filter", "Enter"]);
    await expect(page.getByTestId("event-list").getByRole("option", { selected: true })).toContainText("became leader");
  });

  await test.step("a checkbox counts clicks between renders", async () => {
    await openScenario(lab, "three");
    await lab.openTool("debugger");
    await page.getByTestId("event-messages").waitFor();
    const before = await lab.state();
    await withoutRender(page, ["click", "event-messages"], ["click", "event-messages"]);
    await lab.step(before);
    await expect(page.getByTestId("event-messages")).toBeChecked({ checked: false });
  });
});

test("CodeMirror takes over text that is not rendered yet", async ({ site, page }) => {
  site.files.set("/editor.html", '<script type="module" src="laboratory/editor.js"></script>');
  await page.goto(`${site.url}/editor.html`);
  await page.evaluate(() => {
    document.body.innerHTML = '<scenario-editor label="Scenario" text="berr"></scenario-editor>';
    document.querySelector("textarea").value += "y";
  });
  await expect(page.locator(".cm-content")).toHaveText("berry");
});

async function openMap(page, site) {
  await page.goto(`${site.url}/map.html`);
  await page.locator("#map[data-pace=paused]").waitFor();
}

test("the map queues a command with the current choices", EXTRAS, async ({ site, page }) => {
  await openMap(page, site);

  const [first, second] = await page
    .locator("#rule option")
    .evaluateAll((options) => options.map(({ value }) => value));
  await withoutRender(page, ["change", "rule", first], ["click", "without"], ["change", "rule", second]);
  await expect(page.locator("#lesson .note b")).toHaveText(first);
});

test("the map keeps a partly typed seed", EXTRAS, async ({ site, page }) => {
  await openMap(page, site);
  await withoutRender(page, ["click", "without"], ["fill", "seed", "47"]);
  await page.locator("#lesson .note b").waitFor();
  await expect(page.locator("#seed")).toHaveValue("47");
});

test("the map keeps a choice when its options change", EXTRAS, async ({ site, page }) => {
  await openMap(page, site);
  const chosen = await page.evaluate(async () => {
    const { write } = await import("./map/dom.js");
    const panel = document.createElement("div");
    write(panel, '<select name="target"><option>any<option>n1<option>n2</select>');
    panel.firstChild.value = "n2";
    write(panel, '<select name="target"><option>any<option>n2</select>');
    return panel.firstChild.value;
  });
  expect(chosen).toBe("n2");
});
