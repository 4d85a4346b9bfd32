// The figure's engine must compute the same in two parts as in one. Needs `cargo xtask page`.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { instantiate } from "./glue.mjs";
import visit, { play } from "./visit-figure.mjs";

const read = path => readFileSync(new URL(`../../${path}`, import.meta.url));
// Node 20 would take a .js file for CommonJS.
const loader = read("web/static/rest.js").toString("base64");
const { link, onMissing } = await import(`data:text/javascript;base64,${loader}`);
const compile = ending => new WebAssembly.Module(read(`target/element/engine${ending}.wasm`));
const [whole, first, rest] = ["_bg", ".first", ".rest"].map(compile);
const start = module => instantiate(read("target/element/engine.js").toString(), module);

function show({ Figure }, name) {
  const figure = new Figure(name, {});
  const shown = [play(figure, 20_000), figure.frame(figure.info().poster, { panels: "lanes" }), figure.link(0)];
  figure.free();
  return shown;
}

test("the first part alone runs what it was made for", () => {
  visit(() => start(first));
});

test("every built-in scenario looks the same when the rest arrives in the middle of a call", () => {
  const reference = start(whole);
  for (const name of reference.names()) {
    const engine = start(first);
    let loads = 0;
    onMissing(engine.exports, () => {
      loads += 1;
      link(first, engine.exports, rest);
    });
    assert.deepEqual(show(engine, name), show(reference, name), name);
    assert.equal(loads, 1, name);
  }
});

test("a call of missing code traps, and other figures go on", () => {
  const engine = start(first);
  const [figure, reference] = [engine, start(whole)].map(({ Figure }) => new Figure("split-brain", {}));
  assert.throws(() => new engine.Figure("", { protocol: "pbft" }), WebAssembly.RuntimeError);
  assert.deepEqual(play(figure, 400), play(reference, 400));
});

test("the rest of another build is refused", () => {
  const other = new WebAssembly.Module(read("dist/quorumscope_web.rest.wasm"));
  assert.throws(() => link(first, start(first).exports, other), /another version/);
});
