// Outlines long branches that did not run during profiling, so that they can move to a later part.
//
// The optimiser inlines every function that has one caller, so one function often holds the code of all protocols.
// A branch here extends from an instruction that never ran to the end of its block. LLVM leaves the operand stack empty
// there; otherwise the result would not validate. Locals are passed in as parameters and returned as results.
import { I32, OP, VOID, instruction, opensBlock, typeIndex } from "./binary.mjs";

/** Outlining a shorter branch saves little more than the call costs, and adds a point that can wait for a download. */
const LEAST_INSTRUCTIONS = 40;

const jumps = (op) => op >= OP.br && op <= OP.brTable;
const usesLocal = (op) => op >= OP.get && op <= OP.tee;
const goesOn = (op) => ![OP.unreachable, OP.br, OP.brTable, OP.return].includes(op);
const bit = (local) => 1n << BigInt(local);

/** Whether a branch can start at this instruction. */
export const startsBranch = (code, at) => at === 0 || [OP.end, OP.brIf].includes(code[at - 1].op);

/** Returns each instruction's enclosing blocks, innermost first. A jump to a block continues at its `target`. */
function nesting(code, results) {
  let blocks = [{ isPlain: results.length === 0 }];
  return code.map(({ op, raw }, at) => {
    const around = blocks;
    if (op === OP.loop) blocks = [{ isLoop: true, target: at }, ...blocks];
    if (op === OP.block) blocks = [{ isPlain: raw[0] === VOID }, ...blocks];
    if (op === OP.end) {
      blocks[0].end = at;
      blocks[0].target ??= at;
      blocks = blocks.slice(1);
    }
    return around;
  });
}

/** Liveness analysis: returns, for each instruction, the bit set of locals whose value may still be read. */
function liveness(code, around) {
  const live = Array(code.length + 1).fill(0n);
  for (let changed = true; changed; ) {
    changed = false;
    for (let at = code.length - 1; at >= 0; at--) {
      const { op, args } = code[at];
      let set = goesOn(op) ? live[at + 1] : 0n;
      if (jumps(op)) for (const depth of args) set |= live[around[at][depth].target];
      if (usesLocal(op)) set = op === OP.get ? set | bit(args[0]) : set & ~bit(args[0]);
      changed ||= set !== live[at];
      live[at] = set;
    }
  }
  return live;
}

/** Copies a branch so that it exits only by jumps. Exit `n` of the copy stands for a jump to depth `exits[n]`. */
function detach(branch) {
  const exits = [];
  const exit = (depth) => (exits.includes(depth) ? exits.indexOf(depth) : exits.push(depth) - 1);
  let inside = 0;
  const code = [...branch, ...(goesOn(branch.at(-1).op) ? [instruction(OP.br, 0)] : [])].map((item) => {
    inside += opensBlock(item.op) - (item.op === OP.end);
    if (!jumps(item.op)) return item;
    return instruction(item.op, ...item.args.map((depth) => (depth < inside ? depth : inside + exit(depth - inside))));
  });
  return { code, exits };
}

/** Adds a function to the part with the index `part`, and returns an instruction that calls it. */
function addLate(module, part, body) {
  return instruction(OP.call, module.imports.length + module.functions.push({ ...body, part }) - 1);
}

/** Outlines a branch and returns the code that replaces it, or `undefined` if the branch cannot be outlined. */
function move(module, branch, { part, blocks, types, liveIn, live }) {
  if (branch.some(({ op }) => op === OP.return) || (goesOn(branch.at(-1).op) && blocks[0].isLoop)) return undefined;
  const { code, exits } = detach(branch);
  if (!exits.every((depth) => blocks[depth].isPlain || blocks[depth].isLoop)) return undefined;

  const localsOf = (items) => [...new Set(items.map(({ args }) => args[0]))].sort((a, b) => a - b);
  const uses = code.filter(({ op }) => usesLocal(op));
  const liveOut = exits.reduce((set, depth) => set | live[blocks[depth].target], 0n);
  const inputs = localsOf(uses).filter((local) => liveIn & bit(local));
  const others = localsOf(uses).filter((local) => !inputs.includes(local));
  const outputs = localsOf(uses.filter(({ op }) => op !== OP.get)).filter((local) => liveOut & bit(local));

  // With several exits, the first result says which one was taken.
  const chooses = exits.length > 1;
  const leave = (_, exit) => [
    instruction(OP.end),
    ...(chooses ? [instruction(OP.const, exit)] : []),
    ...outputs.map((local) => instruction(OP.get, local)),
    instruction(OP.return),
  ];
  const body = [...exits.map(() => instruction(OP.block, VOID)), ...code, ...exits.flatMap(leave), instruction(OP.end)];
  const order = [...inputs, ...others];
  const typesOf = (locals) => locals.map((local) => types[local]);
  const call = addLate(module, part, {
    type: typeIndex(module, typesOf(inputs), [...(chooses ? [I32] : []), ...typesOf(outputs)]),
    locals: typesOf(others),
    code: body.map((item) => (usesLocal(item.op) ? instruction(item.op, order.indexOf(item.args[0])) : item)),
  });
  return [
    ...inputs.map((local) => instruction(OP.get, local)),
    call,
    ...outputs.map((local) => instruction(OP.set, local)).reverse(),
    instruction([OP.unreachable, OP.br][exits.length] ?? OP.brTable, ...exits),
  ];
}

/** Moves to `part` the branches of `body` that start at an instruction for which `isUnused` is true. */
export function outlineBranches(module, body, part, isUnused) {
  const { code } = body;
  // Only wasm-bindgen's own short functions have `if`.
  if (code.length < LEAST_INSTRUCTIONS || code.some(({ op }) => op === OP.if)) return;
  const { params, results } = module.types[body.type];
  const types = [...params, ...body.locals];
  const around = nesting(code, results);
  const live = liveness(code, around);
  body.code = [];
  for (let at = 0; at < code.length; ) {
    const blocks = around[at];
    const { end } = blocks[0];
    const isWorthIt = isUnused(code[at]) && end - at >= LEAST_INSTRUCTIONS;
    const call = isWorthIt && move(module, code.slice(at, end), { part, blocks, types, liveIn: live[at], live });
    body.code.push(...(call || [code[at]]));
    at = call ? end : at + 1;
  }
}

/** Moves a whole function body to `part`, leaving a stub that stays callable in the first part. */
export function outlineAll(module, body, part) {
  const call = addLate(module, part, body);
  body.locals = [];
  const inputs = module.types[body.type].params.map((_, local) => instruction(OP.get, local));
  body.code = [...inputs, call, instruction(OP.end)];
}
