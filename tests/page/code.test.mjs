// Tests the debugger's Code tab.

import { readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { DESKTOP, DIST, PHONE, ROOT, acrossScreens, axe, expect, ignoreMessages, test } from "../browser/fixtures.mjs";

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

// The subpath shows that the listing's files have relative URLs.
test.use({ siteOptions: { dir: dirname(DIST) } });

test("the Code tab shows the handler's source", async ({ lab, page, site }) => {
  const root = `${site.url}/${basename(DIST)}/`;
  const downloads = () => page.fetched.filter((path) => path.includes("/code/")).map((path) => basename(path));

  await test.step("the handler loads on demand", async () => {
    await lab.load(root + REJECTION);
    await page.locator(`[data-paper-rule="${CHECK}"]`).waitFor();
    expect(downloads()).toEqual([]);
  });

  await test.step("a failed download shows an error, and can be retried", async () => {
    await page.route("**/code/*", (route) => route.abort());

    await openTab(lab, "Code");
    await expect(page.locator("handler-code").getByRole("alert")).toContainText("failed to load");

    await page.unroute("**/code/*");
    await page.getByRole("button", { name: "Try again" }).press("Enter");
    await expect(label(page, CHECK)).toBeInViewport();
    await expect(page.locator("handler-code")).toBeFocused();
    expect(new Set(downloads())).toEqual(new Set(["listing.css", "listing.js", "raft.json"]));
    ignoreMessages(page, /ERR_FAILED/);
  });

  await test.step("another protocol has its own source", async () => {
    await lab.open(`${root}#scenario=pbft-normal-case&rule=prepared.quorum`);
    await openTab(lab, "Code");
    await expect(label(page, "prepared.quorum")).toBeInViewport();
    await expectSource(page, "prepared.quorum");
  });

  await acrossScreens(page, [DESKTOP, { ...PHONE, viewport: { width: 390, height: 664 } }], async () => {
    await test.step("the handler marks its rules by outcome", async () => {
      await lab.open(root + REJECTION);
      const values = await page.locator(`[data-paper-rule="${CHECK}"] code`).textContent();

      await openTab(lab, "Code");
      await expect(label(page, CHECK)).toBeInViewport({ ratio: 0.9 });
      await expect(label(page, CHECK)).toContainText("failed");
      await expect(label(page, CHECK)).toContainText(values);
      await expect(label(page, "append.term")).toContainText("passed");
      await expect(label(page, "append.store")).toContainText("not reached");
      await expect(page.locator(".code-keyword", { hasText: "return" }).first()).toBeAttached();
      await expectSource(page, CHECK);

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
});
