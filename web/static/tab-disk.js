// A tab's disk: frames under rising keys in IndexedDB.
//
// A page from a LAN address has no other storage that syncs. Each frame is one `add` and an explicit `commit` in a strict
// transaction. Nothing else may join it: a frozen tab would hold a longer transaction open, and Firefox commits the rest
// of one whose `add` has failed.

const FRAMES = "frames";

const settled = (request) =>
  new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });

const completed = (transaction) =>
  new Promise((resolve, reject) => {
    transaction.oncomplete = resolve;
    transaction.onabort = () => reject(transaction.error);
  });

/** Whether a write failed because another tab has written its key. */
export const isTaken = (error) => error?.name === "ConstraintError";

/** Opens the database of this name, and makes it if it is missing. */
export async function openDisk(name) {
  const opening = indexedDB.open(name, 1);
  opening.onupgradeneeded = () => opening.result.createObjectStore(FRAMES);
  const database = await settled(opening);
  // The user clears the site's data. The next write fails, and ends the node.
  database.onversionchange = () => database.close();
  return {
    /** Resolves to all keys and all frames. */
    read() {
      const frames = database.transaction(FRAMES).objectStore(FRAMES);
      const both = [frames.getAllKeys(), frames.getAll()];
      frames.transaction.commit();
      return Promise.all(both.map(settled));
    },

    /** Resolves once the frame is durable, and then deletes the frames that it replaces. */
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
