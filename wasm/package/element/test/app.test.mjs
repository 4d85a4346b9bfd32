// Tests the content that runs in a frame of the app: the default cluster, lessons, challenges and the debugger.

import { expect, ignoreMessages } from "../../../../tests/browser/fixtures.mjs";
import { CHALLENGE, TOUCH_SCREEN, answerLesson, solveChallenge } from "./exercises.mjs";
import { coarsenFrames } from "./motion.mjs";
import { GAP, LOADER, documentOf, events, figureWith, show, test } from "./pages.mjs";

const element = (attributes) => `<quorum-scope id="figure" ${attributes}></quorum-scope>`;
const cluster = (page) => page.evaluate(() => figure.cluster());
const modules = (page) => page.fetched.filter((path) => path.endsWith(".wasm"));

test.beforeEach(({ context }) => coarsenFrames(context));

test("the default cluster runs in a frame, and mistakes are reported", async ({ site, page, visit }) => {
  await test.step("the default cluster commits writes, can be broken, and waits while out of view", async () => {
    await visit(element("nodes=3") + GAP);
    const { leader, nodes } = await cluster(page);
    expect([leader, nodes.length]).toEqual(["n1", 3]);
    await expect.poll(async () => (await cluster(page)).nodes[0].commitIndex).toBeGreaterThan(nodes[0].commitIndex);
    await page.frameLocator("iframe").getByTestId("crash-leader").click();
    await expect.poll(async () => (await cluster(page)).nodes[0].liveness).toBe("crashed");
    const [, afterReset] = await page.evaluate(() => Promise.all([figure.reset(), figure.cluster()]));
    expect(afterReset.leader).toBe("n1");
    await page.evaluate(() => scrollTo(0, 2000));
    const progress = async () => {
      const before = figure.time;
      await waitFrames(10);
      return [figure.state, figure.time - before];
    };
    await expect.poll(() => page.evaluate(progress)).toEqual(["playing", 0]);
  });

  await test.step("the default cluster says how to get a figure's methods", async () => {
    await show(page, GAP + element('loop="false" debugger="false"'));
    await expect(page.evaluate(() => figure.crash(2))).rejects.toThrow(/no crash\(\).*end="5s"/);
    await page.evaluate(() => Object.assign(figure, { end: "5s" }).crash(2));
    expect((await cluster(page)).nodes[1].liveness).toBe("crashed");
  });

  await test.step("the hybrid's default cluster shows writes", async () => {
    await show(page, element('protocol="hybrid"'));
    await expect(page.locator(".stage")).toContainText(/x=\d/);
    await expect(page.locator(".stage")).toContainText("Bob");
  });

  await test.step("each mistake gets an error that says what to do", async () => {
    site.files
      .set("/empty.toml", "\n")
      .set("/elect.toml", CHALLENGE)
      .set("/typo.toml", CHALLENGE.replace("goals", "goal"));
    const cases = [
      ['_ngcontent-a pause_at="none"', /Unknown option "pause_at"/],
      ["lesson", /lesson needs a built-in name/],
      ['src="/empty.toml"', /empty.toml is empty/],
      ['src="/typo.toml"', /goals/],
      ['lesson="/index.html"', /not a TOML file/],
      ['lesson="/elect.toml"', /challenge instead of lesson/],
      ['challenge="two-leaders" src="/elect.toml"', /Remove src/],
      ['lesson="why-agree" scenario="split-brain"', /Remove src, scenario/],
      ['chalenge="two-leaders"', /Unknown option "chalenge".*challenge/],
      ['challenge="two-leader" class="a" data-b tabindex="0"', /two-leaders/],
      ['lesson="why-agree" nodes="3"', /nodes does not apply to a lesson/],
      ['scenario="why-agree"', /lesson="why-agree"/],
      ['scenario="paxos-duelling-proposers" debugger', /covers Raft and PBFT/],
    ];
    await show(page, GAP + cases.map(([attributes]) => element(attributes)).join(""));
    for (const [index, [, message]] of cases.entries()) {
      await expect(
        page
          .locator("quorum-scope")
          .nth(index)
          .evaluate((one) => one.ready),
      ).rejects.toThrow(message);
    }
  });
});

test("a challenge and the debugger share the page with their host", async ({ page, visit }) => {
  await test.step("Escape closes a frame's panel, and then returns the keyboard to the page", async () => {
    await visit(element('challenge="two-leaders"'));
    await events(page, "ready");
    const app = page.frameLocator("iframe");
    await app.getByTestId("open-debugger").press("Enter");
    await app.locator(".side-panel").waitFor();
    await page.keyboard.press("Escape");
    await expect(app.locator(".side-panel")).toBeHidden();
    const focused = () => page.evaluate(() => document.activeElement.localName);
    expect(await focused()).toBe("quorum-scope");
    await page.keyboard.press("Escape");
    await expect.poll(focused).toBe("body");
    await page.evaluate(() => addEventListener("keydown", ({ key }) => (document.title = key)));
    await page.keyboard.press("ArrowRight");
    await expect(page).toHaveTitle("ArrowRight");
  });

  await test.step("a challenge's result leaves the focus in the page", async () => {
    await show(page, `<input><pre>#: quorum-scope\n${CHALLENGE}</pre>`);
    await events(page, "ready");
    await page.locator("input").focus();
    const app = page.frameLocator("iframe");
    await app.getByTestId("select-n2").dispatchEvent("click");
    await app.locator('[data-testid="move-timeout"].ready').dispatchEvent("click");
    await app.locator(".result").waitFor();
    await expect(page.locator("input")).toBeFocused();
  });

  await test.step("a call waits for a frame that has moved, and rejects if it is removed", async () => {
    await show(page, element('scenario="leader-crash" debugger="true"'));
    const before = await cluster(page);
    expect(await page.evaluate(() => document.querySelector("main").appendChild(figure).cluster())).toEqual(before);
    const removeDuringReset = () => {
      figure.shadowRoot.querySelector("iframe").addEventListener("load", () => figure.remove());
      return figure.reset();
    };
    await expect(page.evaluate(removeDuringReset)).rejects.toThrow(/abort/);
  });

  await test.step("the debugger opens at a rule without scrolling the page, and follows the theme", async () => {
    await show(page, GAP + element('scenario="leader-crash" debugger="vote.grant"'));
    await page.evaluate(() => figure.ready);
    const app = page.frameLocator("iframe");
    await app.locator(".step-origin").waitFor();
    expect(await page.evaluate(() => scrollY)).toBe(0);
    await page.evaluate(() => document.body.setAttribute("style", "color: white"));
    await expect(app.locator("html")).toHaveAttribute("data-theme", "dark");
  });
});

test.describe("on a phone", () => {
  test.use(TOUCH_SCREEN);
  const HEAD = `<meta name="viewport" content="width=device-width">${LOADER}`;

  test("a reader works through lessons and a challenge by touch", async ({ site, page, visit }) => {
    await test.step("a lesson reports the answer, and leads nowhere else", async () => {
      await visit("<pre>#: quorum-scope lesson=why-agree</pre>", HEAD);
      const entries = await page.evaluate(() => history.length);
      const app = page.frameLocator("iframe");
      const stageTop = () => app.locator(".learning .stage").evaluate((stage) => stage.getBoundingClientRect().top);
      await events(page, "ready");
      const before = await stageTop();
      await answerLesson(page.locator("quorum-scope"));
      expect(await stageTop(), "the answer adds no bar above the picture").toBe(before);
      expect((await page.locator("quorum-scope").boundingBox()).height).toBeLessThanOrEqual(
        TOUCH_SCREEN.viewport.height,
      );
      await expect(app.getByRole("link")).toHaveCount(0);
      for (const index of [1, 2]) {
        await app.getByTestId("turn").tap();
        await app.locator(`[data-page="${index}"][data-phase="asked"] #turn`).dblclick();
        await app.locator('[data-phase="answered"]').waitFor();
      }
      await app.getByRole("button", { name: "Start over" }).tap();
      await app.locator('[data-page="0"]', { hasText: "Why machines must agree" }).waitFor();
      expect(await events(page, "answer"), "watching is not answering").toHaveLength(1);
      expect(await page.evaluate(() => history.length)).toBe(entries);
    });

    await test.step("a lesson shows all choices of a long question", async () => {
      await show(page, element('lesson="log-replication"'));
      await events(page, "ready");
      const app = page.frameLocator("iframe");
      const last = await app.getByTestId("choice-2").boundingBox();
      const buttons = await app.getByTestId("turn").boundingBox();
      expect(last.y + last.height).toBeLessThanOrEqual(buttons.y);
    });

    await test.step("a challenge file reports only the reader's own solution", async () => {
      site.files.set("/host/elect.toml", CHALLENGE);
      await show(page, element('challenge="elect.toml"'));
      await events(page, "ready");
      const app = page.frameLocator("iframe");
      await expect(app.locator(".ring > svg").first(), "a swipe scrolls the page").toHaveCSS("touch-action", /pan-y/);
      await app.getByTestId("watch-solution").tap();
      await app.locator('[data-state="watched"]').getByTestId("stop-watching").tap();
      await solveChallenge(page.locator("quorum-scope"));
      expect(await events(page, "solved")).toHaveLength(1);
    });
  });
});

test("ten challenges download the app once, and only when one comes into view", async ({ page, visit }) => {
  await visit(`${GAP}<pre>#: quorum-scope\n${CHALLENGE}</pre>`.repeat(10));
  await page.evaluate(() => waitFrames(10));
  expect(page.fetched.filter((path) => path.includes("quorum-scope"))).toEqual(["/quorum-scope.js"]);
  await expect(page.locator("pre:visible"), "the source contains the solution").toHaveCount(0);
  for (const [count, index] of [0, 4, 9].entries()) {
    await page.locator("quorum-scope").nth(index).scrollIntoViewIfNeeded();
    await events(page, "ready", count + 1);
    await expect(page.locator("iframe")).toHaveCount(count + 1);
  }
  expect(modules(page)).toEqual(["/quorum-scope.app/laboratory/quorumscope_web_bg.wasm"]);
});

test("the frame obeys only its parent, and cannot reach live nodes", async ({ page, visit }) => {
  await visit('<iframe src="/quorum-scope.app/frame.html#live=room&token=secret"></iframe><iframe></iframe>');
  const [, app, sibling] = page.frames();
  const open = (source) => {
    const message = { type: "quorum-scope:open", options: { kind: "challenge", source } };
    top.frames[0].postMessage(message, "*", [new MessageChannel().port2]);
  };
  await sibling.evaluate(open, "split-vote");
  await page.evaluate(open, "two-leaders");
  await expect(app.getByTestId("challenge")).toHaveAttribute("data-challenge", "two-leaders");
  expect(page.messages, "the app has not tried to connect").toEqual([]);
  await app.evaluate(() => new Promise((resolve) => (new WebSocket(`ws://${location.host}/live`).onerror = resolve)));
  await expect.poll(() => page.messages.join()).toMatch(/connect-src/);
  ignoreMessages(page, /connect-src/);
});

test("another origin's iframe of a challenge link shows only the challenge", async ({ site, page, visit }) => {
  await visit(
    `<iframe width="720" height="560" src="${site.url.replace("127.0.0.1", "localhost")}/#challenge=two-leaders"></iframe>`,
    "",
  );
  const app = page.frameLocator("iframe").frameLocator("iframe");
  await app.getByTestId("challenge").waitFor();
  await expect(app.getByRole("link")).toHaveCount(0);
});

/** Opens the snippet page through Share. */
async function openSnippets(page) {
  await page.getByTestId("share").click();
  const [snippets] = await Promise.all([page.context().waitForEvent("page"), page.getByTestId("embed").click()]);
  return snippets;
}

test("Share offers the embed code of each kind of content", async ({ page }) => {
  for (const [fragment, shown, option] of [
    ["learn=why-agree/2", '[data-page="1"]', 'lesson="why-agree/2"'],
    ["challenge=two-leaders", '[data-challenge="two-leaders"]', 'challenge="two-leaders"'],
    ["scenario=leader-lost&rule=vote.grant", ".step-origin", "debugger="],
  ]) {
    await test.step(`Share offers the embed code of #${fragment}`, async () => {
      await page.goto(`/#${fragment}`);
      await page.locator(shown).waitFor();
      const snippets = await openSnippets(page);
      await expect(snippets.locator("#snippet")).toHaveValue(new RegExp(`#: quorum-scope .*${option}`));
      await snippets.frameLocator("iframe").locator(shown).waitFor();
      await snippets.close();
      await page.keyboard.press("Escape");
      await expect(page.getByRole("dialog")).toHaveCount(0);
    });
  }
});

test("Share on the first screen offers the default cluster, and its run as a figure", async ({ page }) => {
  await page.goto("/");
  await page.locator(".app:not(.starting)").waitFor();
  const snippets = await openSnippets(page);
  // The first screen would go on playing.
  await page.close();
  await expect(snippets.locator("#snippet")).toHaveValue('```toml\n#: quorum-scope protocol="raft"\n```');
  await snippets.frameLocator("iframe").getByTestId("crash-leader").waitFor();
  await snippets.getByRole("link", { name: "as a figure" }).click();
  await expect(snippets.locator("#snippet")).toHaveValue(/takes_turns/);
  await expect(snippets.locator("#exports")).toBeVisible();
});

test("a figure on a public host has no link unless the author sets one", async ({ site, page }) => {
  site.files.set("/public.html", documentOf(figureWith()));
  await page.route("https://example.org/**", async (route) => {
    const url = site.url + new URL(route.request().url()).pathname;
    await route.fulfill({ response: await route.fetch({ url }) });
  });
  await page.goto("https://example.org/public.html");
  await events(page, "ready");
  await expect(page.locator("#open")).toBeHidden();
  await page.evaluate(() => (figure.page = "/lab/"));
  await expect(page.locator("#open")).toBeVisible();
});
