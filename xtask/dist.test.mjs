// node xtask/dist.test.mjs EXECUTABLE (`cargo xtask dist` calls this)
// Copies only the executable into an empty directory, and opens the pages that it serves in Chromium.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { copyFileSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { startServer } from "../docs/site/test/server.js";
import { launch, newTab } from "../wasm/package/element/test/harness.mjs";

const dir = mkdtempSync(join(tmpdir(), "quorumscope-dist-"));
process.on("exit", () => rmSync(dir, { recursive: true }));
copyFileSync(process.argv[2], join(dir, "quorumscope"));
const browser = await launch();
after(() => browser.close());

const SERVE = ["serve", "--listen", "127.0.0.1:0"];
const ANALYZE = ["analyze", "etcd-slow-disk", "--web"];

/** Defines a test that starts the executable with `words` and runs `check` in a tab. Fails on console output. */
function served(name, words, check) {
  test(name, async (context) => {
    const server = await startServer("./quorumscope", words, { cwd: dir });
    context.after(server.close);
    const tab = await newTab(browser, { baseURL: server.url, viewport: { width: 1440, height: 900 } });
    await check(tab);
    assert.deepEqual(tab.messages, []);
    assert.deepEqual(readdirSync(dir), ["quorumscope"]);
    await tab.close();
  });
}

test("the examples of the top-level help work", () => {
  const run = (words) => execFileSync("./quorumscope", words, { cwd: dir, encoding: "utf8" });
  const examples = run(["--help"]).match(/(?<=^ {2}quorumscope ).*/gm);
  // The other tests run `serve`, on a free port.
  for (const example of examples.filter((example) => example !== "serve")) run(example.split(" "));
  assert.deepEqual(readdirSync(dir), ["quorumscope"]);
});

served("the laboratory is served with brotli and a CSP, and elects a leader", SERVE, async (tab) => {
  const headers = await (await tab.goto("/#laboratory")).allHeaders();
  assert.equal(headers["content-encoding"], "br");
  assert.match(headers["content-security-policy"], /script-src [^;]*'sha256-/);
  await tab.getByTestId("node-n1").waitFor();
  await tab.keyboard.press("End");
  await tab.locator('[data-node][data-role="leader"]').first().waitFor();
});

served("the log viewer shows its example", SERVE, async (tab) => {
  await tab.goto("/analysis.html");
  await tab.getByTestId("example").click();
  await tab.getByTestId("lanes").waitFor();
});

served("the map draws a federation", SERVE, async (tab) => {
  await tab.goto("/map.html");
  await tab.locator("#picture [data-pick]").first().waitFor({ state: "attached" });
});

served("documentation figures and search work", SERVE, async (tab) => {
  await tab.goto("/docs");
  await tab.getByRole("heading", { level: 1 }).waitFor();
  await tab.goto("/docs/lessons/snapshot.html");
  await tab.$eval("quorum-scope", ({ ready }) => ready.then(() => {}));
  await tab.getByRole("combobox").first().fill("quorum");
  await tab.getByRole("option").first().waitFor();
});

served("`analyze --web` shows the analysis of a log", ANALYZE, async (tab) => {
  await tab.goto("/analysis.html#analysis.json");
  await tab.getByTestId("lanes").waitFor();
});
