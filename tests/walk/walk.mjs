// Cross-browser smoke test of dist/: the first screen, a lesson, a node crash, a share link, the log viewer and a figure.
//
//   node tests/walk/walk.mjs [firefox] [webkit] [chromium]
//
// Saves a screenshot of each step in target/walk.

import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DIST, ROOT, serve } from "../../wasm/package/element/test/harness.mjs";
import { ENGINES, open } from "./driver.mjs";

const id = (name) => `[data-testid="${name}"]`;

/** WebDriver cannot read the console, so each page records its errors in `sessionStorage`. */
function listen() {
  const note = (text) => (sessionStorage.errors = `${sessionStorage.errors ?? ""}${location.pathname}: ${text}\n`);
  addEventListener(
    "error",
    (event) => note(event.message ?? `cannot load ${event.target.src ?? event.target.href}`),
    true,
  );
  addEventListener("unhandledrejection", (event) => note(event.reason));
  console.error = (...parts) => note(parts.join(" "));
}

// These run in the page.
const text = (selector) => document.querySelector(selector)?.textContent;
const leader = (not) =>
  [...document.querySelectorAll('[data-role="leader"][data-status="up"]')]
    .map((node) => node.dataset.node)
    .find((node) => node !== not);
const nodes = () =>
  [...document.querySelectorAll("[data-node]")]
    .map(({ dataset: it }) => [it.node, it.role, it.term, it.status].join())
    .join(" ");

/** The test steps, in order. Each step must return the same value in all engines. */
const STEPS = {
  async home(tab, url) {
    await tab.visit(`${url}/`);
    await tab.until(
      "a committed write",
      (selector) => document.querySelector(selector)?.textContent.startsWith("3 writes"),
      id("score"),
    );
    const old = await tab.until("a leader", leader);
    await tab.click(id("crash-leader"));
    await tab.until("another leader", leader, old);
    return old;
  },

  async lesson(tab, url) {
    await tab.visit(`${url}/#learn=first-election`);
    await tab.click(id("choice-0"));
    await tab.until("the run answers", text, '[data-phase="answered"]');
    const word = await tab.run(() => getComputedStyle(document.querySelector(".page .word")).textDecorationLine);
    assert.equal(word, "underline", "a term of the glossary is underlined");
    await tab.click(".page .word");
    await tab.until("the term explains itself", text, id("tip"));
    return tab.run(text, id("outcome"));
  },

  async crash(tab) {
    await tab.click('shell-header a[href$="#laboratory"]');
    await tab.until("the laboratory", text, id("views"));
    await tab.until("its nodes", nodes);
    await tab.press("End");
    const old = await tab.until("a leader", leader);
    await tab.click(`${id(`node-${old}`)} .name`);
    await tab.click(id("menu-crash"));
    await tab.until("the crash", text, `[data-node="${old}"][data-status="crashed"]`);
    await tab.click(id("play"));
    await tab.until("another leader", leader, old);
    await tab.click(id("play"));
    const why = await tab.until("the reason", text, id("why"));
    assert.match(why, new RegExp(`^Why did the leader change\\?${old} crashed`));
    return old;
  },

  async link(tab) {
    await tab.click(id("share"));
    await tab.click(id("copy-link"));
    const [address, before, time] = [
      await tab.run(() => location.href),
      await tab.run(nodes),
      await tab.run(text, id("time")),
    ];
    assert.match(address, /#v/);
    await tab.visit(address);
    await tab.until(
      "the same moment",
      (selector, time) => document.querySelector(selector)?.textContent === time,
      id("time"),
      time,
    );
    assert.equal(await tab.run(nodes), before);
  },

  async analysis(tab) {
    // Simulate dropping log files on the laboratory, which passes them to the log viewer (analysis.html).
    await tab.run(async () => {
      const dataTransfer = new DataTransfer();
      for (const name of [1, 2, 3].map((member) => `hashicorp-raft-${member}.log`)) {
        dataTransfer.items.add(new File([await (await fetch(`example/${name}`)).arrayBuffer()], name));
      }
      setTimeout(() => dispatchEvent(new DragEvent("drop", { dataTransfer })));
    });
    const leaders = await tab.until("the leaders", text, id("leaders"));
    await tab.until("the browser keeps the files", text, id("forget"));
    await tab.reload();
    assert.equal(await tab.until("the leaders after a reload", text, id("leaders")), leaders);
    await tab.click(id("forget"));
    await tab.until("the browser forgets them", (selector) => !document.querySelector(selector), id("forget"));
    return leaders;
  },

  async figure(tab, url) {
    await tab.visit(`${url}/figure.html`);
    await tab.until("the figure plays to its end", () => window.ended);
    assert.ok(
      await tab.run(() => document.querySelector("quorum-scope").shadowRoot.querySelectorAll("svg circle").length >= 5),
    );
    const elections = await tab.run(() => window.elections);
    assert.equal(elections.length, 2);
    return elections;
  },
};

const FIGURE = `<!doctype html><html lang="en"><head><meta charset="utf-8"><title>A figure</title>
<script>
  window.elections = [];
  addEventListener("qs-election", ({ detail }) => elections.push([detail.node, detail.term, detail.at]));
  addEventListener("qs-end", () => (window.ended = true));
</script>
<script src="quorum-scope.js"></script></head>
<quorum-scope scenario="leader-lost" panels="ring log" autoplay pause-at="none" speed="20" start="0" end="1.5s"></quorum-scope>`;

const engines = process.argv.length > 2 ? process.argv.slice(2) : ENGINES;
const unknown = engines.find((engine) => !ENGINES.includes(engine));
if (unknown) {
  console.error(`walk: there is no engine ${unknown}; choose among ${ENGINES.join(", ")}`);
  process.exit(2);
}
process.once("SIGINT", () => process.exit(130));

const site = await serve(DIST);
const built = (name) => readFileSync(join(DIST, name), "utf8");
for (const [name, html] of Object.entries({
  "index.html": built("index.html"),
  "analysis.html": built("analysis.html"),
  "figure.html": FIGURE,
})) {
  site.files.set(`/${name}`, html.replace('<meta charset="utf-8">', `$&<script>(${listen})()</script>`));
}
const dir = join(ROOT, "target/walk");
mkdirSync(dir, { recursive: true });

/** The result of each step in the first engine that passed it. */
const results = {};
for (const engine of engines) {
  let [tab, step] = [undefined, "start"];
  try {
    tab = await open(engine);
    for (step in STEPS) {
      const picture = async () => writeFileSync(join(dir, `${engine}-${step}.png`), await tab.screenshot());
      const result = await STEPS[step](tab, site.url).finally(picture);
      assert.equal(await tab.run(() => sessionStorage.errors ?? ""), "", "the page reports no error");
      results[step] ??= result;
      assert.deepEqual(result, results[step], "the engines agree");
    }
    console.log(`ok      ${engine} ${tab.version}: ${Object.keys(STEPS).join(", ")}`);
  } catch (error) {
    console.log(
      `FAILED  ${engine} ${tab?.version ?? ""}: ${step}: ${error.message}${error.actual ? `\n${error.actual}` : ""}`,
    );
    process.exitCode = 1;
  }
  await tab?.close();
}
site.close();
