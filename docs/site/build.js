// node build.js OUT: replaces the directory OUT with the documentation site.
// docs/explanation/decisions/site.md gives the reasons for the tools.
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, rmSync } from "node:fs";
import { join, posix } from "node:path";
import Eleventy from "@11ty/eleventy";
import highlight from "@11ty/eleventy-plugin-syntaxhighlight";
import { slug } from "github-slugger";
import { imageSizeFromFile } from "image-size/fromFile";
import anchor from "markdown-it-anchor";
import * as pagefind from "pagefind";
import { menu, pages } from "./contents.js";
import { reference } from "./generated.js";
import { includeHandlers } from "./handlers.js";
import { binary, explainers, importScript, list, root } from "./sources.js";

const [destination = "dist/docs"] = process.argv.slice(2);
/** The site is built here, so that a failed build leaves the earlier one in place. */
const STAGING = "target/docs.new";
const output = join(root, STAGING);
const images = new Map();
/** Markup shared by all pages. */
const shell = await importScript("web/static/shell/parts.js");
/** The URL of the repository's files. */
const files = `${reference.repository}/blob/main/`;

/** Maps an application's source file to its URL, so that a link to the source opens the application. */
const APPLICATIONS = {
  "web/index.html": "",
  "extras/analyzer/page/static/analysis.html": "analysis.html",
  "extras/federation/map/static/map.html": "map.html",
};

/** Converts a link between repository files into a relative link within the site. "/" is the site's root. */
function resolve(href, { source, base }) {
  // A page that rustdoc also shows links to repository files by their URLs.
  if (href.startsWith(files))
    return resolve("../".repeat(source.split("/").length - 1) + href.slice(files.length), { source, base });
  if (/^([a-z]+:|#)/.test(href)) return href;
  if (href.startsWith("/")) return base + href.slice(1);
  const [, file, fragment] = href.match(/^([^#]*?)\/?(#.*|)$/);
  const path = posix.join(posix.dirname(source), file);
  const page = pages.find((page) => page.source === path) ?? pages.find((page) => page.source?.startsWith(`${path}/`));
  if (path in APPLICATIONS) return `${base}../${APPLICATIONS[path]}${fragment}`;
  if (page && (page.source === path || path.startsWith("docs/"))) return base + page.url + fragment;
  if (!existsSync(join(root, path))) throw new Error(`${source} links to ${href}, which does not exist`);
  return files + path + fragment;
}

/** Points an image at its copy in the site, and sets its width and height to prevent layout shift. */
function place(image, { source, base }) {
  const src = image.attrGet("src");
  // A page that rustdoc also shows has the URLs of its images.
  const rawFiles = `${reference.repository}/raw/main/`;
  const path = src.startsWith(rawFiles) ? src.slice(rawFiles.length) : posix.join(posix.dirname(source), src);
  if (!images.has(path)) throw new Error(`${source} shows ${path}, which is no image in docs/`);
  image.attrSet("src", base + posix.relative("docs", path));
  for (const side of ["width", "height"]) image.attrSet(side, String(images.get(path)[side]));
}

function amend(markdown) {
  markdown.use(anchor, { slugify: slug, level: 2, permalink: anchor.permalink.headerLink() });
  markdown.core.ruler.push("handlers", (state) => includeHandlers(state, files));
  markdown.core.ruler.push("site", ({ tokens, env }) => {
    for (const token of tokens.flatMap(({ children }) => children ?? [])) {
      if (token.type === "link_open") token.attrSet("href", resolve(token.attrGet("href"), env));
      if (token.type === "image") place(token, env);
    }
    for (const [index, token] of tokens.entries()) {
      if (token.type === "fence")
        token.info = { "": "text", cjs: "js", vue: "html", svelte: "html" }[token.info] ?? token.info.split(",")[0];
      // Screen readers expect text in a header cell.
      if (token.type === "th_open" && !tokens[index + 1].content) token.tag = tokens[index + 2].tag = "td";
    }
  });
  // Wrap tables in a focusable container, so that wide ones can be scrolled with the keyboard.
  markdown.renderer.rules.table_open = () => '<div class="table" tabindex="0"><table>';
  markdown.renderer.rules.table_close = () => "</table></div>";
}

function config(eleventy) {
  eleventy.addPlugin(highlight, { preAttributes: { tabindex: 0 } });
  eleventy.amendLibrary("md", amend);
  eleventy.setTemplateFormats(["md"]);
  eleventy.setIncludesDirectory(".");
  const order = menu.flatMap(({ entries }) => entries);
  for (const { url, source, title, markdown } of pages) {
    const position = order.findIndex((entry) => entry.url === url);
    const listed = position < 0 ? posix.join(posix.dirname(url), "index.html") : url;
    const base = "../".repeat(url.split("/").length - 1) || "./";
    eleventy.addTemplate(url.replace(/html$/, "md"), markdown, {
      layout: "layout.njk",
      templateEngineOverride: "md",
      permalink: url,
      base,
      header: shell.header(`${base}../`, "docs"),
      menu: menu.map((section) => ({ ...section, open: section.entries.some((entry) => entry.url === listed) })),
      previous: position < 0 ? order.find((entry) => entry.url === listed) : order[position - 1],
      next: position < 0 ? undefined : order[position + 1],
      source,
      title,
      // Design notes and the changelog use the words of the guides, and would displace them in the results.
      searchable: !url.startsWith("explanation/decisions/") && source !== "CHANGELOG.md",
      explains: explainers.includes(source),
    });
  }
}

function checked(response) {
  if (response.errors.length > 0) throw new Error(`Pagefind failed: ${response.errors.join("; ")}`);
  return response;
}

process.chdir(root);
rmSync(output, { recursive: true, force: true });
const pictures = [".png", ".gif", ".svg"].flatMap((ending) => list("docs", ending));
for (const path of pictures.filter((path) => !path.startsWith("docs/site/"))) {
  images.set(path, await imageSizeFromFile(path));
  cpSync(path, join(output, posix.relative("docs", path)));
}
for (const name of ["style.css", "icon.svg"]) cpSync(join("docs/site/theme", name), join(output, name));
await new Eleventy("docs/site/theme", STAGING, { config, configPath: false, quietMode: true }).write();

const { index } = checked(await pagefind.createIndex({ excludeSelectors: ["pre.language-toml"] }));
checked(await index.addDirectory({ path: output }));
checked(await index.writeFiles({ outputPath: join(output, "pagefind") }));
await pagefind.close();

// After the index, which must not contain the text of the pictures.
execFileSync(binary, ["embed", output], { stdio: "inherit" });

rmSync(destination, { recursive: true, force: true });
cpSync(output, destination, { recursive: true });
