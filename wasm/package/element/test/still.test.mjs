// Tests the static placeholder that index.html shows until its wasm module has loaded.

import { axe, expect, onScreens } from "../../../../tests/browser/fixtures.mjs";
import { test } from "./pages.mjs";

const WIDE = { viewport: { width: 1440, height: 900 }, colorScheme: "dark" };
const PHONE = { viewport: { width: 390, height: 844 }, colorScheme: "light" };
const MOST_PIXELS_APART = 40;

/** Runs in the page. Returns the centre of each visible node. */
function centres(root) {
  const boxes = [...(root.shadowRoot ?? root).querySelectorAll("[data-node]")].map((node) =>
    node.querySelector("circle").getBoundingClientRect(),
  );
  return boxes.map(({ x, y, width, height }) => [x + width / 2, y + height / 2]);
}

onScreens([WIDE, PHONE], () => {
  test("the placeholder lines up with the running cluster", async ({ site, page }) => {
    const html = await (await fetch(site.url)).text();
    site.files.set("/still.html", html.replaceAll('shadowrootmode="closed"', 'shadowrootmode="open"'));
    const held = new Promise((resolve) => page.route("**/*.wasm", resolve));
    await page.goto("/still.html", { waitUntil: "domcontentloaded" });
    await page.getByText("Loading the laboratory").waitFor();
    await expect(page.locator("#not-there")).toBeHidden();
    expect(await axe(page)).toEqual([]);
    const still = await page.locator("#still .picture > div:visible").evaluate(centres);

    await (await held).continue();
    await page.getByTestId("node-n2").waitFor();
    await expect(page.locator("#still")).toHaveCount(0);
    const running = await page.locator(".ring").evaluate(centres);
    const apart = running.map(([x, y], node) => Math.round(Math.hypot(x - still[node][0], y - still[node][1])));
    expect(
      apart.length === 5 && Math.max(...apart) <= MOST_PIXELS_APART,
      `${still.join(" ")} became ${running.join(" ")}`,
    ).toBeTruthy();
  });
});
