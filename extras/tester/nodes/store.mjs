// A Node.js port of the key-value store in threads.py.
import { createInterface } from "node:readline";

const data = new Map();
const send = (src, dest, body) => console.log(JSON.stringify({ src, dest, body }));

function gossip(me, nodes) {
  send(me, nodes[Math.floor(Math.random() * nodes.length)], { type: "gossip", clock: Date.now() });
  setTimeout(gossip, 50 + Math.random() * 100, me, nodes);
}

function apply({ type, key, value, from, to }) {
  if (type === "read") return { type: "read_ok", value: data.get(key) };
  if (type === "cas" && data.get(key) !== from) return { type: "error", code: 22 };
  data.set(key, value ?? to);
  return { type: `${type}_ok` };
}

for await (const line of createInterface({ input: process.stdin })) {
  const { src, dest: me, body } = JSON.parse(line);
  if (body.type === "gossip") continue;
  if (body.type === "init") {
    send(me, src, { type: "init_ok", in_reply_to: body.msg_id });
    gossip(me, body.node_ids);
  } else if (me === "n0") send(me, src, { ...apply(body), in_reply_to: body.msg_id });
  else send(src, "n0", body);
}
