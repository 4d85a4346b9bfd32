// Collects dropped files, and carries them from the laboratory to story.html. A file is `{ name, blob }`.

/** More files than a cluster's rotated logs. It bounds the walk through a wrong folder. */
export const MAX_FILES = 2000;
/** A trace's header starts with its version. */
const TRACE_HEAD_BYTES = 256;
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
    await stored((store) => store.put(files, STORE));
  } catch {
    // story.html finds no files, and asks for them again.
  }
  location.assign("story.html?dropped");
}

/** The files that the laboratory has handed over, if any. */
export const handed = () => stored((store) => store.get(STORE)).catch(() => undefined);

/** Removes them from the browser's storage. */
export const forget = () => stored((store) => store.clear()).catch(() => {});
