// node main.mjs VISIT LINKED.wasm STEM
// Splits wasm-bindgen's STEM_bg.wasm into STEM.first.wasm and STEM.rest.wasm, and removes its names.
// VISIT is `page` or `figure`.
import { readFileSync, readdirSync, writeFileSync } from "node:fs";
import { cached } from "./cache.mjs";
import { instantiate } from "./glue.mjs";
import { split } from "./split.mjs";

const [name, linkedPath, stem] = process.argv.slice(2);
const [linked, bound, glue] = [linkedPath, `${stem}_bg.wasm`, `${stem}.js`].map(path => readFileSync(path));
const own = path => new URL(path, import.meta.url);
const sources = [...readdirSync(own(".")), "../package-lock.json"].map(path => readFileSync(own(path)));

async function visit(bytes) {
  const module = new WebAssembly.Module(bytes);
  const script = await import(`./visit-${name}.mjs`);
  return script.default(scope => instantiate(glue.toString(), module, scope));
}

const { first, rest, whole } = await cached(name, [bound, ...sources], () => split(bound, linked, visit));
writeFileSync(`${stem}.first.wasm`, first);
writeFileSync(`${stem}.rest.wasm`, rest);
writeFileSync(`${stem}_bg.wasm`, whole);
