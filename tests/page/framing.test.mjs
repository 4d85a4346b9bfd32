// Tests which pages of `quorumscope serve` another site may frame.

import { expect, test } from "../browser/fixtures.mjs";

test("another site can frame a challenge, but not the page that controls live nodes", async ({
  page,
  request,
  server,
  site,
}) => {
  const src = new URL("embed.html#challenge=two-leaders", server.url);
  site.files.set("/host.html", `<!doctype html><iframe width="720" height="560" src="${src}"></iframe>`);
  await page.goto(`${site.url}/host.html`);
  await page.frameLocator("iframe").frameLocator("iframe").getByTestId("challenge").waitFor();
  expect((await request.get(server.url)).headers()["content-security-policy"]).toContain("frame-ancestors 'self'");
});
