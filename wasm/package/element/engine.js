// Resolves a figure's scenario and starts the wasm engine. All figures on a page share one engine instance.

import { Figure } from "engine";
import { Control } from "./control.js";
import { milliseconds } from "./options.js";
import { Player } from "./player.js";
import { Run, isTrap } from "./run.js";
import { nextTask } from "./slices.js";
import { STRINGS } from "./strings.js";

/** The smallest valid module: the magic number and the version. */
const EMPTY_WASM = [0, 97, 115, 109, 1, 0, 0, 0];

/** Like `fetch`, but throws an error that includes the URL on any network or HTTP failure. */
export async function download(url, signal) {
  const response = await fetch(url, { signal }).catch(() => null);
  if (!response?.ok) throw new Error(STRINGS.notLoaded(url, response?.status));
  return response;
}

async function sourceOf(host, signal) {
  if (host.src) return (await download(host.src, signal)).text();
  const id = /^#([^\s:]\S*)$/.exec(host.scenario)?.[1];
  if (host.scenario && !id) return host.scenario;
  if (document.readyState === "loading") {
    await new Promise((resolve) => document.addEventListener("readystatechange", resolve, { once: true }));
  }
  const script = id ? host.getRootNode().getElementById(id) : host.querySelector("script");
  if (id && !script) throw new Error(STRINGS.noElement(id));
  return script?.textContent ?? "";
}

function newFigure(source, { protocol, nodes, seed, start, end, captions }) {
  const exact = (time) => (time === null ? null : `${Math.round(milliseconds(time) * 1000)}us`);
  const marks = captions.map(({ at, text }) => [exact(at), String(text)]);
  const figure = new Figure(source, { protocol, nodes, seed, start: exact(start), end: exact(end) });
  for (const [at, text] of marks) figure.mark(at, text);
  return figure;
}

/** Like `newFigure`, for the current value of a control. An error names the value, since others may be valid. */
function newControlledFigure(control, host) {
  try {
    return newFigure(control.scenario, host);
  } catch (error) {
    throw isTrap(error) ? error : new Error(STRINGS.withValue(control, error.message));
  }
}

/** Memoizes an async job. After a failure, the next call retries. */
function once(job) {
  let result;
  return () => {
    result ??= job();
    result.catch(() => (result = undefined));
    return result;
  };
}

/**
 * Creates the element's `open` function. `start` instantiates the engine. `complete` takes the result of `start` and
 * loads the second part of the wasm module, if it is split.
 */
export function opener(start, complete) {
  const started = once(async () => {
    const allowed = await globalThis.WebAssembly?.compile(new Uint8Array(EMPTY_WASM)).catch(() => false);
    if (!allowed) throw new Error(STRINGS.noWasm);
    return start();
  });
  const completed = once(async () => complete?.(await started()));

  return async (host, frame, signal, fail) => {
    signal.throwIfAborted();
    const [source] = await Promise.all([sourceOf(host, signal), started()]);
    // Yield, so that figures that were all waiting for the engine start in separate tasks.
    await nextTask(signal);
    const control = Control.parse(source);
    const build = () => (control ? newControlledFigure(control, host) : newFigure(source, host));
    const run = new Run(build, completed, signal);
    const player = new Player({ host, source, control, run, signal, fail });
    await player.call("mount", frame);
    return player;
  };
}
