// The data that the scripts in static/analysis exchange. This file is not shipped.

export interface NamedFile<Content extends Blob = Blob> {
  name: string;
  blob: Content;
}

/** A file in IndexedDB: a copy of its bytes, or a handle. */
export type StoredFile =
  { name: string; bytes: ArrayBuffer; blob?: undefined } | { name: string; bytes?: undefined; blob: Blob };

/** A message without `files` only instantiates the module. */
export interface PageMessage {
  module: WebAssembly.Module;
  files?: NamedFile[];
}

/** The analysis as JSON, the reason for a failure, or the number of bytes read so far. */
export type WorkerMessage =
  { analysis: Uint8Array } | { analysis?: undefined; failed: string } | { analysis?: undefined; done: number };
