// Tests the release executable in QUORUMSCOPE_BIN (`cargo xtask dist` calls this).
// Copies only the executable into an empty directory, and opens the pages that it serves in Chromium.
import { execFileSync } from "node:child_process";
import { copyFileSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startServer } from "../docs/site/test/server.js";
import { BINARY, expect, test } from "../tests/browser/fixtures.mjs";

let dir;
test.beforeAll(() => {
  dir = mkdtempSync(join(tmpdir(), "quorumscope-dist-"));
  copyFileSync(BINARY, join(dir, "quorumscope"));
});
test.afterEach(() => expect(readdirSync(dir)).toEqual(["quorumscope"]));
test.afterAll(() => rmSync(dir, { recursive: true }));

/** Returns a `baseURL` fixture that runs the executable with `words`. */
function servedBy(...words) {
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's dependencies from this pattern.
  return async ({}, use) => {
    const server = await startServer("./quorumscope", words, { cwd: dir });
    await use(server.url);
    server.close();
  };
}

test.use({ viewport: { width: 1440, height: 900 }, baseURL: servedBy("serve", "--listen", "127.0.0.1:0") });

test("the examples of the top-level help work", () => {
  const run = (words) => execFileSync("./quorumscope", words, { cwd: dir, encoding: "utf8" });
  const examples = run(["--help"]).match(/(?<=^ {2}quorumscope ).*/gm);
  // The other tests run `serve`, on a free port.
  for (const example of examples.filter((example) => example !== "serve")) run(example.split(" "));
});

test("the laboratory is served with brotli and a CSP, and elects a leader", async ({ page }) => {
  const headers = await (await page.goto("/#laboratory")).allHeaders();
  expect(headers["content-encoding"]).toBe("br");
  expect(headers["content-security-policy"]).toMatch(/script-src [^;]*'sha256-/);
  await page.getByTestId("node-n1").waitFor();
  await page.keyboard.press("End");
  await page.locator('[data-node][data-role="leader"]').first().waitFor();
});

test("the log viewer shows its example", async ({ page }) => {
  await page.goto("/analysis.html");
  await page.getByTestId("example").click();
  await page.getByTestId("lanes").waitFor();
});

test("the map draws a federation", async ({ page }) => {
  await page.goto("/map.html");
  await page.locator("#picture [data-pick]").first().waitFor({ state: "attached" });
});

test("documentation figures and search work", async ({ page }) => {
  await page.goto("/docs");
  await page.getByRole("heading", { level: 1 }).waitFor();
  await page.goto("/docs/lessons/snapshot.html");
  await page.$eval("quorum-scope", ({ ready }) => ready.then(() => {}));
  await page.getByRole("combobox").first().fill("quorum");
  await page.getByRole("option").first().waitFor();
});

test.describe(() => {
  test.use({ baseURL: servedBy("analyze", "etcd-slow-disk", "--web") });

  test("`analyze --web` shows the analysis of a log", async ({ page }) => {
    await page.goto("/analysis.html#analysis.json");
    await page.getByTestId("lanes").waitFor();
  });
});
