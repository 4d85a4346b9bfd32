// The worker of a Raft node. Each protocol has its own entry point, so that a tab downloads only one wasm module.
import * as wasm from "./quorumscope_tab.js";
import { serve } from "./worker.js";

serve(wasm);
