// Plays challenges through the page's visible controls: by mouse, by keyboard and by touch. The native tests of
// `web/figure/src/challenges` play the solution and the wrong attempts of every challenge.

import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { ROOT, axe, expect, onScreens, test } from "../browser/fixtures.mjs";
import { resize } from "../browser/layout.mjs";
import { auditBothThemes } from "../browser/themes.mjs";

const DIRECTORY = join(ROOT, "web/figure/challenges");

/** The built-in challenges. Their files have `solution` on one line, in JSON's syntax. */
const ALL = readdirSync(DIRECTORY).map((name) => {
  const text = readFileSync(join(DIRECTORY, name), "utf8");
  return {
    id: name.replace(".toml", ""),
    text,
    solution: JSON.parse(text.match(/^solution = (.*)$/m)[1]),
    par: text.match(/^par = (\d+)/m)?.[1],
  };
});
const challenge = (id) => ALL.find((challenge) => challenge.id === id);

const DESKTOP = { viewport: { width: 1440, height: 900 }, colorScheme: "light", reducedMotion: "reduce" };
const PHONE = {
  viewport: { width: 390, height: 664 },
  colorScheme: "light",
  reducedMotion: "reduce",
  hasTouch: true,
  isMobile: true,
};

test.use(DESKTOP);

const state = (page) => page.getByTestId("challenge").getAttribute("data-state");
const waitFor = (page, attributes) => page.locator(`[data-testid="challenge"]${attributes}`).waitFor();

/** How each kind of player activates a locator, selects a node, and skips a turn. */
const INPUTS = {
  mouse: ({ page }) => ({
    activate: (control) => control.click(),
    select: (node) => page.getByTestId(`select-${node}`).click(),
    skip: () => page.getByTestId("skip").click(),
  }),
  keyboard: (lab) => ({
    activate: (control) => lab.pressByKeys(control),
    select: (node) => lab.page.keyboard.press(node.slice(1)),
    skip: () => lab.page.keyboard.press("ArrowRight"),
  }),
  touch: ({ page }) => ({
    activate: (control) => control.tap(),
    // The node's name covers its body, and is part of the same control.
    select: (node) => page.getByTestId(`node-${node}`).locator(".body").tap({ force: true }),
    skip: () => page.getByTestId("skip").tap(),
  }),
};

/** A player with one of `INPUTS`, who can also `press` a control by its test ID. */
function playerWith(input, lab) {
  const player = INPUTS[input](lab);
  return { ...player, press: (id) => player.activate(lab.page.getByTestId(id)) };
}

/** Makes `moves` from the start of the open challenge. Returns the state after the last turn. */
async function play(page, player, moves) {
  for (const [index, move] of moves.entries()) {
    const [id, ...nodes] = move.split(" ");
    for (const node of nodes) {
      await player.select(node);
      await page.locator(`[data-testid="select-${node}"][aria-pressed="true"]`).waitFor();
    }
    await player.press(`move-${id}`);
    await waitFor(page, `[data-moves="${index + 1}"]`);
    if ((await state(page)) === "playing") await player.skip();
    await waitFor(page, ':not([data-state="playing"])');
    await pictureShown(page);
  }
  return state(page);
}

const pictureShown = (page) => page.locator('main.stage[aria-busy="false"]').waitFor();

async function open(page, id) {
  await page.evaluate((id) => (location.hash = `challenge=${id}`), id);
  await waitFor(page, `[data-challenge="${id}"][data-moves="0"]`);
  await pictureShown(page);
}

/** For each move on nodes in a hard challenge: the start of its label, and the item that opens its page of the menu. */
const MENU_MOVES = {
  ann: ["Ann"],
  bob: ["Bob"],
  timeout: ["Time out"],
  cut: ["Cut link", "Links…"],
  twin: ["Twin", "Attacks…"],
};

/** Makes one move of a hard challenge through the picture's menus. */
async function makeHardMove(page, player, move) {
  const [id, ...targets] = move.split(" ");
  const item = (name) => page.getByTestId("action-menu").getByRole("button", { name });
  if (targets.length === 0) {
    await player.press(`move-${id}`);
  } else if (id in MENU_MOVES) {
    const [label, menuPage] = MENU_MOVES[id];
    await player.select(menuPage === "Attacks…" ? "n1" : targets[0]);
    if (menuPage) await player.activate(item(menuPage));
    await player.activate(item(new RegExp(`^${label}[^,]* ${targets.join(", ")}$`)));
  } else {
    const [kind, from, to] = targets;
    const sender = page.locator(`.sender[data-from=${from}]`);
    const row = page
      .getByRole("group", { name: new RegExp(`^${kind} .* to ${to}$`) })
      .filter({ has: sender })
      .first();
    const hasSeveral = (await row.locator(".sender").count()) > 1;
    await player.activate(hasSeveral ? row.locator(sender).first() : row.getByRole("button", { name: "More actions" }));
    await row.locator(".further").waitFor();
    await player.activate(row.getByRole("button", { name: new RegExp(`^${id}$`, "i") }).last());
  }
}

/** Like `play`, in a hard challenge. */
async function playHard(page, player, moves) {
  for (const [index, move] of moves.entries()) {
    await makeHardMove(page, player, move);
    await waitFor(page, `[data-moves="${index + 1}"]`);
    await page.keyboard.press("ArrowRight");
    await waitFor(page, ':not([data-state="playing"])');
    await pictureShown(page);
  }
}

/** Opens a built-in challenge and plays its solution, which the URL then has. */
async function solve(page, player, id) {
  const { solution, par } = challenge(id);
  await open(page, id);
  await (par ? playHard : play)(page, player, solution);
  expect(await state(page), id).toBe("solved");
  if (par) await expect(page.getByTestId("result")).toContainText(`Solved in ${par} moves. That is par.`);
  await expect
    .poll(() => page.evaluate(() => location.hash))
    .toBe(`#challenge=${id}/${solution.join("/").replaceAll(" ", ".")}`);
}

const expectSolved = (page, count) =>
  expect(page.getByTestId("solved-count")).toHaveText(`${count} of ${ALL.length} solved`);

/**
 * Runs in the page. Lets the delayed update of the URL fire at the worst time: after Back has changed the URL, and
 * before `hashchange`.
 */
function delayUrlUpdate(writeDelayMs) {
  const schedule = setTimeout;
  const delayed = (callback, ms, ...rest) => {
    if (ms !== writeDelayMs) return schedule(callback, ms, ...rest);
    addEventListener("hashchange", () => addEventListener("popstate", () => callback(), { once: true }), {
      once: true,
    });
    return 0;
  };
  Object.assign(window, { setTimeout: delayed });
}

test("challenges are played by keyboard", async ({ lab, page }) => {
  const keyboard = playerWith("keyboard", lab);
  await lab.visit("#challenges");
  await expectSolved(page, 0);

  await test.step("an easy challenge is solved", async () => {
    await solve(page, keyboard, "split-brain");
    await auditBothThemes(page);
  });

  await test.step("a hard challenge is solved", async () => {
    await solve(page, keyboard, "late-append");
  });

  await test.step("a move on a further page of a node's menu is made", async () => {
    await open(page, "across-the-view-change");
    await playHard(page, keyboard, ["twin n2"]);
  });

  await test.step("the list counts the solved challenges", async () => {
    await keyboard.press("all-challenges");
    await expectSolved(page, 2);
    await auditBothThemes(page);
  });
});

test("challenges are played by mouse", async ({ lab, page }) => {
  const mouse = playerWith("mouse", lab);

  await test.step("undo, start over, hints and the solution work", async () => {
    await lab.visit("#challenge=split-vote");
    await mouse.press("move-timeout");
    await page.getByText("Select one node for this move.").waitFor();
    expect(await play(page, mouse, ["partition n2", "timeout n3"])).toBe("failed");
    await expect(page.getByTestId("result")).toHaveText(/Nobody is elected/);
    await mouse.press("undo-move");
    await waitFor(page, '[data-state="open"][data-moves="1"]');
    await page.locator('[data-testid="node-n3"][data-role="follower"]').waitFor();
    for (const count of [1, 2]) {
      await mouse.press("next-hint");
      await page.getByText(`Hint ${count}/3`).waitFor();
      await expect(page.getByTestId("hints").locator("li")).toHaveCount(count);
    }
    await auditBothThemes(page);

    await mouse.press("watch-solution");
    await waitFor(page, '[data-state="playing"]');
    await mouse.skip();
    await waitFor(page, '[data-state="watched"]');
    await page.locator('[data-role="candidate"]').nth(1).waitFor();
    await mouse.press("stop-watching");
    await waitFor(page, '[data-state="open"][data-moves="1"]');
    await mouse.press("start-over");
    await waitFor(page, '[data-moves="0"]');
  });

  await test.step("a wrong attempt and the shown solution solve no challenge", async () => {
    await mouse.press("all-challenges");
    await expectSolved(page, 0);
  });

  await test.step("a teacher's file opens, and its link keeps the moves", async () => {
    const { text, solution } = challenge("two-leaders");
    const choose = (text) =>
      page
        .getByTestId("open-file")
        .setInputFiles({ name: "own.toml", mimeType: "text/plain", buffer: Buffer.from(text) });
    await choose(text.replace("limit = 3", "limit = 0"));
    await expect(page.getByTestId("notice")).toHaveText(/own\.toml cannot be opened: line 7: limit/);
    await choose(text);
    await pictureShown(page);
    expect(await play(page, mouse, solution)).toBe("solved");
    await expect
      .poll(() => page.evaluate(() => location.hash))
      .toMatch(/^#challenge=~[\w-]+\/partition\.n1\/timeout\.n2$/);
    const link = page.url();
    await open(page, "split-vote");
    await lab.open(link);
    await waitFor(page, '[data-state="solved"]');
    await mouse.press("to-laboratory");
    await page.locator('shell-header[page="laboratory"]').waitFor();
    await page.locator('[data-testid="node-n2"][data-role="leader"]').waitFor();
  });

  await test.step("the kinds of move that no other step uses are made", async () => {
    await solve(page, mouse, "install-snapshot");
    for (const [id, move] of [
      ["paxos-duel", "wait"],
      ["paxos-rescue", "heal"],
      ["view-change", "cut n3"],
    ]) {
      await open(page, id);
      expect(await play(page, mouse, [move]), id).toBe("open");
    }
  });

  await test.step("messages that travel together do not hide each other", async () => {
    await lab.open("#challenge=across-the-view-change/twin.n2/ann.n3/step/step/step");
    const countVisible = (messages) =>
      messages.filter((message) => {
        const { x, y, width, height } = message.getBoundingClientRect();
        return message.contains(document.elementFromPoint(x + width / 2, y + height / 2));
      }).length;
    await expect.poll(() => page.getByTestId("message").evaluateAll(countVisible)).toBe(12);
  });

  await test.step("a hard challenge takes a click on a message, and keeps a failure until the next move", async () => {
    await lab.open("#challenge=late-append/ann.n2");
    await pictureShown(page);
    await page.getByTestId("message").click();
    await page.getByTestId("action-menu").waitFor();
    await auditBothThemes(page);
    await page.getByRole("button", { name: "Deliver set x = 1 c1→n2" }).click();
    await page.getByTestId("move-run").click();
    await expect(page.getByTestId("failure")).toContainText("it is not the leader");
    await page.getByTestId("move-heal").click();
    await page.getByTestId("select-n3").click();
    await page.getByTestId("action-menu").waitFor();
    await expect(page.getByTestId("rejection")).toHaveText("No link is cut.");
    await expect(page.getByTestId("failure")).toBeVisible();
    await page.getByRole("button", { name: "Crash n3" }).click();
    await expect(page.getByTestId("moves-left")).toContainText("3/16 moves");
    await expect(page.getByTestId("rejection")).toBeEmpty();
    await expect(page.getByTestId("failure")).toHaveCount(0);
  });

  // This step replaces `setTimeout`, so it comes last.
  await test.step("the lessons lead to the challenges", async () => {
    const pages = readFileSync(join(ROOT, "web/figure/lessons/stale-read.toml"), "utf8").match(
      /^\[\[page\]\]/gm,
    ).length;
    const source = readFileSync(join(ROOT, "web/src/share/address.rs"), "utf8");
    await lab.open(`#learn=stale-read/${pages}`);
    await page.evaluate(delayUrlUpdate, Number(source.match(/WRITE_DELAY_MS: i32 = (\d+)/)[1]));
    await page.getByTestId("choice-0").click();
    await page.getByTestId("to-challenge").click();
    await waitFor(page, '[data-challenge="stale-read"]');
    await page.locator(".stage[aria-busy=false]").waitFor();
    await page.goBack();
    await page.getByTestId("all-lessons").click();
    await page.getByTestId("to-challenges").click();
    await page.getByTestId("challenge-figure-8").click();
    await waitFor(page, '[data-challenge="figure-8"]');
  });
});

onScreens([PHONE], () => {
  test("challenges are played by touch", async ({ lab, page }) => {
    const touch = playerWith("touch", lab);
    const heading = page.locator(".result > :first-child");
    await lab.visit("#challenges");
    await expectSolved(page, 0);

    await test.step("a hard challenge is solved", async () => {
      await solve(page, touch, "across-the-view-change");
    });

    await test.step("a link is cut through a node's menu", async () => {
      await open(page, "figure-8-from-scratch");
      await playHard(page, touch, ["cut n1 n5"]);
    });

    await test.step("several nodes are selected for one move", async () => {
      await solve(page, touch, "paxos-rescue");
    });

    await test.step("an easy challenge is solved, and a low phone shows the stale value and the result's heading", async () => {
      await solve(page, touch, "stale-read");
      await expect(lab.node("n1")).toContainText("x = old");
      await expect(heading).toBeInViewport({ ratio: 0.9 });
      expect(await axe(page)).toEqual([]);
    });

    await test.step("a reload keeps the result and the solved challenges", async () => {
      await page.reload();
      await expect(heading).toBeInViewport({ ratio: 0.9 });
      await touch.press("all-challenges");
      await expectSolved(page, 3);
      expect(await axe(page)).toEqual([]);
    });

    await test.step("a low phone shows a lagging log", async () => {
      await open(page, "figure-8");
      await expect(page.locator(".row[data-of=n4] .entry")).not.toHaveCount(
        await page.locator(".row[data-of=n1] .entry").count(),
      );
    });
  });
});

/** Runs in the page. Lists the test IDs of the elements that leave their frame or the window. */
const findClipped = (elements) =>
  elements.flatMap((element) => {
    const own = element.getBoundingClientRect();
    const frame = element.closest(".picture, .slide").getBoundingClientRect();
    const isInside =
      own.top >= frame.top && own.bottom <= Math.min(frame.bottom, innerHeight) && own.right <= innerWidth;
    return isInside ? [] : [element.closest("[data-testid]").dataset.testid];
  });

/** Runs in the page. Whether a node is smaller than 44 px, or lacks its term. */
const isUnreadable = (nodes) =>
  nodes.some(
    (node) => node.querySelector(".body").getBoundingClientRect().width < 43.5 || !node.querySelector(".term"),
  );

onScreens([{ ...PHONE, viewport: { width: 360, height: 600 } }], ({ viewport }) => {
  test("challenges fit the smallest phone", async ({ lab, page }) => {
    await lab.visit("#challenges");
    await expectSolved(page, 0);

    await test.step("every challenge shows its nodes and moves without scrolling, and has nodes of 44 px on a usual phone", async () => {
      const running = page.locator(".stage [data-status=up]");
      for (const { id } of ALL) {
        await open(page, id);
        await running.first().waitFor();
        await expect
          .poll(() => page.locator(".node .body, .client, .deck button").evaluateAll(findClipped), id)
          .toEqual([]);
        await resize(page, PHONE.viewport.width, PHONE.viewport.height);
        await expect.poll(() => running.evaluateAll(isUnreadable), id).toBe(false);
        await resize(page, viewport.width, viewport.height);
      }
    });

    await test.step("a failed move shows its reason and the decisive entries", async () => {
      await open(page, "elect-n5");
      await play(page, playerWith("mouse", lab), ["timeout n5"]);
      await expect(page.getByTestId("failure")).toContainText("n5 lacks x=1");
      await expect(page.getByTestId("decisive-entry")).toHaveCount(2);
    });
  });
});
