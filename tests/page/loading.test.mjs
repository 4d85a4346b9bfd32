// Tests how `serve` delivers the page, what it shows if it cannot start, and that it needs no server afterwards.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { get } from "node:http";
import { join } from "node:path";
import {
  DESKTOP,
  DIST,
  expect,
  ignoreMessages,
  light,
  onScreens,
  requireOptimisedPage,
  test,
} from "../browser/fixtures.mjs";

/** Unlike `fetch`, returns the body without decompressing it. */
async function download(url, headers) {
  const [response] = await once(get(url, { headers }), "response");
  return { status: response.statusCode, headers: response.headers, body: Buffer.concat(await response.toArray()) };
}

test("static files are compressed and cached", async ({ server }) => {
  requireOptimisedPage();
  for (const [file, type] of [
    ["index.html", "text/html"],
    ["shell/style.css", "text/css"],
    ["quorum-scope.js", "text/javascript"],
    ["laboratory/quorumscope_web_bg.wasm", "application/wasm"],
  ]) {
    for (const [accepted, encoding, suffix] of [
      ["gzip, deflate, br, zstd", "br", ".br"],
      ["gzip", "gzip", ".gz"],
      ["identity", undefined, ""],
    ]) {
      const request = (conditions) =>
        download(new URL(file, server.url), { "Accept-Encoding": accepted, ...conditions });
      const name = file + suffix;
      const { headers, body } = await request();
      expect(body.equals(readFileSync(join(DIST, name))), name).toBe(true);
      expect(headers, name).toMatchObject({
        "content-type": type,
        "cache-control": "no-cache",
        vary: "accept-encoding",
      });
      expect(headers["content-encoding"], name).toBe(encoding);
      expect((await request({ "If-None-Match": headers.etag })).status, name).toBe(304);
      expect((await request({ "If-Modified-Since": headers["last-modified"] })).status, name).toBe(304);
      expect((await request({ "If-None-Match": '"older"' })).status, name).toBe(200);
    }
  }
});

onScreens([light(DESKTOP)], () => {
  test("the page needs its server only to start", async ({ cluster, lab, page }) => {
    await test.step("a wasm load failure shows a themed error", async () => {
      const message = page.locator("#not-there");
      await page.route("**/*.wasm", (route) => route.abort());
      await lab.visit(cluster.url);
      await expect(message).toBeVisible();
      for (const text of ["has not started", "Error: ", "reload the page", "WebAssembly"])
        await expect(message).toContainText(text);
      await lab.expectTheme("light");
      await expect(page.locator("body")).toHaveCSS("background-color", "rgb(243, 244, 247)");
      await lab.checkScreen("error");

      await page.unrouteAll();
      await lab.load(`${cluster.url}#laboratory`);
      await expect(message).toBeHidden();
      ignoreMessages(page, /ERR_FAILED/);
    });

    await test.step("a loaded page works without its server", async () => {
      await cluster.stop();
      await lab.crash("n1");
      await lab.press("End");
      await lab.leader("n1");
      await lab.chooseScenario("pbft-silent-primary");
      await expect(lab.nodes).toHaveCount(4);
    });
  });
});

test("a browser without WebAssembly shows instructions", async ({ server, page }) => {
  await page.addInitScript(() => delete window.WebAssembly);
  await page.goto(server.url);
  await expect(page.locator("#not-there")).toBeVisible();
});

test.describe(() => {
  test.use({ javaScriptEnabled: false });

  test("a browser without JavaScript shows instructions", async ({ server, page }) => {
    await page.goto(server.url);
    await expect(page.locator("body")).toContainText("JavaScript is enabled", { useInnerText: true });
  });
});
