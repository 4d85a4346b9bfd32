// Ambient declarations for `tsc --checkJs` (web/tsconfig.json). This file is not shipped.

/** The package's wasm module, gzipped, in base64. Written by `wasm/package/build.mjs`. */
declare module "*/packed.js" {
  const base64: string;
  export default base64;
}

/** `wasm/package/element/build.mjs` bundles this file from `entries/inline.js`. */
declare module "*/quorum-scope.inline.js" {
  export const open: typeof import("../wasm/package/element/entries/inline.js").open;
}

/** workerd imports a wasm file as a compiled module. */
declare module "*.wasm" {
  const compiled: WebAssembly.Module;
  export default compiled;
}

/** The Next.js edge runtime does the same with this suffix. */
declare module "*.wasm?module" {
  const compiled: WebAssembly.Module;
  export default compiled;
}

/** `wasm/package/element/build.mjs` bundles style sheets as text. */
declare module "*.css" {
  const text: string;
  export default text;
}

/** The engine's wasm module, gzipped, in base64. Defined by `wasm/package/element/build.mjs`. */
declare const PACKED_WASM: string;

interface DocumentEventMap {
  /** See `static/shell/shell.js`. */
  "shell-command": CustomEvent<{ name: string; value: string }>;
}

/** Shell commands do not bubble, so the window receives them only in the capture phase. */
interface WindowEventMap extends Pick<DocumentEventMap, "shell-command"> {}

/** An event whose target is known to be a `T`. */
type Targeted<E extends Event, T = HTMLElement> = E & { target: T };

/** `wasm/package/element/app/build.mjs` copies the laboratory's scripts next to `frame.js`. */
declare module "*/laboratory/start.js" {
  export const compileApp: typeof import("./static/laboratory/start.js").compileApp;
  export const startApp: typeof import("./static/laboratory/start.js").startApp;
}

interface HTMLElementTagNameMap {
  /** See `static/laboratory/presenter.js`. */
  "tab-room": HTMLElement;
}
