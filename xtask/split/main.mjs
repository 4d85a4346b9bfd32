// node main.mjs LINKED.wasm STEM
// Splits wasm-bindgen's STEM_bg.wasm into STEM.first.wasm and STEM.rest.wasm, and strips its name section.
import { readFileSync, readdirSync, writeFileSync } from "node:fs";
import { cached } from "./cache.mjs";
import { instantiate } from "./glue.mjs";
import { split } from "./split.mjs";
import visitFigure from "./visit-figure.mjs";

const [linkedPath, stem] = process.argv.slice(2);
const [linked, bound, glue] = [linkedPath, `${stem}_bg.wasm`, `${stem}.js`].map(path => readFileSync(path));
const own = path => new URL(path, import.meta.url);
const sources = [...readdirSync(own(".")), "../package-lock.json"].map(path => readFileSync(own(path)));

function visit(bytes) {
  const module = new WebAssembly.Module(bytes);
  return visitFigure(() => instantiate(glue.toString(), module));
}

const { first, rest, whole } = await cached("figure", [bound, ...sources], () => split(bound, linked, visit));
writeFileSync(`${stem}.first.wasm`, first);
writeFileSync(`${stem}.rest.wasm`, rest);
writeFileSync(`${stem}_bg.wasm`, whole);
