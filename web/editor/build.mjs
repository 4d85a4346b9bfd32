// Bundles the scenario editor: `node build.mjs FILE`. Called by `cargo xtask page`.
// The bundle ends with the licence of each package in it. `xtask/src/licences.rs` checks that they are allowed.

import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const own = (path) => fileURLToPath(new URL(path, import.meta.url));
const modules = own("../../xtask/node_modules");
const esbuild = createRequire(own("../../xtask/"))("esbuild");

const { metafile, outputFiles } = await esbuild.build({
  entryPoints: [own("codemirror.js")],
  nodePaths: [modules],
  format: "esm",
  bundle: true,
  minify: true,
  target: "es2022",
  metafile: true,
  write: false,
});

const packageOf = (path) => /node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path)?.[1];
const packages = [...new Set(Object.keys(metafile.inputs).map(packageOf).filter(Boolean))].sort();
const licences = packages.map((name) => `${name}\n\n${readFileSync(join(modules, name, "LICENSE"), "utf8")}`);
writeFileSync(process.argv[2], `${outputFiles[0].text}/*!\n${licences.join("\n")}*/\n`);
