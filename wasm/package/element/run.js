// Owns one figure's object in the engine.
//
// The engine arrives in two parts, and the first is enough for Raft. A call that needs the second part traps and
// spoils the object that it ran on. Runs are deterministic, so a new object with the same commands replaces it.

import { inSlices } from "./slices.js";

export const isTrap = (error) => error instanceof WebAssembly.RuntimeError;

export class Run {
  /** The engine's `Figure`. */
  figure;
  #commands = [];
  #build;
  #complete;
  #signal;

  /** `build` makes the engine's object, and `complete` loads the second part of the engine. */
  constructor(build, complete, signal) {
    this.#build = build;
    this.#complete = complete;
    this.#signal = signal;
    signal.addEventListener("abort", () => this.#free());
  }

  /** Starts again without any commands. */
  reset() {
    this.#signal.throwIfAborted();
    this.#free();
    this.#commands = [];
    this.figure = this.#build();
  }

  /** Simulates up to a time. */
  prepare(time) {
    return inSlices(this.#signal, () => this.figure.prepare(time));
  }

  /** Adds a step, written as one line of TOML, at a time. */
  async command(time, step) {
    await inSlices(this.#signal, () => this.figure.command(time, step));
    this.#commands.push([time, step]);
  }

  /** Runs a job. If it traps, this restores the run up to `time` and runs the job once more. */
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

  /** Replaces a spoiled object. */
  async restore(time, commands = this.#commands) {
    // Neither this class nor the garbage collector may free it: the call that trapped still borrows it.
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
      // It was spoiled, or freeing it needs the second part. Its memory is not worth a download.
    }
    this.figure = undefined;
  }
}
