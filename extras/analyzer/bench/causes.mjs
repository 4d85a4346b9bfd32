// Checks that `quorumscope analyze` finds the true cause of a leader change. Called by `cargo xtask etcd-causes`.
// Injects faults into real etcd (incident.mjs), gives `analyze` only the logs, and compares its result with truth.json.
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { checkMachine, fail, isolated } from "./network.mjs";

/** Maps each injected fault to the cause that the analysis must report. */
const CAUSES = {
  killed: "process_ended",
  paused: "paused",
  "slow-disk": "slow_disk",
  "cut-one-way": "one_way_cut",
  "cut-both-ways": "network_cut",
  transfer: "transfer",
  restarted: "shutdown",
  removed: "configuration_change",
  split: "network_cut",
  bridge: "network_cut",
  "full-disk": "disk_full",
  quota: "quota_reached",
};
/** A fault does not always end the leader's term. Such a run is useless, so it is retried. */
const ATTEMPTS = 3;
/** The time that it may take to heal every machine. `truth.healed` is the end of it. */
const HEAL_MS = 500;

const USAGE = `Usage: cargo xtask etcd-causes [OPTIONS]
  --binary FILE   The quorumscope to judge; without it, the runs are only made
  --runs N        Runs of each cause and cluster size [5]
  --members A,B   Cluster sizes, from 3 to 9 [3]
  --causes A,B    Some of ${Object.keys(CAUSES).join(", ")}
  --etcd FILE     The etcd to start [etcd]
  --text          Use the text logger, the default of etcd 3.4
  --jobs N        Clusters at once [2]
  --keep DIR      Keep the runs there; runs that it has already are not made again
  --judge DIR     Make nothing, and judge all runs below this directory`;

function readOptions() {
  const text = (fallback) => ({ type: "string", ...(fallback && { default: fallback }) });
  const flag = { type: "boolean" };
  const options = { binary: text(), runs: text("5"), causes: text(Object.keys(CAUSES).join()), etcd: text("etcd") };
  Object.assign(options, { text: flag, members: text("3"), jobs: text("2"), keep: text(), judge: text(), help: flag });
  try {
    return parseArgs({ options }).values;
  } catch (error) {
    fail(`${error.message}\n${USAGE}`);
  }
}

async function make(root, options) {
  const causes = options.causes.split(",");
  if (!causes.every((cause) => cause in CAUSES) || !(options.runs >= 1 && options.jobs >= 1)) fail(USAGE);
  const sizes = options.members.split(",");
  if (!sizes.every((size) => /^[3-9]$/.test(size))) fail(USAGE);
  checkMachine({ [options.etcd]: "etcd-server", nft: "nftables", strace: "strace" });
  const script = fileURLToPath(new URL("incident.mjs", import.meta.url));
  const runs = Array.from({ length: options.runs }, (_, index) =>
    sizes.flatMap((size) =>
      causes.map((cause) => {
        const number = `${index + 1}`;
        return { cause, size, number, dir: join(root, `${cause}-of-${size}-${number}`) };
      }),
    ),
  ).flat();
  const queue = runs.values();
  const work = async () => {
    for (const { cause, size, number, dir } of queue) {
      for (let attempt = 1; !existsSync(join(dir, "truth.json")); attempt++) {
        if (attempt > ATTEMPTS) fail(`${cause}, run ${number}, failed ${ATTEMPTS} times: see the logs in ${dir}.`);
        console.error(`${cause}, run ${number}${attempt > 1 ? ", again" : ""}`);
        rmSync(dir, { recursive: true, force: true });
        mkdirSync(dir, { recursive: true });
        await isolated(script, [dir, size, cause, number, options.etcd, ...(options.text ? [] : ["--logger=zap"])]);
      }
    }
  };
  await Promise.all(Array.from({ length: options.jobs }, work));
  return runs.map((run) => run.dir);
}

/** Returns the verdict for one run and the cause that `analyze` reported. */
function judge(binary, dir, truth) {
  const logs = readdirSync(dir).filter((name) => name.endsWith(".log"));
  // The directory name reveals the cause, so `analyze` gets only the file names.
  const opened = spawnSync(binary, ["analyze", "--json", ...logs], { cwd: dir, maxBuffer: Infinity });
  if (opened.error) fail(`Cannot run ${binary}: ${opened.error.message}`);
  if (opened.status !== 0) return ["wrong", `exit code ${opened.status} ${opened.stderr}`.trim()];
  const { leaders, lanes, impairments = [] } = JSON.parse(opened.stdout);
  const hit = leaders.find(({ term }) => term === truth.term);
  const lane = lanes[hit?.leader];
  if (!lane || (lane.name !== truth.leader && ![lane.name, lane.id].includes(truth.leader_id))) {
    return ["wrong", `it does not show ${truth.leader} as the leader of term ${truth.term}`];
  }
  if (truth.deposed !== Boolean(hit.ending)) return ["wrong", `it is wrong about the end of term ${truth.term}`];
  // A fault that the leader survives is an impairment. Without pre-vote, a higher term deposes it after the heal.
  const healedUs = (Date.parse(truth.healed) - HEAL_MS) * 1000;
  const survives = !hit.ending || (hit.ending.cause === "disrupted" && hit.until >= healedUs);
  const finding = survives ? impairments[0] : hit.ending;
  if (!finding) return ["unnamed", "nothing"];
  const { cause, sure, sides = [] } = finding;
  const named = sides.map((side) => side.map((index) => lanes[index].name).sort());
  const said = `${sure ? "" : "probably "}${cause} ${named.join(" | ")}`;
  if (named.some((side, index) => side.some((name) => !truth.sides?.[index].includes(name)))) return ["wrong", said];
  const hasSides = named.join("|") === (truth.sides ?? []).join("|");
  if (cause === CAUSES[truth.cause]) return [hasSides ? (sure ? "right" : "unsure") : "unnamed", said];
  // "network_cut" also covers a partition whose direction cannot be inferred from the logs.
  if (cause === "network_cut" && truth.cause === "cut-one-way") return [hasSides ? "undirected" : "unnamed", said];
  return [cause === "unknown" ? "unnamed" : "wrong", said];
}

/** Prints the summary table and each run that is not "right". Returns true if no run is "wrong". */
function report(binary, dirs) {
  const table = {};
  for (const dir of dirs) {
    const truth = JSON.parse(readFileSync(join(dir, "truth.json")));
    const [verdict, said] = judge(binary, dir, truth);
    table[truth.cause] ??= { right: 0, unsure: 0, undirected: 0, unnamed: 0, wrong: 0 };
    table[truth.cause][verdict]++;
    if (verdict !== "right") console.log(`${verdict}: ${dir} (${truth.detail}; term ${truth.term}): ${said}`);
  }
  console.log("\n| cause | right | right, unconfirmed | no direction | cause or sides missing | wrong |");
  console.log("| --- | --- | --- | --- | --- | --- |");
  for (const [cause, row] of Object.entries(table)) console.log(`| ${cause} | ${Object.values(row).join(" | ")} |`);
  return Object.values(table).every((row) => row.wrong === 0);
}

function keptRuns(root) {
  const files = existsSync(root) ? readdirSync(root, { recursive: true }) : [];
  const truths = files.filter((file) => file.endsWith("truth.json")).sort();
  if (!truths.length) fail(`${root} holds no run: make some with --keep.`);
  return truths.map((file) => dirname(join(root, file)));
}

const options = readOptions();
if (options.help) {
  console.log(USAGE);
  process.exit(0);
}
if (!options.binary && !options.keep) fail(`Give --binary or --keep.\n${USAGE}`);
const root = resolve(options.judge ?? options.keep ?? mkdtempSync(join(tmpdir(), "etcd-causes-")));
const dirs = options.judge ? keptRuns(root) : await make(root, options);
if (options.binary && !report(resolve(options.binary), dirs)) process.exit(1);
if (!options.judge && !options.keep) rmSync(root, { recursive: true });
