// Tests the static placeholder that index.html shows until its wasm module has loaded.

import { axe, expect, onScreens } from "../../../../tests/browser/fixtures.mjs";
import { test } from "./pages.mjs";

const WIDE = { viewport: { width: 1440, height: 900 }, colorScheme: "dark" };
const LOW = { viewport: { width: 1366, height: 650 } };
const PHONES = [664, 844].map((height) => ({ viewport: { width: 390, height } }));
const MOST_PIXELS_APART = 3;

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

onScreens([WIDE, LOW, ...PHONES], () => {
  test("the placeholder lines up with the running cluster", async ({ site, page }) => {
    const html = await (await fetch(site.url)).text();
    site.files.set("/still.html", html.replaceAll('shadowrootmode="closed"', 'shadowrootmode="open"'));
    const held = new Promise((resolve) => page.route("**/*.wasm", resolve));
    // films.test.mjs compares the film, which would hide the still image.
    await page.route("**/films/*", (route) => route.fulfill({ body: "" }));
    await page.goto("/still.html", { waitUntil: "domcontentloaded" });
    await page.getByText("Loading the laboratory").waitFor();
    await expect(page.locator("#not-there")).toBeHidden();
    expect(await axe(page)).toEqual([]);
    const still = await page.locator("#still svg:visible").evaluate(centres);
    const buttons = await page.locator(".faults button").evaluateAll(labelledBoxes);

    await (await held).continue();
    await page.getByTestId("node-n2").waitFor();
    await expect(page.locator("#still")).toHaveCount(0);
    expect(await page.locator(".faults button").evaluateAll(labelledBoxes)).toEqual(buttons);
    const running = await page.locator(".ring").evaluate(centres);
    const apart = running.map(([x, y], node) => Math.round(Math.hypot(x - still[node][0], y - still[node][1])));
    expect(
      apart.length === 5 && Math.max(...apart) <= MOST_PIXELS_APART,
      `${still.join(" ")} became ${running.join(" ")}`,
    ).toBeTruthy();
  });
});

for (const [target, click] of Object.entries({
  button: (page) => page.getByRole("button", { name: "Crash the leader" }).click(),
  // The pictures are in a closed shadow root, so this clicks where the leader is drawn.
  node: (page) => page.mouse.click(585, 152),
})) {
  test(`a click on the placeholder's ${target} is carried out once the cluster runs`, async ({ page }) => {
    await page.setViewportSize(WIDE.viewport);
    const held = new Promise((resolve) => page.route("**/*.wasm", resolve));
    await page.goto("/", { waitUntil: "domcontentloaded" });
    await click(page);
    await page.getByText("Your click will be carried out").waitFor();
    await (await held).continue();
    await expect(page.getByTestId("node-n1")).toHaveAttribute("data-status", "crashed");
  });
}
