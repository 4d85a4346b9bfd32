// Starts the wasm engine and opens a figure in it. All figures on a page share one engine instance.

import { Figure } from "engine";
import hotstuff from "../../../web/src/model/home/hotstuff.toml";
import paxos from "../../../web/src/model/home/paxos.toml";
import pbft from "../../../web/src/model/home/pbft.toml";
import raft from "../../../web/src/model/home/raft.toml";
import { isBlank } from "./content.js";
import { Control } from "./control.js";
import hybrid from "./hybrid.toml";
import { milliseconds } from "./options.js";
import { LATER_PARTS } from "./parts.js";
import { Player } from "./player.js";
import { Run, isTrap } from "./run.js";
import { nextTask } from "./slices.js";
import { STRINGS } from "./strings.js";

/** @import { Time } from "./api.js" */
/** @import { Figure as TypedFigure, Host, Open } from "./types.js" */

/** The smallest valid module: the magic number and the version. */
const EMPTY_WASM = [0, 97, 115, 109, 1, 0, 0, 0];

/** The scenarios of the first screen. A figure without a scenario plays the one of its protocol. */
const DEFAULT_SCENARIOS = new Map(Object.entries({ raft, paxos, pbft, hotstuff, hybrid }));

/**
 * @param {string} source
 * @param {Host} host
 * @returns {TypedFigure}
 */
function newFigure(source, { protocol, nodes, seed, start, end, captions }) {
  /** @param {Time | null} time */
  const exact = (time) => (time === null ? null : `${Math.round(milliseconds(time) * 1000)}us`);
  const marks = captions.map(({ at, text }) => [/** @type {string} */ (exact(at)), String(text)]);
  const scenario = isBlank(source) ? (DEFAULT_SCENARIOS.get(protocol ?? "raft") ?? "") : source;
  const figure = new Figure(scenario, { protocol, nodes, seed, start: exact(start), end: exact(end) });
  for (const [at, text] of marks) figure.mark(at, text);
  return figure;
}

/**
 * Like `newFigure`, for the current value of a control. An error names the value, since others may be valid.
 * @param {Control} control
 * @param {Host} host
 */
function newControlledFigure(control, host) {
  try {
    return newFigure(control.scenario, host);
  } catch (error) {
    throw isTrap(error) ? error : new Error(STRINGS.withValue(control, /** @type {Error} */ (error).message));
  }
}

/**
 * Like `newFigure`. An unknown name may be that of a lesson or a challenge, so its error shows how to embed those.
 * @param {string} source
 * @param {Host} host
 */
function newPlainFigure(source, host) {
  try {
    return newFigure(source, host);
  } catch (error) {
    const { message, unknownScenario } = /** @type {Error & { unknownScenario?: boolean }} */ (error);
    throw unknownScenario ? new Error(STRINGS.notAScenario(message, source)) : error;
  }
}

/**
 * Memoizes an async job. After a failure, the next call retries.
 * @template T
 * @param {() => Promise<T>} job
 */
function once(job) {
  /** @type {Promise<T> | undefined} */
  let result;
  return () => {
    result ??= job();
    result.catch(() => (result = undefined));
    return result;
  };
}

/**
 * Creates the element's `open` function. `start` instantiates the engine. `loadPart` takes the result of `start` and
 * the name of a later part, and links that part. An engine that is not split has no `loadPart`.
 * @template Engine
 * @param {() => Promise<Engine>} start
 * @param {(engine: Engine, name: string) => Promise<void>} [loadPart]
 * @returns {Open}
 */
export function opener(start, loadPart) {
  const started = once(async () => {
    const allowed = await globalThis.WebAssembly?.compile(new Uint8Array(EMPTY_WASM)).catch(() => false);
    if (!allowed) throw new Error(STRINGS.noWasm);
    return start();
  });
  const loaders = LATER_PARTS.map((name) => once(async () => loadPart?.(await started(), name)));

  return async (host, source, frame, signal, fail) => {
    signal.throwIfAborted();
    await started();
    // Yield, so that figures that were all waiting for the engine start in separate tasks.
    await nextTask(signal);
    const control = Control.parse(source);
    const build = () => (control ? newControlledFigure(control, host) : newPlainFigure(source, host));
    const run = new Run(build, loaders, signal);
    const player = new Player({ host, source, control, run, signal, fail });
    await player.call("mount", frame);
    return player;
  };
}
