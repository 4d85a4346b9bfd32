// The site's pages and menu order. A new file in docs/ appears under "Project" until it is listed here.
import * as generated from "./generated.js";
import { documents, read } from "./sources.js";

function urlOf(source) {
  const path = source.startsWith("docs/") ? source.slice("docs/".length) : `project/${source.toLowerCase()}`;
  return source === "wasm/package/README.md" ? "package.html" : path.replace(/\.md$/, ".html");
}

const written = documents().map((source) => ({ url: urlOf(source), source, markdown: read(source) }));

function named(...names) {
  return names.map((name) => {
    const found = written.find(({ url }) => url === `${name}.html`);
    if (!found) throw new Error(`docs/site/contents.js names docs/${name}.md, which does not exist`);
    return found;
  });
}

const sections = {
  "How it works": named("index", "installing", ...["raft", "paxos", "pbft", "hotstuff", "hybrid"].map((name) => `explained/${name}`)),
  "Learn and teach": [...named("teaching", "own-raft", "picture", "comparing", "map", "misconceptions"), generated.glossary()],
  Lessons: generated.lessons(),
  "Test and debug": named(
    "logs",
    "systems",
    "debugging",
    "watching",
    "command-line",
    "test-command",
    "exploring",
    "exhaustive",
    "rules",
  ),
  "Run a cluster": named(
    "operating",
    "tabs",
    "agents",
    "shards",
    "node-configuration",
    "rest",
    "keys",
    "monitoring",
    "faults",
    "storage",
    "node-performance",
  ),
  "Write documentation": named("embedding", "element", "figures", "package", "embed-matrix"),
  Protocols: named("raft", "paxos", "byzantine", "hybrid", "federation", "regions", "traps"),
  Reference: [
    ...named("scenarios", "trace-files", "formats", "library"),
    generated.catalogue(),
    generated.rules(),
    generated.javascript(),
    generated.commands(),
  ],
};
const others = written.filter((page) => !Object.values(sections).flat().includes(page));
sections.Project = others.filter(({ url }) => !url.startsWith("decisions/"));
sections.Decisions = others.filter(({ url }) => url.startsWith("decisions/"));

export const pages = [...Object.values(sections).flat(), ...generated.scenarios(), ...generated.witnesses()];

/** Title overrides for pages whose heading is just the product name. */
const TITLES = { "index.html": "Start here", "package.html": "The npm package", "project/readme.html": "Overview" };
for (const page of pages) page.title = TITLES[page.url] ?? page.markdown.match(/^# (.*)/m)[1].replace(/[`\\]/g, "");

export const menu = Object.entries(sections).map(([title, entries]) => ({
  title,
  entries: entries.map(({ url, title }) => ({ url, title })),
}));
