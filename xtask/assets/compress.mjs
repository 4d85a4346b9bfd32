// node compress.mjs DIR: writes FILE.br and FILE.gz next to each text file and wasm module under DIR.
import { readFileSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { brotliCompress, constants, gzip } from "node:zlib";
import { cached } from "./cache.mjs";

/** These files have no size budget, and brotli's highest level would add seconds to the build. */
const QUICK = /^docs|standalone/;
/** Most files in this directory are copies of the page's. They come last, and so find their results in the cache. */
const APP = /^quorum-scope\.app./;

const [dir] = process.argv.slice(2);

async function compress(name) {
  const path = join(dir, name);
  const bytes = readFileSync(path);
  const params = { [constants.BROTLI_PARAM_QUALITY]: QUICK.test(name) ? 6 : 11 };
  const both = () => Promise.all([promisify(brotliCompress)(bytes, { params }), promisify(gzip)(bytes, { level: 9 })]);
  const [br, gz] = await cached(name.replace(APP, ""), [bytes, readFileSync(new URL(import.meta.url))], both);
  writeFileSync(`${path}.br`, br);
  writeFileSync(`${path}.gz`, gz);
}

const names = readdirSync(dir, { recursive: true }).filter((name) => /\.(css|html|js|json|svg|wasm)$/.test(name));
await Promise.all(names.filter((name) => !APP.test(name)).map(compress));
await Promise.all(names.filter((name) => APP.test(name)).map(compress));
