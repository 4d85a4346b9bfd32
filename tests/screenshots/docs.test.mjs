// Redraws the images of the documentation, and fails if one has no recipe. `./test` does not run this project.

import { execFileSync } from "node:child_process";
import { readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { startServer } from "../../docs/site/test/server.js";
import { whileDepositing, withBank } from "../browser/bank.mjs";
import {
  BINARY,
  DESKTOP,
  DIST,
  PROJECTOR,
  ROOT,
  drop,
  expect,
  light,
  reducedMotion,
  test,
} from "../browser/fixtures.mjs";
import { untilStill } from "../browser/layout.mjs";
import { hasEtcd, withEtcd } from "./etcd.mjs";
import { Recorder } from "./recorder.mjs";

const IMAGES = "docs/images";
/** These files are their own source. */
const HANDWRITTEN = [`${IMAGES}/architecture.svg`, "docs/site/theme/icon.svg"];
/** The paths of the images that this file redraws. */
const redrawn = [];

const read = (path) => readFileSync(join(ROOT, path), "utf8");
const captures = (path, pattern) => [...read(path).matchAll(pattern)].map((match) => match[1]);
const files = (pattern) =>
  execFileSync("git", ["ls-files", "--cached", "--others", "--exclude-standard", pattern], {
    cwd: ROOT,
    encoding: "utf8",
  })
    .trim()
    .split("\n");

test("every image has a recipe", () => {
  const pages = files("*.md");
  const stored = files("docs").filter((path) => /\.(a?png|avif|gif|jpe?g|mp4|svg|webm|webp)$/.test(path));
  const linked = pages.flatMap((page) =>
    captures(page, /^!\[.*\]\(([^:)]+)\)/gm).map((link) => join(dirname(page), link)),
  );
  const previews = captures("web/index.html", /"og:image" content="[^"]*?([^/"]+)"/g).map((name) => join(IMAGES, name));
  // A benchmark's chart must match the numbers in its page, so the command in that page draws it.
  const charts = pages.flatMap((page) => captures(page, /--picture (docs\/\S+)/g));
  expect(new Set([...stored, ...linked, ...previews])).toEqual(new Set([...redrawn, ...charts, ...HANDWRITTEN]));
});

// The guide to figures shows the command of each SVG figure and animation.
const GUIDE = "docs/how-to/figures.md";
for (const command of captures(GUIDE, /^npx quorumscope (figure .*)$/gm)) {
  const [, file] = command.split(" --out ");
  if (!read(GUIDE).includes(`](../images/${file})`)) continue;
  redrawn.push(join(IMAGES, file));
  test(file, () => {
    execFileSync(BINARY, command.split(" "), { cwd: join(ROOT, IMAGES) });
  });
}

/** Saves `docs/images/NAME.png` once `arrange(lab, page)` has set the scene. */
function screenshot(name, screen, arrange) {
  const path = join(IMAGES, `${name}.png`);
  redrawn.push(path);
  test.describe(() => {
    test.use(screen);
    test(name, async ({ lab, page }) => {
      await arrange(lab, page);
      await page.mouse.move(0, 0);
      await untilStill(page);
      await page.screenshot({ path: join(ROOT, path) });
    });
  });
}

const button = (page, name) => page.getByRole("button", { name, exact: true });

screenshot("logs", light(PROJECTOR), async (lab, page) => {
  await lab.visit("analysis.html");
  await lab.click("example");
  const leadership = page.getByRole("button", { name: /^term 3 n2/ });
  await leadership.click();
  await page.getByText("n1 won the election in term 4").first().waitFor();
  await leadership.evaluate((head) => head.parentElement.scrollIntoView());
});

screenshot("test-command", light(DESKTOP), async (lab, page) => {
  await lab.visit("analysis.html");
  await page.getByTestId("example").waitFor();
  await drop(page, [join(ROOT, "extras/analyzer/samples/journal-lost-entry.jsonl")]);
  await expect(page.getByTestId("lanes").locator(".sent.violates")).toHaveCount(2);
});

/** With reduced motion, the map starts paused. It rejects actions until it has computed its first instant. */
async function openMap(lab, fragment) {
  await lab.visit(`map.html${fragment}`);
  await lab.page.locator('#map[data-pace="paused"]').waitFor();
}

/** Presses an action's button, and waits until the map has saved the changed run in its URL. */
async function act(page, name) {
  const before = page.url();
  await button(page, name).click();
  await expect(page).not.toHaveURL(before);
}

/** Steps the paused map from event to event until it shows `wanted`. */
async function stepUntil(page, wanted) {
  const clock = page.locator("#clock");
  while (!(await wanted.isVisible())) {
    const before = await clock.textContent();
    await page.getByTestId("step-forward").click();
    await expect(clock).not.toHaveText(before);
  }
}

screenshot("map", reducedMotion(DESKTOP), async (lab, page) => {
  await openMap(lab, "");
  await page.locator('#picture [data-pick="n4"]').click();
  await act(page, "Pull the plug");
  await stepUntil(page, page.locator("#procedure").getByText("took over at"));
  await page.locator('#picture [data-pick="a1"]').click();
  await expect(page.locator("#why-moved")).toContainText("n4 is down");
});

screenshot("map-shards", reducedMotion(DESKTOP), async (lab, page) => {
  await openMap(lab, "#lesson=shards");
  await button(page, "g1 in the map: slots 0 to 21844").click();
  await act(page, "Split in half");
  const half = button(page, "g1 in the map: slots 10922 to 21844");
  await stepUntil(page, half);
  await half.click();
  await act(page, "Move to g3");
  await stepUntil(page, page.locator('.lane [data-part="frozen"]'));
});

screenshot("first-screen", light(DESKTOP), async (lab, page) => {
  await lab.visit("");
  await page.waitForFunction(() => document.querySelector(".message-name")?.textContent === "AppendEntries");
  // Pause when the entries are halfway.
  await page.getByTestId("play").evaluate((button) => setTimeout(() => button.click(), 2500));
  await page.getByRole("button", { name: "Play" }).waitFor();
});

test.describe(() => {
  // GitHub shows a README about 850 px wide, so a larger window would make the text too small.
  test.use(light({ viewport: { width: 1040, height: 640 } }));
  const MAX_BYTES = 1_500_000;
  const path = join(IMAGES, "lying-primary.gif");
  redrawn.push(path);

  test("the README's animation", async ({ lab, page }, testInfo) => {
    const recorder = await Recorder.create(page, testInfo.outputPath("frames"));
    const caption = (hasText) => lab.hint.filter({ hasText });
    // The recording has no pointer, so the focus ring shows which button is pressed.
    const press = async (name) => {
      await button(page, name).focus();
      await recorder.hold(640);
      await page.keyboard.press("Enter");
      await page.evaluate(() => document.activeElement.blur());
    };

    await lab.visit("#protocol=pbft");
    await recorder.waitFor(lab.node("n4"));
    await press("Make the primary lie");
    await recorder.recordUntil(caption("two different proposals"));
    await recorder.recordUntil(caption("The lie fails"));
    await recorder.record(4000);
    recorder.save(join(ROOT, path));
    expect(statSync(join(ROOT, path)).size).toBeLessThan(MAX_BYTES);
  });
});

screenshot("lesson", light(DESKTOP), async (lab, page) => {
  await lab.open("#learn=log-replication");
  await lab.click("choice-0");
  await page.locator("[data-phase=answered]").waitFor();
});

screenshot("lecture", light(PROJECTOR), async (lab, page) => {
  await lab.openAt("cut-off-leader", 1.2);
  await lab.openTool("lecture");
  await expect(page.locator(".lecture [data-testid=quorum]")).toHaveCount(2);
  await expect(page.getByTestId("notice")).toBeHidden();
});

screenshot("comparing", DESKTOP, async (lab, page) => {
  await lab.openAt("log-replication", 0.1);
  await lab.openTool("compare");
  await page.locator("#compare").getByRole("button", { name: "PBFT", exact: true }).click();
  await page.locator(".parting button").click();
  await lab.showView("lanes");
});

screenshot("debugger", light(PROJECTOR), async (lab, page) => {
  await lab.open("#scenario=log-replication&rule=append.previous-entry");
  await page.locator('[data-paper-rule][data-outcome="failed"]').first().waitFor();
});

screenshot("challenge", light(PROJECTOR), async (lab) => {
  await lab.open("#challenge=two-leaders/partition.n1");
});

screenshot("editing", light(PROJECTOR), async (lab, page) => {
  await lab.openAt("cut-off-leader", 1.2);
  await lab.openTool("editor");
  await page.locator(".cm-content").waitFor();
});

screenshot("counterexample", reducedMotion(light(PROJECTOR)), async (lab, page) => {
  await lab.open("#without=raft.majority-quorum");
  await lab.openTool("rules");
  await lab.click("find-from-list");
  await expect(page.getByTestId("pin")).toHaveAttribute("data-origin", "witness");
  await lab.untilComputed();
  await page.getByTestId("caption").last().click();
});

test.describe(() => {
  test.use(light(PROJECTOR));
  const live = join(IMAGES, "live.png");
  const tab = join(IMAGES, "tab.png");
  redrawn.push(live, tab);

  test("live cluster and tab", async ({ cluster, context, lab, page }) => {
    await lab.open(cluster.live);
    await expect(page.getByTestId("episode")).toContainText(/set tick = [3-9]/);
    await page.screenshot({ path: join(ROOT, live) });

    await lab.openPanel("about");
    const invitation = await page.getByRole("link", { name: "Join as a node" }).evaluate((link) => link.href);
    const node = await context.newPage();
    await node.setViewportSize({ width: 480, height: 900 });
    await node.goto(invitation);
    await node.getByText(/tick/).first().waitFor();
    await node.screenshot({ path: join(ROOT, tab) });
  });
});

test.describe(() => {
  test.use(light(DESKTOP));
  const path = join(IMAGES, "bank.png");
  redrawn.push(path);

  test("bank", ({ lab, page }) =>
    withBank("raft", async ({ live, nodes }) => {
      await lab.open(live);
      const old = await lab.leader();
      const follower = nodes[old.id === "n1" ? "n2" : "n1"];
      await whileDepositing(follower, ["ann 5", "bob 20", "ann 1"], () => lab.untilCommitted("ann +1", 3));
      await nodes[old.id].kill();
      await whileDepositing(follower, ["eve 7", "bob 3", "eve 10", "ann 8"], async () => {
        await lab.untilCommitted("ann +8", 2);
        await page.screenshot({ path: join(ROOT, path) });
      });
    }));
});

/** Writes for a few seconds, so that the cluster's present state has a visible width in the lanes. */
async function keepWriting(member) {
  for (let count = 0; count < 20; count++) {
    await expect(() => member.write()).toPass();
    await sleep(200);
  }
}

test.describe(() => {
  test.use(light(PROJECTOR));
  const path = join(IMAGES, "watching.png");
  redrawn.push(path);

  test("watching", async ({ page }) => {
    test.skip(!hasEtcd(), "etcd is not installed");
    await withEtcd(async (members) => {
      for (const member of members) await expect(() => member.write()).toPass();
      const options = ["--every", "200ms", "--web", "--web-dir", DIST, "--listen", "127.0.0.1:0"];
      const watcher = await startServer(BINARY, ["watch", "etcd", ...members.map(({ url }) => url), ...options]);
      try {
        const leads = await Promise.all(members.map((member) => member.isLeader()));
        const leader = members[leads.indexOf(true)];
        const follower = members[leads.indexOf(false)];
        await keepWriting(follower);
        await leader.kill();
        await keepWriting(follower);
        leader.start();
        await keepWriting(leader);
        await page.goto(`${watcher.url}/analysis.html#analysis.json`);
        await page.getByTestId("lanes").waitFor();
        await page.screenshot({ path: join(ROOT, path) });
        await page.close();
      } finally {
        watcher.close();
      }
    });
  });
});
