// Determines what an element shows, and reads its source. A "figure" runs in the figure engine. A "cluster", a
// "lesson", a "challenge" and a "debugger" run in a frame of the app.

import { COMMON_OPTIONS, OPTIONS, isSet } from "./options.js";

/** @import { AppKind, Host, Kind } from "./types.js" */

/** The options that each kind takes in addition to `COMMON_OPTIONS`. A figure takes all others. */
const KIND_OPTIONS = {
  cluster: ["scenario", "protocol", "nodes", "seed", "autoplay"],
  lesson: ["lesson", "scenario", "src"],
  challenge: ["challenge", "scenario", "src"],
  debugger: ["debugger", "scenario", "src", "start"],
};

/**
 * Whether a source has nothing but the first line of a code block.
 * @param {string} source
 */
export const isBlank = (source) => /^\s*(#: *quorum-scope.*\s*)?$/.test(source);

/**
 * Returns an option of `host` that does not apply to `kind`, if there is one.
 * @param {Host} host
 * @param {AppKind} kind
 */
export function foreignOption(host, kind) {
  return OPTIONS.find((name) => isSet(host, name) && ![...COMMON_OPTIONS, ...KIND_OPTIONS[kind]].includes(name));
}

/**
 * Returns "challenge" or "lesson" if `source` is the text of one.
 * @param {string} source
 */
export function exerciseIn(source) {
  if (/^[ \t]*((goals|moves) *=|\[\[goals\]\])/m.test(source)) return "challenge";
  if (/^[ \t]*(page *=|\[\[page\]\])/m.test(source)) return "lesson";
  return undefined;
}

/**
 * Returns the kind of content that `host` shows with this source.
 * @param {Host} host
 * @param {string} source
 * @returns {Kind}
 */
export function kindOf(host, source) {
  const kind =
    /** @type {const} */ (["lesson", "challenge", "debugger"]).find((name) => isSet(host, name)) ?? exerciseIn(source);
  if (kind) return kind;
  const needsFigure = foreignOption(host, "cluster") || host.captions.length > 0 || host.protocol === "hybrid";
  return isBlank(source) && !needsFigure ? "cluster" : "figure";
}

/**
 * Like `fetch`, but throws an error that includes the URL on any network or HTTP failure.
 * @param {string | URL} url
 * @param {AbortSignal} [signal]
 */
export async function download(url, signal) {
  const response = await fetch(url, { signal }).catch(() => null);
  if (!response?.ok)
    throw new Error(`${url} did not load${response ? ` (HTTP ${response.status})` : ""}. Check the URL.`);
  return response;
}

/**
 * @param {string} url
 * @param {AbortSignal} signal
 */
async function downloadToml(url, signal) {
  const text = await (await download(url, signal)).text();
  if (isBlank(text)) throw new Error(`${url} is empty. Check the file.`);
  // Some servers respond to an unknown path with their home page.
  if (/^\s*</.test(text)) throw new Error(`${url} is a web page, not a TOML file. Check the URL.`);
  return text;
}

/**
 * Resolves to the built-in name or the TOML text that `host` refers to. It is empty if there is none.
 * @param {Host} host
 * @param {AbortSignal} signal
 */
export async function sourceOf(host, signal) {
  const exercise = host.lesson || host.challenge;
  if (exercise && (host.src || !isBlank(host.scenario ?? ""))) {
    throw new Error("A lesson or a challenge brings its own scenario. Remove src, scenario or the code block's TOML.");
  }
  // Names have no dot, and a file's text has several lines. Both patterns read null as "null", which matches neither.
  const url = /^(?!#)[^\n.]*\.[^\n]*$/.test(/** @type {string} */ (exercise)) ? exercise : host.src;
  if (url) return downloadToml(url, signal);
  const value = exercise || host.scenario;
  const id = /^#([^\s:]\S*)$/.exec(/** @type {string} */ (value))?.[1];
  if (value && !id) return value;
  if (document.readyState === "loading") {
    await new Promise((resolve) => document.addEventListener("readystatechange", resolve, { once: true }));
  }
  const script = id
    ? /** @type {Document | ShadowRoot} */ (host.getRootNode()).getElementById(id)
    : host.querySelector("script");
  if (id && !script)
    throw new Error(`No element has the id "${id}". Put the TOML in <script type="application/toml" id="${id}">.`);
  return script?.textContent ?? "";
}
