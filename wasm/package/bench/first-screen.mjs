// Measures the first screen: the time from loading to the first committed write, the time from one click to a new
// leader, and the script time per frame. Run it after `cargo xtask page`:
//
//     node wasm/package/bench/first-screen.mjs [ROUNDS]

import { DIST, launch, newTab, serve } from "../element/test/harness.mjs";

const rounds = Number(process.argv[2] ?? 5);
if (!Number.isInteger(rounds) || rounds < 1) throw new Error("ROUNDS must be a whole number above 0");
const quantile = (values, share) =>
  values.toSorted((first, second) => first - second)[Math.ceil(values.length * share) - 1];
const count = (selector) => document.querySelectorAll(selector).length;

const [browser, site] = await Promise.all([launch(), serve(DIST)]);
const measured = { "first commit, ms": [], "new leader, ms": [], "frame p99, Raft, ms": [], "frame p99, PBFT, ms": [] };
for (let round = 0; round < rounds; round++) {
  const page = await newTab(browser, { viewport: { width: 1440, height: 900 } });
  const now = () => page.evaluate(() => performance.now());
  const frames = async () => quantile(await page.evaluate(() => window.__quorumscope_frames()), 0.99);
  const committed = (writes) =>
    page.waitForFunction(
      (text) => document.querySelector("[data-testid=score]")?.textContent.startsWith(text),
      `${writes} write`,
    );
  await page.goto(site.url);
  // The cluster opens with two committed writes.
  await committed(3);
  measured["first commit, ms"].push(await now());
  await page.getByTestId("crash-leader").click();
  const clicked = await now();
  await page.waitForFunction(count, "[data-status=crashed]");
  await page.waitForFunction(count, "[data-role=leader][data-status=up]");
  measured["new leader, ms"].push((await now()) - clicked);
  measured["frame p99, Raft, ms"].push(await frames());
  await page.getByTestId("protocol-pbft").click();
  await committed(2);
  await committed(3);
  measured["frame p99, PBFT, ms"].push(await frames());
  await page.close();
}
for (const [name, values] of Object.entries(measured)) {
  console.log(
    `${name.padEnd(22)} median ${quantile(values, 0.5).toFixed(1).padStart(7)}   worst ${quantile(values, 1).toFixed(1).padStart(7)}`,
  );
}
await Promise.all([browser.close(), site.close()]);
