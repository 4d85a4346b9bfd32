// Tests the films that play while an engine loads, and the moment at which it takes over.

import { axe, expect, ignoreMessages, onScreens } from "../../../../tests/browser/fixtures.mjs";
import { SCENARIO, block, events, hold, test } from "./pages.mjs";

const MAX_PIXELS_APART = 4;
const MAX_LABEL_SHIFT = 24;

/**
 * Runs before the page's scripts. Frames advance the clock only as far as `play(ms)` allows. So a test can compare two
 * pictures of one moment, whatever the machine's load. A film shows events only at multiples of 100 ms.
 */
function controlClock() {
  const request = requestAnimationFrame;
  const STEP_MS = 50;
  let now = 0;
  let callbacks = [];
  window.requestAnimationFrame = (callback) => callbacks.push(callback);
  window.play = async (duration) => {
    for (const end = now + duration; now <= end; now += STEP_MS) {
      const due = callbacks;
      callbacks = [];
      for (const callback of due) callback(now);
    }
    await new Promise(request);
  };
}

/**
 * Runs in the page. Returns the position of each visible text and message. A message's label is left out, because its
 * form depends on the earlier frames, which the engine has not drawn.
 */
function visibleParts(picture) {
  const isShown = (element) => !element.closest('[display="none"]');
  const messages = [...picture.querySelectorAll("svg.qs > [transform]:not(:has([data-node])), .message")].filter(
    isShown,
  );
  const isFixed = (text) => text.textContent && isShown(text) && !messages.some((message) => message.contains(text));
  const texts = [...picture.querySelectorAll("text")].filter(isFixed);
  const part = (text, element) => {
    const { x, y, width, height } = element.getBoundingClientRect();
    return { text, x: x + width / 2, y: y + height / 2 };
  };
  return [...texts.map((text) => part(text.textContent, text)), ...messages.map((message) => part("", message))];
}

/** Expects each part of one picture at the same place in the other. A label may be displaced from its message. */
function expectSamePicture(before, after, maxPixels = MAX_PIXELS_APART) {
  const isNear = (one, other) =>
    one.text === other.text && Math.hypot(one.x - other.x, one.y - other.y) <= (one.text ? maxPixels : MAX_LABEL_SHIFT);
  const unmatched = (parts, others) => parts.filter((one) => !others.some((other) => isNear(one, other)));
  expect(before.length).toBeGreaterThan(5);
  expect({ gone: unmatched(before, after), new: unmatched(after, before) }).toEqual({ gone: [], new: [] });
}

const PLAYBACKS = {
  "by steps": ["scenario=split-brain autoplay", 9_000],
  "with seven PBFT nodes": ["scenario=leader-crash protocol=pbft nodes=7 autoplay", 5_000],
  "continuously, past a caption": [`autoplay speed=8 pause-at=none start=500ms\n${SCENARIO}`, 1_500],
  "after an opening caption": [`autoplay start=550ms\n${SCENARIO}`, 4_000],
  "at a pause": [`autoplay speed=20 start=0 pause-at=election\n${SCENARIO}`, 6_000, "paused"],
  "after the film's end": ["scenario=log-replication autoplay pause-at=none", 14_000],
};

onScreens([{ viewport: { width: 1100, height: 800 } }, { viewport: { width: 390, height: 664 } }], () => {
  for (const [name, [options, duration, state = "playing"]] of Object.entries(PLAYBACKS)) {
    test(`a figure takes over from its film ${name}`, async ({ page, visitPrepared }) => {
      await page.addInitScript(controlClock);
      const release = await hold(page, "**/*.wasm");
      await visitPrepared(block(options));
      const film = page.locator(".qs-film > svg");
      await expect(film).toBeAttached();
      const first = await film.evaluate(visibleParts);
      await page.evaluate((duration) => play(duration), duration);
      const before = await film.evaluate(visibleParts);
      expect(before).not.toEqual(first);
      const caption = await page.locator(".qs-caption > .qs-film").textContent();

      release();
      await events(page, "ready");
      expectSamePicture(before, await page.locator("#picture > svg").evaluate(visibleParts));
      await expect(page.locator("#text")).toHaveText(caption);
      expect(await page.locator("quorum-scope").evaluate((figure) => figure.state)).toBe(state);
      expect(await page.evaluate(() => seen.shift)).toBe(0);
    });
  }
});

test("a figure moves while its opening caption is read", async ({ page, visit }) => {
  await page.addInitScript(controlClock);
  await visit(block(`autoplay start=550ms\n${SCENARIO}`));
  await events(page, "play");
  await page.evaluate(() => play(500));
  await page.getByRole("button", { name: "Pause" }).click();
  await page.locator("quorum-scope").evaluate((figure) => figure.play());
  await page.evaluate(() => play(500));
  expect(await page.locator("quorum-scope").evaluate((figure) => figure.time)).toBeGreaterThan(550);
  await expect(page.locator("#text")).toHaveText("The leader is about to crash.");
});

test("a film plays before the page's load event, and obeys early clicks", async ({ page, visitPrepared }) => {
  await hold(page, "**/slow.png");
  const release = await hold(page, "**/*.wasm");
  await visitPrepared(`${block("scenario=leader-election autoplay")}<img src="slow.png" alt="">`);
  const film = page.locator(".qs-film > svg");
  const first = await film.evaluate(visibleParts);
  await expect.poll(() => film.evaluate(visibleParts)).not.toEqual(first);
  await page.getByRole("button", { name: "Pause" }).click();
  expect(await axe(page)).toEqual([]);
  await page.locator('[data-node="n2"]:visible').click();
  release();
  await page.getByRole("button", { name: "Restart n2" }).waitFor();
});

for (const [name, act] of Object.entries({
  click: (page) => page.locator('[data-node="n5"]:visible').click(),
  call: (page) => page.locator("quorum-scope").evaluate((figure) => void figure.crash("n5")),
})) {
  test(`an early ${name} applies to the film's moment`, async ({ page, visitPrepared }) => {
    await page.addInitScript(controlClock);
    const release = await hold(page, "**/*.wasm");
    // The scenario itself crashes n5 at 620 ms, which the film would reach.
    await visitPrepared(block("scenario=leader-crash autoplay"));
    await page.getByRole("button", { name: "Pause" }).waitFor();
    await page.evaluate(() => play(300));
    await act(page);
    await page.evaluate(() => play(6_000));
    release();
    expect((await events(page, "fault"))[0].at).toBeLessThan(620);
  });
}

test("Play continues from a film that has reached a pause", async ({ page, visitPrepared }) => {
  const release = await hold(page, "**/*.wasm");
  await visitPrepared(block(`autoplay speed=20 start=540ms end=700ms\n${SCENARIO}`));
  await page.locator(".qs-film", { hasText: "about to crash" }).waitFor();
  await page.getByRole("button", { name: "Play", exact: true }).click();
  release();
  await events(page, "end");
});

test("the narrator's first sentence stays when a film begins", async ({ page, visitPrepared }) => {
  await page.addInitScript(controlClock);
  const release = await hold(page, "**/*.wasm");
  await visitPrepared(block("scenario=pbft-two-liars autoplay"));
  const sentence = await page.locator(".qs-caption > span:not(.qs-film)").textContent();
  await expect(page.locator(".qs-caption > .qs-film")).toHaveText(sentence);
  await page.evaluate(() => play(1_000));
  await expect(page.locator(".qs-caption > .qs-film")).toHaveText(sentence);
  release();
  await page.locator("quorum-scope").evaluate((figure) => figure.reset());
  await expect(page.locator("#text")).toHaveText(sentence);
});

test("a rotated phone returns to the poster, where the engine begins", async ({ page, visitPrepared }) => {
  await page.addInitScript(controlClock);
  await page.setViewportSize({ width: 390, height: 664 });
  const release = await hold(page, "**/*.wasm");
  await visitPrepared(block(`autoplay start=550ms\n${SCENARIO}`));
  await expect(page.locator(".qs-film > svg")).toBeVisible();
  await page.evaluate(() => play(3_000));
  await page.setViewportSize({ width: 664, height: 390 });
  await expect(page.locator(".qs-film")).toHaveCount(0);
  release();
  await events(page, "play");
  expect(await page.locator("quorum-scope").evaluate((figure) => figure.time)).toBe(550);
});

for (const selector of ['[data-action="cut-network"]', 'shell-header a:text-is("Challenges")']) {
  test(`the first screen keeps the keyboard's focus on ${selector}`, async ({ page }) => {
    const release = await hold(page, "**/*.wasm");
    await page.goto("/", { waitUntil: "domcontentloaded" });
    await page.locator(selector).press("Shift");
    release();
    await expect(page.locator("#still")).toHaveCount(0);
    await expect(page.locator(selector)).toBeFocused();
  });
}

test("a paused film leaves the figure paused", async ({ page, visitPrepared }) => {
  const release = await hold(page, "**/*.wasm");
  await visitPrepared(block("scenario=split-brain autoplay"));
  await page.getByRole("button", { name: "Pause" }).click();
  release();
  await events(page, "pause");
  expect(await page.locator("quorum-scope").evaluate((figure) => figure.state)).toBe("paused");
});

test("paper shows the poster instead of the film", async ({ page, visitPrepared }) => {
  await hold(page, "**/*.wasm");
  await visitPrepared(block("scenario=split-brain autoplay"));
  await expect(page.locator(".qs-film > svg")).toBeVisible();
  await expect(page.locator("svg.qs:visible")).toHaveCount(1);
  await page.emulateMedia({ media: "print" });
  await expect(page.locator(".qs-film > svg")).toBeHidden();
  await expect(page.locator("svg.qs:visible")).toHaveCount(1);
});

test("a figure plays from its start if its film is missing", async ({ page, visitPrepared }) => {
  await page.route("**/quorum-scope.films/*", (route) => route.abort());
  await visitPrepared(block("scenario=split-brain autoplay"));
  await events(page, "play");
  ignoreMessages(page, /ERR_FAILED/);
});

test("no film loads with reduced motion, or without autoplay", async ({ page, visitPrepared }) => {
  await visitPrepared(block("scenario=split-brain"));
  await events(page, "ready");
  await page.emulateMedia({ reducedMotion: "reduce" });
  await visitPrepared(block("scenario=split-brain autoplay"));
  await events(page, "ready");
  await page.goto("/");
  await page.getByTestId("node-n2").waitFor();
  expect(page.fetched.filter((path) => path.includes("films/"))).toEqual([]);
});

const WINDOWS = [
  { viewport: { width: 1440, height: 900 }, colorScheme: "dark" },
  { viewport: { width: 1366, height: 650 } },
  { viewport: { width: 390, height: 664 } },
];

onScreens(WINDOWS, () => {
  test("the first screen takes over from its film", async ({ page }) => {
    await page.addInitScript(controlClock);
    const release = await hold(page, "**/*.wasm");
    await page.goto("/", { waitUntil: "domcontentloaded" });
    const hint = page.locator(".narration .hint:visible");
    const opening = await hint.textContent();
    // A browser may paint the HTML before all of it has arrived.
    await page.evaluate(() => waitFrames(2).then(() => (seen.shift = 0)));
    await page.evaluate(() => play(9_000));
    const caption = await hint.textContent();
    expect(caption).not.toBe(opening);
    const film = await page.locator("still-picture").evaluateHandle(({ root }) => root.querySelector(".film"));
    const before = await film.evaluate(visibleParts);

    release();
    await expect(page.locator("#still")).toHaveCount(0);
    await expect(hint).toHaveText(caption);
    // The film is drawn for a range of window shapes.
    expectSamePicture(before, await page.locator(".home .picture").evaluate(visibleParts), 3 * MAX_PIXELS_APART);
    expect(await page.evaluate(() => seen.shift)).toBe(0);
  });
});

test("frames are limited to 60 a second, and to 30 after a minute without input", async ({ page, visit }) => {
  await visit("", "");
  const rates = await page.evaluate(async () => {
    const { requestLimitedFrame } = await import("/shell/frames.js");
    let pending;
    window.requestAnimationFrame = (callback) => (pending = callback);
    let count = 0;
    const draw = () => {
      count++;
      requestLimitedFrame(draw);
    };
    draw();
    let now = 0;
    const rate = (displayHz, seconds = 5) => {
      count = 0;
      for (let frame = 0; frame < displayHz * seconds; frame++) {
        now += 1000 / displayHz;
        pending(Math.round(now));
      }
      return Math.round(count / seconds);
    };
    const active = [rate(60), rate(75), rate(144), rate(240, 45)];
    const idle = [rate(60), rate(144)];
    dispatchEvent(new PointerEvent("pointermove"));
    return [...active, ...idle, rate(144)];
  });
  expect(rates).toEqual([60, 60, 60, 60, 30, 30, 60]);
});

test("a playing figure keeps its elements, and changes none while it rests", async ({ page, visit }) => {
  await page.addInitScript(controlClock);
  await visit(block(`autoplay start=549ms pause-at=none\n${SCENARIO}`));
  await events(page, "play");
  const countChanges = async (figure, duration) => {
    const observer = new MutationObserver(() => {});
    observer.observe(figure.shadowRoot.getElementById("picture"), { subtree: true, childList: true, attributes: true });
    const played = play(duration);
    const changes = observer.takeRecords();
    await played;
    return { all: changes.length, added: changes.flatMap(({ addedNodes }) => [...addedNodes]).length };
  };
  const figure = page.locator("quorum-scope");
  while (!(await page.evaluate(() => seen.events.some(({ type }) => type === "caption"))))
    await page.evaluate(() => play(100));
  // The caption takes 1.5 s to read.
  expect(await figure.evaluate(countChanges, 1_000)).toEqual({ all: 0, added: 0 });
  const { all, added } = await figure.evaluate(countChanges, 9_000);
  expect(all).toBeGreaterThan(200);
  expect(added).toBeLessThan(600);
});
