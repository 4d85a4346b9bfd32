// Tests that the page shows and controls native nodes behind the relay.

import { relative } from "node:path";
import { expect, test } from "../browser/fixtures.mjs";
import { expectNoPanelScrolls } from "../browser/layout.mjs";
import { withoutRender } from "../browser/renders.mjs";

test.use({
  // The browsers compete for the processors, which must not cause an election that this test would take for its own.
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's dependencies from this pattern.
  clusterOptions: ({}, use, info) => use(`--nodes 3 --profile wan --data ${relative(".", info.outputPath("data"))}`),
});

test("the page attaches to native nodes, and controls them", async ({ cluster, lab, page }) => {
  await test.step("the live page validates and remembers its token", async () => {
    await lab.visit(`${cluster.url}#live`);
    await page.getByTestId("live-link").fill(cluster.live.replace(/&token=.*/, "&token=wrong"));
    await lab.checkScreen("form");
    await lab.click("join");
    await expect(lab.error).toContainText("token");
    await expect(lab.notice).toHaveCount(1);
    await lab.checkScreen("rejected");

    await page.getByTestId("live-link").fill(`live cluster  ${cluster.live}`);
    await lab.click("join");
    await expect(lab.nodes).toHaveCount(3);
    await expect(page).toHaveURL(/#live$/);
    await lab.followHeaderLink("#laboratory");
    await expect(lab.scenarioPicker).toBeVisible();
    await lab.followHeaderLink("#live");
    await expect(page.getByTestId("live")).toBeVisible();
    await lab.leader();
  });

  await test.step("a cluster with data on disk has no demo client", async () => {
    await expect(page.getByTestId("playback")).toBeVisible();
    await expect(page.getByTestId("demo-client")).toHaveCount(0);
  });

  await test.step("the live page controls native nodes", async () => {
    await expectNoPanelScrolls(page);
    await lab.checkScreenAndPhone("attached");
    await lab.propose("city", "Delft");
    await lab.untilCommitted("city = Delft", 3);
    await lab.expectSucceeded("city = Delft");
    await lab.checkScreenAndPhone("committed");

    const old = await lab.leader();
    await lab.crash(old.id);
    await lab.checkScreenAndPhone("crashed");
    const next = await lab.leader(old.id);
    expect(next.term).toBeGreaterThan(old.term);
    await lab.inInspector(() =>
      expect(lab.reasons.first()).toContainText(
        `Why did the leader change?${old.id} crashed; ${next.id} heard nothing for `,
      ),
    );
    await lab.propose("city", "Gent");
    await lab.untilCommitted("city = Gent", 2);
    await lab.checkScreen("new leader");

    await lab.actOnNode("restart");
    await lab.untilCommitted("city = Gent", 3);
    await expect(async () => {
      const { nodes, logs, leader } = await lab.state();
      expect(nodes).toContainEqual({ id: old.id, status: "up", role: "follower", term: leader.term });
      expect(logs).toEqual([logs[0], logs[0], logs[0]]);
    }).toPass();
    await lab.checkScreenAndPhone("rejoined");
  });

  await test.step("a live leader with a hung disk is replaced", async () => {
    const old = await lab.leader();
    await lab.selectNode(old.id);
    await lab.actOnNode("disk-hang");
    await lab.propose("city", "Graz");
    await lab.leader(old.id);
    await lab.checkScreen("hung");
    await lab.actOnNode("disk-normal");
    await lab.untilCommitted("city = Graz", 3);
  });

  await test.step("a live cluster commits the typed values", async () => {
    const committed = (text) => lab.operation(text).and(page.locator(".ok"));
    await lab.openTool("inspector");
    await page.getByTestId("propose-value").fill("berr");
    await withoutRender(page, ["append", "propose-value", "y"], ["submit", "propose-value"]);
    await expect(committed("berr")).toHaveText(/set city = berry/);
    await page.keyboard.type("-apple\n-plum\n");
    await committed("set city = berry-apple-plum").waitFor();
    await lab.press("Escape");
  });

  await test.step("the list follows a live cluster", async () => {
    const list = page.getByTestId("event-list");
    await lab.openTool("debugger");
    await page.getByTestId("event-messages").check();
    await expect.poll(() => list.evaluate(({ scrollTop }) => scrollTop)).toBeGreaterThan(3_000);
    await list.press("ArrowUp");
    await expect(list.getByRole("option", { selected: true })).toBeInViewport();
    await expect(lab.reasons.or(page.locator(".paper-rule")).first()).toBeVisible();
    await lab.closePanel();
    await lab.click("follow");
  });

  await test.step("a stopped cluster shows as offline, without actions", async () => {
    await lab.press("Escape", "1");
    await expect(page.getByTestId("menu-crash")).toBeAttached();
    await cluster.stop();
    await expect(page.getByTestId("live")).toContainText("offline");
    await expect(page.getByTestId(/^(menu-crash|menu-more|menu-partition|propose-set)$/)).toHaveCount(0);
    await expect(lab.hint).toHaveText(/^\s*The connection to the relay was lost at /);
    await lab.checkScreen("offline");
  });
});
