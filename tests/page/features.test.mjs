// Tests that the page shows snapshots, flow control, reads, other state machines, edges, zones and early responses.

import { PHONE, acrossScreens, expect, reducedMotion, test } from "../browser/fixtures.mjs";

test("the page shows the features of Raft", async ({ lab, page }) => {
  await test.step("a snapshot is shown in flight and installed", async () => {
    await lab.openAt("snapshot", 3.995);
    await expect(page.locator(".log .compacted")).toHaveCount(2);
    await lab.stepUntil(page.getByTestId("arriving"));
    await lab.checkScreenAndPhone("arriving");
    const chunk = page.getByTestId("message").getByTestId("snapshot-block").first();
    await lab.stepUntil(chunk);
    await expect(chunk).toContainText("x=2 y=2");
    await lab.selectNode((await lab.leader()).id);
    await expect(page.getByTestId("progress-n3")).toContainText("snapshot");
    await lab.checkScreen("in flight");
    await chunk.click();
    await lab.click(page.getByTestId("step-tab").filter({ hasText: "State" }));
    await expect(page.locator(".step-value", { hasText: "lastIncludedIndex" })).toBeVisible();
    await lab.checkScreen("message");
    await lab.seek(4.9);
    await expect(page.locator(".log .compacted:not(.arriving)")).toHaveCount(3);
  });

  await test.step("the leader's inspector shows heartbeats and flow control", async () => {
    await lab.openAt("check-quorum", 1.2);
    await lab.selectNode((await lab.leader()).id);
    await expect(lab.values).toContainText("A majority acknowledged the heartbeat sent");
    await lab.checkScreen("heartbeats");
    await lab.openAt("window", 2.5);
    await lab.selectNode((await lab.leader()).id);
    await expect(page.getByTestId("progress-n3")).toContainText("window full");
    await lab.checkScreen("window");
  });

  await test.step("manual reads and transfers show distinct messages", async () => {
    const message = (hasText) => page.locator("[data-testid=message] text", { hasText });
    await lab.openAt("reads", 1.695);
    await lab.stepUntil(message(/^ReadIndex$/));
    await lab.checkScreen("read index");

    await lab.openAt("transfer", 1.9);
    const { nodes, leader } = await lab.state();
    const successor = nodes.find(({ id }) => id !== leader.id).id;
    await lab.selectNode(successor);
    await lab.edit(() => lab.actOnNode("transfer"));
    await lab.stepUntil(message(/^TimeoutNow$/));
    await lab.checkScreen("timeout now");
    await lab.stepUntil(lab.node(successor).and(page.locator("[data-role=leader]")));

    await lab.edit(() => lab.actOnNode("snapshot"));
    await lab.openTool("reads");
    await lab.edit(() => lab.click("read-lease"));
    await lab.stepUntil(lab.values.filter({ hasText: /snapshot\s*through entry/ }));
    await lab.seek((await lab.state()).seconds + 0.2);
    await lab.expectSucceeded("(lease)");
  });

  await test.step("another state machine accepts text commands", async () => {
    await lab.openAt("workflow", 3.4);
    await lab.selectNode("n1");
    await lab.openTool("state");
    await expect(page.getByTestId("state")).toContainText("review v5");
    await page.getByTestId("propose-command").fill("update case c1");
    await expect(page.getByTestId("propose-order")).toBeDisabled();
    await page.getByTestId("propose-command").fill("update case c1 v6 done");
    await lab.edit(() => lab.click("propose-order"));
    await expect(lab.operation("update case c1 v6 done")).toBeAttached();
    await lab.seek(4.2);
    await expect(page.getByTestId("state")).toContainText("done v6");

    await lab.openTool("reads");
    await page.getByTestId("read-name").fill("c1 and c2");
    await expect(page.getByTestId("read-stale")).toBeDisabled();
    await expect(lab.inspector.locator(".clients")).toContainText('a case such as "c1"');
    await page.getByTestId("read-name").fill("c1/owner");
    await lab.edit(() => lab.click("read-index"));
    await lab.seek(4.4);
    await lab.expectSucceeded("get c1/owner (read index)ann");
    await lab.checkScreen("workflow");

    await lab.openAt("cluster-state", 2.95);
    await lab.selectNode("n2");
    await lab.openTool("state");
    await expect(page.getByTestId("state")).toContainText("quarantined lied");
    await lab.checkScreen("cluster state");
  });

  await acrossScreens(page, [reducedMotion(PHONE)], async () => {
    await test.step("feature scenarios match their descriptions", async () => {
      await lab.openAt("edge", 2.4);
      await lab.expectMembership(["voter", "voter", "voter", "edge"]);
      await lab.checkScreen("edge");
      await lab.selectNode("n4");
      await lab.openTool("inspector");
      await expect(lab.values).toContainText("subscribes tocart");
      await expect(lab.values).toContainText("omitted1 of ");
      await lab.openTool("state");
      await expect(page.getByTestId("state")).toContainText("cart/2pear");
      await expect(page.getByTestId("state")).not.toContainText("user");
      await expect(lab.reasons.first()).toHaveText(/^Why is n4 an edge\?.*in which it is an edge/);
      await lab.checkScreen("edge inspector");
      await lab.closeSheet();

      await lab.openAt("zones", 2);
      await lab.stepUntil(page.locator("body:has(.loss) [data-testid=message]").nth(3));
      await lab.checkScreen("zones");

      await lab.openAt("leader-zones", 1);
      expect((await lab.leader()).id).toBe("n5");
      await lab.checkScreen("elected leader");
      await lab.seek(2);
      expect((await lab.leader()).id).toBe("n1");
      await lab.checkScreen("preferred leader");

      await lab.openAt("fast-path", 1.1);
      await lab.inInspector(() => expect(lab.operation("set x = lost")).toContainText("not yet safe"));
      await lab.checkScreen("early response");
      await lab.seek(3.5);
      await lab.inInspector(() => expect(lab.operation("set x = lost")).toContainText("then lost"));
      await lab.checkScreen("lost write");

      await lab.openAt("cluster-state", 3.4);
      await lab.selectNode("n2");
      await lab.openTool("reads");
      await page.getByTestId("read-stale").scrollIntoViewIfNeeded();
      await lab.checkScreen("read form");
    });
  });
});
