// Entry point of `quorumscope/element`, for bundlers. They split the dynamic import into a separate chunk.

import { AppPlayer } from "../app-player.js";
import { watchBlocks } from "../blocks.js";
import { create, register } from "../element.js";

/** Registers the element and renders figures for code blocks. Runs on import; later calls are no-ops. */
function define() {
  if (
    register(
      () => import("./quorum-scope.inline.js"),
      async () => ({ AppPlayer }),
    )
  )
    watchBlocks();
}

define();

export { create, define };
