// Another site that uses `join`, as a user of the npm package does. It can freeze its worker without a trace of an event.

import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { extname, join } from "node:path";
import { DIST } from "./harness.mjs";

const TYPES = { ".js": "text/javascript", ".wasm": "application/wasm" };

const PAGE = `<!doctype html><title>A site</title><link rel="icon" href="data:,">`;

/** A synchronous request stops all of the worker's script, and leaves its socket and its transaction to the browser. */
const FREEZER = `new BroadcastChannel("freeze").onmessage = () => {
  const request = new XMLHttpRequest();
  request.open("GET", "/frozen", false);
  request.send();
};`;

/** `frozen()` resolves once a worker is frozen, to the function that thaws it. */
export async function otherSite(site) {
  const server = createServer(async ({ url }, response) => {
    if (url === "/frozen") return server.emit("frozen", () => response.writeHead(200, { "Cache-Control": "no-store" }).end());
    const body = url === "/" ? PAGE : await readFile(join(DIST, url));
    response.writeHead(200, { "Content-Type": TYPES[extname(url)] ?? "text/html", "Cache-Control": "max-age=600" }).end(url === "/tab-worker.js" ? FREEZER + body : body);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  site.atEnd(() => server.close().closeAllConnections());
  return { url: `http://lan.test:${server.address().port}/`, frozen: async () => (await once(server, "frozen"))[0] };
}
