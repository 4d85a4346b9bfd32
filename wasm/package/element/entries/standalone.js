// Entry point of quorum-scope.standalone.js: a self-contained classic script for pages opened from disk.

import { watchBlocks } from "../blocks.js";
import { create, register } from "../element.js";
import { open } from "./inline.js";

if (register(async () => ({ open }))) watchBlocks();
globalThis.Quorumscope ??= { create };
