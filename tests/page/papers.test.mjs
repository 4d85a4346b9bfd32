// Tests the papers' runs, their search, and editing logs in place.

import { expect, test } from "../browser/fixtures.mjs";
import { resize } from "../browser/layout.mjs";

const button = (page, name) => page.getByRole("button", { name, exact: true });
const field = (page, node, index) => page.getByLabel(`${node}: term at index ${index}`, { exact: true });

/** Expects a node's log, given as one digit for the term of each entry. */
function expectLog(page, node, digits) {
  const terms = page.locator(`.log .row[data-of=${node}] .entry-term`);
  return expect.poll(async () => (await terms.allTextContents()).join("").replace(/\D/g, "")).toBe(digits);
}

async function openRun(lab, id) {
  await lab.open(`#scenario=${id}`);
  await lab.untilScenario(id);
}

test("the papers' runs are found, explained and edited", async ({ lab, page }) => {
  await test.step("logs are edited by keyboard, explained, shared and undone", async () => {
    const editor = page.getByRole("region", { name: "Edit logs" });
    await lab.open();
    await button(page, "Edit logs").press("Enter");
    await expect(editor).toBeFocused();
    await lab.press("Tab", "Tab", "Tab", ..."1 1 2", "ArrowDown", "1", "Tab", "2");
    await expect(editor.getByRole("status")).toContainText(
      "term 2 starts at index 3 in n1's log but at index 2 in n2's",
    );
    await lab.press("Backspace", "3");
    await editor.getByRole("button", { name: "Done" }).press("Enter");
    await expectLog(page, "n2", "13");
    const link = await lab.share();
    await lab.press("Control+z");
    await expectLog(page, "n2", "1");
    await lab.open(link);
    await expectLog(page, "n1", "112");
    await expectLog(page, "n2", "13");
  });

  await test.step("search and Learn lead to Figure 8, its stages and its rule", async () => {
    await lab.open();
    await lab.openTool("scenarios");
    await page.keyboard.type("fig. 8");
    await page.getByRole("group", { name: "Lessons" }).getByRole("option", { name: "Figure 8" }).click();
    await lab.click("all-lessons");
    await page.getByRole("link", { name: "Figure 8 (d)" }).click();
    await lab.untilScenario("raft-figure-8d");
    await expectLog(page, "n1", "124");
    await button(page, "(d)").click();
    await expectLog(page, "n1", "13");
    await button(page, "(c)").click();
    await expect(page).toHaveURL(/#scenario=raft-figure-8d$/);
    await lab.checkScreen("stage c");
    await lab.click("explain-stage");
    await expect(page.locator(".side-panel")).toContainText("Is that entry from the current term?");
  });

  await test.step("the search of a lesson opens a page and a run", async () => {
    async function search(query) {
      await lab.click("search-lessons");
      await expect(page.getByRole("combobox", { name: "Search" })).toBeFocused();
      await page.keyboard.insertText(query);
      await lab.press("Enter");
    }
    await lab.open("#learn");
    await search("who gives way at once, please?");
    await expect(page.getByTestId("page")).toHaveAttribute("data-link", "#learn=higher-term/2");
    await search("figure 7");
    await lab.untilScenario("raft-figure-7");
  });

  await test.step("an answer about the logs opens its run", async () => {
    await openRun(lab, "raft-figure-8d");
    await button(page, "Edit logs").click();
    const editor = page.getByRole("region", { name: "Edit logs" });
    await editor.getByText("Who can win, and what can be lost?").click();
    await expect(editor).toContainText("n4 cannot win the next election");
    await field(page, "n2", 1).fill("9");
    await expect(editor.getByText("There are answers only for logs")).toBeVisible();
    await field(page, "n2", 1).fill("1");
    const loss = editor.getByRole("listitem").filter({ hasText: "Index 2 of term 2 can be lost" });
    await loss.getByRole("button", { name: "Show a run" }).click();
    await expect(editor).toBeHidden();
    await lab.untilComputed();
    await lab.seek(1.4);
    await expectLog(page, "n1", "135");
  });

  await test.step("a round's button leaves the legend of the tallies free", async () => {
    await resize(page, 1366, 650);
    await openRun(lab, "pbft-figure-1");
    await button(page, "Prepare").click();
    await lab.click("explain-stage");
    const legend = page.getByTestId("lanes").getByText("the primary's pre-prepare");
    const axis = await page.getByTestId("lanes-axis").boundingBox();
    expect((await legend.boundingBox()).y).toBeGreaterThanOrEqual(axis.y + axis.height);
  });
});

test.describe("on a phone", () => {
  test.use({ viewport: { width: 390, height: 664 }, hasTouch: true });

  test("the papers' runs are changed by touch", async ({ lab, page }) => {
    await test.step("another node of Figure 7 is elected by hand", async () => {
      await openRun(lab, "raft-figure-7");
      await lab.checkScreen("figure 7");
      await button(page, "n5").tap({ position: { x: 8, y: 8 } });
      await lab.click("menu-timeout");
      await expect(page.getByTestId("stage-caption")).toContainText("You have changed");
      await lab.seek(0.3);
      await expectLog(page, "n3", "111445566677");
      await lab.click("restore-figure");
      await expectLog(page, "n3", "1114");
    });

    await test.step("the narrator and the stages share one caption", async () => {
      await openRun(lab, "pbft-view-change");
      const caption = page.getByTestId("stage-caption");
      const picture = page.locator(".picture");
      await expect(caption).toContainText("Each backup asks for view 1");
      const atStage = await picture.boundingBox();
      expect(atStage.height).toBeGreaterThan(280);
      await lab.checkScreen("view change");
      await lab.seek(0.267);
      await expect(caption).toContainText(/n2.*view 1|view 1.*n2/);
      await expect(page.getByTestId("hint")).toBeHidden();
      expect(await picture.boundingBox()).toEqual(atStage);
    });

    await test.step("logs are edited by touch", async () => {
      await openRun(lab, "raft-figure-8d");
      await button(page, "Edit logs").tap();
      await button(page, "n3: remove the last entry").tap();
      await button(page, "n2: append an entry").tap();
      await field(page, "n2", 3).tap();
      await lab.press("4");
      await lab.checkScreen("log editor");
      await button(page, "Done").tap();
      await expectLog(page, "n2", "124");
      await expectLog(page, "n3", "1");
    });
  });
});
