// Finds the constant data that a part does not need.
//
// A read of missing data would not trap, so this uses reachability instead of profiling. The linker's relocations list
// every pointer in code and data (WebAssembly tool conventions, Linking.md). All data that is reachable from a
// part's code is in that part or an earlier one.
import { OP, Reader, SECTION, accessesMemory, subsection } from "./binary.mjs";

const [SEGMENT_INFO, SYMBOL_TABLE] = [5, 8];
const [DATA_SYMBOL, SECTION_SYMBOL] = [1, 3];
const [UNDEFINED, EXPLICIT_NAME] = [0x10, 0x40];
const ADDRESS_RELOCATIONS = [3, 4, 5];
const INDEX_RELOCATIONS = [0, 1, 2, 6, 7, 13, 20, 26];

/** Minimum length of a range to move. A shorter one saves less than the overhead of a data segment. */
const GAP_BYTES = 12;

function linking(linked, id) {
  if (!linked.sections.has("linking")) throw new Error("cannot split a module that was linked without --emit-relocs");
  return subsection(new Reader(linked.sections.get("linking").subarray(1)), id);
}

/** Returns each symbol's address range, or `undefined` if the symbol is not a constant. */
function readConstants(linked) {
  const names = linking(linked, SEGMENT_INFO).list((r) => [r.take().toString(), r.number(), r.number()][0]);
  return linking(linked, SYMBOL_TABLE).list((reader) => {
    const [kind, flags] = [reader.byte(), reader.number()];
    if (kind !== DATA_SYMBOL) {
      reader.number();
      if (kind !== SECTION_SYMBOL && (!(flags & UNDEFINED) || flags & EXPLICIT_NAME)) reader.take();
      return undefined;
    }
    reader.take();
    if (flags & UNDEFINED) return undefined;
    const [segment, offset, size] = [reader.number(), reader.number(), reader.number()];
    if (names[segment] !== ".rodata") return undefined;
    const from = linked.data[segment].at + offset;
    return { from, to: from + size };
  });
}

/** Returns the offset, target and value of each pointer to a constant in one relocation section. */
function readPointers(bytes, constants) {
  if (!bytes) return [];
  const reader = new Reader(bytes);
  reader.number();
  const pointers = reader.list(() => {
    const [type, offset, target] = [reader.byte(), reader.number(), constants[reader.number()]];
    if (INDEX_RELOCATIONS.includes(type)) return undefined;
    if (!ADDRESS_RELOCATIONS.includes(type)) throw new Error(`cannot split a module with relocation type ${type}`);
    const addend = reader.number(true);
    return target && { offset, target, value: (target.from + addend) | 0 };
  });
  return pointers.filter(Boolean);
}

/** Maps the address of each pointer in data to its target. */
function pointersInData(linked, constants) {
  const start = ({ content }) => content.byteOffset - linked.sections.get(SECTION.data).byteOffset;
  const pointers = readPointers(linked.sections.get("reloc.DATA"), constants).map(({ offset, target }) => {
    const segment = linked.data.findLast((segment) => start(segment) <= offset);
    return [segment.at + offset - start(segment), target];
  });
  return new Map(pointers);
}

/** Returns one flag per address: 1 if the address belongs to a constant that `functions` cannot reach. */
function unreachable(linked, functions) {
  const constants = readConstants(linked);
  const flags = new Uint8Array(Math.max(...linked.data.map(({ at, content }) => at + content.length)));
  for (const { from, to } of constants.filter(Boolean)) flags.fill(1, from, to);

  // wasm-bindgen moved the code after linking, so relocation offsets are stale. Match pointers by value instead.
  const values = new Set();
  for (const { op, args } of functions.flatMap(({ code }) => code)) {
    if (op === OP.const || accessesMemory(op)) values.add(args.at(-1) | 0);
  }
  const inCode = readPointers(linked.sections.get("reloc.CODE"), constants);
  const reached = new Set(inCode.filter(({ value }) => values.has(value)).map(({ target }) => target));
  const inData = pointersInData(linked, constants);
  for (const [at, target] of inData) {
    if (!flags[at]) reached.add(target);
  }
  for (const { from, to } of reached) {
    flags.fill(0, from, to);
    for (let at = from; at < to; at++) {
      if (inData.has(at)) reached.add(inData.get(at));
    }
  }
  return flags;
}

/** Splits data segments into `needed`, with the ranges unreachable from `functions` zeroed, and `rest`, those ranges. */
export function splitData(segments, linked, functions) {
  const flags = unreachable(linked, functions);
  const rest = [];
  const needed = segments.map(({ at, content }) => {
    const kept = Buffer.from(content);
    for (let from = 0, to = 0; from < content.length; from = ++to) {
      while (to < content.length && flags[at + to]) to++;
      if (to - from < GAP_BYTES) continue;
      rest.push({ at: at + from, content: content.subarray(from, to) });
      kept.fill(0, from, to);
    }
    return { at, content: kept };
  });
  // Memory starts as zeros.
  return { needed: needed.filter(({ content }) => content.some((byte) => byte !== 0)), rest };
}
