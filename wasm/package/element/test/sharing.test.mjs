// Tests sharing and exporting a figure: links, iframes, snippets and files.

import { readFileSync } from "node:fs";
import { axe, expect } from "../../../../tests/browser/fixtures.mjs";
import { SCENARIO, escaped, events, figureWith, show, test } from "./pages.mjs";

async function popup(page, selector) {
  const [opened] = await Promise.all([page.context().waitForEvent("page"), page.click(selector)]);
  await opened.waitForLoadState();
  return opened;
}

test("a figure leaves its page as a link, a file or an iframe", async ({ page, visit }) => {
  await test.step("a figure's scenario and time carry over to the laboratory and, through Share, to the snippet page", async () => {
    await visit(figureWith('page="/" start="0"'));
    await page.evaluate(() => Promise.all([figure.seek(400), figure.crash("n2"), figure.seek(437.5)]));
    const app = await popup(page, "#open");
    await app.locator(".clock", { hasText: "437.5" }).waitFor();
    await app.getByTestId("share").click();
    const snippets = await popup(app, '[data-testid="embed"]');
    await snippets.waitForFunction(() => document.querySelector("quorum-scope").time === 437.5);
    await expect(snippets.locator("#snippet")).toHaveValue(/crash = "n2"/);
    const [file] = await Promise.all([snippets.waitForEvent("download"), snippets.click('[value="svg"]')]);
    expect(file.suggestedFilename()).toBe("quorumscope.svg");
    expect(readFileSync(await file.path(), "utf8")).toMatch(/<text[^>]*>n2</);
    await Promise.all([snippets.close(), app.close()]);
  });

  await test.step("the browser can open every exported format", async () => {
    await show(page, figureWith('start="100ms" end="400ms"'));
    const files = await page.evaluate(async () => {
      const options = { width: 320, height: 240, speed: 20 };
      const has = async (format, selector) => {
        const text = await (await figure.export(format, options)).text();
        const svg = new DOMParser().parseFromString(text, "image/svg+xml");
        return !svg.querySelector("parsererror") && svg.querySelector(selector) !== null;
      };
      const isPicture = (source) => {
        const context = new OffscreenCanvas(640, 480).getContext("2d");
        context.drawImage(source, 0, 0);
        return new Set(new Uint32Array(context.getImageData(0, 0, 640, 480).data.buffer)).size > 50;
      };
      const png = await createImageBitmap(await figure.export("png", options));
      const src = URL.createObjectURL(await figure.export("video", options));
      const video = Object.assign(document.createElement("video"), { src, muted: true, playbackRate: 4 });
      await Promise.all([video.play(), new Promise((resolve) => (video.onended = resolve))]);
      return {
        vectors: [await has("svg", "text"), await has("lanes", "text"), await has("animation", "animate, set")],
        png: [png.width, isPicture(png)],
        video: [video.videoWidth, isPicture(video)],
      };
    });
    expect(files).toEqual({ vectors: [true, true, true], png: [640, true], video: [640, true] });
    await expect(page.evaluate(() => figure.export("gif"))).rejects.toThrow(/Choose from svg/);
  });

  await test.step("an iframe posts its preferred height to its parent, and fills its actual height", async () => {
    const listener = "<script>told = new Promise((resolve) => (onmessage = ({ data }) => resolve(data)))</script>";
    await show(page, `${listener}<iframe width="600" height="420" src="/embed.html#panels=ring+log&src=/x"></iframe>`);
    expect(await page.evaluate(() => told)).toEqual({ type: "quorum-scope:height", height: 650 });
    const figure = page.frameLocator("iframe").locator("quorum-scope");
    expect(await figure.evaluate((one) => one.ready.then(() => one.offsetHeight))).toBe(420);
  });
});

test("each snippet shows the same scenario when it is pasted", async ({ page, visit }) => {
  await page.goto(`/snippets.html#${new URLSearchParams({ scenario: SCENARIO, start: "300ms" })}`);
  await events(page, "ready");
  expect(await axe(page)).toEqual([]);
  const texts = {};
  for (const name of ["Markdown", "HTML", "iframe", "reveal.js", "Notion"]) {
    await page.getByRole("radio", { name }).check();
    texts[name] = await page.inputValue("#snippet");
  }
  const pastes = [
    () => visit(`<pre>${escaped(texts.Markdown.split("\n").slice(1, -1).join("\n"))}</pre>`),
    ...["HTML", "reveal.js", "iframe"].map((name) => () => show(page, texts[name])),
    () => page.goto(texts.Notion),
  ];
  for (const paste of pastes) {
    await paste();
    const isFramed = (await page.locator("main > iframe").count()) > 0;
    const figure = (isFramed ? page.frameLocator("iframe") : page).locator("quorum-scope");
    const [source, time] = await figure.evaluate((one) => one.ready.then(() => [one.source, one.time]));
    expect(source.includes(SCENARIO), source).toBeTruthy();
    expect(time).toBe(300);
  }
});
