// Splits a module into parts that are linked in order. They share memory, globals and tables, and call each other
// through table 0.
//
// The table slots of a part's functions are null until it is linked. An earlier part checks a slot before calling it. If
// the slot is null, it calls the last slot, where a test may have installed a handler. Without one the call traps.
// wasm/package/element/parts.js is the loader.
import { createHash } from "node:crypto";
import { I32, KIND, OP, VOID, instruction, typeIndex, unsigned, withCustomSection, writeModule } from "./binary.mjs";
import { splitData } from "./data.mjs";
import { reorder } from "./reorder.mjs";

export const callees = ({ code }) => code.filter(({ op }) => op === OP.call).map(({ args }) => args[0]);
const numbered = (indices) => new Map(indices.map((old, index) => [old, index]));
const rewrite = (body, change) => ({ ...body, code: body.code.flatMap(change) });
const renumber = (item, numbers) => (item.op === OP.call ? instruction(OP.call, numbers.get(item.args[0])) : item);

/** Returns the element segments that fill the slots of the functions selected by `belongs`. */
function elements(slots, belongs, numbers) {
  const segments = [];
  slots.forEach((index, at) => {
    if (!belongs(index)) return;
    const last = segments.at(-1);
    if (!last || last.at + last.content.length !== at) segments.push({ at, content: [] });
    segments.at(-1).content.push(numbers.get(index));
  });
  return segments;
}

/** Builds the guard function, which calls the handler if the given slot is null and then returns the slot index. */
function guard(module, handlerSlot) {
  const code = [
    instruction(OP.get, 0),
    instruction(OP.tableGet, 0),
    instruction(OP.isNull),
    instruction(OP.if, VOID),
    instruction(OP.const, handlerSlot),
    instruction(OP.callIndirect, typeIndex(module, [], []), 0),
    instruction(OP.end),
    instruction(OP.get, 0),
    instruction(OP.end),
  ];
  return { type: typeIndex(module, [I32], [I32]), locals: [], code };
}

/** Returns the memory, tables and globals that the first part exports and the others import. */
function sharedState({ tables, globals }) {
  return [
    { name: "$memory", kind: KIND.memory, index: 0, type: [0, 0] },
    ...tables.map(({ type }, index) => ({ name: `$table${index}`, kind: KIND.table, index, type: [type, 0, 0] })),
    ...globals.map(({ type }, index) => ({ name: `$global${index}`, kind: KIND.global, index, type })),
  ];
}

/** Assigns a table slot to each function called from another part. Indices refer to the unsplit module. */
function plan(module) {
  const all = [...module.imports, ...module.functions];
  const partOf = (index) => all[index].part ?? 0;
  const defined = [...all.keys()].slice(module.imports.length);
  const definedIn = (part) => defined.filter((index) => partOf(index) === part);

  const slots = Array(module.tables[0].size);
  for (const { at, content } of module.elements) slots.splice(at, content.length, ...content);
  const slotOf = new Map();
  // `slots` is sparse, and `forEach` skips its holes.
  slots.forEach((index, slot) => {
    slotOf.set(index, slot);
  });
  for (const caller of defined.toSorted((a, b) => partOf(a) - partOf(b))) {
    for (const callee of callees(all[caller])) {
      if (partOf(callee) !== partOf(caller) && !slotOf.has(callee)) slotOf.set(callee, slots.push(callee) - 1);
    }
  }
  return { all, partOf, definedIn, slots, slotOf };
}

/** Returns the `functions` and `elements` of a part that imports the functions `imported`, and their new `numbers`. */
function code(module, { all, partOf, definedIn, slots, slotOf }, part, imported) {
  const numbers = numbered([...imported, "guard", ...definedIn(part)]);
  const check = instruction(OP.call, numbers.get("guard"));
  const guarded = (item) => {
    if (item.op === OP.callIndirect) return [check, item];
    if (item.op !== OP.call || partOf(item.args[0]) <= part) return renumber(item, numbers);
    const [callee] = item.args;
    return [instruction(OP.const, slotOf.get(callee)), check, instruction(OP.callIndirect, all[callee].type, 0)];
  };
  return {
    numbers,
    functions: [guard(module, slots.length), ...definedIn(part).map((index) => rewrite(all[index], guarded))],
    elements: elements(slots, (index) => partOf(index) === part, numbers),
  };
}

function firstPart(module, layout) {
  const { numbers, functions, elements } = code(module, layout, 0, module.imports.keys());
  const moved = (item) => (item.kind === KIND.function ? { ...item, index: numbers.get(item.index) } : item);
  return {
    ...module,
    functions,
    elements,
    tables: module.tables.with(0, { ...module.tables[0], size: layout.slots.length + 1 }),
    exports: [...module.exports.map(moved), ...sharedState(module)],
  };
}

function laterPart(module, layout, part) {
  const { all, partOf, definedIn, slotOf } = layout;
  const called = new Set(definedIn(part).flatMap((index) => callees(all[index])));
  const borrowed = [...called].filter((index) => partOf(index) < part).sort((a, b) => slotOf.get(a) - slotOf.get(b));
  const imports = borrowed.map((index) => {
    const type = index < module.imports.length ? all[index].type : unsigned(all[index].type);
    return { from: "slot", name: `${slotOf.get(index)}`, kind: KIND.function, type };
  });
  imports.push(...sharedState(module).map((item) => ({ from: "first", ...item })));
  const { functions, elements } = code(module, layout, part, borrowed);
  return { types: module.types, imports, functions, elements };
}

/** Encodes `count` parts. Each function names the index of its `part`. `linked` is the module before wasm-bindgen. */
export function writeParts(module, linked, count) {
  const layout = plan(module);
  const parts = [];
  const loaded = [];
  let remaining = module.data;
  for (let index = 0; index < count; index++) {
    const part = index === 0 ? firstPart(module, layout) : laterPart(module, layout, index);
    loaded.push(...part.functions);
    const { needed, rest } = index === count - 1 ? { needed: remaining } : splitData(remaining, linked, loaded);
    remaining = rest;
    parts.push(writeModule({ ...reorder(part), data: needed }));
  }
  // Parts of different builds would link and then corrupt the memory, so the loader compares this digest.
  const build = createHash("sha256").update(Buffer.concat(parts)).digest("hex").slice(0, 16);
  return parts.map((part) => withCustomSection(part, "build", build));
}
