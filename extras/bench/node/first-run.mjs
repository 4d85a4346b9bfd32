// node extras/bench/node/first-run.mjs CLONE [--until-live]
// Times `./run` in another clone: a cold run if the clone has no target directory, and a warm one afterwards.
// One tab opens at the first moment and crashes a node. It must still show that crash when the build has ended.
// Needs the packages of xtask/ (`npm ci --prefix xtask`) and Chromium.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { launch, newTab } from "../../../wasm/package/element/test/harness.mjs";

const [clone, untilLive] = process.argv.slice(2);
const browser = await launch();
const tab = await newTab(browser, { viewport: { width: 1440, height: 900 } });

const start = performance.now();
const report = (text) => console.log(`${((performance.now() - start) / 1000).toFixed(1).padStart(7)} s  ${text}`);
const env = { ...process.env, DISPLAY: "", WAYLAND_DISPLAY: "" };
const run = spawn("./run", ["--listen", "127.0.0.1:0"], { cwd: clone, env, stdio: ["ignore", "pipe", "inherit"] });
process.on("exit", () => run.kill());

async function crashNode(url) {
  await tab.goto(`${url}#laboratory`);
  await tab.getByTestId("node-n1").locator(".name").click();
  await tab.getByTestId("menu-crash").click();
  await tab.locator("[data-status=crashed]").first().waitFor();
  await tab.evaluate(() => (window.neverReloaded = true));
  report("=> an interactive cluster");
}

async function watchLive(url) {
  const live = await newTab(browser);
  await live.goto(url);
  await live.locator('[data-node][data-role="leader"]').first().waitFor();
  report("=> Live shows a leader");
  await live.close();
}

let interactive;
let live;
let stagesLeft;
for await (const line of createInterface(run.stdout)) {
  if (line) report(line);
  assert.doesNotMatch(line, /FAILED/);
  const [url] = line.match(/http:\S+/) ?? [];
  if (url) interactive ??= crashNode(url);
  if (line.startsWith("live cluster")) live = watchLive(url);
  const [, stages] = line.match(/^\[\d\/(\d)\].* (done|skipped)/) ?? [];
  if (stages) stagesLeft = (stagesLeft ?? stages) - 1;
  if (live && (untilLive || stagesLeft === 0)) break;
}
assert.ok(live, "./run has exited");
await Promise.all([interactive, live]);
assert.ok(await tab.evaluate(() => window.neverReloaded && !!document.querySelector("[data-status=crashed]")));
assert.deepEqual(tab.messages, []);
run.kill("SIGINT");
await Promise.all([once(run, "exit"), browser.close()]);
