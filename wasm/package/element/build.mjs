// Bundles the element: `node build.mjs ENGINE OUT [--package]`. ENGINE is the directory with wasm-bindgen's engine.js
// and engine_bg.wasm. Called by `cargo xtask page` and `cargo xtask package`.

import { copyFileSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";

const own = (path) => fileURLToPath(new URL(path, import.meta.url));
const esbuild = createRequire(own("../../../xtask/"))("esbuild");
const [engine, out, forPackage] = process.argv.slice(2);
const wasm = resolve(engine, "engine_bg.wasm");
const packed = gzipSync(readFileSync(wasm), { level: 9 }).toString("base64");

const cssAsText = {
  name: "css-as-text",
  setup(build) {
    build.onLoad({ filter: /\.css$/ }, async ({ path }) => {
      const { code } = await esbuild.transform(readFileSync(path), { loader: "css", minify: true });
      return { contents: code, loader: "text" };
    });
  },
};

function bundle(entry, file, format) {
  return esbuild.build({
    entryPoints: [own(`entries/${entry}.js`)],
    outfile: resolve(out, file),
    format,
    bundle: true,
    minify: true,
    target: "es2022",
    alias: { engine: resolve(engine, "engine.js") },
    external: ["./quorum-scope.inline.js", "./quorum-scope.figure.js"],
    define: { PACKED_WASM: JSON.stringify(packed) },
    banner: { js: "/*! Quorumscope, MIT OR Apache-2.0 */" },
    plugins: [cssAsText],
  });
}

await bundle("loader", "quorum-scope.js", "iife");
await bundle("figure", "quorum-scope.figure.js", "esm");
await bundle("standalone", "quorum-scope.standalone.js", "iife");
copyFileSync(wasm, resolve(out, "quorum-scope.wasm"));
if (forPackage) {
  await bundle("module", "element.js", "esm");
  await bundle("inline", "quorum-scope.inline.js", "esm");
  copyFileSync(own("api.d.ts"), resolve(out, "element.d.ts"));
}
