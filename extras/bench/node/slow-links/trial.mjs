// Takes one sample of each system, for one measure and one rate. main.mjs runs this script in new namespaces, with
// the trial as JSON in its argument. The samples go to samples.json in the trial's directory.
//
// Each system has its own machines and links. All clusters are prepared first, because that takes CPU time. The
// measurements mostly wait for the links, so they run side by side.
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { eventually, machines } from "../../../analyzer/bench/network.mjs";
import { createCluster, ETCD_RETAINED_ENTRIES, nodeCount } from "./systems.mjs";

const STATE_VALUE_BYTES = 8_000;
const SMALL_VALUE = Buffer.from("1");
/** The concurrent clients that prepare a cluster. So few that a Byzantine cluster passes several checkpoints. */
const CLIENTS = 16;
/** The time between the starts of two systems' measurements, so that their followers do not start at once. */
const STAGGER_MS = 1_000;
const PROBE_INTERVAL_MS = 100;
/** The largest Ethernet frame. */
const FRAME_BYTES = 1_514;

const trial = JSON.parse(process.argv[2]);
const state = Array.from({ length: trial.stateBytes / STATE_VALUE_BYTES }, () => randomBytes(STATE_VALUE_BYTES));
const largeValues = Array.from({ length: trial.largeWrites }, () => randomBytes(trial.largeValueBytes));

const run = (command) => execFileSync("sh", ["-ec", command], { encoding: "utf8" });
const secondsSince = (start) => (performance.now() - start) / 1_000;

/** Routes the traffic between this process and `node` over a link of its own, which is never limited. */
function addClientLink(node) {
  run(`ip link add client-${node.name} type veth peer name eth1 netns ${node.name}
    ip link set client-${node.name} up
    ip route add ${node.ip} dev client-${node.name} src 10.0.0.1
    nsenter ${node.enter} sh -ec 'ip link set eth1 up; ip route add 10.0.0.1 dev eth1 src ${node.ip}'`);
}

/** Limits each direction of the link between `node` and the switch. All peers of the node share that link. */
function limitPeerLink(node) {
  // The bucket holds 5 ms of traffic, so that a late timer does not lower the rate.
  const burstBytes = Math.max(2 * FRAME_BYTES, Math.round(trial.mbit * 125_000 * 0.005));
  const tbf = `root tbf rate ${trial.mbit}mbit burst ${burstBytes} latency ${trial.queueMs}ms`;
  run(`tc qdisc add dev ${node.name} ${tbf}; nsenter ${node.enter} tc qdisc add dev eth0 ${tbf}`);
}

/** The bytes that the switch has sent to `node` since its link was limited, including all headers. */
function receivedBytes(node) {
  return JSON.parse(run(`tc -json -statistics qdisc show dev ${node.name}`))[0].bytes;
}

/**
 * Starts `attempt` at a fixed interval until one returns true. Returns false at the `deadline`.
 *
 * Attempts overlap, because a server may hold a lost request until its timeout, and that would count as its time.
 */
async function probe(deadline, attempt) {
  let onSuccess;
  const success = new Promise((resolve) => {
    onSuccess = resolve;
  });
  while (performance.now() < deadline) {
    attempt().then((succeeded) => succeeded && onSuccess(true));
    if (await Promise.race([success, sleep(PROBE_INTERVAL_MS, false)])) return true;
  }
  return false;
}

/** Calls `send(leader, number)` for each number below `count`, and repeats a call until it returns status 200. */
async function sendAll(cluster, count, send) {
  let leader = await cluster.leader();
  const numbers = Array(count).keys();
  const client = async () => {
    for (const number of numbers) {
      await eventually("a write succeeds on unlimited links", async () => {
        if ((await send(leader, number)) === 200) return true;
        leader = await cluster.leader();
      });
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, client));
}

/** Starts all nodes, and waits until each has applied a write. */
async function launch(cluster) {
  for (const node of cluster.nodes) cluster.start(node);
  await sendAll(cluster, 1, (leader) => cluster.put(leader, "first", SMALL_VALUE));
  for (const node of cluster.nodes) await eventually(`${node.name} is ready`, () => cluster.has(node, "first"));
}

/** Kills a follower, writes the state, and compacts the logs of the other nodes. */
async function leaveFollowerBehind(cluster) {
  await launch(cluster);
  const firstLeader = await cluster.leader();
  await cluster.kill(cluster.nodes.findLast((node) => node !== firstLeader));
  await sendAll(cluster, state.length, (leader, number) => cluster.put(leader, `key${number}`, state[number]));
  // These entries leave the state as it is, and push the follower's position out of the retained log.
  await sendAll(cluster, ETCD_RETAINED_ENTRIES, (leader) => cluster.delete(leader, "absent"));
  await cluster.compact();
}

/** Kills another follower and starts the one that is behind, so that every quorum needs it. */
async function measureCatchUp(cluster) {
  const leader = await cluster.leader();
  const follower = cluster.nodes.find((node) => !cluster.running.has(node));
  const termBefore = await cluster.term();
  await cluster.kill([...cluster.running].findLast((node) => node !== leader));

  const start = performance.now();
  const deadline = start + trial.timeoutSeconds * 1_000;
  cluster.start(follower);
  // The follower cannot win an election with its old log, and a Byzantine replica accepts requests in any view.
  const hasWritten = await probe(deadline, async () => (await cluster.put(leader, "probe", SMALL_VALUE)) === 200);
  const writeSeconds = hasWritten ? secondsSince(start) : null;
  // A Paxos acceptor or a Byzantine replica may vote before it has the state.
  const hasState = await probe(deadline, () => cluster.has(follower, `key${state.length - 1}`));
  const stateSeconds = hasState ? secondsSince(start) : null;
  const bytes = receivedBytes(follower);

  if (hasState) await eventually("the follower reports a snapshot", () => cluster.hasReceivedSnapshot(follower));
  // An etcd member that is behind serves no requests, so ask only the node that was running all the time.
  const { term } = await eventually("the leader reports its term", () => cluster.status(leader));
  return { writeSeconds, stateSeconds, receivedBytes: bytes, terms: term - termBefore };
}

/** Writes the large values one by one. After each, waits until a small write succeeds. Stops at the timeout. */
async function measureLargeWrites(cluster) {
  const termBefore = await cluster.term();
  const writes = [];
  const deadline = performance.now() + trial.timeoutSeconds * 1_000;
  let hasTimedOut = false;
  for (const [number, value] of largeValues.entries()) {
    const leader = await cluster.leader();
    const start = performance.now();
    const status = await cluster.put(leader, `large${number}`, value);
    writes.push({ status, seconds: secondsSince(start) });

    const writeSmallValue = async () => (await cluster.put(await cluster.leader(), "probe", SMALL_VALUE)) === 200;
    hasTimedOut = !(await probe(deadline, () => writeSmallValue().catch(() => false)));
    if (hasTimedOut) break;
  }
  return { writes, hasTimedOut, terms: (await cluster.term()) - termBefore };
}

const MEASURES = {
  "catch-up": { prepare: leaveFollowerBehind, measure: measureCatchUp },
  "large-writes": { prepare: launch, measure: measureLargeWrites },
};

// This is the first process of its namespace, so the kernel ignores every signal for which it has no handler.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(1));

const { prepare, measure } = MEASURES[trial.measure];
const machineCount = trial.systems.reduce((sum, system) => sum + nodeCount(system), 0);
const freeMachines = machines(trial.dir, machineCount);
const clusters = new Map();
const samples = {};
for (const system of trial.systems) {
  const nodes = freeMachines.splice(0, nodeCount(system));
  for (const node of nodes) addClientLink(node);
  try {
    const cluster = createCluster(system, nodes, join(trial.dir, system), trial);
    await prepare(cluster);
    clusters.set(system, cluster);
  } catch (error) {
    samples[system] = { error: error.message };
  }
}
for (const cluster of clusters.values()) {
  for (const node of cluster.nodes) limitPeerLink(node);
}

const measurements = [...clusters].map(async ([system, cluster], position) => {
  await sleep((position + 1) * STAGGER_MS);
  const sample = await measure(cluster).catch((error) => ({ error: error.message }));
  samples[system] = { ...sample, logs: cluster.nodes.map((node) => `${node.name}.log`) };
  for (const node of [...cluster.running]) await cluster.kill(node);
});
await Promise.all(measurements);
writeFileSync(join(trial.dir, "samples.json"), JSON.stringify(samples));
// Requests may still be pending.
process.exit(0);
