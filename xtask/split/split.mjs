// Splits a wasm module into the code that each workload runs, and the rest (docs/explanation/decisions/download-size.md).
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
 * instruction to probe address.
 */
function instrument(module) {
  let count = 0;
  const functions = module.functions.map((body) => {
    body.probes = new Map();
    const code = body.code.flatMap((item, at) => {
      if (!startsBranch(body.code, at)) return item;
      body.probes.set(item, count);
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
 * Returns the bytes of the `parts`, and of the `whole` module without its name section. Part `n` has the code that
 * `visits[n]` is the first to run, and the last part has the code that no visit runs.
 *
 * `bound` is wasm-bindgen's output, with names. `linked` is its input, with relocations. A visit receives an
 * instrumented `WebAssembly.Module`, runs a profiling workload, and returns the exports of the instance that it created.
 */
export async function split(bound, linked, visits) {
  const module = readModule(bound);
  module.functions = module.functions.map(({ type, body }) => ({ type, part: 0, ...readBody(body) }));
  const bodyAt = (index) => module.functions[index - module.imports.length];
  const names = subsection(new Reader(module.sections.get("name")), 1).list((r) => [r.number(), r.take().toString()]);
  for (const [index, name] of names.filter(([index]) => bodyAt(index))) bodyAt(index).name = name;

  const instrumented = await WebAssembly.compile(instrument(module));
  const memories = visits.map((visit) => new Uint8Array(visit(instrumented).memory.buffer));
  const whole = writeModule(module);
  const kept = keptWhole(module, bodyAt);
  const exported = module.exports.filter(({ kind }) => kind === KIND.function).map(({ index }) => bodyAt(index));
  for (const body of module.functions.filter((body) => !kept.has(body))) {
    // The last part takes its code first, since a branch of an earlier part may enclose it.
    for (let part = visits.length; part > 0 && body.part === 0; part--) {
      const earlier = memories.slice(0, part);
      const isUnused = (item) => body.probes.has(item) && earlier.every((memory) => !memory[body.probes.get(item)]);
      if (!isUnused(body.code[0])) outlineBranches(module, body, part, isUnused);
      else if (exported.includes(body)) outlineAll(module, body, part);
      else body.part = part;
    }
  }
  const parts = writeParts(module, readModule(linked), visits.length + 1);
  await Promise.all(parts.map((part) => WebAssembly.compile(part)));
  return { parts, whole };
}
