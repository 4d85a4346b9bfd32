// Tests the badge that `./run` adds to each page while it builds. tests/run covers its states.

import { join } from "node:path";
import { EXTRAS, ROOT, expect, test } from "../browser/fixtures.mjs";
import { resize } from "../browser/layout.mjs";

/** The stage with the longest name. */
const STATUS = { build: "1-dev", live: true, stages: [{ name: "Optimised pages", state: "running" }] };

/** The smallest width of each form of the header and of the badge, and a common one. */
const WIDTHS = [1000, 1101, 1201, 1400, 1440];

test.use({ reducedMotion: "reduce" });

async function addBadge(page) {
  await page.route("**/run/status.json", (route) => route.fulfill({ json: STATUS }));
  await page.route(/\/run\/status\.(css|js)\b/, (route) =>
    route.fulfill({ path: join(ROOT, "web", new URL(route.request().url()).pathname) }),
  );
  await page.addScriptTag({ type: "module", url: `/run/status.js?build=${STATUS.build}` });
}

/** Runs in the page. Returns the header's controls that overlap another control, or that leave the header. */
function findCovered() {
  const controls = [...document.querySelectorAll("a, button, input, select, summary, .chooser")].filter((control) =>
    control.checkVisibility(),
  );
  const header = document.querySelector(".top").getBoundingClientRect();
  const overlap = (a, b) =>
    Math.min(a.right, b.right) - Math.max(a.left, b.left) > 1 &&
    Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > 1;
  const isCovered = (control) => {
    const box = control.getBoundingClientRect();
    const others = controls.filter((other) => !other.contains(control) && !control.contains(other));
    return (
      box.right > header.right ||
      box.bottom > header.bottom + 1 ||
      others.some((other) => overlap(box, other.getBoundingClientRect()))
    );
  };
  return controls
    .filter((control) => control.closest(".top, .run-badge") && isCovered(control))
    .map((control) => control.ariaLabel ?? control.textContent);
}

async function expectNothingCovered(page) {
  for (const width of WIDTHS) {
    await resize(page, width, 900);
    await expect(page.locator(".run-badge summary")).toBeInViewport();
    expect.soft(await page.evaluate(findCovered), `at ${width} px`).toEqual([]);
  }
  await page.locator(".run-badge summary").click();
  await page.getByText("searches are slower").click();
  await page.locator(".run-badge summary").click();
}

test("the build badge covers no control of the main page", async ({ lab, page }) => {
  await lab.visit("#");
  await addBadge(page);
  for (const [fragment, control] of [
    ["", page.getByTestId("crash-leader")],
    ["#laboratory", lab.scenarioPicker],
    ["#learn", page.getByTestId("choice-0")],
  ]) {
    await test.step(fragment || "the first screen", async () => {
      if (fragment) await lab.open(fragment);
      await control.waitFor();
      await expectNothingCovered(page);
    });
  }
});

test("the build badge covers no control of snippets.html", async ({ lab, page }) => {
  await lab.visit("snippets.html");
  await addBadge(page);
  await page.locator(".ends").waitFor();
  await expectNothingCovered(page);
});

test("the build badge covers no control of analysis.html", EXTRAS, async ({ lab, page }) => {
  await lab.visit("analysis.html");
  await addBadge(page);
  // The header is fullest with an open analysis.
  await page.getByTestId("example").click();
  await page.getByTestId("lanes").waitFor();
  await expectNothingCovered(page);
});

test("the build badge covers no control of map.html", EXTRAS, async ({ lab, page }) => {
  await lab.visit("map.html");
  await addBadge(page);
  await page.locator('#map[data-pace="paused"]').waitFor();
  await expectNothingCovered(page);
});
