// Owns one figure's `Figure` object in the wasm engine.
//
// The engine is downloaded in two parts, and the first is enough for Raft. A call that needs the second part traps and
// leaves its object corrupt. Runs are deterministic, so the object is rebuilt by replaying the same commands.

import { inSlices } from "./slices.js";

export const isTrap = (error) => error instanceof WebAssembly.RuntimeError;

export class Run {
  /** The engine's `Figure`. */
  figure;
  #commands = [];
  #build;
  #complete;
  #signal;

  /** `build` creates the engine's `Figure`. `complete` loads the second part of the engine. */
  constructor(build, complete, signal) {
    this.#build = build;
    this.#complete = complete;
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

  /** Simulates up to `time`. */
  prepare(time) {
    return inSlices(this.#signal, () => this.figure.prepare(time));
  }

  /** Adds a scenario step at `time`. `step` is one line of TOML. */
  async command(time, step) {
    await inSlices(this.#signal, () => this.figure.command(time, step));
    this.#commands.push([time, step]);
  }

  /** Runs `job`. If it traps, restores the run up to `time` and retries once. */
  async attempt(time, job) {
    const commands = [...this.#commands];
    try {
      return await job();
    } catch (error) {
      if (!isTrap(error)) throw error;
      await this.restore(time, commands);
      return job();
    }
  }

  /** Rebuilds the `Figure` after a trap, replays `commands` and simulates up to `time`. */
  async restore(time, commands = this.#commands) {
    // Leak the old object: the call that trapped still borrows it, so not even the garbage collector may free it.
    this.figure?.__destroy_into_raw();
    this.figure = undefined;
    await this.#complete();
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
      // The object is corrupt, or freeing it needs the second part. Leaking it is cheaper than the download.
    }
    this.figure = undefined;
  }
}
