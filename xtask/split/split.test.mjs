// Checks that the split figure engine gives the same results as the unsplit one. Requires `cargo xtask page`.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { instantiate } from "./glue.mjs";
import { play, visitPbft, visitRaft } from "./visit-figure.mjs";

const read = (path) => readFileSync(new URL(`../../${path}`, import.meta.url));
// Imported as a data URL because Node 20 would treat a .js file as CommonJS.
const loader = read("wasm/package/element/parts.js").toString("base64");
const { buildOf, link } = await import(`data:text/javascript;base64,${loader}`);
const compile = (ending) => new WebAssembly.Module(read(`target/element/engine${ending}.wasm`));
const [whole, first, pbft, rest] = ["_bg", ".first", ".pbft", ".rest"].map(compile);
const start = (module) => instantiate(read("target/element/engine.js").toString(), module);

/** `(module (func (export "f") (import "" "f")))`: a table only accepts a JavaScript function wrapped by a module. */
const WRAPPER = [0, 97, 115, 109, 1, 0, 0, 0, 1, 4, 1, 96, 0, 0, 2, 6, 1, 0, 1, 102, 0, 0, 7, 5, 1, 1, 102, 0, 0];

/** Runs `handler` when a part calls missing code. The call continues if the handler links that code. */
function onMissing({ $table0: table }, handler) {
  const wrapper = new WebAssembly.Instance(new WebAssembly.Module(new Uint8Array(WRAPPER)), { "": { f: handler } });
  table.set(table.length - 1, wrapper.exports.f);
}

function show({ Figure }, name) {
  const figure = new Figure(name, {});
  const shown = [play(figure, 20_000), figure.frame(figure.info().poster, { panels: "lanes" }), figure.link(0)];
  figure.free();
  return shown;
}

test("the first part runs the Raft workload on its own", () => {
  visitRaft(start(first));
});

function startWithPbft() {
  const engine = start(first);
  link(first, engine.exports, pbft);
  return engine;
}

test("the PBFT workload runs without the rest", () => {
  visitPbft(startWithPbft());
});

test("every built-in scenario renders identically if the later parts are linked mid-call", () => {
  const reference = start(whole);
  for (const name of reference.names()) {
    const expected = show(reference, name);
    for (const count of [0, 1]) {
      const engine = count === 0 ? start(first) : startWithPbft();
      let loads = 0;
      onMissing(engine.exports, () => {
        loads += 1;
        for (const part of [pbft, rest].slice(count)) link(first, engine.exports, part);
      });
      assert.deepEqual(show(engine, name), expected, name);
      assert.equal(loads, 1, name);
    }
  }
});

test("calling missing code traps without affecting other figures", () => {
  const engine = start(first);
  const [figure, reference] = [engine, start(whole)].map(({ Figure }) => new Figure("split-brain", {}));
  assert.throws(() => new engine.Figure("", { protocol: "pbft" }), WebAssembly.RuntimeError);
  assert.deepEqual(play(figure, 400), play(reference, 400));
});

test("linking rejects a part from another build", () => {
  const bytes = read("target/element/engine.rest.wasm");
  bytes.write("x", bytes.lastIndexOf(buildOf(rest)));
  const other = new WebAssembly.Module(bytes);
  assert.throws(() => link(first, start(first).exports, other), /another version/);
});
