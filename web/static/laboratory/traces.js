// Lazily loads the separate wasm module that reads and writes trace files.
// After a failed fetch or running out of memory, it retries with a new URL, because some browsers cache the failure.

/** @import * as Traces from "./quorumscope_traces.js" */

/** @type {Promise<typeof Traces> | undefined} */
let module;
let attempts = 0;
/**
 * Throws the HTTP error status, if any. `./run` returns 503 until it has built the module.
 *
 * @param {unknown} error
 */
const throwStatus = async (error) => {
  const response = await fetch(new URL("quorumscope_traces.js", import.meta.url), { method: "HEAD" });
  throw response.ok ? error : response.status;
};
const load = async () => {
  /** @type {typeof Traces} */
  const bindings = await import(`./quorumscope_traces.js?${attempts++}`).catch(throwStatus);
  await bindings.default();
  return bindings;
};
/**
 * @template T
 * @param {(traces: typeof Traces) => T | Promise<T>} call
 */
const withModule = async (call) => {
  try {
    module ??= load();
    return await call(await module);
  } catch (error) {
    // An error in the file is a string. Any other error means that the module has failed.
    if (typeof error !== "string") module = undefined;
    throw error;
  }
};

/** The page draws between two pieces of a file. */
const PIECE_BYTES = 1 << 20;

/**
 * Passes the encoded records of each piece of `file` to `onRecords`, and returns the file's scenario.
 *
 * @param {File} file
 * @param {(records: Uint8Array) => void} onRecords
 */
export const read = (file, onRecords) =>
  withModule(async (traces) => {
    const reader = new traces.TraceReader();
    const decoder = new TextDecoder();
    try {
      for (let start = 0; start < file.size; start += PIECE_BYTES) {
        const piece = file.slice(start, start + PIECE_BYTES);
        const bytes = await piece.arrayBuffer().catch(() => Promise.reject("the browser cannot read it"));
        const isLast = start + PIECE_BYTES >= file.size;
        onRecords(reader.read(decoder.decode(bytes, { stream: !isLast }), isLast));
      }
      return reader.finish();
    } finally {
      reader.free();
    }
  });

/** A node writes less than a tenth of this. */
const MAX_SYMPTOM_BYTES = 4 << 20;

/**
 * Passes the encoded run that the nodes' files of symptoms describe to `onRecords`, and returns what the files lack.
 *
 * @param {File[]} files
 * @param {(records: Uint8Array) => void} onRecords
 */
export const readSymptoms = (files, onRecords) =>
  withModule(async (traces) => {
    const reader = new traces.SymptomReader();
    try {
      for (const file of files) {
        const reading = file.slice(0, MAX_SYMPTOM_BYTES).arrayBuffer();
        const bytes = await reading.catch(() => Promise.reject(`${file.name}: the browser cannot read it.`));
        reader.read(file.name, new Uint8Array(bytes));
      }
      onRecords(reader.records());
      return reader.caveats();
    } finally {
      reader.free();
    }
  });

/** The page draws after writing for this long. */
const WRITE_SLICE_MS = 30;

/**
 * Returns a trace file with the records that `nextPiece` returns. The browser holds the parts outside the page's memory.
 *
 * @param {string} protocol
 * @param {string} name
 * @param {string} scenario
 * @param {() => Uint8Array | undefined} nextPiece
 */
export const write = (protocol, name, scenario, nextPiece) =>
  withModule(async (traces) => {
    const writer = new traces.TraceWriter();
    try {
      const parts = [];
      let sliceStart = performance.now();
      for (let piece = nextPiece(); piece; piece = nextPiece()) {
        parts.push(new Blob([writer.write(piece)]));
        if (performance.now() - sliceStart > WRITE_SLICE_MS) {
          await new Promise((resolve) => setTimeout(resolve));
          sliceStart = performance.now();
        }
      }
      return new Blob([writer.header(protocol, name, scenario), ...parts]);
    } finally {
      writer.free();
    }
  });
