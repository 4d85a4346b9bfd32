// node minify.mjs DIR: minifies the scripts and style sheets under DIR.
// Each script keeps its name and its exports, so the pages load the same scripts as in an unoptimised build.
import { readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { extname, join } from "node:path";
import { transform } from "esbuild";

/** The oldest browsers that web/index.html names. The minifier introduces no syntax that they lack. */
const BROWSERS = ["chrome120", "firefox126", "safari17.4"];

const [dir] = process.argv.slice(2);

async function minifyText(name, bytes) {
  const loader = extname(name).slice(1);
  const { code } = await transform(bytes, { loader, sourcefile: name, minify: true, target: BROWSERS });
  return code;
}

/** Adjacent links to style sheets that only the main page uses. The map shares lesson.css. */
const OWN_SHEETS = /(?:\s*<link rel="stylesheet" href="laboratory\/(?!lesson\.css)[\w-]+\.css">)+/g;

/** Joins the linked style sheets into the first one, which saves requests and compresses better. Returns its link. */
function joinSheets(links) {
  const paths = [...links.matchAll(/href="(.+?)"/g)].map(([, name]) => join(dir, name));
  writeFileSync(paths[0], paths.map((path) => readFileSync(path, "utf8")).join("\n"));
  for (const path of paths.slice(1)) rmSync(path);
  return links.slice(0, links.indexOf(">") + 1);
}

const index = join(dir, "index.html");
writeFileSync(index, readFileSync(index, "utf8").replace(OWN_SHEETS, joinSheets));

for (const name of readdirSync(dir, { recursive: true })) {
  const path = join(dir, name);
  if (/\.(css|js)$/.test(name)) writeFileSync(path, await minifyText(name, readFileSync(path)));
}
