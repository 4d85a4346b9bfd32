// Encodes and decodes a run as a URL fragment: `#run=SCENARIO&at=MS` or `#lesson=NAME`.
// Either may end with `&note=TEXT`.

import { MAX_NOTE } from "../shell/parts.js";

/** @param {string} note */
export const writeNote = (note) => (note ? `&${new URLSearchParams({ note })}` : "");
/** @param {string} fragment */
export const readNote = (fragment) => (new URLSearchParams(fragment.slice(1)).get("note") ?? "").slice(0, MAX_NOTE);

/**
 * Encodes a run. The compression has a checksum, so a truncated or corrupt link is rejected.
 *
 * @param {string} text
 * @param {number} at
 */
export async function writeLink(text, at) {
  const packed = await new Response(
    new Blob([text]).stream().pipeThrough(new CompressionStream("deflate")),
  ).arrayBuffer();
  const base64 = btoa(Array.from(new Uint8Array(packed), (byte) => String.fromCharCode(byte)).join(""));
  return `#run=${base64.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "")}&at=${at}`;
}

/**
 * Returns the scenario and the time. Throws if the link is invalid.
 *
 * @param {string} fragment
 * @param {Map<string, string>} lessons
 * @param {number} maxBytes
 * @returns {Promise<{ text: string, at?: number }>}
 */
export async function readLink(fragment, lessons, maxBytes) {
  const parts = new URLSearchParams(fragment.slice(1));
  if (parts.has("lesson")) {
    const text = lessons.get(/** @type {string} */ (parts.get("lesson")));
    if (!text) throw new Error(`unknown lesson. The lessons are ${[...lessons.keys()].join(", ")}`);
    return { text };
  }
  const at = parts.get("at") ?? "0";
  const text = /^\d{1,6}$/.test(at) && (await unpack(parts.get("run"), maxBytes).catch(() => null));
  if (!text) throw new Error("it is truncated or corrupt. Ask the sender for the complete link");
  return { text, at: Number(at) };
}

/**
 * Decompresses up to just over `maxBytes`, so the engine rejects oversized text.
 *
 * @param {string | null} base64 `null` is rejected like any other invalid input.
 * @param {number} maxBytes
 */
async function unpack(base64, maxBytes) {
  const packed = Uint8Array.from(
    atob(/** @type {string} */ (base64).replaceAll("-", "+").replaceAll("_", "/")),
    (letter) => letter.charCodeAt(0),
  );
  const stream = new Blob([packed]).stream().pipeThrough(new DecompressionStream("deflate"));
  const reader = stream.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  while (text.length <= maxBytes) {
    const { value, done } = await reader.read();
    if (done) return text;
    text += value;
  }
  await reader.cancel();
  return text;
}
