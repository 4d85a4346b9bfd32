// Helpers for reading repository files and the code blocks in Markdown files.
import { execFileSync } from "node:child_process";
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

export const root = fileURLToPath(new URL("../..", import.meta.url));
export const binary = process.env.QUORUMSCOPE_BIN ?? join(root, "target/debug/quorumscope");

export const read = (path) => readFileSync(join(root, path), "utf8");

/** The environment in which `npx` fails for a command that is not installed, instead of asking the registry. */
export const OFFLINE_NPX = { npm_config_offline: "true", npm_config_yes: "false" };

/** Links the command of the package in `project`'s node_modules, as `npm install` does. */
export function linkCommand(project) {
  const modules = join(project, "node_modules");
  const { bin } = JSON.parse(readFileSync(join(modules, "quorumscope/package.json")));
  const script = join(modules, "quorumscope", bin.quorumscope);
  chmodSync(script, 0o755);
  mkdirSync(join(modules, ".bin"));
  symlinkSync(script, join(modules, ".bin/quorumscope"));
}

/** Imports a script of the page. It becomes a data URL because Node would treat the `.js` file as CommonJS. */
export const importScript = (path) => import(`data:text/javascript,${encodeURIComponent(read(path))}`);

/** Recursively lists the paths in `dir` that end in `ending`. A listing of docs/ excludes docs/site/. */
export function list(dir, ending) {
  const names = readdirSync(join(root, dir), { recursive: true });
  const isTool = (name) => dir === "docs" && name.startsWith("site/");
  return names
    .filter((name) => name.endsWith(ending) && !isTool(name))
    .sort()
    .map((name) => `${dir}/${name}`);
}

/** The pages that explain protocols with figures. Each of their figures must have a control and expectations. */
export const explainers = ["raft", "paxos", "pbft", "hotstuff", "hybrid", "misconceptions"].map(
  (name) => `docs/explanation/${name}.md`,
);

/** The Markdown files that the site publishes. */
export const documents = () => [
  ...list("docs", ".md"),
  ...[
    "wasm/package/README.md",
    "README.md",
    "ARCHITECTURE.md",
    "CONTRIBUTING.md",
    "STATUS.md",
    "CHANGELOG.md",
    "SECURITY.md",
  ],
];

/** Returns the fenced code blocks with their section headings. A block after "`NAME`:" holds the file NAME. */
export function blocks(markdown) {
  const found = [];
  let section;
  const pattern =
    /^#+ (?<heading>.*)$|(?:`(?<file>[^`\s]+)`:\n\n)?^(?<fence>`{3,})(?<language>\w*)(?:,\w+)*\n(?<code>[\s\S]*?)^\k<fence>$/gm;
  for (const { groups } of markdown.matchAll(pattern)) {
    if (groups.heading) section = groups.heading;
    else found.push({ section, file: groups.file, language: groups.language, code: groups.code });
  }
  return found;
}

/** Returns the label and the values that a figure's slider or switch declares, or undefined if it has none. */
export function controlOf(code) {
  const [, label, list] = /^#: (?:slider|switch) ([^:]+):(.*)/m.exec(code) ?? [];
  return label && { label, values: list.split("|").map((value) => value.replace(/[[\]]/g, "").trim()) };
}

/** Returns the scenario of a figure's code for one value of its control. */
export function scenarioFor(code, value) {
  const dir = mkdtempSync(join(tmpdir(), "figure-"));
  const [source, variant] = [join(dir, "source.toml"), join(dir, "variant.toml")];
  try {
    writeFileSync(source, code);
    execFileSync(binary, ["figure", source, "--select", value, "--out", variant]);
    return readFileSync(variant, "utf8");
  } finally {
    rmSync(dir, { recursive: true });
  }
}
