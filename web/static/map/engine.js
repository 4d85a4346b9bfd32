// The client of the engine in worker.js, which documents the messages.

import { state } from "./state.js";

const worker = new Worker(new URL("worker.js", import.meta.url), { type: "module" });
let onResponse = (_response) => {};
let failure = null;
worker.onmessage = ({ data }) => onResponse(data);
worker.onerror = ({ message = "map/worker.js did not load" }) => {
  failure = {
    error: state.frame ? `the engine has stopped: save or share the run, then reload (${message})` : message,
  };
  onResponse(failure);
};

/** Sends a request and resolves to its response. The previous request must have completed. */
export async function request(message) {
  if (failure) return failure;
  return new Promise((resolve) => {
    onResponse = resolve;
    worker.postMessage(message);
  });
}
