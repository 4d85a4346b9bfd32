// Entry point for the Next.js edge runtime, which cannot compile WebAssembly from bytes and must import the module.
import compiled from "./quorumscope_bg.wasm?module";
import { start } from "./start.js";

export { Simulation } from "./start.js";
export const init = () => start(() => compiled);
export default init;
