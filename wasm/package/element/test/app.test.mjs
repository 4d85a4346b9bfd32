// Tests the content that runs in a frame of the app: the default cluster, lessons, challenges and the debugger.

import { expect, ignoreMessages } from "../../../../tests/browser/fixtures.mjs";
import { CHALLENGE, TOUCH_SCREEN, answerLesson, solveChallenge } from "./exercises.mjs";
import { LOADER, documentOf, events, figureWith, test } from "./pages.mjs";

const GAP = '<div style="height: 3000px"></div>';
const element = (attributes) => `<quorum-scope id="figure" ${attributes}></quorum-scope>`;
const cluster = (page) => page.evaluate(() => figure.cluster());
const modules = (page) => page.fetched.filter((path) => path.endsWith(".wasm"));

test("the default cluster commits writes, can be broken, and waits while out of view", async ({ page, visit }) => {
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

test("the default cluster says how to get a figure's methods", async ({ page, visit }) => {
  await visit(GAP + element('loop="false" debugger="false"'));
  await expect(page.evaluate(() => figure.crash(2))).rejects.toThrow(/no crash\(\).*end="5s"/);
  await page.evaluate(() => Object.assign(figure, { end: "5s" }).crash(2));
  expect((await cluster(page)).nodes[1].liveness).toBe("crashed");
});

test("the hybrid's default cluster shows writes", async ({ page, visit }) => {
  await visit(element('protocol="hybrid"'));
  await expect(page.locator(".stage")).toContainText(/x=\d/);
  await expect(page.locator(".stage")).toContainText("Bob");
});

test("a call waits for a frame that has moved, and rejects if it is removed", async ({ page, visit }) => {
  await visit(element('scenario="leader-crash" debugger="true"'));
  const before = await cluster(page);
  expect(await page.evaluate(() => document.body.appendChild(figure).cluster())).toEqual(before);
  const removeDuringReset = () => {
    figure.shadowRoot.querySelector("iframe").addEventListener("load", () => figure.remove());
    return figure.reset();
  };
  await expect(page.evaluate(removeDuringReset)).rejects.toThrow(/abort/);
});

test("Escape closes a frame's panel, and then returns the keyboard to the page", async ({ page, visit }) => {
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

test("a challenge's result leaves the focus in the page", async ({ page, visit }) => {
  await visit(`<input><pre>#: quorum-scope\n${CHALLENGE}</pre>`);
  await events(page, "ready");
  await page.locator("input").focus();
  const app = page.frameLocator("iframe");
  await app.getByTestId("select-n2").dispatchEvent("click");
  await app.locator('[data-testid="move-timeout"].ready').dispatchEvent("click");
  await app.locator(".result").waitFor();
  await expect(page.locator("input")).toBeFocused();
});

test("cluster() reads a figure's state at its current time", async ({ page, visit }) => {
  await visit(figureWith());
  await page.evaluate(() => figure.seek(590));
  const { leader } = await cluster(page);
  await page.evaluate(() => figure.seek(610));
  expect((await cluster(page)).nodes.find(({ id }) => id === leader).liveness).toBe("crashed");
});

test.describe("on a phone", () => {
  test.use(TOUCH_SCREEN);
  const HEAD = `<meta name="viewport" content="width=device-width">${LOADER}`;

  test("a lesson reports the answer, and leads nowhere else", async ({ page, visit }) => {
    await visit("<pre>#: quorum-scope lesson=why-agree</pre>", HEAD);
    const entries = await page.evaluate(() => history.length);
    const app = page.frameLocator("iframe");
    const stageTop = () => app.locator(".learning .stage").evaluate((stage) => stage.getBoundingClientRect().top);
    await events(page, "ready");
    const before = await stageTop();
    await answerLesson(page.locator("quorum-scope"));
    expect(await stageTop(), "the answer adds no bar above the picture").toBe(before);
    expect((await page.locator("quorum-scope").boundingBox()).height).toBeLessThanOrEqual(TOUCH_SCREEN.viewport.height);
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

  test("a lesson shows all choices of a long question", async ({ page, visit }) => {
    await visit(element('lesson="log-replication"'), HEAD);
    await events(page, "ready");
    const app = page.frameLocator("iframe");
    const last = await app.getByTestId("choice-2").boundingBox();
    const buttons = await app.getByTestId("turn").boundingBox();
    expect(last.y + last.height).toBeLessThanOrEqual(buttons.y);
  });

  test("a challenge file reports only the reader's own solution", async ({ site, page, visit }) => {
    site.files.set("/host/elect.toml", CHALLENGE);
    await visit(element('challenge="elect.toml"'), HEAD);
    await events(page, "ready");
    const app = page.frameLocator("iframe");
    await expect(app.locator(".ring > svg").first(), "a swipe scrolls the page").toHaveCSS("touch-action", /pan-y/);
    await app.getByTestId("watch-solution").tap();
    await app.locator('[data-state="watched"]').getByTestId("stop-watching").tap();
    await solveChallenge(page.locator("quorum-scope"));
    expect(await events(page, "solved")).toHaveLength(1);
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

test("the debugger opens at a rule without scrolling the page, and follows the theme", async ({ page, visit }) => {
  await visit(GAP + element('scenario="leader-crash" debugger="vote.grant"'));
  await page.evaluate(() => figure.ready);
  const app = page.frameLocator("iframe");
  await app.locator(".step-origin").waitFor();
  expect(await page.evaluate(() => scrollY)).toBe(0);
  await page.evaluate(() => document.body.setAttribute("style", "color: white"));
  await expect(app.locator("html")).toHaveAttribute("data-theme", "dark");
});

test("each mistake gets an error that says what to do", async ({ site, page, visit }) => {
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
  await visit(GAP + cases.map(([attributes]) => element(attributes)).join(""));
  for (const [index, [, message]] of cases.entries()) {
    await expect(
      page
        .locator("quorum-scope")
        .nth(index)
        .evaluate((one) => one.ready),
    ).rejects.toThrow(message);
  }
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

for (const [fragment, shown, option] of [
  ["learn=why-agree/2", '[data-page="1"]', 'lesson="why-agree/2"'],
  ["challenge=two-leaders", '[data-challenge="two-leaders"]', 'challenge="two-leaders"'],
  ["scenario=leader-lost&rule=vote.grant", ".step-origin", "debugger="],
]) {
  test(`Share offers the embed code of #${fragment}`, async ({ context, page }) => {
    await page.goto(`/#${fragment}`);
    await page.locator(shown).waitFor();
    await page.getByTestId("share").click();
    const [snippets] = await Promise.all([context.waitForEvent("page"), page.getByTestId("embed").click()]);
    await expect(snippets.locator("#snippet")).toHaveValue(new RegExp(`#: quorum-scope .*${option}`));
    await snippets.frameLocator("iframe").locator(shown).waitFor();
  });
}

test("Share on the first screen offers the default cluster, and its run as a figure", async ({ context, page }) => {
  await page.goto("/");
  await page.locator(".app:not(.starting)").getByTestId("share").click();
  const [snippets] = await Promise.all([context.waitForEvent("page"), page.getByTestId("embed").click()]);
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
