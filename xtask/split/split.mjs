// Splits a wasm module into the code that common figures run, and the rest (docs/explanation/decisions/download-size.md).
import { KIND, OP, Reader, instruction, readBody, readModule, subsection, writeModule } from "./binary.mjs";
import { outlineAll, outlineBranches, startsBranch } from "./outline.mjs";
import { callees, writeParts } from "./parts.mjs";

/** Probes write to the lowest addresses, which are the far end of Rust's 1 MiB stack. */
const MOST_PROBES = 1 << 19;

/** A trap on missing code must not leave an allocator half updated, so these functions are never split. */
const ALLOCATORS = /talc|__rust_\w*alloc|__externref_/;

/** Code coverage of these functions depends on hash seeds, so they are never split either. */
const UNPREDICTABLE = /hashbrown|indexmap/;

/**
 * Encodes the module with a coverage probe at the start of each branch. Sets `body.probes` to a map from
 * instruction index to probe address.
 */
function instrument(module) {
  let count = 0;
  const functions = module.functions.map(body => {
    body.probes = new Map();
    const code = body.code.flatMap((item, at) => {
      if (!startsBranch(body.code, at)) return item;
      body.probes.set(at, count);
      return [instruction(OP.const, count++), instruction(OP.const, 1), instruction(OP.store8, 0, 0), item];
    });
    return { ...body, code };
  });
  if (count > MOST_PROBES) throw new Error(`cannot split a module with more than ${MOST_PROBES} branches`);
  return writeModule({ ...module, functions });
}

/** Returns the functions that must not be split, and their transitive callees. */
function keptWhole(module, bodyAt) {
  const found = new Set(module.functions.filter(({ name }) => ALLOCATORS.test(name) || UNPREDICTABLE.test(name)));
  for (const body of found) {
    for (const callee of callees(body).map(bodyAt).filter(Boolean)) found.add(callee);
  }
  return found;
}

/**
 * Returns the bytes of the `first` part, of the `rest`, and of the `whole` module without its name section.
 *
 * `bound` is wasm-bindgen's output, with names. `linked` is its input, with relocations. `visit` receives the bytes of
 * an instrumented module, runs the profiling workload, and returns the exports of the instances that it created.
 */
export async function split(bound, linked, visit) {
  const module = readModule(bound);
  module.functions = module.functions.map(({ type, body }) => ({ type, ...readBody(body) }));
  const bodyAt = index => module.functions[index - module.imports.length];
  const names = subsection(new Reader(module.sections.get("name")), 1).list(r => [r.number(), r.take().toString()]);
  for (const [index, name] of names.filter(([index]) => bodyAt(index))) bodyAt(index).name = name;

  const memories = (await visit(instrument(module))).map(({ memory }) => new Uint8Array(memory.buffer));
  const whole = writeModule(module);
  const kept = keptWhole(module, bodyAt);
  const exported = module.exports.filter(({ kind }) => kind === KIND.function).map(({ index }) => bodyAt(index));
  for (const body of module.functions.filter(body => !kept.has(body))) {
    const isUnused = at => body.probes.has(at) && memories.every(memory => !memory[body.probes.get(at)]);
    if (!isUnused(0)) outlineBranches(module, body, isUnused);
    else if (exported.includes(body)) outlineAll(module, body);
    else body.late = true;
  }
  const [first, rest] = writeParts(module, readModule(linked));
  await Promise.all([first, rest].map(part => WebAssembly.compile(part)));
  return { first, rest, whole };
}
