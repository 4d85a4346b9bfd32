// Owns one figure's `Figure` object in the wasm engine.
//
// The engine is downloaded in parts, and the first is enough for Raft. A call that needs a missing part traps and
// leaves its object corrupt. Runs are deterministic, so the object is rebuilt by replaying the same commands.

import { inSlices } from "./slices.js";

/** @import { Figure } from "./types.js" */

/** @typedef {[at: number, step: string]} Command */
/** @typedef {Figure & { __destroy_into_raw(): number }} Leakable wasm-bindgen defines this method but does not declare it. */

/** @param {unknown} error */
export const isTrap = (error) => error instanceof WebAssembly.RuntimeError;

export class Run {
  /**
   * Undefined before `reset`, while a part loads, and after the run is freed.
   * @type {Figure | undefined}
   */
  figure;
  /** @type {Command[]} */
  #commands = [];
  #build;
  /** The loaders of the parts that this run has not waited for yet. */
  #loaders;
  #signal;

  /**
   * `build` creates the engine's `Figure`. `loaders` load the later parts of the engine, in order.
   * @param {() => Figure} build
   * @param {(() => Promise<void>)[]} loaders
   * @param {AbortSignal} signal
   */
  constructor(build, loaders, signal) {
    this.#build = build;
    this.#loaders = [...loaders];
    this.#signal = signal;
    signal.addEventListener("abort", () => this.#free());
  }

  /** Restarts the run and discards all commands. */
  reset() {
    this.#signal.throwIfAborted();
    this.#free();
    this.#commands = [];
    this.figure = this.#build();
  }

  /**
   * Simulates up to `time`.
   * @param {number} time
   */
  prepare(time) {
    return inSlices(this.#signal, () => /** @type {Figure} */ (this.figure).prepare(time));
  }

  /**
   * Adds a scenario step at `time`. `step` is one line of TOML.
   * @param {number} time
   * @param {string} step
   */
  async command(time, step) {
    await inSlices(this.#signal, () => /** @type {Figure} */ (this.figure).command(time, step));
    this.#commands.push([time, step]);
  }

  /**
   * Whether `error` may come from a missing part, so that `restore` can help.
   * @param {unknown} error
   */
  canRecover(error) {
    return isTrap(error) && this.#loaders.length > 0;
  }

  /**
   * Runs `job`. While it traps for lack of a part, restores the run up to `time` and retries.
   * @template T
   * @param {number} time
   * @param {() => T} job
   * @returns {Promise<Awaited<T>>}
   */
  async attempt(time, job) {
    const commands = [...this.#commands];
    for (let trapped = false; ; trapped = true) {
      try {
        if (trapped) await this.restore(time, commands);
        return await job();
      } catch (error) {
        if (!this.canRecover(error)) throw error;
      }
    }
  }

  /**
   * Loads the next part after a trap. Then rebuilds the `Figure`, replays `commands` and simulates up to `time`.
   * @param {number} time
   */
  async restore(time, commands = this.#commands) {
    // Leak the old object: the call that trapped still borrows it, so not even the garbage collector may free it.
    /** @type {Leakable | undefined} */ (this.figure)?.__destroy_into_raw();
    this.figure = undefined;
    await this.#loaders[0]?.();
    this.#loaders.shift();
    this.reset();
    for (const [at, step] of commands) {
      await this.prepare(at);
      await this.command(at, step);
    }
    await this.prepare(time);
  }

  #free() {
    try {
      this.figure?.free();
    } catch {
      // The object is corrupt, or freeing it needs a missing part. Leaking it is cheaper than the download.
    }
    this.figure = undefined;
  }
}
