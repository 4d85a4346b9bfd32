// Tests the debugger's Code tab.

import { readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { DESKTOP, DIST, PHONE, ROOT, axe, expect, ignoreMessages, onScreens, test } from "../browser/fixtures.mjs";

const CHECK = "append.previous-entry";
const REJECTION = `#scenario=raft-figure-7&rule=${CHECK}`;

const openTab = (lab, hasText) => lab.click(lab.page.getByTestId("step-tab").filter({ hasText }));
const label = (page, rule) => page.locator(`.code-label[data-rule="${rule}"]`).first();

/** The function of `rule` has the text and the line numbers of the file that it names. */
async function expectSource(page, rule) {
  const listing = page.locator(".code-function", { has: label(page, rule) });
  const [file, first] = (await listing.locator(".code-file").textContent()).split(":");
  const rows = listing.locator(".code-line");
  const last = await rows.last().getAttribute("data-line");
  const source = readFileSync(join(ROOT, file), "utf8")
    .split("\n")
    .slice(first - 1, last);
  const withoutSpaces = (lines) => lines.join("").replace(/\s/g, "");
  expect(withoutSpaces(await rows.allTextContents())).toBe(withoutSpaces(source));
  await expect(page.locator(".code-rule", { has: label(page, rule) }).locator(".code-anchor")).toContainText(
    `"${rule}"`,
  );
}

onScreens([DESKTOP, { ...PHONE, viewport: { width: 390, height: 664 } }], () => {
  test("the handler loads on demand, and marks its rules by outcome", async ({ lab, page }) => {
    const downloads = () => page.fetched.filter((path) => path.includes("/code/")).map((path) => basename(path));
    await lab.visit(REJECTION);
    const values = await page.locator(`[data-paper-rule="${CHECK}"] code`).textContent();
    expect(downloads()).toEqual([]);

    await openTab(lab, "Code");
    await expect(label(page, CHECK)).toBeInViewport({ ratio: 0.9 });
    await expect(label(page, CHECK)).toContainText("failed");
    await expect(label(page, CHECK)).toContainText(values);
    await expect(label(page, "append.term")).toContainText("passed");
    await expect(label(page, "append.store")).toContainText("not reached");
    await expect(page.locator(".code-keyword", { hasText: "return" }).first()).toBeAttached();
    await expectSource(page, CHECK);
    expect(downloads().sort()).toEqual(["listing.css", "listing.js", "raft.json"]);
    await lab.checkScreen("code");
    expect(await axe(page)).toEqual([]);

    await page.locator("handler-code").press("End");
    await expect(page.locator(".code-line").last()).toBeInViewport();
    await openTab(lab, "Rules");
    await lab.click("replay-rule");
    await openTab(lab, "Code");
    await expect(label(page, CHECK)).toContainText("switched off");
  });
});

test.describe("under a subpath", () => {
  test.use({ siteOptions: { dir: dirname(DIST) } });

  test("a failed download shows an error, and can be retried", async ({ lab, page, site }) => {
    await page.route("**/code/*", (route) => route.abort());
    await lab.open(`${site.url}/${basename(DIST)}/#scenario=pbft-normal-case&rule=prepared.quorum`);
    await openTab(lab, "Code");
    await expect(page.locator("handler-code").getByRole("alert")).toContainText("failed to load");

    await page.unroute("**/code/*");
    await page.getByRole("button", { name: "Try again" }).press("Enter");
    await expect(label(page, "prepared.quorum")).toBeInViewport();
    await expect(page.locator("handler-code")).toBeFocused();
    await expectSource(page, "prepared.quorum");
    ignoreMessages(page, /ERR_FAILED/);
  });
});
