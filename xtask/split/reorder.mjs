// Puts similar functions of a wasm module next to each other, so that it compresses better.
//
// wasm-bindgen sorts functions by size. Brotli needs fewer bits for a nearby match than for a distant one.
// Only function indices change (docs/explanation/decisions/download-size.md).
import { KIND, OP, instruction } from "./binary.mjs";

/** Functions are compared by their n-grams: their runs of this many instructions. */
const NGRAM_LENGTH = 3;

/** An n-gram that more functions contain says little about them, and would make the comparison slow. */
const MAX_FUNCTIONS_PER_NGRAM = 200;

/** A placed function's influence on the next choice shrinks by this factor with each function after it. */
const DECAY = 0.9;

/** One step of the FNV-1a hash. */
const mix = (hash, value) => Math.imul(hash ^ value, 0x01000193);

/** Returns the hashes of a function's n-grams. */
function ngrams({ code }) {
  const instructions = code.map(({ op, args, raw }) => (raw ?? args).reduce(mix, mix(0, op)));
  const hashes = new Set();
  for (let end = NGRAM_LENGTH; end <= code.length; end++) {
    hashes.add(instructions.slice(end - NGRAM_LENGTH, end).reduce(mix, 0));
  }
  return hashes;
}

/** Returns the positions of `functions` in a greedy order: the next one shares the most rare n-grams with the last few. */
function orderBySimilarity(functions) {
  const candidates = functions.map((body, position) => ({ position, hashes: ngrams(body), score: 0 }));
  const owners = new Map();
  for (const candidate of candidates) {
    // Without this weight, the longest functions would always win.
    candidate.weight = 1 / Math.sqrt(candidate.hashes.size + 1);
    for (const hash of candidate.hashes) {
      if (!owners.has(hash)) owners.set(hash, []);
      owners.get(hash).push(candidate);
    }
  }

  const order = [];
  while (candidates.length > 0) {
    let best = candidates[0];
    for (const candidate of candidates) {
      candidate.score *= DECAY;
      if (candidate.score > best.score) best = candidate;
    }
    candidates.splice(candidates.indexOf(best), 1);
    order.push(best.position);
    for (const hash of best.hashes) {
      const similar = owners.get(hash);
      if (similar.length > MAX_FUNCTIONS_PER_NGRAM) continue;
      for (const candidate of similar) candidate.score += candidate.weight / similar.length;
    }
  }
  return order;
}

/** Returns an equivalent module with its functions reordered. Their bodies must be in decoded form (see `readBody`). */
export function reorder(module) {
  const imported = module.imports.filter(({ kind }) => kind === KIND.function).length;
  const order = orderBySimilarity(module.functions);
  const indices = new Map(order.map((from, to) => [imported + from, imported + to]));
  const moved = (index) => indices.get(index) ?? index;
  const renumber = (item) => (item.op === OP.call ? instruction(OP.call, moved(item.args[0])) : item);
  return {
    ...module,
    functions: order
      .map((position) => module.functions[position])
      .map((body) => ({ ...body, code: body.code.map(renumber) })),
    exports: module.exports?.map((item) =>
      item.kind === KIND.function ? { ...item, index: moved(item.index) } : item,
    ),
    elements: module.elements.map(({ at, content }) => ({ at, content: content.map(moved) })),
  };
}
