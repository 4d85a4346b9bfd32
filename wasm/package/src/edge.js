// The edge runtime of Next.js compiles no WebAssembly from bytes. It takes a module as an import.
import compiled from "./quorumscope_bg.wasm?module";
import { start } from "./start.js";

export { Simulation } from "./start.js";
export const init = () => start(() => compiled);
export default init;
