// `quorumscope/element`: for bundlers, which put the dynamic import in a chunk of its own.

import { watchBlocks } from "../blocks.js";
import { create, register } from "../element.js";

/** Defines the element and draws code blocks. The import calls it; a second call does nothing. */
function define() {
  if (register(() => import("./quorum-scope.inline.js"))) watchBlocks();
}

define();

export { create, define };
