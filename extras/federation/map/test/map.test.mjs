// Tests map.html under the relay's content security policy.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT, axe, expect, onScreens } from "../../../../tests/browser/fixtures.mjs";
import { test } from "../../../../wasm/package/element/test/pages.mjs";

const WIDE = { viewport: { width: 1440, height: 900 }, colorScheme: "dark", reducedMotion: "reduce" };
const PHONE = { viewport: { width: 390, height: 844 }, colorScheme: "light", reducedMotion: "reduce", hasTouch: true };

const relay = readFileSync(join(ROOT, "relay/src/page.rs"), "utf8");
const POLICY = /"(default-src [^"]+)"/.exec(relay)[1].replace(/\{script_hashes\}|\\\n\s*/g, "");
test.use({ ...WIDE, siteOptions: { headersOf: () => ({ "Content-Security-Policy": POLICY }) } });

const isPaused = (page) => page.locator('#map[data-pace="paused"]').waitFor();
const holder = (page, agent, node) =>
  page.locator(`#picture [data-pick="${agent}"][data-role="holder"][data-node="${node}"]`);
const button = (page, name) => page.getByRole("button", { name, exact: true });

/** Opens the map, which starts paused because of reduced motion, and selects the highest playback speed. */
async function open(page, fragment = "") {
  await page.goto(`/map.html${fragment}`);
  await isPaused(page);
  await page.getByTestId("speed").selectOption("16 ×");
  await page.locator("#slow input").evaluate((box) => (box.checked = false));
}

async function centre(locator) {
  const { x, y, width, height } = await locator.boundingBox();
  return { x: x + width / 2, y: y + height / 2 };
}

const picture = (page) =>
  Promise.all(["#clock", "#entries", "#picture"].map(async (id) => (await page.innerText(id)).split("\n").sort()));

test("a node can be powered off by keyboard, the map explains the recovery, and a share link restores it", async ({
  page,
}) => {
  await open(page);
  const press = async (...keys) => {
    for (const key of keys) await page.keyboard.press(key);
  };
  await page.locator(".zone button").last().focus();
  await press("Tab", "ArrowDown", "Enter");
  await expect.poll(() => page.evaluate(() => document.activeElement.textContent)).toBe("Pull the plug");
  // Escape must return focus to the node even while the engine is still processing the action.
  await page.evaluate(() => {
    const post = Worker.prototype.postMessage;
    window.held = [];
    Worker.prototype.postMessage = function (message) {
      window.held.push(() => post.call(this, message));
    };
    window.release = () => {
      Worker.prototype.postMessage = post;
      for (const send of window.held) send();
    };
  });
  await press("Enter", "Escape");
  expect(await page.evaluate(() => document.activeElement.dataset.pick)).toBe("n4");
  await page.evaluate(() => window.release());
  await page.locator("#seek").focus();
  while (!(await page.locator("#procedure").innerText()).includes("took over at")) {
    const before = await page.locator("#clock").innerText();
    await press("ArrowRight");
    await page.waitForFunction((before) => document.querySelector("#clock").textContent !== before, before);
  }
  await expect(page.locator('[data-pick="n4"]')).toHaveText(/off · down/, { useInnerText: true });

  await page.locator('#picture [data-pick="a1"]').press("Enter");
  await expect(page.locator("#why-here")).toHaveText(/a1 is placed on n7 in epoch 2[\s\S]*Not up: n4/, {
    useInnerText: true,
  });
  await expect(page.locator("#why-moved")).toHaveText(/n4 is suspect[\s\S]*n4 is down/, { useInnerText: true });
  // A non-zero count proves that the program in map/counter.wasm ran.
  await expect(page.locator("#facts")).toHaveText(/count\s+[1-9]/, { useInnerText: true });
  expect(await axe(page)).toEqual([]);

  const [before, address] = [await picture(page), page.url()];
  await button(page, "Share").click();
  await page.getByTestId("note").fill("Why <b>n7</b> & not n10?");
  await button(page, "Copy link").click();
  await page.waitForURL((url) => url.href !== address);
  await page.reload();
  await isPaused(page);
  await expect.poll(() => picture(page)).toEqual(before);
  await page.getByTestId("shared-note").getByText("Why <b>n7</b> & not n10?").waitFor();
});

test("dragging an agent with the mouse migrates it in six steps", async ({ page }) => {
  await open(page);
  const [from, to] = [await centre(holder(page, "a1", 4)), await centre(page.locator('[data-pick="n9"]'))];
  await page.mouse.move(from.x, from.y);
  await page.mouse.down();
  await page.mouse.move(to.x, to.y, { steps: 3 });
  await page.mouse.up();
  await button(page, "Play").click();
  await page.locator("#procedure").getByText("n9 took over at").waitFor();
  await expect(page.locator('#procedure [data-state="reached"]')).toHaveCount(6);
  await button(page, "Undo the last action").click();
  await holder(page, "a1", 4).waitFor();
});

onScreens([PHONE], () => {
  test("on a phone, an agent can be dragged by touch, and a lesson grades predictions", async ({ page }) => {
    await open(page);
    const devtools = await page.context().newCDPSession(page);
    const touch = (type, ...touchPoints) => devtools.send("Input.dispatchTouchEvent", { type, touchPoints });
    await touch("touchStart", await centre(holder(page, "a1", 4)));
    await touch("touchMove", await centre(page.locator('[data-pick="n9"]')));
    await touch("touchEnd");
    await button(page, "Play").click();
    await holder(page, "a1", 9).waitFor();

    await page.selectOption("#scenario", "split-region");
    await expect(page.locator("#rule"), "a lesson folds the settings away").toBeHidden();
    await button(page, "Its host answers them").click();
    await page.getByText("The answer: They wait.").waitFor();
    await expect.poll(() => page.evaluate(() => document.activeElement.textContent)).toBe("Next");
    await page.keyboard.press("PageDown");
    await button(page, "Answers marked as stale").click();
    await page.getByText("Correct: Answers marked as stale.").waitFor();
    expect(await axe(page)).toEqual([]);
  });
});

test("a witness violates its invariant, and its saved file passes with all rules enabled", async ({ page }) => {
  await open(page);
  await page.selectOption("#rule", "restart-new-epoch");
  await button(page, "Run its witness").click();
  await page.locator(".failure").getByText("Each epoch belongs to one incarnation of one node").waitFor();
  await expect(page.locator("#invariants")).toHaveText(/violated/, { useInnerText: true });

  const [download] = await Promise.all([page.waitForEvent("download"), button(page, "Save").click()]);
  const text = readFileSync(await download.path(), "utf8").replace(/^rule-off.*/m, "");
  const choose = (more) =>
    page.setInputFiles("#file", { name: "mine.toml", mimeType: "text/plain", buffer: Buffer.from(text + more) });
  await choose("nodes = 9");
  await page
    .getByRole("alert")
    .getByText(/mine.toml cannot be opened: line 5, column 9/)
    .waitFor();
  await choose('[[expect]]\nat = "4s"\nagent = "a1"\nepoch = 2');
  await page.locator("#expectations .ok").waitFor();
  await expect(page.locator("#invariants")).toHaveText(/hold/, { useInnerText: true });
});

test("an expired token is rejected, and a node with a valid token joins and becomes a voter", async ({ page }) => {
  await open(page);
  await button(page, "Play").click();
  await page.selectOption("#invitation", "expired");
  await button(page, "Add a node").click();
  await page
    .locator("#entries")
    .getByText(/n13 is rejected: the token has expired/)
    .waitFor();
  await page.selectOption("#invitation", "valid");
  await button(page, "Add a node").click();
  await page.getByRole("button", { name: /^Node n14 observer/ }).click();
  await button(page, "Promote to voter").click();
  await page.getByRole("button", { name: /^Node n14 voter/ }).waitFor();
});

test("the canvas draws a powered-off node in each theme's colours", async ({ page }) => {
  await open(page);
  const centreOfN4 = () =>
    page.evaluate(() => {
      const canvas = document.querySelector("#picture canvas");
      const [node, box] = [document.querySelector('[data-pick="n4"]'), canvas].map((it) => it.getBoundingClientRect());
      const { data } = canvas
        .getContext("2d")
        .getImageData(node.x + node.width / 2 - box.x, node.y + node.height / 2 - box.y, 1, 1);
      const hex = [...data.slice(0, 3)].map((byte) => byte.toString(16).padStart(2, "0")).join("");
      return [`#${hex}`, getComputedStyle(canvas).getPropertyValue("--bad")];
    });
  await page.locator('[data-pick="n4"]').click();
  await button(page, "Pull the plug").click();
  await button(page, "Restore power").waitFor();
  const [dark, expected] = await centreOfN4();
  expect(dark).toBe(expected);
  await page.evaluate(() => document.querySelector("#picture canvas").setAttribute("data-old", ""));
  await button(page, "Switch the theme").click();
  await page.locator("[data-old]").waitFor({ state: "detached" });
  const [light, other] = await centreOfN4();
  expect(light === other && light !== dark).toBeTruthy();
});

test("a range can be split and moved by keyboard, and a sharding witness violates its invariant", async ({ page }) => {
  await open(page, "#lesson=shards");
  await button(page, "g1 in the map: slots 0 to 21844").press("Enter");
  await page.keyboard.press("Enter");
  await button(page, "Play").click();
  await button(page, "g1 in the map: slots 10922 to 21844").press("Enter");
  await button(page, "Move to g3").press("Enter");
  await page.locator("#procedure").getByText("g3 serves them").waitFor();
  await button(page, "Pause").click();
  await isPaused(page);
  await button(page, "g3 in the map: slots 10922 to 21844").waitFor();
  await expect(page.locator("#facts")).toHaveText(/served by\s+g3/, { useInnerText: true });
  expect(await axe(page)).toEqual([]);

  await page.selectOption("#rule", "sessions-travel");
  await button(page, "Run its witness").click();
  await page.locator(".failure").getByText("A request runs at most once across all groups").waitFor();
  await page.selectOption("#scenario", "");
  await holder(page, "a1", 4).waitFor();
});

test("an invalid link shows one error, and the map still loads", async ({ page }) => {
  for (const [fragment, error] of [
    ["#run=eJwrKS0qTgUABhQ", /truncated or corrupt/],
    ["#lesson=<b>", /unknown lesson/],
  ]) {
    await open(page, fragment);
    await page.getByRole("alert").getByText(error).waitFor();
    await holder(page, "a1", 4).waitFor();
  }
});
