// node extras/bench/node/incidents.mjs [--runs 60] [--seed 1]
// Plants one fault in each run of real daemons with default settings and without a relay, under Raft and PBFT. Afterwards
// it compares the incidents that their files of symptoms show with that fault. Exits with 1 if one names a wrong cause.
// For a fault that has changed the leader, it also checks that the incident's scenario does so.
// QUORUMSCOPE_BIN chooses the build. The machine should be idle, or its own pauses count as wrong causes.
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";

const BINARY =
  process.env.QUORUMSCOPE_BIN ?? fileURLToPath(new URL("../../../target/release/quorumscope", import.meta.url));

const { values: options } = parseArgs({
  options: {
    runs: { type: "string", default: "60" },
    seed: { type: "string", default: "1" },
    port: { type: "string", default: "7900" },
  },
});
const PORT = Number(options.port);

/** Each fault has the sentence that names it, and a function that plants it and returns its repair. */
const FAULTS = {
  pause: [
    (node) => `^n${node} did not run for`,
    ({ processes }, node) => {
      processes[node].kill("SIGSTOP");
      return () => processes[node].kill("SIGCONT");
    },
  ],
  crash: [
    (node) => `^n${node} was down for`,
    ({ processes, start }, node) => {
      processes[node].kill("SIGKILL");
      return () => start(node);
    },
  ],
  disk: [
    (node) => `^n${node} had a slow disk for`,
    async ({ put }, node) => {
      await put(node, "faults", '{"disk_delay_ms":600}');
      return () => put(node, "faults", "{}");
    },
  ],
  partition: [
    (node) => `^n${node} was cut off from`,
    ({ block }, node) => block((from, to) => from === node || to === node),
  ],
  "one-way": [(node) => `^Messages from n${node} did not reach`, ({ block }, node) => block((from) => from === node)],
};

/** Starts the nodes. Each connection passes through a proxy, which holds its bytes back while a direction is blocked. */
async function startCluster(dir, protocol) {
  const ids = protocol === "raft" ? [1, 2, 3] : [1, 2, 3, 4];
  execFileSync(BINARY, ["config", "generate", "--dir", dir, "--protocol", protocol, "--port", PORT]);
  const headers = { Authorization: `Bearer ${readFileSync(join(dir, "admin.token"), "utf8").trim()}` };
  const configOf = (id) => join(dir, `n${id}/node.toml`);
  const env = { ...process.env, QUORUMSCOPE_NODE_ALLOW_FAULTS: "true" };
  const processes = {};
  const servers = [];
  let isBlocked = () => false;
  const pipe = async (source, sink, from, to) => {
    for await (const data of source) {
      while (isBlocked(from, to)) await sleep(10);
      sink.write(data);
    }
    while (isBlocked(from, to)) await sleep(10);
  };
  const start = (id) => (processes[id] = spawn(BINARY, ["node", "--config", configOf(id)], { stdio: "ignore", env }));
  for (const id of ids) {
    let config = readFileSync(configOf(id), "utf8");
    for (const peer of ids.filter((peer) => peer !== id)) {
      const port = PORT + 10 * id + peer;
      config = config.replace(`\npeer = "127.0.0.1:${PORT + 100 + peer}"`, `\npeer = "127.0.0.1:${port}"`);
      const server = createServer({ noDelay: true }, async (near) => {
        const far = connect({ port: PORT + 100 + peer, host: "127.0.0.1", noDelay: true });
        for (const socket of [near, far]) socket.on("error", () => {});
        await Promise.race([pipe(near, far, id, peer), pipe(far, near, peer, id)].map((done) => done.catch(() => {})));
        for (const socket of [near, far]) socket.destroy();
      });
      servers.push(server.listen(port, "127.0.0.1"));
    }
    writeFileSync(configOf(id), config);
    execFileSync(BINARY, ["node", "--config", configOf(id), "--init"], { stdio: "ignore" });
  }
  ids.forEach(start);
  return {
    ids,
    processes,
    start,
    put: (id, path, body) =>
      fetch(`http://127.0.0.1:${PORT + id}/${path}`, { method: "PUT", headers, body }).then(
        (response) => response.text().then(() => response.ok),
        () => false,
      ),
    block(matches) {
      isBlocked = matches;
      return () => (isBlocked = () => false);
    },
    async stop() {
      for (const server of servers) server.close();
      await Promise.all(Object.values(processes).map((child) => child.kill("SIGKILL") && once(child, "exit")));
    },
  };
}

const quorumscope = (...words) => execFileSync(BINARY, words, { stdio: "pipe", encoding: "utf8" });

/** Whether another node leads after the scenario's first fault, which is at 2 s. */
function changesLeader(dir, scenario) {
  const file = join(dir, "incident.toml");
  const steps = '[[step]]\nat = "1999ms"\nbind = { old = "leader" }\n\n[[step]]\nwhen = { not_leader = "old" }\n';
  writeFileSync(file, `${scenario}\n${steps}`);
  return spawnSync(BINARY, ["run", file]).status === 0;
}

async function run(protocol, kind, pick, seconds) {
  const root = mkdtempSync(join(tmpdir(), "quorumscope-incidents-"));
  const dir = join(root, "cluster");
  const cluster = await startCluster(dir, protocol);
  const node = cluster.ids[Math.floor(pick * cluster.ids.length)];
  const [sentence, plant] = FAULTS[kind];
  let writer;
  try {
    for (let attempt = 0; attempt < 100 && !(await cluster.put(1, "kv/x", "0")); attempt++) await sleep(100);
    let count = 0;
    writer = setInterval(() => cluster.put(cluster.ids[++count % cluster.ids.length], "kv/x", `${count}`), 100);
    await sleep(1_500);
    const repair = await plant(cluster, node);
    await sleep(seconds * 1_000);
    await repair();
    await sleep(5_000);
  } finally {
    clearInterval(writer);
    await cluster.stop();
  }
  const files = cluster.ids.map((id) => join(dir, `n${id}/data/n${id}.qs-symptoms`));
  const incidents = quorumscope("trace", "show", "--json", ...files)
    .split("\n")
    .filter(Boolean)
    .map((line) => JSON.parse(line));
  const named = incidents.find(({ text }) => new RegExp(sentence(node)).test(text));
  const hasNewLeader = /took over/.test(named?.text);
  const isRepeated =
    hasNewLeader && changesLeader(root, quorumscope("trace", "show", ...files, "--scenario-of", named.number));
  rmSync(root, { recursive: true });
  const isTimed = named !== undefined && Math.abs(named.duration_ms / 1_000 - seconds) <= seconds / 4;
  const others = incidents.filter((incident) => incident !== named);
  const isWrong = others.some(({ text }) => !/No node observed/.test(text));
  const verdict = isWrong ? "WRONG " : isTimed ? "ok    " : "MISSED";
  console.log(
    `${verdict} ${protocol}, ${kind} of n${node} for ${seconds} s: ${incidents.map(({ text }) => text).join(" | ")}`,
  );
  if (hasNewLeader && !isRepeated) console.log("       its scenario keeps the leader");
  return { named: named !== undefined, timed: isTimed, wrong: isWrong, changed: hasNewLeader, repeated: isRepeated };
}

// The minimal standard generator of Park and Miller.
let state = Number(options.seed) * 7_919;
function random() {
  state = (state * 48_271) % 2_147_483_647;
  return state / 2_147_483_647;
}
const kinds = Object.keys(FAULTS);
const totals = { named: 0, timed: 0, wrong: 0, changed: 0, repeated: 0 };
for (let count = 0; count < options.runs; count++) {
  const kind = kinds[Math.floor(random() * kinds.length)];
  const result = await run(count % 2 ? "pbft" : "raft", kind, random(), 3 + Math.round(random() * 90) / 10);
  for (const key of Object.keys(totals)) totals[key] += result[key];
}
console.log(
  `of ${options.runs}: ${totals.named} named, ${totals.timed} within a quarter, ${totals.wrong} with a wrong cause`,
);
console.log(`of ${totals.changed} that changed the leader, the scenario does so for ${totals.repeated}`);
process.exit(totals.wrong > 0 ? 1 : 0);
