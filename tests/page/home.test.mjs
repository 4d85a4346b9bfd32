// The first screen in Chromium. The native tests of `web/src/home` check what it narrates, and how long that takes.

import { DESKTOP, axe, expect, onScreens, reducedMotion, test } from "../browser/fixtures.mjs";
import { resize } from "../browser/layout.mjs";
import { auditBothThemes } from "../browser/themes.mjs";

const PHONE = { viewport: { width: 390, height: 664 }, colorScheme: "light", hasTouch: true, isMobile: true };
const LEADER = '[data-role="leader"][data-status="up"]';

/** Presses *Next* until the caption has `text`. Each second press skips the step's animation. */
async function stepUntil(page, text) {
  await expect(async () => {
    if (!(await page.getByTestId("hint").textContent()).includes(text)) await page.getByTestId("next").dblclick();
    await expect(page.getByTestId("hint")).toContainText(text, { timeout: 50 });
  }).toPass({ intervals: [0] });
}

/** Starts a run of a protocol other than the shown one. The link to its article changes once the run has opened. */
async function switchProtocol(lab, protocol) {
  const article = lab.page.getByTestId("home").getByRole("link", { name: /^How \w+ works/ });
  await lab.click(`protocol-${protocol}`);
  await expect(article).toHaveAttribute("href", `docs/explanation/${protocol}.html`);
}

/** Replaces a run of Raft with one that has no faults. */
async function restartRaft(lab) {
  await switchProtocol(lab, "paxos");
  await switchProtocol(lab, "raft");
}

test("the first screen plays by itself", async ({ lab, page }) => {
  await test.step("the still image stays until the worker has opened the run", async () => {
    let release;
    const released = new Promise((resolve) => (release = resolve));
    await page.route("**/laboratory/worker.js", (route) => released.then(() => route.continue()));
    await lab.visit("");
    await page.locator(".app.starting").waitFor();
    await expect(page.locator("#still .picture")).toBeVisible();
    release();
    await page.locator(LEADER).waitFor();
    await expect(page.locator("#still")).toHaveCount(0);
  });

  await test.step("a write commits without input, and one key press brings a new leader", async () => {
    await page
      .getByTestId("score")
      .getByText(/^[3-9] writes committed, 0 safety violations$/)
      .waitFor();
    await lab.speedUp();
    const old = await page.locator(LEADER).getAttribute("data-node");
    await page.getByTestId("crash-leader").press("Enter");
    await page.locator(`[data-node=${old}][data-status=crashed]`).waitFor();
    await page.locator(LEADER).waitFor();
    await page.getByRole("button", { name: `${old}, crashed`, exact: true }).press("Enter");
    await page.locator(`[data-node=${old}][data-status=up]`).waitFor();
    await page.getByTestId("play").press("Enter");
    await auditBothThemes(page);
    expect(new URL(page.url()).hash).toBe("");
  });

  await test.step("Space pauses after a click on a fault, and repeats one that a key has pressed", async () => {
    await restartRaft(lab);
    await lab.play();
    const crashed = page.locator("[data-node][data-status=crashed]");
    await page.getByTestId("crash-leader").click();
    await expect(crashed).toHaveCount(1);
    await page.locator(LEADER).waitFor();
    await page.keyboard.press("Space");
    await expect(page.getByTestId("play")).toHaveAttribute("aria-label", "Play");
    await expect(crashed).toHaveCount(1);

    await page.getByTestId("cut-network").press("Space");
    await page.getByTestId("quorum").first().waitFor();
    await expect(page.getByTestId("cut-network")).toBeFocused();
  });

  // The translator cannot be removed, so this step comes last.
  await test.step("translated text follows the run", async () => {
    await restartRaft(lab);
    // Like Chromium's translator, this replaces each text node with an element, and translates new text as it appears.
    await page.evaluate(() => {
      const translate = () => {
        const walker = document.createTreeWalker(document.querySelector("main"), NodeFilter.SHOW_TEXT);
        const nodes = [];
        while (walker.nextNode()) nodes.push(walker.currentNode);
        for (const node of nodes.filter((node) => node.data && !node.parentElement.closest("svg, font, select"))) {
          node.before(Object.assign(document.createElement("font"), { textContent: node.data.toUpperCase() }));
          node.remove();
        }
      };
      translate();
      setInterval(translate, 30);
    });
    await expect(page.getByTestId("score")).toHaveText(/^([4-9]|\d\d+) WRITES COMMITTED, 0 SAFETY VIOLATIONS$/);
    await page.getByTestId("crash-leader").click();
    await expect(page.getByTestId("episode-line").last()).toHaveText(/^N\d BECAME LEADER IN TERM [^.]*\.$/);
    await page.getByTestId("protocol-pbft").click();
    await expect(page.getByTestId("crash-leader")).toHaveText("CRASH THE PRIMARY");
  });
});

onScreens([reducedMotion(DESKTOP)], () => {
  test("the first screen goes from step to step", async ({ lab, page }) => {
    await test.step("reduced motion starts paused, and the other pages are one click away", async () => {
      await lab.load("");
      await page.getByRole("button", { name: "Play" }).waitFor();
      await expect(page.locator(".timer")).toHaveCount(0);
      for (const [link, arrival] of [
        ["Learn", "[data-testid=choice-0]"],
        ["Laboratory", "shell-header[page=laboratory]"],
      ]) {
        await page.locator(".home").getByRole("link", { name: link }).click();
        await page.locator(arrival).waitFor();
        await page.getByTestId("node-n1").waitFor();
        await page.goBack();
        await page.getByTestId("crash-leader").waitFor();
      }
      await page.emulateMedia({ reducedMotion: "no-preference" });
    });

    await test.step("the buttons, the arrow keys and a remote go from step to step", async () => {
      const expectStep = async (headline) => {
        await expect(lab.hint.locator("b")).toHaveText(headline);
        await expect(page.getByTestId("play")).toHaveAttribute("aria-label", "Play");
      };
      const place = await page.getByTestId("next").boundingBox();
      await stepUntil(page, "committed");
      await page.getByTestId("back").click();
      await expectStep("n2, n3, n4 and n5 appended x=3 too.");
      await lab.press("ArrowRight");
      await expectStep("n1 committed x=3.");
      await lab.press("PageDown");
      await expectStep("Ann has the result of x=3.");
      await lab.press("PageUp", "ArrowLeft");
      await expectStep("n2, n3, n4 and n5 appended x=3 too.");
      expect(await page.getByTestId("next").boundingBox()).toEqual(place);

      await lab.speedUp();
      await expect(page.getByTestId("speed")).toHaveValue("6");
      await page.getByTestId("speed").selectOption({ label: "steps" });
      await lab.press("Space");
      await expect(lab.hint).toContainText("n1 committed x=3.");
      await expect(page.getByTestId("play")).toHaveAttribute("aria-label", "Pause");
      await lab.pause();
    });

    await test.step("the link to an article follows the protocol", async () => {
      for (const protocol of ["paxos", "pbft", "hotstuff", "raft"]) await switchProtocol(lab, protocol);
      await expect.poll(() => new URL(page.url()).hash, "Raft needs no fragment").toBe("");
    });

    await test.step("a step keeps its arrows, and the servers that it does not name recede", async () => {
      await page.getByTestId("crash-leader").click();
      await stepUntil(page, "became leader in term");
      await expect(page.locator(".node.receded")).not.toHaveCount(0);
      await expect(page.locator(`${LEADER}.receded`)).toHaveCount(0);
      await expect(page.getByTestId("focus")).toBeVisible();
      await expect(page.locator(".picture")).toContainText("✓ vote");
    });

    await test.step("an episode replays, and a caption leads to its rule", async () => {
      await page.getByTestId("what-happened").click();
      await page.getByTestId("episode-line").filter({ hasText: "crashed" }).click();
      await lab.hint.getByText("The leader, n1, crashed.").waitFor();
      await expect(page.getByTestId("phases").locator("[aria-current]")).toHaveText("Timeout");
      await stepUntil(page, "became candidate");
      await page.getByTestId("show-rule").click();
      await page.locator("[data-panel=debugger]").waitFor();
    });

    await test.step("Back returns from a rule to the first screen", async () => {
      await page.goBack();
      await page.locator(".home [data-node=n1][data-status=crashed]").waitFor();
    });

    await test.step("two liars break agreement, and the visitor starts over", async () => {
      await switchProtocol(lab, "pbft");
      await page.getByRole("button", { name: "Make the primary lie" }).click();
      await stepUntil(page, "two different proposals");
      await page.getByTestId("face-n1").filter({ hasText: "told n4" }).waitFor();
      await page.getByRole("button", { name: "Make a second server lie" }).click();
      await stepUntil(page, "is violated");
      await page.getByTestId("violation-banner").waitFor();
      await page.getByTestId("start-over").click();
      await expect(page.locator(".mask, [data-testid=violation-banner]")).toHaveCount(0);
    });
  });
});

test("the first screen's run is linked and continued", async ({ lab, page }) => {
  await lab.load("");

  await test.step("the first screen's URL drops a shared moment once the run moves on", async () => {
    expect(await lab.share()).toContain("#v1.");
    await lab.click("crash-leader");
    await expect(page).not.toHaveURL(/#v1/);
  });

  await test.step("the visitor's run can be sped up, shared, rewound and continued in the Laboratory", async () => {
    const moment = async () => {
      const { nodes, seconds } = await lab.state();
      return { nodes, seconds };
    };
    await lab.speedUp();
    await lab.leader("n1");
    const link = await lab.share();
    const shared = await moment();

    await page.getByTestId("timeline").click({ position: { x: 13, y: 20 } });
    await lab.expectStatus("n1", "up");
    const rewound = await moment();
    await lab.followHeaderLink("#laboratory");
    await lab.untilShown(".stage [data-node]");
    expect(await moment()).toEqual(rewound);
    await lab.press("End");
    await lab.expectStatus("n1", "crashed");

    await lab.open(link);
    await expect(page.getByTestId("home")).toBeVisible();
    expect(await moment()).toEqual(shared);
  });

  await test.step("a look at the first screen does not replace the Laboratory's run", async () => {
    await lab.open("#scenario=three");
    await lab.crash("n2");
    await lab.follow("");
    await page.locator(".home [data-node=n5]").waitFor();
    await lab.followHeaderLink("#laboratory");
    await lab.untilScenario("three");
    await lab.expectStatus("n2", "crashed");
  });

  await test.step("a damaged link leads to the Laboratory, whose faults remain on the first screen and back", async () => {
    await lab.open("");
    await lab.click("crash-leader");
    await lab.expectStatus("n1", "crashed");
    await lab.follow("#v1.damaged");
    await expect(lab.error).toBeVisible();
    await lab.crash("n3");
    await lab.follow("");
    await page.locator(".home [data-node=n3][data-status=crashed]").waitFor();
    await page.locator(".places").getByRole("link", { name: "Laboratory" }).click();
    await page.locator(".stage [data-node=n3][data-status=crashed]").waitFor();
  });

  await test.step("the visitor chooses the protocol and the number of servers, which a reload keeps", async () => {
    await lab.open("");
    await switchProtocol(lab, "pbft");
    await expect(page).toHaveURL(/#protocol=pbft$/);
    await page.getByRole("button", { name: "More servers" }).click();
    await expect(lab.nodes).toHaveCount(5);
    await page.reload();
    await expect(page.locator(".home .row")).toHaveCount(5);
    await expect(page.getByTestId("servers")).toHaveText("5 servers");
    await expect(page.getByTestId("protocol-pbft")).toHaveAttribute("aria-pressed", "true");
    await lab.follow("");
    await expect(page.getByTestId("crash-leader")).toHaveText("Crash the leader");
  });

  await test.step("lecture mode enlarges the caption and the picture, and the headline gives way", async () => {
    await resize(page, 1366, 650);
    const fontSize = (element) => parseFloat(getComputedStyle(element).fontSize);
    const normalSize = await lab.hint.evaluate(fontSize);
    await lab.press("l");
    await expect.poll(() => lab.hint.evaluate(fontSize)).toBeGreaterThan(1.4 * normalSize);
    await expect(page).toHaveURL(/lecture/);
    await lab.click("protocol-pbft");
    await expect(lab.nodes).toHaveCount(4);
    await stepUntil(page, "prepared");
    expect((await page.locator(".home .picture").boundingBox()).x).toBe(0);
    await expect(page.getByTestId(/^tally-/)).toHaveCount(4);
    const smallest = (texts) => Math.min(...texts.map((text) => parseFloat(getComputedStyle(text).fontSize)));
    expect(await page.locator(".picture text").evaluateAll(smallest)).toBeGreaterThanOrEqual(16);
  });
});

onScreens([PHONE], () => {
  test("the first screen works on a phone", async ({ lab, page }) => {
    await lab.load("");

    await test.step("a phone can crash a node, switch protocol, make a node lie and cut the network", async () => {
      await page.getByTestId("node-n2").locator(".body").tap({ force: true });
      await page.locator("[data-node=n2][data-status=crashed]").waitFor();
      await page.getByTestId("protocol-pbft").tap();
      await page.getByRole("heading", { name: "Four servers." }).waitFor();
      await page.getByTestId("lie").tap();
      await expect(page.getByTestId("lie")).toHaveText("Make a second server lie");
      await page.getByTestId("cut-network").tap();
      await page.getByTestId("quorum").filter({ hasText: "no quorum" }).waitFor();
      await page.getByTestId("play").tap();
      expect(await axe(page)).toEqual([]);
      for (const control of await page.locator(".home :is(button, a, select, [role=slider]):visible").all()) {
        const { x, y, width, height } = await control.boundingBox();
        expect(x >= 0 && x + width <= 390 && y + height <= 664, await control.textContent()).toBeTruthy();
      }
    });

    await test.step("a phone reaches the episodes and the rule, and the picture keeps its size", async () => {
      await lab.click("protocol-raft");
      await expect(lab.nodes).toHaveCount(5);
      const picture = page.getByTestId("home").locator(".picture");
      await page.getByTestId("crash-leader").tap();
      await page.locator(".home.wide").waitFor();
      const bounds = await picture.boundingBox();
      await stepUntil(page, "became leader in term");
      await page.getByText("What happened").tap();
      await expect(page.getByTestId("episode-line").last()).toBeInViewport();
      expect(await picture.boundingBox()).toEqual(bounds);
      await page.keyboard.press("Escape");
      await expect(page.locator("#episodes")).toBeHidden();
      await page.getByText("What happened").tap();
      await page.locator("#episodes").getByTestId("show-rule").tap();
      await page.locator("[data-panel=debugger]").waitFor();
    });

    await test.step("the Laboratory lists the episodes on a phone", async () => {
      await lab.openAt("leader-lost", 0.8);
      await page.getByText("What happened").tap();
      await expect(page.getByTestId("episode-line").first()).toBeInViewport();
    });
  });
});
