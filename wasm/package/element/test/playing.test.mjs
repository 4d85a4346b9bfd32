// Tests figure playback, pausing, commands and errors.

import { expect } from "../../../../tests/browser/fixtures.mjs";
import { controlClock, expectWhilePlaying } from "./motion.mjs";
import { SCENARIO, block, events, figureWith, show, test } from "./pages.mjs";

const position = (page) => page.evaluate(() => [figure.state, figure.time]);

test("a figure obeys its options, buttons and methods", async ({ site, page, visit }) => {
  await test.step("a scenario loads unchanged from a file, a script element and create()", async () => {
    site.files.set("/host/run.toml", SCENARIO);
    const figures = '<quorum-scope src="run.toml"></quorum-scope><quorum-scope scenario="#s"></quorum-scope>';
    const module = '<script type="module" src="/quorum-scope.js?v=1"></script>';
    await visit(`${figures}<script type="application/toml" id="s">${SCENARIO}</script>`, module);
    const sources = await page.evaluate((scenario) => {
      Quorumscope.create(document.querySelector("main"), { scenario, panels: ["ring", "log"] });
      return Promise.all([...document.querySelectorAll("quorum-scope")].map((one) => one.ready.then(() => one.source)));
    }, SCENARIO);
    expect(sources).toEqual([SCENARIO, SCENARIO, SCENARIO]);
  });

  await test.step("playback pauses at a caption, resumes, and emits events", async () => {
    await show(page, figureWith('autoplay speed="100" start="0" end="1.5s"'));
    await events(page, "caption");
    expect(await position(page)).toEqual(["paused", 550]);
    await expect(page.locator("#text")).toHaveText("The leader is about to crash.");
    await page.getByRole("button", { name: "Continue" }).click();
    await events(page, "end");
    expect(await position(page)).toEqual(["paused", 1500]);
    const [first, second] = await events(page, "election");
    expect(first.at < 600 && second.at > 600 && second.term > first.term && second.node !== first.node).toBeTruthy();
    expect((await events(page, "fault")).map(({ at }) => at)).toEqual([600]);
    expect((await events(page, "commit"))[0].index).toBe(1);
  });

  await test.step("pause-at pauses exactly at an election, and loop restarts playback", async () => {
    await show(page, figureWith('autoplay loop speed="200" start="0" end="580ms" pause-at="election"'));
    const [{ at }] = await events(page, "election");
    expect(await position(page)).toEqual(["paused", at]);
    await page.evaluate(() => figure.play());
    expect((await events(page, "election", 2))[1].at).toBe(at);
  });

  await test.step("methods apply in call order, and reset() discards their changes", async () => {
    await show(page, '<quorum-scope id="figure" nodes="5" start="0" end="2s"></quorum-scope>');
    const toml = () => page.evaluate(async () => (await figure.export("toml")).text());
    const before = await toml();
    await page.evaluate(() => {
      figure.seek("0.8s");
      figure.propose("colour", 'a "b"');
      figure.partition([1, 2], ["rest"]);
      figure.heal();
      return figure.crash(2);
    });
    expect(await toml()).toMatch(/colour.*partition.*heal.*crash = "n2"/s);
    expect((await events(page, "fault")).at(-1).text).toMatch(/n2/);
    await page.getByRole("button", { name: "Restart n2" }).click();
    await page.getByRole("button", { name: "Crash n2" }).waitFor();
    await expect(page.evaluate(() => figure.crash("n99"))).rejects.toThrow(/n99/);
    await expect(page.evaluate(() => figure.seek("soon"))).rejects.toThrow(/not a time/);
    await page.evaluate(() => figure.reset());
    expect(await toml()).toBe(before);
    expect(await position(page)).toEqual(["paused", 0]);
  });

  await test.step("cluster() reads a figure's state at its current time", async () => {
    await show(page, figureWith());
    await page.evaluate(() => figure.seek(590));
    const { leader } = await page.evaluate(() => figure.cluster());
    await page.evaluate(() => figure.seek(610));
    expect((await page.evaluate(() => figure.cluster())).nodes.find(({ id }) => id === leader).liveness).toBe(
      "crashed",
    );
  });

  await test.step("Write commits in a figure whose protocol has changed", async () => {
    await show(
      page,
      '<quorum-scope id="figure" scenario="seed = 1" nodes="4" speed="100" start="0" panels="ring log lanes"></quorum-scope>',
    );
    await events(page, "ready");
    await page.evaluate(() => Object.assign(figure, { protocol: "pbft", end: "1s" }).seek(700));
    await page.getByRole("button", { name: "Write" }).click();
    await events(page, "commit");
    expect((await events(page, "ready")).map(({ protocol }) => protocol)).toEqual(["raft", "pbft"]);
  });

  await test.step("an invalid option emits one error, and the figure recovers once it is corrected", async () => {
    await show(page, '<quorum-scope id="figure" loop></quorum-scope>');
    const cases = [
      ["scenario", "split-bran", /split-brain/],
      ["scenario", "nodes = 3\nnodez = 4", /nodez/],
      ["scenario", "#nothing", /No element has the id "nothing"/],
      ["nodes", "many", /nodes/],
      ["speed", "-1", /speed must be a number/],
      ["panels", "map", /Choose from ring, log, lanes/],
      ["start", "later", /not a time/],
    ];
    for (const [index, [name, value, message]] of cases.entries()) {
      await page.evaluate(([name, value]) => figure.setAttribute(name, value), [name, value]);
      expect((await events(page, "error", index + 1)).length).toBe(index + 1);
      await expect(page.getByRole("status")).toHaveText(message, { useInnerText: true });
      await page.evaluate((name) => {
        figure.removeAttribute(name);
        return figure.ready;
      }, name);
    }
  });

  await test.step("prefers-reduced-motion disables autoplay", async () => {
    await page.emulateMedia({ reducedMotion: "reduce" });
    await show(page, figureWith("autoplay"));
    await page.getByRole("button", { name: "Play from the start" }).waitFor();
    expect(await page.evaluate(() => waitFrames(3).then(() => figure.state))).toBe("paused");
  });
});

test("a figure plays frame by frame", async ({ page, visit }) => {
  await controlClock(page);
  await visit("");

  await test.step("Back and Next move by the narrator's steps, and so does playback", async () => {
    await show(page, '<quorum-scope id="figure" scenario="seed = 1" start="0" end="1s"></quorum-scope>');
    await events(page, "ready");
    const text = page.locator("#text");
    const time = () => page.evaluate(() => figure.time);
    for (const sentence of [/became candidate/, /voted for candidate/, /became leader/]) {
      // The loop ends, because Next fails to advance at the end of the run.
      while (!sentence.test(await text.textContent())) {
        const before = await time();
        await page.getByRole("button", { name: "Next" }).click();
        await expect.poll(time).toBeGreaterThan(before);
      }
    }
    await page.getByRole("button", { name: "Back" }).click();
    await expect(text).toHaveText(/voted for candidate/);
    await page.getByRole("button", { name: "Play", exact: true }).click();
    await expectWhilePlaying(page, () => text.textContent()).toMatch(/became leader/);
  });

  await test.step("a figure moves while its opening caption is read", async () => {
    await show(page, block(`autoplay start=550ms\n${SCENARIO}`));
    await events(page, "play");
    await page.evaluate(() => play(500));
    await page.getByRole("button", { name: "Pause" }).click();
    await page.locator("quorum-scope").evaluate((figure) => figure.play());
    await page.evaluate(() => play(500));
    expect(await page.locator("quorum-scope").evaluate((figure) => figure.time)).toBeGreaterThan(550);
    await expect(page.locator("#text")).toHaveText("The leader is about to crash.");
  });

  await test.step("a playing figure keeps its elements, and changes none while it rests", async () => {
    await show(page, block(`autoplay start=549ms pause-at=none\n${SCENARIO}`));
    await events(page, "play");
    const countChanges = async (figure, duration) => {
      const observer = new MutationObserver(() => {});
      observer.observe(figure.shadowRoot.getElementById("picture"), {
        subtree: true,
        childList: true,
        attributes: true,
      });
      const played = play(duration);
      const changes = observer.takeRecords();
      await played;
      return { all: changes.length, added: changes.flatMap(({ addedNodes }) => [...addedNodes]).length };
    };
    const figure = page.locator("quorum-scope");
    await expectWhilePlaying(page, () => page.evaluate(() => seen.events.map(({ type }) => type))).toContain("caption");
    // The caption takes 1.5 s to read.
    expect(await figure.evaluate(countChanges, 1_000)).toEqual({ all: 0, added: 0 });
    const { all, added } = await figure.evaluate(countChanges, 9_000);
    expect(all).toBeGreaterThan(200);
    expect(added).toBeLessThan(600);
  });

  await test.step("frames are limited to 60 a second, and to 30 after a minute without input", async () => {
    await show(page, "");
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
});
