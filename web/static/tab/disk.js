// A tab's storage: frames in IndexedDB, with increasing keys.
//
// A page on a LAN address has no other durable storage. Each frame is one `add` and an explicit `commit` in a strict
// transaction. Add no other requests: a frozen tab would hold a longer transaction open, and Firefox commits the other
// requests even if the `add` fails.

/** @import { StorageFrame } from "../../tab" */
/** @typedef {Awaited<ReturnType<typeof openDisk>>} Disk */

const FRAMES = "frames";

/** @type {<T>(request: IDBRequest<T>) => Promise<T>} */
const settled = (request) =>
  new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });

/** @type {(transaction: IDBTransaction) => Promise<Event>} */
const completed = (transaction) =>
  new Promise((resolve, reject) => {
    transaction.oncomplete = resolve;
    transaction.onabort = () => reject(transaction.error);
  });

/**
 * Whether a write failed because another tab already used its key.
 *
 * @param {unknown} error
 */
export const isKeyConflict = (error) => /** @type {Error | null} */ (error)?.name === "ConstraintError";

/**
 * Opens the named database, creating it if necessary.
 *
 * @param {string} name
 */
export async function openDisk(name) {
  const opening = indexedDB.open(name, 1);
  opening.onupgradeneeded = () => opening.result.createObjectStore(FRAMES);
  const database = await settled(opening);
  // Fires if the user clears site data. The next write fails and stops the node.
  database.onversionchange = () => database.close();
  return {
    /** Resolves to all keys and all frames. */
    read() {
      const frames = database.transaction(FRAMES).objectStore(FRAMES);
      const both = [frames.getAllKeys(), frames.getAll()];
      frames.transaction.commit();
      return /** @type {Promise<[keys: number[], frames: Uint8Array[]]>} */ (Promise.all(both.map(settled)));
    },

    /**
     * Resolves once the frame is durable, and then deletes the frames that it replaces.
     *
     * @param {StorageFrame} frame
     */
    async add([key, bytes, prune]) {
      const writing = database.transaction(FRAMES, "readwrite", { durability: "strict" });
      const added = writing.objectStore(FRAMES).add(bytes, key);
      writing.commit();
      await Promise.all([settled(added), completed(writing)]);
      if (prune.length === 0) return;
      const pruning = database.transaction(FRAMES, "readwrite");
      for (const [first, last] of prune) pruning.objectStore(FRAMES).delete(IDBKeyRange.bound(first, last));
      pruning.commit();
    },
  };
}
