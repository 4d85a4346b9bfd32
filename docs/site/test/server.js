// Starts a server program for a test.
import { spawn } from "node:child_process";

/** Resolves to `{ url, close }` once the program has printed its loopback address. */
export function startServer(program, words, options) {
  const child = spawn(program, words, options);
  return new Promise((resolve, reject) => {
    let printed = "";
    const listen = (chunk) => {
      printed += chunk;
      const url = printed.match(/http:\/\/127\.0\.0\.1:\d+(?=\D)/)?.[0];
      if (url) resolve({ url, close: () => child.kill() });
    };
    child.stdout.on("data", listen);
    child.stderr.on("data", listen);
    child.on("error", reject).on("exit", () => reject(new Error(`${program} ended: ${printed}`)));
  });
}
