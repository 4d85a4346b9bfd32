// Tests that tab.html recovers from failed downloads. Its link has no invitation, which only a started node can report.

import { expect, ignoreMessages, test } from "../browser/fixtures.mjs";

const FAILED = /failed|error/i;

/** Fails the download of `files[0]` in the first load, of `files[1]` in the second, and so on. Returns those that failed. */
async function failInTurn(context, files) {
  const failed = [];
  let load = -1;
  await context.route("**/tab.html*", (route) => {
    load++;
    return route.continue();
  });
  await context.route("**/tab/*.js", (route) => {
    if (!route.request().url().endsWith(`/${files[load]}`)) return route.continue();
    failed[load] = files[load];
    return route.abort();
  });
  return failed;
}

test("a tab starts after a failed download", async ({ context, page, site }) => {
  const failed = await failInTurn(context, ["main.js"]);
  await page.goto(`${site.url}/tab.html?pbft`, { waitUntil: "commit" });
  await expect(page.getByRole("alert")).toContainText("The invitation link is incomplete");
  expect(failed).toEqual(["main.js"]);
  ignoreMessages(page, FAILED);
});

test("a tab retries whichever file fails to load, and names the cause after three retries", async ({
  context,
  page,
  site,
}) => {
  const files = ["worker-pbft.js", "pbft.js", "join.js", "main.js"];
  const failed = await failInTurn(context, files);
  await page.goto(`${site.url}/tab.html?pbft`, { waitUntil: "commit" });
  await expect(page.locator("#doing")).toContainText("could not be downloaded");
  expect(failed).toEqual(files);
  ignoreMessages(page, FAILED);
});
