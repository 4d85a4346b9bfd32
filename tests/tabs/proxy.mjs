// A TCP proxy that can simulate a network partition, and counts the bytes sent to its clients.

import { once } from "node:events";
import { connect, createServer } from "node:net";
import { freePort } from "./harness.mjs";

/** While `isCut` is set, connections stay open but drop all data. `heal` closes them, as their streams have gaps. */
export async function proxy(site, target) {
  const [sockets, own] = [new Set(), { isCut: false, received: 0, port: await freePort() }];
  const server = createServer({ noDelay: true }, (client) => {
    const upstream = connect({ port: target, host: "127.0.0.1", noDelay: true });
    for (const [from, to] of [
      [client, upstream],
      [upstream, client],
    ]) {
      sockets.add(from);
      from.on("data", (data) => {
        if (own.isCut) return;
        to.write(data);
        if (to === client) own.received += data.length;
      });
      from
        .on("error", () => {})
        .on("close", () => {
          sockets.delete(from);
          to.end();
        });
    }
  });
  await once(server.listen(own.port, "127.0.0.1"), "listening");
  own.heal = () => {
    own.isCut = false;
    for (const socket of sockets) socket.destroy();
  };
  site.atEnd(() => {
    own.heal();
    server.close();
  });
  return own;
}
