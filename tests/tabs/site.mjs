// A third-party site that calls `join` like a user of the npm package. It can freeze its worker without any event.

import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { extname, join } from "node:path";
import { DIST, within } from "./harness.mjs";

const TYPES = { ".js": "text/javascript", ".wasm": "application/wasm" };

const PAGE = `<!doctype html><title>A site</title><link rel="icon" href="data:,">`;

/** A synchronous request blocks the worker's script, while the browser keeps its socket and transaction open. */
const FREEZER = `new BroadcastChannel("freeze").onmessage = () => {
  const request = new XMLHttpRequest();
  request.open("GET", "/frozen", false);
  request.send();
};`;

/** Starts the site. `frozen()` resolves once a worker is frozen, with a function that unfreezes the worker. */
export async function otherSite(site) {
  const server = createServer(async ({ url }, response) => {
    if (url === "/frozen")
      return server.emit("frozen", () => response.writeHead(200, { "Cache-Control": "no-store" }).end());
    const body = url === "/" ? PAGE : await readFile(join(DIST, url));
    response
      .writeHead(200, { "Content-Type": TYPES[extname(url)] ?? "text/html", "Cache-Control": "max-age=600" })
      .end(url === "/tab/worker.js" ? FREEZER + body : body);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  site.atEnd(() => server.close().closeAllConnections());
  const frozen = async () => (await within("a worker freezes", once(server, "frozen")))[0];
  return { url: `http://lan.test:${server.address().port}/`, frozen };
}
