// Tests that the page shows and controls native nodes behind the relay.

import { DESKTOP, PHONE, expect, onScreens, test } from "../browser/fixtures.mjs";
import { expectNoPanelScrolls } from "../browser/layout.mjs";

onScreens([DESKTOP, PHONE], () => {
  // The browsers compete for the processors, which must not cause an election that this test would take for its own.
  test.use({ clusterOptions: "--nodes 3 --profile wan" });

  test("the live page controls native nodes", async ({ cluster, lab, page }) => {
    await lab.open(cluster.live);
    await lab.click("demo-client"); // Its writes would displace the entries that this test looks for.
    await lab.leader();
    await expect(lab.nodes).toHaveCount(3);
    if (!lab.isPhone) await expectNoPanelScrolls(page);
    await lab.checkScreen("attached");
    await lab.propose("city", "Delft");
    await lab.untilCommitted("city = Delft", 3);
    await lab.expectSucceeded("city = Delft");
    await lab.checkScreen("committed");

    const old = await lab.leader();
    await lab.crash(old.id);
    await lab.checkScreen("crashed");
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
    await lab.checkScreen("rejoined");
  });
});

test("a live leader with a hung disk is replaced", async ({ cluster, lab }) => {
  await lab.open(cluster.live);
  await lab.click("demo-client");
  const old = await lab.leader();
  await lab.selectNode(old.id);
  await lab.actOnNode("disk-hang");
  await lab.propose("city", "Delft");
  await lab.leader(old.id);
  await lab.checkScreen("hung");
  await lab.actOnNode("disk-normal");
  await lab.untilCommitted("city = Delft", 3);
});

test("the live page validates and remembers its token", async ({ cluster, lab, page }) => {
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
  await expect(page.getByTestId("scenario")).toBeVisible();
  await lab.followHeaderLink("#live");
  await expect(page.getByTestId("live")).toBeVisible();
  await lab.leader();
});

test("a stopped cluster shows as offline, without actions", async ({ cluster, lab, page }) => {
  await lab.open(cluster.live);
  await lab.leader();
  await lab.press("1");
  await expect(page.getByTestId("menu-crash")).toBeAttached();
  await cluster.stop();
  await expect(page.getByTestId("live")).toContainText("offline");
  await expect(page.getByTestId(/^(menu-crash|menu-more|menu-partition|propose-set)$/)).toHaveCount(0);
  await expect(lab.hint).toHaveText(/^\s*The connection to the relay was lost at /);
  await lab.checkScreen("offline");
});
