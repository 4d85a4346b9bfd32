// Tests that the whole cluster is visible for each window size, browser zoom and scenario.

import { DESKTOP, PHONE, dark, expect, onScreens, test } from "../browser/fixtures.mjs";
import { expectClusterVisible, resize, untilLaidOut } from "../browser/layout.mjs";

/** A laptop at 150 %, at 125 % and without zoom, a common laptop, two monitors, and a phone in landscape. */
const WINDOWS = [
  [853, 480],
  [1024, 576],
  [1280, 720],
  [1366, 633],
  [1440, 900],
  [1920, 1080],
  [740, 360],
];
const MOMENTS = [
  ["leader-lost", 0.8],
  ["three", 0.7],
  ["pbft-members", 1.9],
];

/** Runs in the page. Lists the node labels that touch another node. */
function findLabelsOnNodes(nodes) {
  const touches = (label, node) => {
    const { left, right, top, bottom } = label.getBoundingClientRect();
    const body = node.querySelector(".body").getBoundingClientRect();
    const x = body.x + body.width / 2;
    const y = body.y + body.height / 2;
    return Math.hypot(Math.max(left - x, x - right, 0), Math.max(top - y, y - bottom, 0)) < body.width / 2 + 4;
  };
  return nodes.flatMap((node) => {
    const labels = [...node.querySelectorAll(".name, .role")];
    const touched = nodes.filter((other) => other !== node && labels.some((label) => touches(label, other)));
    return touched.map((other) => `${node.dataset.node} on ${other.dataset.node}`);
  });
}

/** Runs in the page. Returns the minimum distance between two nodes, in node radii. */
function closestDistance(bodies) {
  const circles = bodies.map((body) => ({
    x: body.parentNode.getCTM().e,
    y: body.parentNode.getCTM().f,
    radius: body.r.baseVal.value,
  }));
  return Math.min(
    ...circles.flatMap((a) => circles.filter((b) => a !== b).map((b) => Math.hypot(a.x - b.x, a.y - b.y) / a.radius)),
  );
}

/** Checks the picture's minimum size in its own pixels. The tests in `web/src/cluster_ring` assume these sizes. */
async function expectPictureSize(page, width, height) {
  const picture = page.locator(".picture");
  await expect.poll(() => picture.evaluate(({ clientWidth }) => clientWidth)).toBeGreaterThanOrEqual(width);
  await expect.poll(() => picture.evaluate(({ clientHeight }) => clientHeight)).toBeGreaterThanOrEqual(height);
}

test("the cluster fits every viewport and zoom", async ({ lab, page }) => {
  for (const [scenario, seconds] of MOMENTS) {
    await page.setViewportSize(DESKTOP.viewport);
    await lab.openAt(scenario, seconds);
    for (const [width, height] of WINDOWS) {
      const name = `${scenario} at ${width}x${height}`;
      await resize(page, width, height);
      await expectClusterVisible(page, name);
      await lab.checkScreen(name);
    }
  }
});

test("the picture keeps its size beside the other parts", async ({ lab, page }) => {
  await test.step("only the selected node shows its open links, and idle disks are not drawn", async () => {
    await lab.open();
    const { nodes } = await lab.seekToEnd();
    await expect(page.locator(".cluster :is(.lane, .disk)")).toHaveCount(0);
    await lab.selectNode("n2");
    await expect(page.locator(".cluster .lane")).toHaveCount(2 * (nodes.length - 1));
  });

  await test.step("the node menu partitions and crashes a node, and the picture keeps its size", async () => {
    await page.emulateMedia({ reducedMotion: "reduce" });
    await lab.openAt("pbft-two-liars", 0.7);
    await expectPictureSize(page, 1060, 640);
    await lab.selectNode("n3");
    await lab.actOnNode("isolate");
    await expect(page.getByTestId("quorum")).toHaveText([/^3 of 4\W*a quorum$/, /^1 of 4\W*no quorum$/]);
    await lab.actOnNode("crash");
    await lab.expectStatus("n3", "crashed");
    await expectClusterVisible(page);

    await lab.press("i");
    await resize(page, 390, 844);
    await expect(page.locator(".app.phone")).toBeVisible();
    await expectPictureSize(page, 390, 490);
    await lab.checkScreen("phone");
    await resize(page, 1280, 720);
    await lab.openTool("lecture");
    await expect(page.locator(".app.lecture")).toBeVisible();
    await expectPictureSize(page, 800, 270);
    await page.emulateMedia({ reducedMotion: "no-preference" });
  });

  await test.step("a comparison in lecture mode shows all nodes with their logs", async () => {
    await resize(page, 1280, 720);
    await lab.openAt("log-replication", 0.5);
    await lab.openTool("compare");
    await lab.click("compare-pbft");
    await expect(page.getByTestId("side")).toHaveCount(2);
    await lab.openTool("lecture");
    await untilLaidOut(page);
    await expect(page.locator(".lecture .side .log .row")).toHaveCount(10);
    await expect(page.locator(".ring.scrolls")).toHaveCount(0);
    await expect(page.getByTestId("figures").locator("tbody")).not.toBeInViewport();
  });

  await test.step("nodes do not overlap on a small laptop", async () => {
    await resize(page, 1024, 700);
    await lab.open();
    const distance = () => page.locator(".node .body").evaluateAll(closestDistance);
    await expect.poll(distance).toBeGreaterThanOrEqual(3);
    await expect.poll(distance).toBeLessThan(10);
    await lab.seekToEnd();
    await lab.leader();
    await lab.checkScreen("stage");
    await lab.openTool("about");
    await lab.checkScreen("lesson");
  });

  await test.step("a laptop has the table beside the ring, and a phone below it", async () => {
    const boxes = () => Promise.all([".ring", ".log"].map((part) => page.locator(part).boundingBox()));
    await resize(page, 1366, 650);
    await lab.openAt("leader-lost", 0.8);
    await expectPictureSize(page, 1366, 400);
    await expect.poll(() => boxes().then(([ring, table]) => table.x >= ring.x + ring.width)).toBe(true);

    await resize(page, 390, 664);
    await expectPictureSize(page, 390, 320);
    await expect.poll(() => boxes().then(([ring, table]) => table.y >= ring.y + ring.height)).toBe(true);
    await expect(page.locator(".log .row")).toHaveCount(5);

    await lab.open("");
    await page.locator(".home .log").waitFor();
    await expect(page.locator("#still")).toHaveCount(0);
    await expectPictureSize(page, 390, 340);
    await lab.click("next");
    await expectPictureSize(page, 390, 374);
    await resize(page, 1366, 650);
    await expectPictureSize(page, 1358, 409);
    await lab.press("l");
    await page.locator(".home.projected").waitFor();
    await expectPictureSize(page, 1358, 396);
  });
});

onScreens([dark(PHONE)], () => {
  test("the cluster fits a phone", async ({ lab, page }) => {
    await test.step("the cluster and the client stay visible on a phone", async () => {
      for (const [scenario, seconds] of [...MOMENTS, ["cut-off-leader", 1.2]]) {
        await lab.openAt(scenario, seconds);
        await expectClusterVisible(page, scenario);
        await lab.checkScreen(scenario);
        await lab.selectNode("n3");
        await lab.openTool("inspector");
        await expectClusterVisible(page, `${scenario} above the inspector`);
        await lab.checkScreen(`${scenario} inspector`);
      }
    });

    await test.step("node labels avoid other nodes on a phone", async () => {
      for (const [scenario, seconds] of [
        ["leader-lost", 0.8],
        ["pbft-members", 3.5],
        ["hybrid-under-attack", 2.1],
      ]) {
        await lab.openAt(scenario, seconds);
        await expect.poll(() => lab.nodes.evaluateAll(findLabelsOnNodes), scenario).toEqual([]);
        await lab.checkScreen(scenario);
      }
    });

    await test.step("the page is usable at 150 percent zoom", async () => {
      await resize(page, 853, 480);
      await lab.open();
      const { nodes, leader } = await lab.seekToEnd();
      for (const { id } of nodes) {
        await lab.selectNode(id);
        await lab.openTool("inspector");
        await expectClusterVisible(page, `${id} beside the inspector`);
      }
      await lab.selectNode(leader.id);
      await lab.checkScreen("inspector");
      await lab.click("menu-crash");
      await lab.expectStatus(leader.id, "crashed");
      await lab.closeSheet();
      for (const view of ["log", "lanes"]) {
        await lab.showView(view);
        await expect(page.getByTestId(view)).toBeVisible();
        await lab.checkScreen(view);
      }
    });
  });
});
