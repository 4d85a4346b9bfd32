// Entry point for workerd, which cannot compile WebAssembly from bytes and must import the module.
import compiled from "./quorumscope_bg.wasm";
import { start } from "./start.js";

export { Simulation } from "./start.js";
export const init = () => start(() => compiled);
export default init;
