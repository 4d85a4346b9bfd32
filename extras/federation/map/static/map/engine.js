// The client of the engine in worker.js, which documents the messages.

import { state } from "./state.js";

/** @import { CallName, CallResult, EngineFailure, EngineRequest, EngineResponse } from "../../map" */

const worker = new Worker(new URL("worker.js", import.meta.url), { type: "module" });
/** @type {(response: EngineResponse) => void} */
let onResponse = (_response) => {};
/** @type {EngineFailure | null} */
let failure = null;
/** @param {MessageEvent<EngineResponse>} event */
worker.onmessage = ({ data }) => onResponse(data);
worker.onerror = ({ message = "map/worker.js did not load" }) => {
  failure = {
    error: state.frame ? `the engine has stopped: save or share the run, then reload (${message})` : message,
  };
  onResponse(failure);
};

/**
 * Sends a request and resolves to its response. The previous request must have completed.
 *
 * @template {CallName} Name
 * @param {EngineRequest<Name>} message
 * @returns {Promise<EngineResponse<CallResult<Name>>>}
 */
export async function request(message) {
  if (failure) return failure;
  return new Promise((resolve) => {
    onResponse = /** @type {typeof onResponse} */ (resolve);
    worker.postMessage(message);
  });
}
