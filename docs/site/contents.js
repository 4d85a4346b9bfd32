// The site's pages and menu order. The menu begins with the four uses, and each use with its entry page. A reference or
// an explanation that is not listed here follows the listed ones. Any other such page appears under "Project".
import { posix } from "node:path";
import * as generated from "./generated.js";
import { documents, read } from "./sources.js";

function urlOf(source) {
  const path = source.startsWith("docs/") ? source.slice("docs/".length) : `project/${source.toLowerCase()}`;
  return source === "wasm/package/README.md" ? "package.html" : path.replace(/\.md$/, ".html");
}

const written = documents().map((source) => ({ url: urlOf(source), source, markdown: read(source) }));

function page(name) {
  const found = written.find(({ url }) => url === `${name}.html`);
  if (!found) throw new Error(`docs/site/contents.js names docs/${name}.md, which does not exist`);
  return found;
}

/** The pages about the log analyzer, `quorumscope test` and the federation. */
const extras = [
  "how-to/logs",
  "how-to/watching",
  "reference/systems",
  "reference/formats",
  "tutorials/own-raft",
  "tutorials/mit-6.5840",
  "reference/test-command",
  "tutorials/agents",
  "tutorials/regions",
  "how-to/shards",
  "reference/map",
  "explanation/federation",
].map(page);

/** Returns the pages of `directory` without the extras: first those in `names`, in that order, and then the others. */
function inDirectory(directory, names = []) {
  const listed = names.map((name) => page(`${directory}/${name}`));
  const placed = [...listed, ...extras];
  const others = written.filter((other) => posix.dirname(other.url) === directory && !placed.includes(other));
  return [...listed, ...others];
}

const sections = {
  Teach: [
    "tutorials/teach",
    "how-to/teaching",
    "how-to/challenges",
    "how-to/by-hand",
    "how-to/exam-questions",
    "how-to/editing",
    "how-to/comparing",
  ].map(page),
  Debug: [
    "tutorials/debugging",
    "how-to/watch-native-nodes",
    "tutorials/own-cluster",
    "how-to/explain-an-incident",
    "how-to/exploring",
    "how-to/exhaustive",
  ].map(page),
  Embed: ["how-to/embedding", "tutorials/outage", "how-to/figures"].map(page),
  "Run headless": ["how-to/headless", "how-to/test-a-state-machine", "tutorials/command-line", "package"].map(page),
  "Native nodes": [
    "how-to/installing",
    "how-to/operating",
    "how-to/monitoring",
    "how-to/verifying",
    "how-to/tabs",
    "tutorials/state-machine",
    "how-to/keep-state-on-disk",
    "how-to/upgrade-a-state-machine",
    "how-to/operate-an-application",
    "tutorials/library",
  ].map(page),
  Lessons: generated.lessons(),
  Reference: [
    generated.commands(),
    generated.glossary(),
    generated.catalogue(),
    generated.rules(),
    ...inDirectory("reference", [
      "rules",
      "traps",
      "scenarios",
      "challenges",
      "trace-files",
      "picture",
      "node-configuration",
      "rest",
      "keys",
      "faults",
      "raft",
      "paxos",
      "pbft",
      "byzantine",
      "hybrid",
      "performance",
      "node-performance",
      "element",
      "embed-matrix",
    ]),
    generated.javascript(),
  ],
  Explanation: inDirectory("explanation", ["raft", "paxos", "pbft", "hotstuff", "hybrid", "misconceptions"]),
  Extras: extras,
  "Design decisions": inDirectory("explanation/decisions"),
};
/** The header of every page links to the contents, so the menu does not. */
const contents = page("index");
sections.Project = written.filter((other) => other !== contents && !Object.values(sections).flat().includes(other));

export const pages = [contents, ...Object.values(sections).flat(), ...generated.scenarios(), ...generated.witnesses()];

/** Title overrides for pages whose heading is just the product name. */
const TITLES = { "index.html": "Contents", "package.html": "The npm package", "project/readme.html": "Overview" };
for (const entry of pages) entry.title = TITLES[entry.url] ?? entry.markdown.match(/^# (.*)/m)[1].replace(/[`\\]/g, "");

export const menu = Object.entries(sections).map(([title, entries]) => ({
  title,
  entries: entries.map(({ url, title }) => ({ url, title })),
}));
