// Checks that all pages share the header, theme and keyboard shortcuts when served statically from a subdirectory.
import { EXTRAS, ROOT, axe, expect, ignoreMessages, onScreens, test } from "../../../tests/browser/fixtures.mjs";

const PHONE = { viewport: { width: 390, height: 844 }, colorScheme: "light", reducedMotion: "reduce" };
const WIDE = { ...PHONE, viewport: { width: 1440, height: 900 } };

test.use({ ...WIDE, siteOptions: { dir: ROOT }, baseURL: ({ site }, use) => use(`${site.url}/dist/`) });

/** For each header link: its label, its URL, and a selector that matches once the page has started. */
const PAGES = [
  ["Learn", "#learn", "[data-node]"],
  ["Challenges", "#challenges", ".challenges .lessons"],
  ["Laboratory", "#laboratory", "[data-node]"],
  ["Live", "#live", "main:not(#still, #not-there)"],
  ["Docs", "docs/", "article"],
  ["Your logs", "analysis.html", "[data-testid=example]"],
  ["Map", "map.html", "[data-pace=paused] #picture .site"],
];

const [LEARN, CHALLENGES, LABORATORY, LIVE, DOCS, LOGS, MAP] = PAGES;
const EXTRA_PAGES = [LOGS, MAP];

/** Returns a regex that matches exactly `time`. A substring match for 1.900 s would also match 11.900 s. */
const whole = (time) => new RegExp(`^${time.replaceAll(".", "\\.")}$`);

const link = (page, name) =>
  page.getByRole("navigation", { name: "Quorumscope" }).getByRole("link", { name, exact: true });

/** Runs in the page. Returns the header links that can be tapped without scrolling. */
function reachable(links) {
  const isOnTop = (link) => {
    const { left, right, top } = link.getBoundingClientRect();
    return (
      [left + 2, right - 2].every((x) => document.elementFromPoint(x, top + 10) === link) &&
      link.scrollWidth <= link.clientWidth
    );
  };
  return links.filter(isOnTop).map(({ textContent, href }) => [textContent, href]);
}

async function reachesAll(page) {
  await page.locator(".places summary").click();
  await expect
    .poll(() => page.locator(".places a").evaluateAll(reachable), page.url())
    .toEqual(PAGES.map(([name, path]) => [name, new URL(`/dist/${path}`, page.url()).href]));
  await page.keyboard.press("Escape");
  await expect(link(page, "Map")).toBeHidden();
}

async function arrive(page, destination) {
  const [name, , running] = destination;
  if (EXTRA_PAGES.includes(destination)) await page.locator(".places summary").click();
  await link(page, name).click();
  await page.locator(".places [aria-current=page]", { hasText: name }).waitFor({ state: "attached" });
  await page.locator(running).first().waitFor({ state: "attached" });
  // A page dims its picture while computing, which would distort axe's contrast check.
  await page.locator(".computing").first().waitFor({ state: "detached" });
}

/** Opens a page of the documentation, and switches to the dark theme there. */
async function chooseDarkTheme(page) {
  // The theme must be set before the body exists.
  await page.addInitScript(() => {
    const note = () => {
      if (document.body) window.firstTheme ??= String(document.documentElement.dataset.theme);
    };
    new MutationObserver(note).observe(document, { childList: true, subtree: true });
  });
  await page.goto("docs/rules/raft.majority-quorum.html");
  await page.getByTestId("theme").click();
}

/** Checks the navigation, the theme, the dialogs and their keys on the open page. */
async function expectSharedShell(page) {
  const theme = () => page.evaluate(() => document.documentElement.dataset.theme);
  await reachesAll(page);
  expect([await page.evaluate(() => window.firstTheme), await theme()], page.url()).toEqual(["dark", "dark"]);
  expect(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), page.url()).toBeTruthy();
  expect(await axe(page), page.url()).toEqual([]);
  for (const [key, name] of [
    ["?", "Keys and help"],
    ["s", "Share"],
  ]) {
    await page.keyboard.press(key);
    await page.getByRole("dialog", { name }).waitFor();
    expect(await axe(page), `${name} at ${page.url()}`).toEqual([]);
    await page.keyboard.press("Escape");
    await page.locator("dialog.sheet").waitFor({ state: "detached" });
  }
  for (const expected of ["light", "dark"]) {
    await page.keyboard.press("d");
    await expect.poll(theme).toBe(expected);
  }
}

async function visitEach(page, destinations) {
  for (const destination of destinations) {
    await test.step(destination[0], async () => {
      await arrive(page, destination);
      await expectSharedShell(page);
    });
  }
}

onScreens([PHONE], () => {
  test("on a phone, the app's pages share navigation, theme and keyboard shortcuts", async ({ page }) => {
    await chooseDarkTheme(page);
    await visitEach(page, [LEARN, CHALLENGES, LABORATORY, LIVE]);
    // A static server has no live cluster, so 404 errors in the console are expected.
    ignoreMessages(page, /404/);
  });

  test("on a phone, the other pages share navigation, theme and keyboard shortcuts", async ({ page }) => {
    await chooseDarkTheme(page);
    await reachesAll(page);
    await visitEach(page, [DOCS]);
    await test.step("a figure in the documentation follows the theme", async () => {
      await expect(page.locator("quorum-scope .frame").first()).toHaveCSS("color-scheme", "dark");
    });
    await test.step("the snippet page", async () => {
      await page.goto("snippets.html");
      await expectSharedShell(page);
    });
  });

  test("on a phone, the extras share navigation, theme and keyboard shortcuts", EXTRAS, async ({ page }) => {
    await chooseDarkTheme(page);
    await visitEach(page, EXTRA_PAGES);
    await arrive(page, DOCS);
  });
});

/** Checks the keys of playback on the open page, and returns the title and size of each of its buttons. */
async function usePlayback(page) {
  const clock = page.locator(".clock b");
  const rests = () => page.locator('body:not(:has([data-pace=computing])) shell-transport[playing="false"]').waitFor();
  await rests();
  const buttons = await page
    .locator(".time shell-transport button")
    // The laboratory's arrow keys move by steps, so its buttons for one event do not name them.
    .evaluateAll((all) => all.map((it) => [it.title.replace(/ \([←→]\)$/, ""), it.offsetWidth, it.offsetHeight]));
  const speed = Number(await page.getByTestId("speed").inputValue());
  await page.keyboard.press("+");
  await page.locator(`shell-transport[speed="${speed + 1}"]`).waitFor();
  for (const key of ["Shift+ArrowRight", "Home", "ArrowRight"]) {
    const before = await clock.textContent();
    await page.keyboard.press(key);
    await clock.filter({ hasNotText: whole(before) }).waitFor();
    await rests();
  }
  return buttons;
}

async function openLaboratory(page) {
  await page.goto("#laboratory");
  await page.locator("[data-node]").first().waitFor();
}

test("the laboratory has a large stage, and the shared playback controls and shortcuts", async ({ page }) => {
  await openLaboratory(page);
  const { width, height } = await page.locator(".stage").boundingBox();
  expect(width * height > (1440 * 900) / 2, `the stage has ${width} × ${height} pixels`).toBeTruthy();
  expect(await usePlayback(page)).toHaveLength(3);
});

test("laboratory, log viewer and map share playback controls and shortcuts", EXTRAS, async ({ page }) => {
  await openLaboratory(page);
  const laboratory = await usePlayback(page);
  await arrive(page, LOGS);
  await page.getByTestId("example").click();
  const logs = await usePlayback(page);

  await arrive(page, LABORATORY);
  await page.getByTestId("scenario").click();
  await page.keyboard.type("agent");
  await page.keyboard.press("Enter");
  await page.waitForURL("map.html");
  const map = await usePlayback(page);
  expect(logs).toHaveLength(5);
  // The laboratory has the jumps between marks in a menu.
  expect([laboratory, map]).toEqual([logs.slice(1, -1), logs]);
});

test("the map handles a key pressed during cluster startup", EXTRAS, async ({ page }) => {
  await page.goto("map.html");
  const clock = page.locator("[data-pace=paused] .clock b");
  const start = await clock.textContent();
  await page.keyboard.press("Shift+ArrowRight");
  const first = await clock.filter({ hasNotText: whole(start) }).textContent();
  await page.keyboard.press("Shift+ArrowRight");
  await clock.filter({ hasNotText: whole(first) }).waitFor();
  // Home restarts the cluster, and the second key press arrives before the first frame.
  await page.evaluate(() => {
    for (const keys of [{ key: "Home" }, { key: "ArrowRight", shiftKey: true }]) {
      document.body.dispatchEvent(new KeyboardEvent("keydown", { ...keys, bubbles: true }));
    }
  });
  await clock.filter({ hasText: whole(first) }).waitFor();
});

onScreens([{ ...PHONE, javaScriptEnabled: false }], () => {
  test("without JavaScript, documentation links work and the theme button is hidden", async ({ page }) => {
    await page.goto("docs/rules/raft.majority-quorum.html");
    await expect(page.getByTestId("theme")).toBeHidden();
    await link(page, "Docs").click();
    await page.locator("article").getByRole("link", { name: "glossary" }).click();
    await expect(page).toHaveURL("docs/glossary.html");
  });

  test("without JavaScript, the documentation links to the log viewer", EXTRAS, async ({ page }) => {
    await page.goto("docs/");
    await page.locator("article").getByRole("link", { name: "Your logs" }).click();
    await expect(page).toHaveURL("analysis.html");
  });
});

onScreens([{ viewport: { width: 1280, height: 720 }, reducedMotion: "no-preference" }], () => {
  test("the Laboratory link keeps the current run, and hovering over the logo shows the links in lecture mode", async ({
    page,
  }) => {
    await page.goto("#without=raft.up-to-date-check");
    await page.getByTestId("rule-off").waitFor();
    await link(page, "Laboratory").click();
    expect(new URL(page.url()).hash).not.toBe("#laboratory");
    await page.keyboard.press("l");
    await link(page, "Docs").waitFor({ state: "hidden" });
    await page.locator(".app.lecture .brand").hover();
    await reachesAll(page);
  });
});
