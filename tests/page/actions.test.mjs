// Tests the action menu of nodes, links and messages by mouse, touch and keyboard.

import { DESKTOP, PHONE, axe, expect, onScreens, reducedMotion, test } from "../browser/fixtures.mjs";

const SMALL_PHONE = { ...PHONE, viewport: { width: 360, height: 600 }, hasTouch: true };

/** Runs in the page. Lists the defects of the menu that belongs to the element `subject`. */
function findDefects(subject) {
  const MIN_TARGET_PX = 43.5;
  const menu = document.querySelector(".action-menu");
  if (!menu) return ["there is no menu"];
  const [box, picture, own] = [menu, menu.closest(".picture"), subject].map((element) =>
    element.getBoundingClientRect(),
  );
  const defects = [];
  if (box.left < picture.left || box.right > picture.right || box.top < picture.top || box.bottom > picture.bottom)
    defects.push("it leaves the picture");
  if (box.left < own.right && own.left < box.right && box.top < own.bottom && own.top < box.bottom)
    defects.push("it covers its subject");
  for (const button of menu.querySelectorAll("button")) {
    if (Math.min(button.offsetWidth, button.offsetHeight) < MIN_TARGET_PX)
      defects.push(`${button.textContent} is too small`);
  }
  return defects;
}

const expectMenuAt = (subject) => expect.poll(() => subject.evaluate(findDefects)).toEqual([]);

/** Runs in the page. Returns a point at which one of `shapes` is on top. */
function findExposedPoint(shapes) {
  for (const shape of shapes) {
    const middle = shape.tagName === "path" ? shape.getPointAtLength(shape.getTotalLength() / 2) : new DOMPoint();
    const { x, y } = new DOMPoint(middle.x, middle.y).matrixTransform(shape.getScreenCTM());
    if (shape.parentNode.contains(document.elementFromPoint(x, y))) return { x, y };
  }
  throw new Error("all shapes are covered");
}

/** Clicks or taps a link or a message. */
async function pick(lab, selector) {
  await lab.state();
  const { x, y } = await lab.page.locator(`.cluster ${selector} .reach`).evaluateAll(findExposedPoint);
  await (lab.hasTouch ? lab.page.touchscreen.tap(x, y) : lab.page.mouse.click(x, y));
}

async function useMenusByPointer(lab) {
  const { page } = lab;
  await test.step("a pointer holds and delivers a message, and cuts a link", async () => {
    const held = page.locator(".message.held");
    const tools = page.locator(".cluster .tools").getByRole("button");
    await lab.open();
    await expect(tools).toHaveCount(0);
    await lab.stepUntil(page.getByTestId("message").nth(3));
    await pick(lab, ".message");
    await expectMenuAt(page.locator(".message.selected > rect").nth(1));
    await lab.edit(() => lab.click("menu-hold"));
    await expect(tools).toHaveAccessibleName("Undo");
    await lab.checkScreen("held");
    await lab.seek(1);
    await lab.open(await lab.share());
    await pick(lab, ".message.held");
    await lab.edit(() => lab.click("menu-deliver"));
    await expect(held).toHaveCount(0);
    await lab.click("undo");
    await expect(held).toHaveCount(1);
    await expect(tools.last()).toHaveAccessibleName("Redo");

    await lab.press("1");
    await pick(lab, ".lane");
    await lab.edit(() => lab.click(page.getByTestId("menu-cut").first()));
    await expect(page.locator(".lane.cut")).toHaveCount(1);
    await lab.checkScreen("cut");
    await lab.click(page.getByRole("button", { name: "Heal the network" }));
    await expect(page.locator(".lane.cut")).toHaveCount(0);
  });

  await test.step("each page of a node's menu fits the picture", async () => {
    await lab.openAt("pbft-silent-primary", 0.2);
    for (const [node, item] of [
      ["n1", "menu-more"],
      ["n2", "menu-attacks"],
    ]) {
      await lab.press(node.slice(1));
      await expectMenuAt(lab.nodeButton(node));
      await expect(page.getByTestId("details")).toHaveCount(Number(lab.isPhone));
      await lab.checkScreen(node);
      await lab.click(item);
      await expect(page.getByTestId("menu-back")).toBeVisible();
      await expectMenuAt(lab.nodeButton(node));
      await lab.checkScreen(item);
    }
    expect(await axe(page)).toEqual([]);
  });

  await test.step("a challenge offers its moves at the node", async () => {
    await lab.open("#challenge=elect-n5");
    await lab.click(lab.node("n5").locator(".name"));
    await expectMenuAt(lab.nodeButton("n5"));
    await lab.checkScreen("moves");
    await lab.click(page.getByTestId("menu-move").filter({ hasText: "Time out n5" }));
    await expect(page.getByTestId("challenge")).toHaveAttribute("data-moves", "1");
    await expect(page.getByTestId("action-menu")).toHaveCount(0);
  });
}

onScreens([reducedMotion(DESKTOP)], () => {
  test("the action menu works by mouse and keyboard", async ({ lab, page }) => {
    await useMenusByPointer(lab);

    await test.step("the keyboard drops a message, cuts a link and partitions", async () => {
      const choose = async (...items) => {
        await lab.press("1", "a");
        await expect(page.getByTestId("menu-crash")).toBeFocused();
        for (const item of items) {
          await lab.tabTo(`menu-${item}`);
          await lab.press("Enter");
        }
      };
      await lab.open();
      await lab.stepUntil(page.getByTestId("message").nth(3));
      for (const [list, item, firstAction, action, result] of [
        ["messages", "message", "deliver", "drop", ".loss"],
        ["links", "link", "cut", "cut", ".lane.cut"],
      ]) {
        await choose("more", list, item);
        await expect(page.getByTestId(`menu-${firstAction}`).first()).toBeFocused();
        await lab.edit(() => lab.pressByKeys(page.getByTestId(`menu-${action}`).first()));
        await expect(page.locator(`.cluster ${result}`)).toHaveCount(1);
      }
      await choose("partition");
      await lab.press("2", "Enter");
      await expect(page.getByTestId("quorum").filter({ hasText: "2 of 5" })).toBeVisible();
    });

    await test.step("the keyboard steps through a bundle and drops one of its messages", async () => {
      const selected = page.locator(".message.selected");
      await lab.open();
      await lab.stepUntil(page.getByTestId("message").nth(3));
      await pick(lab, ".message");
      await lab.edit(() => lab.click("menu-duplicate"));
      await expect(selected).toContainText("(1 of 2)");
      await lab.press("a");
      await expect(page.getByTestId("menu-next-message")).toBeFocused();
      await lab.press("Enter");
      await expect(selected).toContainText("(2 of 2)");
      await expect(page.getByTestId("menu-next-message")).toBeFocused();
      // Commands apply to the copy that arrives first.
      if (!(await page.getByTestId("menu-drop").count())) await lab.press("Enter");
      await lab.tabTo("menu-drop");
      await lab.edit(() => lab.press("Enter"));
      await expect(page.locator(".cluster .loss")).toHaveCount(1);
      await expect(page.getByTestId("message")).toHaveCount(4);
    });

    await test.step("the lanes have the same menu", async () => {
      await lab.open();
      await lab.showView("lanes");
      await lab.press("2");
      await lab.checkScreen("docked");
      await lab.actOnNode("crash");
      await expect(page.getByTestId("menu-restart")).toBeVisible();
    });
  });
});

onScreens([reducedMotion(SMALL_PHONE)], () => {
  test("the action menu works by touch", ({ lab }) => useMenusByPointer(lab));
});
