// Collects dropped files, and keeps one story's files in the browser: over a reload, and on the way from the
// laboratory to story.html. A file is `{ name, blob }`.

/** More files than a cluster's rotated logs. It bounds the walk through a wrong folder. */
export const MAX_FILES = 2000;
/** A trace's header starts with its version. */
const TRACE_HEAD_BYTES = 256;
/** Keeping files copies them, and holds them in memory meanwhile. */
const MAX_KEPT_BYTES = 64 << 20;
const STORE = "files";

export const named = (blob) => ({ name: blob.webkitRelativePath || blob.name, blob });

/** Whether a file is a trace of Quorumscope's own. */
export async function isTrace({ blob }) {
  const head = await blob.slice(0, TRACE_HEAD_BYTES).text().catch(() => "");
  return /^\s*\{\s*"quorumscope_trace"/.test(head);
}

/** Lists dropped files and the files below dropped folders. It stops after one more than `MAX_FILES`. */
export async function collect(blobs, entries) {
  if (!entries.some((entry) => entry?.isDirectory)) return blobs.map(named);
  const [files, waiting] = [[], entries.filter(Boolean)];
  const answer = (entry, method) => new Promise((resolve, reject) => entry[method](resolve, reject));
  while (waiting.length > 0 && files.length <= MAX_FILES) {
    const entry = waiting.pop();
    if (entry.isFile) {
      files.push({ name: entry.fullPath.slice(1), blob: await answer(entry, "file") });
      continue;
    }
    // Each call gives only some of a folder's entries.
    const reader = entry.createReader();
    for (let some; (some = await answer(reader, "readEntries")).length > 0; ) {
      waiting.push(...some.filter(({ name }) => !name.startsWith(".")));
    }
  }
  return files.sort((a, b) => a.name.localeCompare(b.name));
}

/** Runs one request on the store, and waits until its transaction has completed. */
function stored(ask) {
  return new Promise((resolve, reject) => {
    const opening = indexedDB.open("quorumscope.story");
    opening.onupgradeneeded = () => opening.result.createObjectStore(STORE);
    opening.onerror = () => reject(opening.error);
    opening.onsuccess = () => {
      const transaction = opening.result.transaction(STORE, "readwrite");
      const request = ask(transaction.objectStore(STORE));
      transaction.oncomplete = () => resolve(request.result);
      transaction.onabort = () => reject(transaction.error);
      opening.result.close();
    };
  });
}

/** Opens story.html with these files. One trace goes back to the laboratory through `openTrace`. */
export async function handOver(blobs, entries, openTrace) {
  try {
    const files = await collect(blobs, entries);
    if (files.length === 1 && (await isTrace(files[0]))) return openTrace(files[0].blob);
    // Of larger files the browser can store a handle.
    if (!(await keep(files))) await stored((store) => store.put(files, STORE));
  } catch {
    // story.html finds no files, and asks for them again.
  }
  location.assign("story.html?dropped");
}

/** Tells other tabs that their files are no longer the kept ones. */
export const replaced = new BroadcastChannel("quorumscope.story");

/** Stores these files in place of earlier ones, and tells whether that worked. */
export async function keep(files, isWanted = () => true) {
  try {
    const isSmall = files.reduce((sum, { blob }) => sum + blob.size, 0) <= MAX_KEPT_BYTES;
    // Bytes, because WebKit stores no Blob in a private or automated window.
    const copies = isSmall && (await Promise.all(files.map(async ({ name, blob }) => ({ name, bytes: await blob.arrayBuffer() }))));
    if (!isWanted()) return false;
    await forget();
    if (copies) await stored((store) => store.put(copies, STORE));
    return isSmall;
  } catch {
    await forget();
    return false;
  }
}

/** The stored files, if any. `isCopy` is false for handles. */
export async function kept() {
  const files = await stored((store) => store.get(STORE)).catch(() => undefined);
  return files && { files: files.map(({ name, bytes, blob }) => ({ name, blob: blob ?? new Blob([bytes]) })), isCopy: !files[0]?.blob };
}

/** Removes them from the browser's storage. */
export function forget() {
  replaced.postMessage(null);
  return stored((store) => store.clear()).catch(() => {});
}
