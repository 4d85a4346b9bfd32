// Assertions about the layout of the main page.

import { tool } from "../../wasm/package/element/test/harness.mjs";
import { settle } from "./renders.mjs";

const { expect } = tool("@playwright/test");

/** Waits for renders, CSS transitions and animations to end. */
export async function untilStill(page) {
  await settle(page);
  await page.waitForFunction(() => document.getAnimations().length === 0);
}

/** Resizes the window, in CSS pixels: zoom at 150 % on a window of 1280×720 leaves 853×480. */
export async function resize(page, width, height) {
  await page.setViewportSize({ width, height });
  await untilLaidOut(page);
}

/** Waits until the picture has been drawn for its current size. */
export async function untilLaidOut(page) {
  // Resize observers run at the end of the next frame.
  await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve))));
  await settle(page);
}

/** Runs in the page. Returns the window's size, and what scrolls in it. */
function readOverflow() {
  const root = document.scrollingElement;
  const horizontal = [];
  const vertical = [];
  for (const element of document.querySelectorAll("body *:not(svg *)")) {
    const style = getComputedStyle(element);
    if (style.visibility === "hidden") continue;
    const name = element.getAttribute("class") ?? element.tagName;
    if (/auto|scroll/.test(style.overflowX) && element.scrollWidth > element.clientWidth + 1) horizontal.push(name);
    if (/auto|scroll/.test(style.overflowY) && element.scrollHeight > element.clientHeight + 1) vertical.push(name);
  }
  const pageScrolls = root.scrollWidth > innerWidth || root.scrollHeight > innerHeight;
  return { width: innerWidth, height: innerHeight, pageScrolls, horizontal, vertical };
}

/** The page fits its window, and nothing scrolls horizontally. A panel may scroll vertically. */
export function expectFits(page) {
  // A phone enlarges its layout viewport if the content is too wide.
  return expect
    .poll(() => page.evaluate(readOverflow))
    .toMatchObject({ ...page.viewportSize(), pageScrolls: false, horizontal: [] });
}

export function expectNoPanelScrolls(page) {
  return expect.poll(() => page.evaluate(readOverflow)).toMatchObject({ vertical: [] });
}

/** Runs in the page. Lists the visible `parts` that one of `covers` overlaps, or that extend beyond `frame`. */
function findHidden({ parts, covers, frame }) {
  const visible = (selector) =>
    [...document.querySelectorAll(selector)]
      .filter((element) => getComputedStyle(element).visibility !== "hidden")
      .map((element) => ({
        name: `${element.getAttribute("class")} ${element.textContent.slice(0, 20)}`,
        ...element.getBoundingClientRect().toJSON(),
      }))
      .filter(({ width, height }) => width > 0 && height > 0);
  const overlap = (a, b) =>
    a.right > b.left + 1 && b.right > a.left + 1 && a.bottom > b.top + 1 && b.bottom > a.top + 1;
  const exceeds = (a, b) =>
    a.left < b.left - 1 || a.top < b.top - 1 || a.right > b.right + 1 || a.bottom > b.bottom + 1;
  const above = visible(covers);
  const problems = [];
  for (const part of visible(parts)) {
    if (frame && exceeds(part, visible(frame)[0])) problems.push(`${part.name} is cut off`);
    for (const cover of above) {
      if (overlap(part, cover)) problems.push(`${part.name} is under ${cover.name}`);
    }
  }
  return problems;
}

const CLUSTER = ".node .body, .node .disk, .node .name, .node .role, .client";

/** The whole cluster is visible, and large enough to use. */
export async function expectClusterVisible(page, message) {
  // Beside the table, the nodes shrink before the picture scrolls. WCAG 2.5.8 requires targets of 24 px.
  const minDiameterPx = (await page.locator(".log.placed").count()) > 0 ? 23.5 : 43.5;
  const covers =
    ".legend li, .tools button, .faults button, .step-buttons button, .side-panel, .hint, .notice, .from-link, .top, .time, .log, .board";
  await untilStill(page);
  await expect
    .poll(() => page.evaluate(findHidden, { parts: CLUSTER, covers, frame: ".picture" }), message)
    .toEqual([]);
  const diameter = () => page.evaluate(() => document.querySelector(".node .body").getBoundingClientRect().width);
  await expect.poll(diameter, message).toBeGreaterThan(minDiameterPx);
  await expectFits(page);
}

/** One hint or notice is shown, and it covers no content. */
export async function expectCaptionClear(page, message) {
  const covers = ".hint, .notice";
  const parts = `${CLUSTER}, .node .meter, .board, .log .row, .tree, .lane-name, .strip`;
  await untilStill(page);
  await expect(page.locator(covers).filter({ visible: true }), message).toHaveCount(1);
  // A retry would pass as soon as the notice expires.
  expect(await page.evaluate(findHidden, { parts, covers }), message).toEqual([]);
}

/**
 * Runs in the page. Lists the visible words and controls. A word is any run of characters with a letter or a digit,
 * also inside the drawings. Each node and client is a control; the cells of the log table count as one.
 */
export function readDensity() {
  const isVisible = (element) => {
    const { width, height, top, bottom } = element.getBoundingClientRect();
    const isClipped = (part) =>
      part !== null && (getComputedStyle(part).clipPath.startsWith("inset(50%") || isClipped(part.parentElement));
    return (
      width > 1 &&
      height > 1 &&
      bottom > 0 &&
      top < innerHeight &&
      element.checkVisibility({ visibilityProperty: true }) &&
      !isClipped(element)
    );
  };
  const visible = (selector) => [...document.querySelectorAll(selector)].filter(isVisible);
  const ownText = (element) => {
    if (element.matches("select")) return element.selectedOptions[0]?.text ?? "";
    if (element.matches("input")) return element.type === "text" ? element.value : "";
    // The number in a tally's seat is part of a symbol.
    if (element.closest("[data-testid^=tally-]") && /^\d+$/.test(element.textContent)) return "";
    return [...element.childNodes].map((child) => (child.nodeType === Node.TEXT_NODE ? child.data : " ")).join("");
  };
  const words = visible("body *").flatMap((element) => ownText(element).split(/\s+/));
  // The log counts once. So does the caption, whose links change from moment to moment.
  const controls = visible("a[href], button, input, select, textarea, summary, [role=button], [role=slider]").map(
    (control) => control.closest(".log > svg, .hint") ?? control,
  );
  return {
    words: words.filter((word) => /[\p{L}\p{N}]/u.test(word)),
    controls: [...new Set(controls)].map(
      (control) => control.dataset.testid ?? control.ariaLabel ?? control.textContent.slice(0, 20),
    ),
  };
}
