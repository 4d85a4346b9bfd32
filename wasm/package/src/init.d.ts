/** Loads the engine. Await it before the first `new Simulation()`. Later calls return the same promise. */
export function init(): Promise<{ memory: { readonly buffer: ArrayBuffer } }>;
export default init;
