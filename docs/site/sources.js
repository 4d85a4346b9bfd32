// Reads the repository: its files, and the code blocks of its Markdown.
import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

export const root = fileURLToPath(new URL("../..", import.meta.url));
export const binary = process.env.QUORUMSCOPE_BIN ?? join(root, "target/debug/quorumscope");

export const read = (path) => readFileSync(join(root, path), "utf8");

/** The paths below a folder that have this ending. The site's own sources are no documentation. */
export function list(folder, ending) {
  const names = readdirSync(join(root, folder), { recursive: true });
  const isTool = (name) => folder === "docs" && name.startsWith("site/");
  return names.filter((name) => name.endsWith(ending) && !isTool(name)).sort().map((name) => `${folder}/${name}`);
}

/** The Markdown files that the site publishes. */
export const documents = () => [
  ...list("docs", ".md"),
  ...["wasm/package/README.md", "README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "STATUS.md", "CHANGELOG.md", "SECURITY.md"],
];

/** The fenced blocks of a text, each with its heading. A block that follows "`NAME`:" holds the file NAME. */
export function blocks(markdown) {
  const found = [];
  let section;
  const pattern = /^#+ (?<heading>.*)$|(?:`(?<file>[^`\s]+)`:\n\n)?^(?<fence>`{3,})(?<language>\w*)\n(?<code>[^]*?)^\k<fence>$/gm;
  for (const { groups } of markdown.matchAll(pattern)) {
    if (groups.heading) section = groups.heading;
    else found.push({ section, file: groups.file, language: groups.language, code: groups.code });
  }
  return found;
}
