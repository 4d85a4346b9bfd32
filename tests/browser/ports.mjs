// Finds ports for servers that must know their own in advance.

import { once } from "node:events";
import { createServer } from "node:net";

/** Stays below the ephemeral port range, so that no client takes a server's port while the server restarts. */
// Browsers refuse to connect to port 10080, and to no higher one.
let nextPort = 10_250 + (process.pid % 80) * 250;

async function isFree(port) {
  const server = createServer().listen(port, "127.0.0.1");
  return once(server, "listening").then(
    () => once(server.close(), "close"),
    () => false,
  );
}

/** Returns a base port such that `port + offset` is free for all `offsets`. */
export async function freePort(offsets = [0]) {
  for (;;) {
    nextPort += 5;
    const port = nextPort;
    if ((await Promise.all(offsets.map((offset) => isFree(port + offset)))).every(Boolean)) return port;
  }
}
