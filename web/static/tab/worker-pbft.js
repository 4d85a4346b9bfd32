// The worker of a PBFT node. Each protocol has its own entry point, so that a tab downloads only one wasm module.
import * as wasm from "./quorumscope_tab_pbft.js";
import { serve } from "./worker.js";

serve(wasm);
