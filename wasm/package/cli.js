#!/usr/bin/env node
// The command `quorumscope` of the npm package. It runs cli/author, compiled to wasm.

import { readFileSync } from "node:fs";
import { execute, initSync } from "./command.js";

const EXIT_ENVIRONMENT = 3;
/** The exit code of the executable after a panic. */
const EXIT_PANIC = 101;

process.stdout.on("error", (/** @type {NodeJS.ErrnoException} */ { code, message }) => {
  // A reader such as `head` has seen enough.
  if (code === "EPIPE") return;
  console.error(`quorumscope: standard output: ${message}`);
  process.exitCode = EXIT_ENVIRONMENT;
});

// The exit code must not depend on whether the error message could be written.
process.stderr.on("error", () => {});

initSync({ module: readFileSync(new URL("command_bg.wasm", import.meta.url)) });
try {
  process.exitCode = execute(import.meta.dirname);
} catch (error) {
  console.error(`quorumscope: internal error: ${error}; please report it with your input`);
  process.exitCode = EXIT_PANIC;
}
