// node main.mjs LINKED.wasm STEM
// Splits wasm-bindgen's STEM_bg.wasm into STEM.first.wasm, STEM.pbft.wasm and STEM.rest.wasm, and strips its name section.
import { readFileSync, readdirSync, writeFileSync } from "node:fs";
import { cached } from "./cache.mjs";
import { instantiate } from "./glue.mjs";
import { split } from "./split.mjs";
import { PBFT_DEFAULT, visitPbft, visitRaft } from "./visit-figure.mjs";

const [linkedPath, stem] = process.argv.slice(2);
const [linked, bound, glue] = [linkedPath, `${stem}_bg.wasm`, `${stem}.js`].map((path) => readFileSync(path));
const own = (path) => new URL(path, import.meta.url);
const sources = [...readdirSync(own(".")), "../package-lock.json"].map((path) => readFileSync(own(path)));

const visits = [visitRaft, visitPbft].map((visit) => (module) => {
  const engine = instantiate(glue.toString(), module);
  visit(engine);
  return engine.exports;
});

const inputs = [bound, Buffer.from(PBFT_DEFAULT), ...sources];
const { parts, whole } = await cached("figure", inputs, () => split(bound, linked, visits));
for (const [index, name] of ["first", "pbft", "rest"].entries()) writeFileSync(`${stem}.${name}.wasm`, parts[index]);
writeFileSync(`${stem}_bg.wasm`, whole);
