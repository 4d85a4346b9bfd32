// Tests the packed npm package. `./test package` runs this file in a project that has installed it.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync, readdirSync, statSync } from "node:fs";
import { createRequire } from "node:module";
import test from "node:test";
import init, { Simulation } from "quorumscope";
import { cases } from "./cases.mjs";

const installed = new URL("node_modules/quorumscope/", import.meta.url);
const read = (name) => readFileSync(new URL(name, installed));
const { memory } = await init();

for (const [name, check] of cases) test(name, check);

test("the CommonJS build requires init() and matches the ES module build", async () => {
  const common = createRequire(import.meta.url)("quorumscope");
  assert.throws(() => new common.Simulation(), { code: "not-initialized" });
  await common.init();
  const runs = [new common.Simulation({ seed: 3 }), new Simulation({ seed: 3 })];
  for (const sim of runs) sim.runUntil(1000);
  assert.equal(runs[0].digest(), runs[1].digest());
});

test("a long simulation grows wasm memory in few steps", () => {
  const scenario = 'protocol = "raft"\nnodes = 5\nuntil = "3600s"\n[[client]]\nid = "c1"\noperations = 10000\n';
  const sim = new Simulation({ scenario });
  const sizes = new Set();
  while (memory.buffer.byteLength < 40e6) {
    assert.ok(sim.step());
    sizes.add(memory.buffer.byteLength);
  }
  const steps = [...sizes].filter((size) => size > 5e6);
  assert.ok(steps.length < 15, `${steps.length} steps`);
  sim.free();
});

test("the element can be imported without a DOM", async () => {
  assert.equal(typeof (await import("quorumscope/element")).create, "function");
});

test("the package has the app that runs lessons and challenges", () => {
  assert.match(String(read("quorum-scope.app/frame.html")), /frame\.js/);
  assert.ok(WebAssembly.validate(read("quorum-scope.app/laboratory/quorumscope_web_bg.wasm")));
});

test("provenance.json lists every file with its digest", () => {
  const { files, version } = JSON.parse(read("provenance.json"));
  assert.equal(version, JSON.parse(read("package.json")).version);
  const present = readdirSync(installed, { recursive: true }).filter((name) =>
    statSync(new URL(name, installed)).isFile(),
  );
  assert.deepEqual([...Object.keys(files), "provenance.json"].sort(), present.sort());
  for (const [name, { sha256 }] of Object.entries(files)) {
    assert.equal(createHash("sha256").update(read(name)).digest("hex"), sha256, name);
  }
  assert.match(String(read("THIRD-PARTY-LICENSES.txt")), /^curve25519-dalek .*BSD-3-Clause/m);
});
