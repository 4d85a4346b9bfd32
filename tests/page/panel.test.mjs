// Tests that the page opens with little besides the cluster, and that its tools share one side panel.

import { DESKTOP, PHONE, axe, expect, test } from "../browser/fixtures.mjs";
import { expectClusterVisible, readDensity, resize, untilLaidOut } from "../browser/layout.mjs";
import { auditBothThemes } from "../browser/themes.mjs";

const MAX_WORDS = 200;
/** Six of them are Back, Next and the fault buttons. */
const MAX_CONTROLS = 42;

async function expectSparse(page, name) {
  await untilLaidOut(page);
  const { words, controls } = await page.evaluate(readDensity);
  console.log(`${name}: ${words.length} words, ${controls.length} controls`);
  expect(words).toContain("n1");
  expect.soft(words.length, words.join(" ")).toBeLessThanOrEqual(MAX_WORDS);
  expect.soft(controls.length, controls.join(", ")).toBeLessThanOrEqual(MAX_CONTROLS);
}

/** Opens each tool of the side panel, calls `audit` with the last one open, and closes the panel. */
async function openEachTool(lab, page, audit) {
  const panel = page.locator(".side-panel");
  await lab.open();
  await expect(panel).toHaveCount(0);
  for (const [tool, title] of Object.entries({
    editor: "Edit",
    debugger: "Events",
    inspector: "Inspector",
    about: "About",
  })) {
    await lab.openTool(tool);
    await expect(panel).toHaveAccessibleName(title);
    await expect(page.locator(":popover-open")).toHaveCount(0);
    await lab.checkScreen(tool);
  }
  await audit();
  await lab.press("Escape");
  await expect(panel).toHaveCount(0);
  await expectClusterVisible(page);
}

test("the tools share one side panel", async ({ lab, page }) => {
  await test.step("the Laboratory opens with few words and controls", async () => {
    await lab.load();
    await expectSparse(page, "Laboratory");
  });

  await test.step("the side panel shows one tool at a time, and Escape closes it", async () => {
    await openEachTool(lab, page, () => auditBothThemes(page));
  });

  await test.step("a selection opens the inspector, but does not replace the editor", async () => {
    await lab.selectNode("n2");
    await expect(lab.selectionHeading).toContainText("n2");
    await lab.openTool("editor");
    await lab.crash("n4");
    await expect(page.locator(".side-panel")).toHaveAccessibleName("Edit");
  });

  for (const rule of ["pbft.view-change-keeps-prepared", "raft.majority-quorum"]) {
    await test.step(`the counterexample of ${rule} has its captions at the left of a large picture`, async () => {
      await lab.open(`#without=${rule}`);
      await lab.click("find");
      await page.locator(".app:not(:has(.computing)) [data-testid=caption]").first().click();
      await page.locator("li:first-child > [data-testid=caption][aria-current]").waitFor();
      await expectSparse(page, rule);
      await page.locator("[data-testid=caption][data-kind=violation]").click();
      await expect(page.getByTestId("violation-banner")).toBeVisible();
      const captions = await page.locator(".captions").boundingBox();
      const picture = await page.locator(".picture").boundingBox();
      expect(captions.x + captions.width).toBeLessThanOrEqual(picture.x);
      expect(picture.width * picture.height).toBeGreaterThan(0.5 * 1440 * 900);
      await lab.checkScreen("violation");
    });
  }

  await test.step("a phone's side panel shows one tool at a time, and Escape closes it", async () => {
    await lab.open();
    await resize(page, PHONE.viewport.width, PHONE.viewport.height);
    await page.emulateMedia({ colorScheme: PHONE.colorScheme });
    await openEachTool(lab, page, async () => expect(await axe(page)).toEqual([]));
    await page.emulateMedia({ colorScheme: DESKTOP.colorScheme });
  });

  await test.step("the panel gives way to a comparison on a projector", async () => {
    await resize(page, 1280, 720);
    await lab.open();
    const { leader } = await lab.seekToEnd();
    await lab.crash(leader.id);
    await lab.openTool("compare");
    await lab.click("compare-before");
    await expect(page.locator(".side .node .term")).toHaveCount(10);
    await expect(page.locator(".side-panel, .side .ring.scrolls")).toHaveCount(0);
    await lab.checkScreen("comparison");
  });

  await test.step("a comparison shows all nodes at any window size", async () => {
    await lab.openAt("cut-off-leader", 1.2);
    await lab.openTool("compare");
    await lab.click("compare-pbft");
    await expect(page.locator(".side .node")).toHaveCount(10);
    await lab.untilComputed();
    for (const [width, height] of [
      [1024, 768],
      [1366, 768],
      [390, 664],
      [1280, 720],
    ]) {
      await resize(page, width, height);
      await expect(page.locator(".side .ring.scrolls"), `${width}x${height}`).toHaveCount(0);
      await expect(page.locator(".side .log .row").first()).toBeVisible();
    }
    await lab.press("l");
    await untilLaidOut(page);
    for (const body of await page.locator(".side .node .body").all()) await expect(body).toBeInViewport({ ratio: 0.9 });
  });
});

for (const protocol of ["raft", "pbft"]) {
  test.describe(protocol, () => {
    test.use({ clusterOptions: `--protocol ${protocol} --profile wan` });
    test("Live opens with few words and controls", async ({ cluster, lab, page }) => {
      await lab.load(cluster.live);
      await lab.leader();
      await expectSparse(page, `Live, ${protocol}`);
    });
  });
}
