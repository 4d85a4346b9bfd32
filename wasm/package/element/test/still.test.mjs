// Tests the static placeholder and the film that index.html shows until its wasm module has loaded.

import { axe, expect, onScreens } from "../../../../tests/browser/fixtures.mjs";
import { MAX_PIXELS_APART, controlClock, expectSamePicture, visibleParts } from "./motion.mjs";
import { hold, test } from "./pages.mjs";

const WIDE = { viewport: { width: 1440, height: 900 }, colorScheme: "dark" };
const LOW = { viewport: { width: 1366, height: 650 } };
const [PHONE, TALL_PHONE] = [664, 844].map((height) => ({ viewport: { width: 390, height } }));
const MAX_NODE_SHIFT = 3;

/** Runs in the page. Returns the centre of each visible node. */
function centres(root) {
  const boxes = [...root.querySelectorAll("[data-node]")].map((node) =>
    node.querySelector("circle").getBoundingClientRect(),
  );
  return boxes.map(({ x, y, width, height }) => [x + width / 2, y + height / 2]);
}

/** Runs in the page. */
function labelledBoxes(buttons) {
  return buttons.map((button) => [button.textContent, button.getBoundingClientRect().toJSON()]);
}

/** Opens the first screen with a controlled clock, and with its pictures in open shadow roots. */
async function openPlaceholder(site, page) {
  const html = await (await fetch(site.url)).text();
  site.files.set("/still.html", html.replaceAll('shadowrootmode="closed"', 'shadowrootmode="open"'));
  await controlClock(page);
  await page.goto("/still.html", { waitUntil: "domcontentloaded" });
  await page.getByText("Loading the laboratory").waitFor();
  await expect(page.locator("#not-there")).toBeHidden();
  return {
    nodes: await page.locator("#still svg:visible").evaluate(centres),
    buttons: await page.locator(".faults button").evaluateAll(labelledBoxes),
  };
}

async function expectLinedUp(page, { nodes, buttons }) {
  await page.getByTestId("node-n2").waitFor();
  await expect(page.locator("#still")).toHaveCount(0);
  expect(await page.locator(".faults button").evaluateAll(labelledBoxes)).toEqual(buttons);
  const running = await page.locator(".ring").evaluate(centres);
  const apart = running.map(([x, y], node) => Math.round(Math.hypot(x - nodes[node][0], y - nodes[node][1])));
  expect(
    apart.length === 5 && Math.max(...apart) <= MAX_NODE_SHIFT,
    `${nodes.join(" ")} became ${running.join(" ")}`,
  ).toBeTruthy();
}

for (const [screen, focused] of [
  [WIDE, '[data-action="cut-network"]'],
  [LOW, 'shell-header a:text-is("Challenges")'],
  [PHONE, '[data-action="cut-network"]'],
]) {
  onScreens([screen], () => {
    test("the first screen goes from its placeholder to its film and to the cluster", async ({ site, page }) => {
      const releaseFilm = await hold(page, "**/films/*");
      const release = await hold(page, "**/*.wasm");
      const placeholder = await openPlaceholder(site, page);
      expect(await axe(page)).toEqual([]);
      await page.locator(focused).press("Shift");

      await test.step("the first screen takes over from its film", async () => {
        const hint = page.locator(".narration .hint:visible");
        releaseFilm();
        const film = page.locator("still-picture .film");
        await film.waitFor({ state: "attached" });
        const opening = await hint.textContent();
        // A browser may paint the HTML before all of it has arrived.
        await page.evaluate(() => waitFrames(2).then(() => (seen.shift = 0)));
        await page.evaluate(() => play(9_000));
        const caption = await hint.textContent();
        expect(caption).not.toBe(opening);
        const before = await film.evaluate(visibleParts);

        release();
        await expect(page.locator("#still")).toHaveCount(0);
        await expect(hint).toHaveText(caption);
        // The film is drawn for a range of window shapes.
        expectSamePicture(before, await page.locator(".home .picture").evaluate(visibleParts), 3 * MAX_PIXELS_APART);
        expect(await page.evaluate(() => seen.shift)).toBe(0);
      });

      await test.step("the placeholder lines up with the running cluster", () => expectLinedUp(page, placeholder));

      await test.step(`the first screen keeps the keyboard's focus on ${focused}`, async () => {
        await expect(page.locator(focused)).toBeFocused();
      });
    });
  });
}

onScreens([TALL_PHONE], () => {
  test("without its film, the placeholder lines up with the running cluster", async ({ site, page }) => {
    await page.route("**/films/*", (route) => route.fulfill({ body: "" }));
    const release = await hold(page, "**/*.wasm");
    const placeholder = await openPlaceholder(site, page);
    release();
    await expectLinedUp(page, placeholder);
  });
});

for (const [target, click] of Object.entries({
  button: (page) => page.getByRole("button", { name: "Crash the leader" }).click(),
  // The pictures are in a closed shadow root, so this clicks where the leader is drawn.
  node: (page) => page.mouse.click(585, 152),
})) {
  test(`a click on the placeholder's ${target} is carried out once the cluster runs`, async ({ page }) => {
    await page.setViewportSize(WIDE.viewport);
    const release = await hold(page, "**/*.wasm");
    await page.goto("/", { waitUntil: "domcontentloaded" });
    await click(page);
    await page.getByText("Your click will be carried out").waitFor();
    release();
    await expect(page.getByTestId("node-n1")).toHaveAttribute("data-status", "crashed");
  });
}
