// Splits a wasm module into the code that common figures run, and the rest (docs/decisions/download-size.md).
import { KIND, OP, Reader, instruction, readBody, readModule, subsection, writeModule } from "./binary.mjs";
import { outlineAll, outlineBranches, startsBranch } from "./outline.mjs";
import { callees, writeParts } from "./parts.mjs";

/** Probes write to the lowest addresses. They are the far end of Rust's stack of 1 MiB. */
const MOST_PROBES = 1 << 19;

/** A call that stops at missing code must not leave an allocator half updated, so these functions stay whole. */
const ALLOCATORS = /talc|__rust_\w*alloc|__externref_/;

/** Which of these run depends on hash seeds, so they stay whole too. */
const UNPREDICTABLE = /hashbrown|indexmap/;

/** The module with a probe at the start of each branch. Each body gets `probes`: their addresses by instruction. */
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

/** The functions that stay whole, and all that they call. */
function keptWhole(module, bodyAt) {
  const found = new Set(module.functions.filter(({ name }) => ALLOCATORS.test(name) || UNPREDICTABLE.test(name)));
  for (const body of found) {
    for (const callee of callees(body).map(bodyAt).filter(Boolean)) found.add(callee);
  }
  return found;
}

/**
 * Returns the bytes of the `first` part, of the `rest`, and of the `whole` module without names.
 *
 * `bound` is wasm-bindgen's output, with names. `linked` is its input, with relocations. `visit` gets the bytes of a
 * module, uses it, and returns the exports of the instances that it made.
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
