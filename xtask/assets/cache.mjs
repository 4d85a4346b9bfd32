// Caches the latest result of each slow build step, so that an unchanged page rebuilds quickly.
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { deserialize, serialize } from "node:v8";

const DIR = fileURLToPath(new URL("../../target/page-cache/", import.meta.url));

/** Returns the result cached under `name` if `inputs` (a list of Buffers) is unchanged. Otherwise calls `make`. */
export async function cached(name, inputs, make) {
  const key = createHash("sha256").update(process.version).update(Buffer.concat(inputs)).digest();
  const file = DIR + encodeURIComponent(name);
  const kept = existsSync(file) ? readFileSync(file) : Buffer.alloc(0);
  if (key.equals(kept.subarray(0, key.length))) return deserialize(kept.subarray(key.length));
  const result = await make();
  mkdirSync(DIR, { recursive: true });
  writeFileSync(`${file}.${process.pid}`, Buffer.concat([key, serialize(result)]));
  renameSync(`${file}.${process.pid}`, file);
  return result;
}
