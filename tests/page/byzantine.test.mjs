// Tests how the user makes nodes Byzantine, and how the page shows attacks, convictions and violations.

import { PHONE, acrossScreens, expect, test } from "../browser/fixtures.mjs";

const attack = (page, name) => page.getByTestId("menu-attack").filter({ hasText: name });

test("the page starts attacks, and shows their results", async ({ lab, page }) => {
  await test.step("the node menu makes a node Byzantine", async () => {
    await lab.openAt("pbft-silent-primary", 0.2);
    await lab.selectNode("n3");
    await lab.actOnNode("attacks");
    await lab.checkScreen("attacks");
    await lab.click(attack(page, "Stay silent"));
    await expect(page.locator(".mask")).toHaveAttribute("data-testid", "liar-n3");
    await expect(lab.nodeButton("n3")).toHaveAttribute("aria-label", /backup, lies/);
    await lab.checkScreen("byzantine");
    await lab.click("undo");
    await expect(page.locator(".mask")).toHaveCount(0);

    // Raft assumes honest nodes, so it offers no attacks.
    await lab.openAt("leader-lost", 0.5);
    await lab.selectNode("n1");
    await expect(page.getByTestId("menu-crash")).toBeAttached();
    await expect(page.getByTestId("menu-attacks")).toHaveCount(0);
  });

  await test.step("too many Byzantine nodes void the guarantees", async () => {
    await lab.openAt("pbft-silent-primary", 0.2);
    for (const [node, name] of [
      ["n1", "Propose two values"],
      ["n2", "Propose two values with n1"],
    ]) {
      await lab.selectNode(node);
      await expect(lab.selectionHeading).toContainText(node);
      await lab.actOnNode("attacks");
      await lab.click(attack(page, name));
      await lab.click("split");
      await expect(page.getByTestId(`liar-${node}`)).toBeAttached();
    }
    await expect(lab.hint).toContainText("no guarantee holds");
    await lab.checkScreen("warning");
  });

  await test.step("the inspector shows an attack and its start time", async () => {
    await lab.openAt("pbft-replaces-convicted", 0.9);
    await lab.selectNode("n1");
    await expect(lab.selectionHeading).toContainText("n1");
    await expect(page.getByTestId("lies")).toHaveCount(0);
    await lab.seek(1.2);
    for (const text of [
      /^permanently since 1000\.0 ms/,
      "twins: it runs as two copies with one key",
      "It targets n4.",
    ]) {
      await expect(page.getByTestId("lies")).toContainText(text);
    }
    await lab.checkScreen("attack");
    await lab.seek(9);
    await expect(lab.nodeButton("n1")).toHaveAttribute("aria-label", /retired, no vote, lies, convicted/);
    await lab.checkScreen("retired");
  });

  await test.step("no page of the attack menu hides a node", async () => {
    await lab.openAt("pbft-silent-primary", 0.2);
    for (const subject of ["n1", "n4"]) {
      await lab.selectNode(subject);
      await lab.actOnNode("attacks");
      for (let number = 0; number < 4; number++) {
        if (number > 0) await lab.click("menu-more-attacks");
        const menu = await page.getByTestId("action-menu").boundingBox();
        for (const name of await page.locator(".node .name").all()) {
          const { x, y, width, height } = await name.boundingBox();
          const isClear =
            x > menu.x + menu.width || x + width < menu.x || y > menu.y + menu.height || y + height < menu.y;
          expect(isClear, `page ${number} of ${subject} hides ${await name.textContent()}`).toBe(true);
        }
      }
      await lab.press("Escape");
    }
  });

  await test.step("an agreement violation shows the conflicting values", async () => {
    await lab.openAt("pbft-two-liars", 5);
    await expect(page.locator(".row[data-of=n3] .differs")).toContainText("coin=Ann");
    await expect(page.locator(".row[data-of=n4] .differs")).toContainText("coin=Bob");
    await expect(page.getByTestId("mark-violation")).not.toHaveCount(0);
    await lab.inInspector(() => expect(lab.checks.locator(".bad")).toContainText([/✕agreement/i]));
    for (const text of ["violated", "coin=Ann on n3", "coin=Bob on n4"]) await expect(lab.hint).toContainText(text);
    await lab.checkScreenAndPhone("ring");

    await lab.selectNode("n3");
    await lab.showView("log");
    await expect(page.locator(".log .differs")).toHaveCount(4);
    await lab.checkScreen("log");
  });

  await test.step("a Byzantine node is marked as convicted only after the cluster's decision", async () => {
    const seals = page.getByTestId(/^convicted-/);
    await lab.openAt("hybrid-convicted", 1.55);
    await expect(page.getByTestId("liar-n1")).toBeAttached();
    await expect(seals).toHaveCount(0);
    await expect(lab.nodeButton("n1")).toHaveAttribute("aria-label", /, lies/);
    await expect(lab.nodeButton("n1")).not.toHaveAttribute("aria-label", /convicted/);

    await lab.seek(4);
    const verdict = "The cluster has convicted n1: it acknowledged two histories for one sequence number of one term";
    await expect(seals).toHaveAttribute("data-testid", "convicted-n1");
    await expect(seals.locator("title")).toContainText(verdict);
    await expect(lab.nodeButton("n1")).toHaveAttribute("aria-label", /, lies, convicted/);
    await expect(page.locator(".legend")).toContainText("convicted");
    await lab.checkScreenAndPhone("ring");
    await lab.selectNode("n1");
    await lab.openTool("inspector");
    for (const text of [verdict, "known to ", " ms: "]) await expect(page.getByTestId("verdict")).toContainText(text);
    await lab.checkScreenAndPhone("inspector");

    await lab.showView("lanes");
    await expect(page.getByTestId("lane-n1")).toContainText("§");
    await expect(page.getByTestId("lane-n2")).not.toContainText("§");
    await expect(lab.nodeButton("n1")).toHaveAttribute("aria-label", /, lies, convicted$/);
    await lab.checkScreenAndPhone("lanes");
  });

  await acrossScreens(page, [PHONE], async () => {
    await test.step("the node menu selects attack targets", async () => {
      await lab.openAt("pbft-silent-primary", 0.2);
      await lab.selectNode("n2");
      await lab.actOnNode("attacks");
      await lab.click("menu-more-attacks");
      await lab.click(attack(page, "Leave nodes out"));
      await lab.click(lab.node("n3").locator(".name"));
      await expect(page.getByTestId("split")).toHaveText("Leave out n3, n4");
      await lab.checkScreen("targets");
      await lab.click("split");
      await lab.selectNode("n2");
      await lab.inInspector(() => expect(page.getByTestId("lies")).toContainText("It targets n3, n4."));
      await lab.actOnNode("attacks");
      await lab.click("menu-more-attacks");
      await lab.click(attack(page, "Ignore Ann"));
      await lab.inInspector(() => expect(page.getByTestId("lies")).toContainText(/censor.*c1/));
    });
  });
});
