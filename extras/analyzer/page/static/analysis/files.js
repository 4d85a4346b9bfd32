// Collects dropped files and stores them in IndexedDB, so they survive a reload or the navigation from the
// laboratory to analysis.html. A file is `{ name, blob }`.

/** @import { NamedFile, StoredFile } from "../../analysis" */
/** @typedef {{ file: File, readEntries: FileSystemEntry[] }} Results The result of each callback-based method. */

/** Bounds the traversal if the wrong directory is dropped. Enough for rotated logs. */
export const MAX_FILES = 2000;
/** A trace's header starts with its version. */
const TRACE_HEAD_BYTES = 256;
/** Limited because storing files copies them into memory. */
const MAX_STORED_BYTES = 64 << 20;
const STORE = "files";

/** @type {(blob: File) => NamedFile<File>} */
export const toNamedFile = (blob) => ({ name: blob.webkitRelativePath || blob.name, blob });

/**
 * Whether a file is a Quorumscope trace.
 *
 * @param {NamedFile} file
 */
export async function isTrace({ blob }) {
  const head = await blob
    .slice(0, TRACE_HEAD_BYTES)
    .text()
    .catch(() => "");
  return /^\s*\{\s*"quorumscope_trace"/.test(head);
}

/**
 * Lists dropped files, recursing into directories. Stops at `MAX_FILES` + 1 files.
 *
 * @param {File[]} blobs
 * @param {(FileSystemEntry | null)[]} entries
 * @returns {Promise<NamedFile<File>[]>}
 */
export async function collect(blobs, entries) {
  if (!entries.some((entry) => entry?.isDirectory)) return blobs.map(toNamedFile);
  const files = [];
  const waiting = /** @type {FileSystemEntry[]} */ (entries.filter(Boolean));
  /**
   * @template {keyof Results} Method
   * @param {Record<Method, (resolve: (result: Results[Method]) => void, reject: ErrorCallback) => void>} entry
   * @param {Method} method
   * @returns {Promise<Results[Method]>}
   */
  const promisify = (entry, method) => new Promise((resolve, reject) => entry[method](resolve, reject));
  while (waiting.length > 0 && files.length <= MAX_FILES) {
    const entry = /** @type {FileSystemEntry} */ (waiting.pop());
    if (entry.isFile) {
      files.push({
        name: entry.fullPath.slice(1),
        blob: await promisify(/** @type {FileSystemFileEntry} */ (entry), "file"),
      });
      continue;
    }
    // `readEntries` returns the entries in batches.
    const reader = /** @type {FileSystemDirectoryEntry} */ (entry).createReader();
    let batch;
    do {
      batch = await promisify(reader, "readEntries");
      waiting.push(...batch.filter(({ name }) => !name.startsWith(".")));
    } while (batch.length > 0);
  }
  return files.sort((a, b) => a.name.localeCompare(b.name));
}

/**
 * Runs one request on the store and waits for its transaction to complete.
 *
 * @template Result
 * @param {(store: IDBObjectStore) => IDBRequest<Result>} createRequest
 * @returns {Promise<Result>}
 */
function transact(createRequest) {
  return new Promise((resolve, reject) => {
    const opening = indexedDB.open("quorumscope.analysis");
    opening.onupgradeneeded = () => opening.result.createObjectStore(STORE);
    opening.onerror = () => reject(opening.error);
    opening.onsuccess = () => {
      const transaction = opening.result.transaction(STORE, "readwrite");
      const request = createRequest(transaction.objectStore(STORE));
      transaction.oncomplete = () => resolve(request.result);
      transaction.onabort = () => reject(transaction.error);
      opening.result.close();
    };
  });
}

/**
 * Opens analysis.html with these files. A single trace is passed to `openTrace` instead.
 *
 * @param {File[]} blobs
 * @param {(FileSystemEntry | null)[]} entries
 * @param {(file: File) => void} openTrace
 */
export async function forwardFiles(blobs, entries, openTrace) {
  try {
    const files = await collect(blobs, entries);
    if (files.length === 1 && (await isTrace(files[0]))) return openTrace(files[0].blob);
    // If the files are too large, store handles.
    if (!(await storeFiles(files))) await transact((store) => store.put(files, STORE));
  } catch {
    // analysis.html will find no files and prompt again.
  }
  location.assign("analysis.html?dropped");
}

/** Notifies other tabs that their stored files were replaced. */
export const replaced = new BroadcastChannel("quorumscope.analysis");

/**
 * Replaces the stored files. Resolves to whether that succeeded.
 *
 * @param {NamedFile[]} files
 * @param {() => boolean} isWanted
 */
export async function storeFiles(files, isWanted = () => true) {
  try {
    const isSmall = files.reduce((sum, { blob }) => sum + blob.size, 0) <= MAX_STORED_BYTES;
    // Store bytes: WebKit cannot store Blobs in private or automated windows.
    const copies =
      isSmall && (await Promise.all(files.map(async ({ name, blob }) => ({ name, bytes: await blob.arrayBuffer() }))));
    if (!isWanted()) return false;
    await clearFiles();
    if (copies) await transact((store) => store.put(copies, STORE));
    return isSmall;
  } catch {
    await clearFiles();
    return false;
  }
}

/** The stored files, if any. `isCopy` is false for handles. */
export async function loadFiles() {
  /** @type {StoredFile[] | undefined} */
  const files = await transact((store) => store.get(STORE)).catch(() => undefined);
  return (
    files && {
      files: files.map(({ name, bytes, blob }) => ({ name, blob: blob ?? new Blob([bytes]) })),
      isCopy: !files[0]?.blob,
    }
  );
}

/** Deletes the files from browser storage. */
export function clearFiles() {
  replaced.postMessage(null);
  return transact((store) => store.clear()).catch(() => {});
}
