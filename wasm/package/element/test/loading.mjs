// Tests lazy loading of the engine's second part (`.rest.wasm`), including a failed download.

import assert from "node:assert/strict";
import { events, inTab, visit } from "./pages.mjs";

const REST = /\.rest\.wasm/;
const modules = (page) => page.fetched.filter((path) => path.endsWith(".wasm"));

inTab("a Raft figure plays and accepts commands with only the engine's first part", async (page) => {
  const attributes = 'scenario="split-brain" pause-at="none" speed="100" autoplay';
  await visit(page, `<quorum-scope ${attributes}></quorum-scope>`);
  await events(page, "end");
  await page.getByRole("button", { name: "Crash n2" }).click();
  await page.getByRole("button", { name: "Restart n2" }).waitFor();
  assert.deepEqual(modules(page), ["/quorum-scope.wasm"]);
});

inTab("other protocols fetch the second part, report a failed download, and retry", async (page) => {
  await visit(page, '<quorum-scope id="figure" scenario="leader-election"></quorum-scope>');
  const change = (protocol) =>
    page.evaluate((protocol) => Object.assign(figure, { scenario: "", protocol }).ready, protocol);
  await page.route(REST, (route) => route.abort());
  await assert.rejects(change("pbft"), REST);
  await page.getByText(REST).waitFor();
  // The browser logs the failed request.
  page.messages = page.messages.filter((text) => !text.includes("ERR_FAILED"));
  await page.unroute(REST);
  await change("hotstuff");
  await page.getByRole("button", { name: "Crash n2" }).waitFor();
});
