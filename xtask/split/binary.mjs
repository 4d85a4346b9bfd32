// Reads and writes the parts of the WebAssembly binary format that rustc emits (Core Specification 2.0, chapter 5).
// Anything else is an error.

export const SECTION = {
  custom: 0,
  type: 1,
  import: 2,
  function: 3,
  table: 4,
  memory: 5,
  global: 6,
  export: 7,
  element: 9,
  code: 10,
  data: 11,
};
export const KIND = { function: 0, table: 1, memory: 2, global: 3 };
export const OP = {
  unreachable: 0x00,
  block: 0x02,
  loop: 0x03,
  if: 0x04,
  else: 0x05,
  end: 0x0b,
  br: 0x0c,
  brIf: 0x0d,
  brTable: 0x0e,
  return: 0x0f,
  call: 0x10,
  callIndirect: 0x11,
  get: 0x20,
  set: 0x21,
  tee: 0x22,
  tableGet: 0x25,
  store8: 0x3a,
  const: 0x41,
  null: 0xd0,
  isNull: 0xd1,
  function: 0xd2,
};
export const [I32, FUNCREF, VOID] = [0x7f, 0x70, 0x40];
const HEADER = [0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0];

/** A read cursor over a Buffer. */
export class Reader {
  at = 0;
  constructor(bytes) {
    this.bytes = bytes;
  }
  get done() {
    return this.at >= this.bytes.length;
  }
  byte() {
    return this.bytes.readUInt8(this.at++);
  }
  take(length = this.number()) {
    this.at += length;
    return this.bytes.subarray(this.at - length, this.at);
  }
  list(item) {
    return Array.from({ length: this.number() }, () => item(this));
  }

  /** Reads an LEB128 integer. */
  number(isSigned = false) {
    for (let value = 0, scale = 1; ; scale *= 128) {
      const byte = this.byte();
      value += (byte & 127) * scale;
      if (byte < 128) return isSigned && byte & 64 ? value - scale * 128 : value;
    }
  }

  /** Calls `read` and returns the bytes that it consumed. */
  span(read) {
    const from = this.at;
    read(this);
    return this.bytes.subarray(from, this.at);
  }
}

export const unsigned = (value) => (value < 128 ? [value] : [(value & 127) | 128, ...unsigned(value >>> 7)]);
const signed = (value) => (value >= -64 && value < 64 ? [value & 127] : [(value & 127) | 128, ...signed(value >> 7)]);
export const list = (items) => [unsigned(items.length), items];
export const sized = (parts) => list(flatten(parts));
export const text = (string) => list(Buffer.from(string));

/** Flattens nested byte arrays into a Buffer. */
function flatten(parts) {
  const bytes = [];
  const add = (part) => (typeof part === "number" ? bytes.push(part) : part.forEach(add));
  add(parts);
  return Buffer.from(bytes);
}

/** Creates an instruction from its opcode and immediates. */
export const instruction = (op, ...args) => ({ op, args });
export const accessesMemory = (op) => op >= 0x28 && op <= 0x3e;

/** Number of immediates for each 0xfc-prefixed instruction. Passive segments are not supported. */
const PREFIXED = { 10: 2, 11: 1, 14: 2, 15: 1, 16: 1, 17: 1 };
const WITHOUT_NUMBER = new Set([OP.unreachable, 0x01, OP.else, OP.end, OP.return, 0x1a, 0x1b, OP.isNull]);
const WITH_ONE_NUMBER = new Set([OP.br, OP.brIf, OP.call, 0x3f, 0x40, OP.null]);
export const opensBlock = (op) => op >= OP.block && op <= OP.if;

function readInstruction(reader) {
  const op = reader.byte();
  const numbers = (length) => Array.from({ length }, () => reader.number());
  if (WITH_ONE_NUMBER.has(op) || (op >= OP.get && op <= 0x26)) return instruction(op, reader.number());
  if (WITHOUT_NUMBER.has(op) || (op >= 0x45 && op <= 0xc4)) return instruction(op);
  if (op === OP.const) return instruction(op, reader.number(true));
  if (op === OP.callIndirect || accessesMemory(op)) return instruction(op, reader.number(), reader.number());
  if (op === OP.brTable) return instruction(op, ...numbers(reader.number() + 1));
  // Block types and i64, f32 and f64 constants are kept as raw bytes.
  if (opensBlock(op) || op === 0x42) return { op, raw: reader.span(() => reader.number()) };
  if (op === 0x43 || op === 0x44) return { op, raw: reader.take(op === 0x43 ? 4 : 8) };
  if (op === 0xfc) {
    const which = reader.number();
    if (which < 8 || which in PREFIXED) return instruction(op, which, ...numbers(PREFIXED[which] ?? 0));
  }
  throw new Error(`cannot split a module with opcode 0x${op.toString(16)}: add it to xtask/split/binary.mjs`);
}

function writeInstruction({ op, args, raw }) {
  if (op === OP.const) return [op, signed(args[0])];
  return [op, op === OP.brTable ? unsigned(args.length - 1) : [], raw ?? args.map(unsigned)];
}

/** Decodes a function body into the types of its locals and its instructions. */
export function readBody(bytes) {
  const reader = new Reader(bytes);
  const locals = reader.list(() => Array(reader.number()).fill(reader.byte())).flat();
  const code = [];
  while (!reader.done) code.push(readInstruction(reader));
  return { locals, code };
}

function writeBody({ locals, code }) {
  const runs = [];
  for (const type of locals) {
    if (runs.at(-1)?.type !== type) runs.push({ type, count: 0 });
    runs.at(-1).count += 1;
  }
  return sized([list(runs.map(({ count, type }) => [unsigned(count), type])), code.map(writeInstruction)]);
}

function expect(found, wanted, what) {
  if (found !== wanted) throw new Error(`cannot split a module with ${what}`);
}

function readConstant(reader) {
  const first = readInstruction(reader);
  expect(reader.byte(), OP.end, "a computed constant");
  return first;
}

const writeOffset = (at) => [OP.const, signed(at), OP.end];

function readMinimum(reader) {
  const [hasMaximum, minimum] = [reader.byte(), reader.number()];
  if (hasMaximum) reader.number();
  return minimum;
}

function readImport(reader) {
  const [from, name, kind] = [reader.take().toString(), reader.take().toString(), reader.byte()];
  expect(kind, KIND.function, "an import that is no function");
  return { from, name, kind, type: unsigned(reader.number()) };
}

function readSegment(reader, content) {
  expect(reader.byte(), 0, "a passive segment");
  return { at: readConstant(reader).args[0], content: content() };
}

/** Parses a module. `sections` maps each section's id, or a custom section's name, to its bytes. */
export function readModule(bytes) {
  const sections = new Map();
  for (const reader = new Reader(bytes.subarray(HEADER.length)); !reader.done; ) {
    const [id, section] = [reader.byte(), new Reader(reader.take())];
    // Section 12 (data count) only holds the number of data segments.
    expect(id === 12 || Object.values(SECTION).includes(id), true, `section ${id}`);
    sections.set(id || section.take().toString(), section.bytes.subarray(section.at));
  }
  const items = (id, item) => (sections.has(id) ? new Reader(sections.get(id)).list(item) : []);
  const bodies = items(SECTION.code, (r) => r.take());
  return {
    sections,
    types: items(SECTION.type, (r) => ({ form: r.byte(), params: [...r.take()], results: [...r.take()] })),
    imports: items(SECTION.import, readImport),
    functions: items(SECTION.function, (r) => r.number()).map((type, index) => ({ type, body: bodies[index] })),
    tables: items(SECTION.table, (r) => ({ type: r.byte(), size: readMinimum(r) })),
    memories: items(SECTION.memory, (r) => r.span(readMinimum)),
    globals: items(SECTION.global, (r) => ({ type: r.take(2), value: r.span(readConstant) })),
    exports: items(SECTION.export, (r) => ({ name: r.take().toString(), kind: r.byte(), index: r.number() })),
    elements: items(SECTION.element, (r) => readSegment(r, () => r.list(() => r.number()))),
    data: items(SECTION.data, (r) => readSegment(r, () => r.take())),
  };
}

/** Encodes a module. Its function bodies must be in decoded form (see `readBody`). */
export function writeModule(module) {
  const section = (id, items, write) => (items?.length ? [id, sized(list(items.map(write)))] : []);
  return flatten([
    HEADER,
    section(SECTION.type, module.types, ({ params, results }) => [0x60, list(params), list(results)]),
    section(SECTION.import, module.imports, ({ from, name, kind, type }) => [text(from), text(name), kind, type]),
    section(SECTION.function, module.functions, ({ type }) => unsigned(type)),
    section(SECTION.table, module.tables, ({ type, size }) => [type, 0, unsigned(size)]),
    section(SECTION.memory, module.memories, (limits) => limits),
    section(SECTION.global, module.globals, ({ type, value }) => [type, value]),
    section(SECTION.export, module.exports, ({ name, kind, index }) => [text(name), kind, unsigned(index)]),
    section(SECTION.element, module.elements, ({ at, content }) => [0, writeOffset(at), list(content.map(unsigned))]),
    section(SECTION.code, module.functions, writeBody),
    section(SECTION.data, module.data, ({ at, content }) => [0, writeOffset(at), list(content)]),
  ]);
}

/** Appends a custom section containing the string `value` to an encoded module. */
export function withCustomSection(bytes, name, value) {
  return Buffer.concat([bytes, flatten([SECTION.custom, sized([text(name), Buffer.from(value)])])]);
}

/** Returns the index of a function type, adding the type to the module if it is missing. */
export function typeIndex({ types }, params, results) {
  const same = (a, b) => a.length === b.length && a.every((type, index) => type === b[index]);
  const found = types.findIndex((type) => same(type.params, params) && same(type.results, results));
  return found < 0 ? types.push({ params, results }) - 1 : found;
}

/** Returns a reader for subsection `wanted` of the `name` or `linking` custom section. */
export function subsection(reader, wanted) {
  for (;;) {
    const [id, content] = [reader.byte(), reader.take()];
    if (id === wanted) return new Reader(content);
  }
}
