// Tests that tab.html recovers from failed downloads. Its link has no invitation, which only a started node can report.

import { expect, ignoreMessages, test } from "../browser/fixtures.mjs";

const FAILED = /failed|error/i;

for (const file of ["main.js", "join.js", "pbft.js", "worker-pbft.js"]) {
  test(`a tab retries if ${file} fails to load`, async ({ context, page, site }) => {
    let requests = 0;
    await context.route(`**/tab/${file}`, (route) => (++requests === 1 ? route.abort() : route.continue()));
    await page.goto(`${site.url}/tab.html?pbft`, { waitUntil: "commit" });
    await expect(page.getByRole("alert")).toContainText("The invitation link is incomplete");
    expect(requests).toBeGreaterThan(1);
    ignoreMessages(page, FAILED);
  });
}

test("a tab names the cause if its retries fail too", async ({ page, site }) => {
  await page.route("**/tab/main.js", (route) => route.abort());
  await page.goto(`${site.url}/tab.html`, { waitUntil: "commit" });
  await expect(page.locator("#doing")).toContainText("could not be downloaded");
  ignoreMessages(page, FAILED);
});
