// Checks that the site's search leads from a common task to its guide.
import { expect, test } from "../../../tests/browser/fixtures.mjs";

/** For each main task: what a reader types, and the guide that must be the first hit. */
const MAIN_TASKS = [
  ["teach", "tutorials/teach"],
  ["debug", "tutorials/debugging"],
  ["embed", "how-to/embedding"],
  ["headless", "how-to/headless"],
  ["relay", "how-to/watch-native-nodes"],
  ["websocket relay", "how-to/watch-native-nodes"],
  ["wasm-pack", "how-to/headless"],
  ["add a node", "how-to/operating"],
  ["deliver a message", "how-to/by-hand"],
  ["reproduce an incident", "tutorials/debugging"],
  ["homework", "how-to/challenges"],
  ["lecture", "how-to/teaching"],
  ["export svg", "how-to/figures"],
];

/** For each other task: what a reader types, and the page that must be among the first three hits. */
const TASKS = [
  ["getting started", "index"],
  ["quick start", "tutorials/teach"],
  ["install", "how-to/installing"],
  ["embed in mkdocs", "how-to/embedding"],
  ["wasm-pack test", "how-to/headless"],
  ["run a scenario", "tutorials/command-line"],
  ["write a lesson", "how-to/teaching"],
  ["analyze etcd logs", "how-to/logs"],
  ["replace a node", "how-to/operating"],
  ["test my raft implementation", "tutorials/own-raft"],
  ["rest api", "reference/rest"],
  ["docker compose", "how-to/operating"],
  ["rotate tls certificates", "reference/node-configuration"],
  ["simulate network partition", "how-to/editing"],
  ["classroom", "how-to/teaching"],
  ["fuzzing", "how-to/exploring"],
  ["how raft works", "explanation/raft"],
];

/** Runs in the page. Returns the URLs of the first three pages that the search box's index finds. */
async function firstHits(query) {
  const pagefind = await import("/docs/pagefind/pagefind.js");
  const { results } = await pagefind.search(query);
  const hits = await Promise.all(results.slice(0, 3).map((result) => result.data()));
  return hits.map(({ url }) => url.replace(/\/$/, "/index.html"));
}

test("search leads from a task to its guide", async ({ page, server }) => {
  await page.goto(new URL("/docs/glossary.html", server.url).href);

  await test.step("search ranks the guide to each main task first", async () => {
    for (const [query, guide] of MAIN_TASKS) {
      const [first] = await page.evaluate(firstHits, query);
      expect.soft(first, query).toBe(`/docs/${guide}.html`);
    }
  });

  await test.step("search ranks the guide to each common task among the first three hits", async () => {
    for (const [query, guide] of TASKS) {
      expect.soft(await page.evaluate(firstHits, query), query).toContain(`/docs/${guide}.html`);
    }
  });
});
