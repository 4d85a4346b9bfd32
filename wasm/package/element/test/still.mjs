// Tests the static placeholder that index.html shows until its wasm module has loaded.

import assert from "node:assert/strict";
import { axe } from "./harness.mjs";
import { inTab, site } from "./pages.mjs";

const WIDE = { viewport: { width: 1440, height: 900 }, colorScheme: "dark" };
const PHONE = { viewport: { width: 390, height: 844 }, colorScheme: "light" };
const MOST_PIXELS_APART = 40;

/** Runs in the page. Returns the centre of each visible node. */
function centres(root) {
  const boxes = [...(root.shadowRoot ?? root).querySelectorAll("[data-node]")].map((node) => node.querySelector("circle").getBoundingClientRect());
  return boxes.map(({ x, y, width, height }) => [x + width / 2, y + height / 2]);
}

for (const look of [WIDE, PHONE]) {
  inTab(`the placeholder lines up with the running cluster at ${look.viewport.width} pixels`, async (page) => {
    const html = await (await fetch(site.url)).text();
    site.files.set("/still.html", html.replaceAll('shadowrootmode="closed"', 'shadowrootmode="open"'));
    const held = new Promise((resolve) => page.route("**/*.wasm", resolve));
    await page.goto(`${site.url}/still.html`, { waitUntil: "domcontentloaded" });
    await page.getByText("Loading the laboratory").waitFor();
    assert.ok(await page.locator("#not-there").isHidden());
    assert.deepEqual(await axe(page), []);
    const still = await page.locator("#still .picture > div:visible").evaluate(centres);

    await (await held).continue();
    await page.getByTestId("node-n2").waitFor();
    assert.equal(await page.locator("#still").count(), 0);
    const running = await page.locator(".ring").evaluate(centres);
    const apart = running.map(([x, y], node) => Math.round(Math.hypot(x - still[node][0], y - still[node][1])));
    assert.ok(apart.length === 5 && Math.max(...apart) <= MOST_PIXELS_APART, `${still.join(" ")} became ${running.join(" ")}`);
  }, look);
}
