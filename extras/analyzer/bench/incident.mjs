// node incident.mjs DIR MEMBERS CAUSE[,CAUSE…] NUMBER ETCD [ETCD'S OPTIONS…] (start it with `isolated`)
// Starts etcd under a light load, injects a fault into the leader, heals it, and writes the logs and truth.json to
// DIR. truth.json records the leader and term, because a busy machine also causes spurious elections. Multiple
// causes are injected in sequence; truth.json then describes the last one and lists the others under `earlier`.
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { eventually, machines } from "./network.mjs";

/** etcd removes a member only if the others have been connected for five seconds. */
const SETTLE_MS = 6000;
/** Fault durations by run number. Some are shorter than the five seconds that etcd needs to detect a dead link. */
const HOLDS_MS = [8000, 12_000, 4000, 20_000, 6000];
const SYNC_DELAYS_MS = [3100, 4000, 2600, 6000, 3500];
const WRITE_EVERY_MS = 200;
const QUOTA_BYTES = 4 << 20;

/**
 * TCP needs both directions, so "one way" has two meanings. A firewall rule blocks the connections that one side opens,
 * and the other side's connections work. A broken link drops one direction's packets, and soon stalls all connections.
 */
const ONE_WAY = [
  ["connections to the leader", { input: "tcp dport 2380" }],
  ["connections from the leader", { output: "tcp dport 2380" }],
  ["packets to the leader", { input: "" }],
  ["packets from the leader", { output: "" }],
];

const [dir, count, causes, number, etcd, ...options] = process.argv.slice(2);
const pick = (choices) => choices[(number - 1) % choices.length];
const members = machines(dir, Number(count));
// Each member has its own file system, so that one of them can fill up.
for (const { name } of members) {
  execFileSync("mount", ["--mkdir", "-ttmpfs", "-osize=200m,mode=700", "tmpfs", `/run/${name}`]);
}
if (causes.includes("quota")) options.push(`--quota-backend-bytes=${QUOTA_BYTES}`);

function start(member) {
  const [peer, client] = [`http://${member.ip}:2380`, `http://${member.ip}:2379`];
  const settings = {
    name: member.name,
    "data-dir": `/run/${member.name}`, // In memory, so that only the injected delay makes a disk slow.
    "listen-peer-urls": peer,
    "initial-advertise-peer-urls": peer,
    "listen-client-urls": client,
    "advertise-client-urls": client,
    "initial-cluster": members.map(({ name, ip }) => `${name}=http://${ip}:2380`).join(),
    "initial-cluster-token": `cluster-${began}`,
  };
  member.start(etcd, [...Object.entries(settings).map(([name, value]) => `--${name}=${value}`), ...options]);
}

async function call(member, path, body) {
  const request = body && { method: "POST", body: JSON.stringify(body) };
  const answer = await fetch(`http://${member.ip}:2379${path}`, { ...request, signal: AbortSignal.timeout(5000) });
  if (!answer.ok) throw new Error(`${path}: ${await answer.text()}`);
  return answer.json();
}

/** Returns the leader and term if all members in `some` agree on them, and a falsy value otherwise. */
async function agreed(some) {
  const states = await Promise.all(some.map(async (member) => (await call(member, "/debug/vars"))["raft.status"]));
  for (const [index, state] of states.entries()) some[index].id = state.id;
  const [{ lead, term }] = states;
  const leader = some.find((member) => member.id === lead);
  return leader && states.every((state) => state.lead === lead && state.term === term) && { leader, term };
}

const decimal = (member) => BigInt(`0x${member.id}`).toString();

const ALL_PACKETS = { input: "", output: "" };
const names = (some) => some.map((member) => member.name).sort();

/** Drops packets between the members `near` and the members `far`. */
function cut(near, far, detail, rules) {
  for (const member of near) member.drop(far, rules);
  const heal = () => {
    for (const member of near) member.heal();
  };
  return { detail, heal, sides: [names(near), names(far)] };
}

/** Writes 16 MB through `member`, or less if a write fails. */
async function writeUntilFailure(member) {
  const value = btoa("x".repeat(256 << 10));
  try {
    for (let index = 0; index < 64; index++) await call(member, "/v3/kv/put", { key: btoa(`large-${index}`), value });
  } catch (error) {
    return error.message;
  }
  throw new Error("every write succeeded");
}

async function stop(leader, signal) {
  leader.process.kill(signal);
  await leader.ended;
  return { detail: signal, heal: () => start(leader) };
}

/**
 * Each function injects a fault. It returns a description, a `heal` function if the fault can be undone, and the
 * `electorate` that chooses a new leader unless that is all the other members.
 */
const FAULTS = {
  killed: (leader) => stop(leader, "SIGKILL"),
  restarted: (leader) => stop(leader, "SIGTERM"),
  paused(leader) {
    leader.process.kill("SIGSTOP");
    return { detail: "SIGSTOP", heal: () => leader.process.kill("SIGCONT") };
  },
  "slow-disk"(leader) {
    const delay = pick(SYNC_DELAYS_MS);
    const words = ["-qq", "-f", "-o/dev/null", "-etrace=fdatasync", `-einject=fdatasync:delay_enter=${delay}ms`];
    const strace = spawn("strace", [...words, `-p${leader.process.pid}`], { stdio: "inherit" });
    const ended = once(strace, "exit");
    const heal = () => {
      strace.kill();
      return ended;
    };
    return { detail: `each fdatasync takes ${delay} ms`, heal };
  },
  "cut-one-way": (leader, others) => cut([leader], others, ...pick(ONE_WAY)),
  "cut-both-ways": (leader, others) => cut([leader], others, "all packets", ALL_PACKETS),
  /** The leader keeps as many followers as it can without a quorum. With an even size, neither side has one. */
  split(leader, others) {
    const kept = Math.floor(members.length / 2) - 1;
    const far = others.slice(kept);
    const electorate = 2 * far.length > members.length ? far : [];
    return { ...cut([leader, ...others.slice(0, kept)], far, "all packets", ALL_PACKETS), electorate };
  },
  /** One follower still reaches everyone. In odd runs the leader keeps a quorum through it. */
  bridge(leader, [bridge, ...rest]) {
    const kept = pick([Math.floor(members.length / 2) - 1, 0]);
    const near = [leader, ...rest.slice(0, kept)];
    return { ...cut(near, rest.slice(kept), `through ${bridge.name}`, ALL_PACKETS), electorate: [] };
  },
  async "full-disk"(leader) {
    spawnSync("dd", ["if=/dev/zero", `of=/run/${leader.name}/filler`, "bs=1M"]);
    return { detail: await writeUntilFailure(leader), gone: true };
  },
  quota: async (leader) => ({ detail: await writeUntilFailure(leader), electorate: [] }),
  async transfer(leader, [next]) {
    await call(leader, "/v3/maintenance/transfer-leadership", { targetID: decimal(next) });
    return { detail: `to ${next.name}` };
  },
  async removed(leader, [other]) {
    const asked = pick([other, leader]);
    // A leader that removes itself may exit before responding. The next election shows whether the call worked.
    await call(asked, "/v3/cluster/member/remove", { ID: decimal(leader) }).catch(() => {});
    return { detail: `through ${asked.name}`, gone: true };
  },
};

async function incident(cause) {
  await sleep(SETTLE_MS);
  const { leader, term } = await eventually("the members agree", () => agreed(members));
  const others = members.filter((member) => member !== leader);
  const at = new Date();
  const { detail, heal, gone, sides, electorate = others } = await FAULTS[cause](leader, others);
  if (electorate.length) await eventually("another member leads", () => agreed(electorate));
  if (heal) await sleep(Math.max(0, at.getTime() + pick(HOLDS_MS) - Date.now()));
  await heal?.();
  const healed = new Date();
  const last = await eventually("the members agree again", () => agreed(gone ? others : members));
  await sleep(3000);
  const hit = { leader: leader.name, leader_id: leader.id, term };
  return { cause, detail, at, healed, sides, ...hit, deposed: last.term > term };
}

const began = Date.now();
// The member that starts first tends to become leader, so rotate the start order by run number.
for (const index of members.keys()) start(members[(index + Number(number) - 1) % members.length]);
await eventually("the cluster has a leader", () => agreed(members));
let writes = 0;
setInterval(() => {
  const put = { key: btoa(`/registry/leases/node-${writes % 7}`), value: btoa(`renewed ${writes}`) };
  call(members[writes++ % members.length], "/v3/kv/put", put).catch(() => {});
}, WRITE_EVERY_MS);
const truths = [];
for (const cause of causes.split(",")) truths.push(await incident(cause));
const version = /[\d.]+/.exec(execFileSync(etcd, ["--version"], { encoding: "utf8" }))[0];
const truth = { ...truths.pop(), version, earlier: truths };
writeFileSync(`${dir}/truth.json`, `${JSON.stringify(truth, null, 2)}\n`);
process.exit(0);
