// Entry point of quorum-scope.standalone.js: a self-contained classic script for pages opened from disk.

import { AppPlayer } from "../app-player.js";
import { watchBlocks } from "../blocks.js";
import { create, register } from "../element.js";
import { open } from "./inline.js";

if (
  register(
    async () => ({ open }),
    async () => ({ AppPlayer }),
  )
)
  watchBlocks();
globalThis.Quorumscope ??= { create };
