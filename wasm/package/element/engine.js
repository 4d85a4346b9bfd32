// Starts the wasm engine and opens a figure in it. All figures on a page share one engine instance.

import { Figure } from "engine";
import { playFilm } from "./film.js";
import { milliseconds } from "./options.js";
import { Player } from "./player.js";
import { STRINGS } from "./strings.js";

/** @import { Time } from "./api.js" */
/** @import { Figure as TypedFigure, Host, Open } from "./types.js" */

/** The smallest valid module: the magic number and the version. */
const EMPTY_WASM = [0, 97, 115, 109, 1, 0, 0, 0];

/** @param {Time | null} time */
const exact = (time) => (time === null ? null : `${Math.round(milliseconds(time) * 1000)}us`);

/**
 * @param {string} source
 * @param {Host} host
 * @param {string} [selected] The value of the figure's control.
 * @returns {TypedFigure}
 */
function newFigure(source, { protocol, nodes, seed, start, end, captions }, selected) {
  const marks = captions.map(({ at, text }) => [/** @type {string} */ (exact(at)), String(text)]);
  const figure = new Figure(source, { protocol, nodes, seed, start: exact(start), end: exact(end), selected });
  for (const [at, text] of marks) figure.mark(at, text);
  return figure;
}

/**
 * Creates the element's `open` function. `start` instantiates the engine. After a failure, the next figure retries.
 * @param {() => Promise<unknown>} start
 * @returns {Open}
 */
export function opener(start) {
  /** @type {Promise<unknown> | undefined} */
  let engine;
  async function startIfAllowed() {
    const allowed = await globalThis.WebAssembly?.compile(new Uint8Array(EMPTY_WASM)).catch(() => false);
    if (!allowed) throw new Error(STRINGS.noWasm);
    return start();
  }

  return async (host, source, frame, signal, fail, filmRequest) => {
    signal.throwIfAborted();
    engine ??= startIfAllowed();
    engine.catch(() => (engine = undefined));
    /** @param {string} [selected] */
    const build = (selected) => newFigure(source, host, selected);
    const film = filmRequest && playFilm(filmRequest, signal);
    const player = new Player({ host, source, build, signal, fail, film });
    await player.mount(frame, engine);
    return player;
  };
}
