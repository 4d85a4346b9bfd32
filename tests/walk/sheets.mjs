// Renders contact sheets of all lesson pages and of the classic scenarios. Run after `cargo xtask page`:
//
//   node tests/walk/sheets.mjs [--only TEXT] [wide-dark] [lecture-light] [phone-dark] …
//
// Each argument names a viewport (wide, lecture, phone) and a theme; the default is all six. Writes to target/sheets.

import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { DIST, ROOT, launch, newTab, serve } from "../../wasm/package/element/test/harness.mjs";

const WINDOWS = {
  wide: { width: 1440, height: 900, columns: 2 },
  lecture: { width: 1280, height: 720, columns: 2 },
  phone: { width: 390, height: 844, columns: 4 },
};
const LOOKS = Object.keys(WINDOWS).flatMap((name) => [`${name}-dark`, `${name}-light`]);
const SHEET_WIDTH = 1900;
const OUT = join(ROOT, "target/sheets");

const marks = (count) => Array(count).fill("Shift+ArrowRight");
/** Built-in scenarios, each with the key presses that lead to the state to capture. */
const CLASSICS = [
  ["Leader crash", ["x", "1", "3", "Enter", ...marks(2)]],
  ["PBFT's normal case", marks(2)],
  ["View change", marks(2)],
  ["Single-decree Paxos", marks(3)],
  ["Duelling proposers", marks(4)],
  ["HotStuff three-chain", marks(3)],
  ["Snapshot install", marks(2)],
];

/** Takes a screenshot of each lesson page before and after answering. Logs the pages whose text overflows. */
async function lesson(page, look, id) {
  const shots = { asked: [], answered: [] };
  await page.evaluate((hash) => (location.hash = hash), `#learn=${id}${look.startsWith("lecture") ? "&lecture" : ""}`);
  for (let number = 0, pages = 1; number < pages; number++) {
    const shoot = async (phase) => {
      await page.locator(`[data-lesson="${id}"][data-page="${number}"][data-phase=${phase}]`).waitFor();
      await page.waitForTimeout(120);
      const hidden = await page.locator(".slide").evaluate((slide) => slide.scrollHeight - slide.clientHeight);
      if (hidden > 1) console.log(`${look} ${id}/${number + 1} ${phase}: ${hidden} px need scrolling`);
      shots[phase].push(await page.screenshot({ type: "jpeg", quality: 90 }));
    };
    if (number > 0) await page.keyboard.press("PageDown");
    await shoot("asked");
    pages = Number((await page.locator(".page .place p").innerText()).match(/\d+$/)[0]);
    await page.keyboard.press("1");
    await page.locator(".page:not([data-phase=asked])").waitFor();
    if (await page.locator("[data-phase=running]").count()) await page.keyboard.press("PageDown");
    await shoot("answered");
  }
  return shots;
}

async function classics(page, look) {
  const shots = [];
  const size = page.viewportSize();
  const drawn = () => page.locator(".stage:not(.computing) .picture svg").first().waitFor();
  for (const [scenario, keys] of CLASSICS) {
    // A small window hides the list of scenarios.
    await page.setViewportSize({ width: WINDOWS.wide.width, height: WINDOWS.wide.height });
    if (await page.locator(".app.lecture").count()) await page.keyboard.press("l");
    if (await page.locator(".app.learning").count())
      await page.getByText("Laboratory", { exact: true }).first().click();
    await page.getByRole("combobox", { name: "Scenario" }).fill(scenario);
    await page.getByRole("option").filter({ hasText: scenario }).first().click();
    await page.evaluate(() => document.activeElement.blur());
    await page.waitForTimeout(300);
    for (const key of keys) await drawn().then(() => page.keyboard.press(key));
    await page.setViewportSize(size);
    if (look.startsWith("lecture")) await page.keyboard.press("l");
    await page.waitForTimeout(400);
    shots.push(await page.screenshot({ type: "jpeg", quality: 90 }));
  }
  return shots;
}

async function compose(sheet, name, columns, shots) {
  const images = shots.map((shot) => `<img width="100%" src="data:image/jpeg;base64,${shot.toString("base64")}">`);
  const grid = `margin: 0; display: grid; gap: 6px; grid-template-columns: repeat(${columns}, 1fr); background: gray`;
  await sheet.setContent(`<!doctype html><body style="${grid}">${images.join("")}`);
  await sheet.screenshot({ path: join(OUT, `${name}.jpg`), quality: 90, fullPage: true });
}

const { values, positionals } = parseArgs({
  options: { only: { type: "string", default: "" } },
  allowPositionals: true,
});
const unknown = positionals.find((look) => !LOOKS.includes(look));
if (unknown) throw new Error(`${unknown} is no look: choose from ${LOOKS.join(", ")}`);
const isWanted = (name) => values.only.split(",").some((text) => name.includes(text));

mkdirSync(OUT, { recursive: true });
const [site, browser] = [await serve(DIST), await launch()];
try {
  const sheet = await newTab(browser, { viewport: { width: SHEET_WIDTH, height: 100 } });
  for (const look of positionals.length > 0 ? positionals : LOOKS) {
    const [room, colorScheme] = look.split("-");
    const { columns, ...viewport } = WINDOWS[room];
    const page = await newTab(browser, { viewport, colorScheme, hasTouch: room === "phone", reducedMotion: "reduce" });
    page.setDefaultTimeout(15_000);
    await page.goto(`${site.url}/#learn`);
    await page.getByTestId("all-lessons").click();
    await page.getByTestId("lesson-why-agree").waitFor();
    const ids = await page
      .locator('.lessons [data-testid^="lesson-"]')
      .evaluateAll((all) => all.map((one) => one.dataset.testid));
    await page.keyboard.press("Escape");
    for (const id of ids.map((id) => id.replace("lesson-", "")).filter(isWanted)) {
      const phases = Object.entries(await lesson(page, look, id));
      for (const [phase, shots] of phases) await compose(sheet, `${look}-${id}-${phase}`, columns, shots);
    }
    if (isWanted("classics")) await compose(sheet, `${look}-classics`, columns, await classics(page, look));
    for (const message of page.messages) console.log(`${look}: ${message}`);
    await page.close();
  }
} finally {
  await browser.close();
  site.close();
}
