// Tests the films that play while a figure's engine loads, and the moment at which it takes over.
// A page loads its engine only once, so the figures of several cases wait for it on one page.

import { axe, expect, ignoreMessages, onScreens } from "../../../../tests/browser/fixtures.mjs";
import { STEP_MS, controlClock, expectSamePicture, expectWhilePlaying, visibleParts } from "./motion.mjs";
import { SCENARIO, block, events, hold, test } from "./pages.mjs";

/** A figure plays only while it is in view, and only a visible layout shift counts. */
const HEIGHT_OF_ALL_FIGURES = 4400;

/** The longest comes first, because the films begin one after the other and end together. */
const PLAYBACKS = [
  { name: "after the film's end", options: "scenario=log-replication autoplay pause-at=none", duration: 14_000 },
  { name: "by steps", options: "scenario=split-brain autoplay", duration: 9_000 },
  {
    name: "at a pause",
    options: `autoplay speed=20 start=0 pause-at=election\n${SCENARIO}`,
    duration: 6_000,
    state: "paused",
  },
  { name: "with seven PBFT nodes", options: "scenario=leader-crash protocol=pbft nodes=7 autoplay", duration: 5_000 },
  { name: "after an opening caption", options: `autoplay start=550ms\n${SCENARIO}`, duration: 4_000 },
  {
    name: "continuously, past a caption",
    options: `autoplay speed=8 pause-at=none start=500ms\n${SCENARIO}`,
    duration: 1_500,
  },
];

/** Returns, for each poster of a prepared page, a predicate for the URLs of its films. */
function filmsOf(html) {
  const tags = html.match(/<span class="qs-poster[^>]*>/g);
  return tags.map((tag) => (url) => tag.includes(`-film="${url.pathname.slice(1)}"`));
}

const stateOf = (figure) => figure.evaluate(({ state }) => state);

onScreens(
  [1100, 390].map((width) => ({ viewport: { width, height: HEIGHT_OF_ALL_FIGURES } })),
  () => {
    test("figures take over from their films", async ({ page, prepare }) => {
      await controlClock(page);
      const html = prepare(PLAYBACKS.map(({ options }) => block(options)).join(""));
      const releaseFilms = await Promise.all(filmsOf(html).map((isFilm) => hold(page, isFilm)));
      const release = await hold(page, "**/*.wasm");
      await page.goto("/prepared.html", { waitUntil: "commit" });
      const cases = PLAYBACKS.map((playback, index) => {
        const figure = page.locator("quorum-scope").nth(index);
        return { ...playback, figure, film: figure.locator(".qs-film > svg") };
      });

      for (const [index, one] of cases.entries()) {
        releaseFilms[index]();
        await expect(one.film).toBeAttached();
        one.first = await one.film.evaluate(visibleParts);
        const next = cases[index + 1];
        // The frame in which the next film begins advances this one too.
        await page.evaluate((ms) => play(ms), next ? one.duration - next.duration - STEP_MS : one.duration);
      }
      for (const one of cases) {
        one.last = await one.film.evaluate(visibleParts);
        one.caption = await one.figure.locator(".qs-caption > .qs-film").textContent();
      }
      release();

      for (const { name, figure, first, last, caption, state = "playing" } of cases) {
        await test.step(`a figure takes over from its film ${name}`, async () => {
          expect(last).not.toEqual(first);
          await events(figure, "ready");
          expectSamePicture(last, await figure.locator("#picture > svg").evaluate(visibleParts));
          await expect(figure.locator("#text")).toHaveText(caption);
          expect(await stateOf(figure)).toBe(state);
          expect(await page.evaluate(() => seen.shift)).toBe(0);
        });
      }
    });
  },
);

test("figures carry out what happened during their films", async ({ page, prepare }) => {
  await controlClock(page);
  await page.setViewportSize({ width: 800, height: HEIGHT_OF_ALL_FIGURES });
  const options = [
    "scenario=leader-crash autoplay",
    "scenario=leader-crash autoplay",
    "scenario=split-brain autoplay",
    "scenario=pbft-two-liars autoplay",
    `autoplay speed=20 start=540ms end=700ms\n${SCENARIO}`,
    "scenario=leader-election autoplay",
  ];
  const figures = options.map((_, index) => page.locator("quorum-scope").nth(index));
  const [clicked, called, paused, narrated, resumed, filmless] = figures;
  await page.route(filmsOf(prepare(options.map(block).join(""))).at(-1), (route) => route.abort());
  const release = await hold(page, "**/*.wasm");
  await page.goto("/prepared.html", { waitUntil: "commit" });
  await expect(page.getByRole("button", { name: "Pause" })).toHaveCount(figures.length - 1);
  const sentence = await narrated.locator(".qs-caption > span:not(.qs-film)").textContent();

  await test.step("the reader acts while the films play", async () => {
    await expect(narrated.locator(".qs-caption > .qs-film")).toHaveText(sentence);
    await page.evaluate(() => play(300));
    await clicked.locator('[data-node="n5"]:visible').click();
    await called.evaluate((figure) => void figure.crash("n5"));
    await paused.getByRole("button", { name: "Pause" }).click();
    await page.evaluate(() => play(650));
    await expect(narrated.locator(".qs-caption > .qs-film")).toHaveText(sentence);
    await page.evaluate(() => play(5_300));
    await resumed.locator(".qs-film", { hasText: "about to crash" }).waitFor();
    await resumed.getByRole("button", { name: "Play", exact: true }).click();
    release();
  });

  for (const [name, figure] of Object.entries({ click: clicked, call: called })) {
    await test.step(`an early ${name} applies to the film's moment`, async () => {
      // The scenario itself crashes n5 at 620 ms, which the film would have reached.
      expect((await events(figure, "fault"))[0].at).toBeLessThan(620);
    });
  }

  await test.step("a paused film leaves the figure paused", async () => {
    await events(paused, "pause");
    expect(await stateOf(paused)).toBe("paused");
  });

  await test.step("the narrator's first sentence stays when a film begins", async () => {
    await narrated.evaluate((figure) => figure.reset());
    await expect(narrated.locator("#text")).toHaveText(sentence);
  });

  await test.step("a figure plays from its start if its film is missing", async () => {
    await events(filmless, "play");
    ignoreMessages(page, /ERR_FAILED/);
  });

  await test.step("Play continues from a film that has reached a pause", async () => {
    await expectWhilePlaying(page, () => resumed.evaluate(({ time }) => time)).toBe(700);
    await events(resumed, "end");
  });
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

test("a rotated phone returns to the poster, where the engine begins", async ({ page, visitPrepared }) => {
  await controlClock(page);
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

test("paper shows the poster instead of the film", async ({ page, visitPrepared }) => {
  await hold(page, "**/*.wasm");
  await visitPrepared(block("scenario=split-brain autoplay"));
  await expect(page.locator(".qs-film > svg")).toBeVisible();
  await expect(page.locator("svg.qs:visible")).toHaveCount(1);
  await page.emulateMedia({ media: "print" });
  await expect(page.locator(".qs-film > svg")).toBeHidden();
  await expect(page.locator("svg.qs:visible")).toHaveCount(1);
});

test("no film loads with reduced motion", async ({ page, visitPrepared }) => {
  await page.emulateMedia({ reducedMotion: "reduce" });
  await visitPrepared(block("scenario=split-brain autoplay"));
  await events(page, "ready");
  await page.goto("/");
  await page.getByTestId("node-n2").waitFor();
  expect(page.fetched.filter((path) => path.includes("films/"))).toEqual([]);
});
