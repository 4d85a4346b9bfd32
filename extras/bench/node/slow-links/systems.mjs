// Starts a cluster of ours or of etcd on emulated machines, and gives both the same interface.
// Every setting has its default, except etcd's `--snapshot-count`.
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { join } from "node:path";
import { eventually } from "../../../analyzer/bench/network.mjs";

/** Longer than the servers' own request timeouts, which are 5 s (ours) and 7 s (etcd). */
const REQUEST_TIMEOUT_MS = 15_000;

/** etcd retains this many entries before a snapshot. Versions before 3.6 have no stable option for it. */
export const ETCD_RETAINED_ENTRIES = 5_000;

/** etcd's first snapshot then discards about 200 entries, which a follower that stopped at the start still needs. */
const ETCD_SNAPSHOT_COUNT = ETCD_RETAINED_ENTRIES + 200;

/** Returns the response's status and text. The status is 0 if there was no response. */
function request(url, options, body) {
  const transport = url.startsWith("https:") ? https : http;
  return new Promise((resolve) => {
    const onError = () => resolve({ status: 0, text: "" });
    const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
    const outgoing = transport.request(url, { ...options, signal }, (response) => {
      const chunks = [];
      response.on("data", (chunk) => chunks.push(chunk));
      response.on("error", onError);
      response.on("end", () => resolve({ status: response.statusCode, text: Buffer.concat(chunks).toString() }));
    });
    outgoing.on("error", onError);
    outgoing.end(body);
  });
}

/** The operations that are the same for all systems. A node is a `Machine` of network.mjs. */
class Cluster {
  running = new Set();

  constructor(nodes, program, dir) {
    this.nodes = nodes;
    this.program = program;
    this.dir = dir;
  }

  start(node) {
    node.start(this.program, this.arguments(node));
    this.running.add(node);
  }

  async kill(node) {
    this.running.delete(node);
    node.process.kill("SIGKILL");
    await node.ended;
  }

  /** Waits until a running node reports that it is the leader or primary, and returns that node. */
  leader() {
    return eventually("there is a leader", async () => {
      for (const node of this.running) {
        if ((await this.status(node)).isLeader) return node;
      }
    });
  }

  /** The highest term or view of the running nodes. */
  async term() {
    const statuses = await eventually("all running nodes report their term", () =>
      Promise.all([...this.running].map((node) => this.status(node))),
    );
    return Math.max(...statuses.map((status) => status.term));
  }
}

class Quorumscope extends Cluster {
  constructor(nodes, program, dir, protocol) {
    super(nodes, program, dir);
    this.protocol = protocol;
    const hosts = nodes.map((node) => node.ip).join();
    execFileSync(program, ["config", "generate", "--dir", dir, "--protocol", protocol, "--hosts", hosts]);
    for (const node of nodes) execFileSync(program, [...this.arguments(node), "--init"], { stdio: "pipe" });
    this.agent = new https.Agent({ keepAlive: true, ca: readFileSync(join(dir, "ca.crt")) });
    this.headers = { authorization: `Bearer ${readFileSync(join(dir, "admin.token"), "utf8").trim()}` };
  }

  number(node) {
    return this.nodes.indexOf(node) + 1;
  }

  arguments(node) {
    return ["node", "--config", join(this.dir, `n${this.number(node)}`, "node.toml")];
  }

  request(node, method, path, body) {
    const url = `https://${node.ip}:${7100 + this.number(node)}${path}`;
    return request(url, { method, agent: this.agent, headers: this.headers }, body);
  }

  async status(node) {
    const { leader, term } = JSON.parse((await this.request(node, "GET", "/raft/status")).text);
    return { isLeader: leader === `n${this.number(node)}`, term };
  }

  async put(node, key, value) {
    return (await this.request(node, "PUT", `/kv/${key}`, value)).status;
  }

  async delete(node, key) {
    return (await this.request(node, "DELETE", `/kv/${key}`)).status;
  }

  /** Whether the node's own state has the key. */
  async has(node, key) {
    return (await this.request(node, "GET", `/kv/${key}?consistency=stale`)).status === 200;
  }

  /** Makes the running nodes compact their logs. A Byzantine replica does so by itself, at a checkpoint. */
  async compact() {
    if (isByzantine(this.protocol)) return;
    for (const node of this.running) {
      const takeSnapshot = async () => (await this.request(node, "POST", "/raft/snapshot")).status === 200;
      await eventually(`${node.name} has taken a snapshot`, takeSnapshot);
    }
  }

  async hasReceivedSnapshot(node) {
    return readFileSync(node.logFile, "utf8").includes("restored a snapshot");
  }
}

class Etcd extends Cluster {
  agent = new http.Agent({ keepAlive: true });

  arguments(node) {
    const clientUrl = `http://${node.ip}:2379`;
    const peerUrl = (member) => `http://${member.ip}:2380`;
    return [
      `--name=${node.name}`,
      `--data-dir=${join(this.dir, node.name)}`,
      `--initial-cluster=${this.nodes.map((member) => `${member.name}=${peerUrl(member)}`)}`,
      `--listen-client-urls=${clientUrl}`,
      `--advertise-client-urls=${clientUrl}`,
      `--listen-peer-urls=${peerUrl(node)}`,
      `--initial-advertise-peer-urls=${peerUrl(node)}`,
      `--snapshot-count=${ETCD_SNAPSHOT_COUNT}`,
    ];
  }

  /** Calls the JSON gateway. */
  call(node, path, fields) {
    return request(`http://${node.ip}:2379/v3/${path}`, { method: "POST", agent: this.agent }, JSON.stringify(fields));
  }

  async status(node) {
    const { header, leader, raftTerm } = JSON.parse((await this.call(node, "maintenance/status", {})).text);
    return { isLeader: leader === header.member_id, term: Number(raftTerm) };
  }

  async put(node, key, value) {
    return (await this.call(node, "kv/put", { key: btoa(key), value: value.toString("base64") })).status;
  }

  async delete(node, key) {
    return (await this.call(node, "kv/deleterange", { key: btoa(key) })).status;
  }

  async has(node, key) {
    const { status, text } = await this.call(node, "kv/range", { key: btoa(key), serializable: true, keys_only: true });
    return status === 200 && JSON.parse(text).count === "1";
  }

  /** etcd has no request for this. It compacts its log after `--snapshot-count` entries. */
  async compact() {}

  async hasReceivedSnapshot(node) {
    const { text } = await request(`http://${node.ip}:2379/metrics`, { agent: this.agent });
    return /^etcd_network_snapshot_receive_success\S* [1-9]/m.test(text);
  }
}

function isByzantine(system) {
  return ["pbft", "hotstuff", "hybrid"].includes(system);
}

/** The size of the smallest cluster that tolerates one fault. */
export function nodeCount(system) {
  return isByzantine(system) ? 4 : 3;
}

/** Configures a cluster in `dir` without starting it. `system` is "etcd" or one of our protocols. */
export function createCluster(system, nodes, dir, { binary, etcd }) {
  return system === "etcd" ? new Etcd(nodes, etcd, dir) : new Quorumscope(nodes, binary, dir, system);
}
