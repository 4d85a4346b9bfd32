// Compares the log throughput of `quorumscope analyze` with that of jq. Called by `cargo xtask bench-logs`.
// Records six incidents on a real five-member etcd cluster, pads the logs to the requested size, and times both
// programs on the same files. Throughput is based on CPU time, but other load still lowers it, so use an idle machine.
import { spawnSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { checkMachine, fail, isolated } from "./network.mjs";
import { stretch } from "./stretch.mjs";

const LEAST_MB_PER_SECOND = 300;
const MOST_MEMORY_MB = 200;
const LEAST_TIMES_JQ = 10;
const ROUNDS = 5;
const CAUSES = "killed,paused,slow-disk,transfer,cut-both-ways,restarted";
/** Time in which five busy members log about one megabyte. */
const MS_PER_MB = 200_000;
/** A typical operator's jq query. Raw input lets jq skip gRPC's log lines, which are not JSON. */
const FILTER = 'fromjson? | select(.caller | startswith("raft/"))';

const USAGE = `Usage: cargo xtask bench-logs [OPTIONS]
  --binary FILE   The quorumscope to measure; without it, the logs are only made
  --baseline FILE An earlier quorumscope to measure in turns with it
  --distinct      Make logs in which every routine line is a different warning; only memory is checked
  --megabytes N   The size of the logs together [1000]
  --keep DIR      Keep the logs there; if it has some already, they are measured`;

async function make(dir, megabytes, distinct) {
  checkMachine({ etcd: "etcd-server", nft: "nftables", strace: "strace" });
  const run = mkdtempSync(join(tmpdir(), "bench-logs-run-"));
  const script = fileURLToPath(new URL("incident.mjs", import.meta.url));
  console.error("Recording five members of etcd; this takes two minutes.");
  if (!(await isolated(script, [run, "5", CAUSES, "1", "etcd", "--logger=zap"]))) fail(`See the logs in ${run}.`);
  const faults = stretch(run, dir, { bytes: megabytes * 1e6, ms: megabytes * MS_PER_MB, distinct });
  writeFileSync(join(dir, "faults.json"), `${JSON.stringify(faults, null, 2)}\n`);
  rmSync(run, { recursive: true });
}

/** Runs a program under GNU time, whose report is the last line of stderr. */
function measure(words) {
  const ran = spawnSync("time", ["--format=%U %S %M", ...words], { maxBuffer: Infinity, encoding: "utf8" });
  if (ran.status !== 0) fail(`${words[0]} failed: ${ran.stderr}`);
  const [user, system, kib] = ran.stderr.trim().split("\n").at(-1).split(" ").map(Number);
  return { seconds: user + system, memory: (kib * 1024) / 1e6, output: ran.stdout };
}

/** Prints the table. Returns the checks that failed. */
function compare(binary, baseline, dir, distinct) {
  const logs = readdirSync(dir).flatMap((name) => (name.endsWith(".log") ? [join(dir, name)] : []));
  const megabytes = logs.reduce((sum, log) => sum + statSync(log).size, 0) / 1e6;
  const programs = baseline ? [binary, resolve(baseline)] : [binary];
  const rounds = Array.from({ length: ROUNDS }, () =>
    programs.map((it) => measure([it, "analyze", "--json", ...logs])),
  );
  const median = (index) => rounds.map((round) => round[index]).sort((a, b) => a.seconds - b.seconds)[ROUNDS >> 1];
  const ours = median(0);
  const jq = measure(["jq", "-cR", FILTER, ...logs]);
  const results = { "quorumscope analyze --json": ours, ...(baseline && { baseline: median(1) }), jq };
  console.log(`${megabytes.toFixed(0)} MB from ${logs.length} members\n`);
  console.log("| program | processor time | MB/s | peak memory | output |\n| --- | --- | --- | --- | --- |");
  for (const [name, { seconds, memory, output }] of Object.entries(results)) {
    const cells = [`${seconds.toFixed(2)} s`, (megabytes / seconds).toFixed(0), `${memory.toFixed(0)} MB`];
    console.log(`| ${name} | ${cells.join(" | ")} | ${(output.length / 1e6).toFixed(2)} MB |`);
  }
  console.log(`\nanalyze is ${(jq.seconds / ours.seconds).toFixed(1)} times as fast as jq.`);
  if (baseline) console.log(`It has ${(results.baseline.seconds / ours.seconds).toFixed(2)} of the baseline's speed.`);
  const ended = JSON.parse(ours.output).leaders.flatMap((leader) => (leader.ending ? [leader.term] : []));
  const faults = JSON.parse(readFileSync(join(dir, "faults.json")));
  return [
    faults.some((fault) => !ended.includes(fault.term)) && "analyze missed a change of leader",
    !distinct && megabytes / ours.seconds < LEAST_MB_PER_SECOND && `analyze must read ${LEAST_MB_PER_SECOND} MB/s`,
    ours.memory > MOST_MEMORY_MB && `analyze may take ${MOST_MEMORY_MB} MB`,
    !distinct && jq.seconds / ours.seconds < LEAST_TIMES_JQ && `analyze must be ${LEAST_TIMES_JQ} times as fast as jq`,
  ].filter(Boolean);
}

function readOptions() {
  const text = { type: "string" };
  const flag = { type: "boolean" };
  const megabytes = { ...text, default: "1000" };
  const options = { binary: text, baseline: text, megabytes, keep: text, distinct: flag, help: flag };
  try {
    return parseArgs({ options }).values;
  } catch (error) {
    fail(`${error.message}\n${USAGE}`);
  }
}

const { binary, baseline, distinct, megabytes, keep, help } = readOptions();
if (help) {
  console.log(USAGE);
  process.exit(0);
}
if (!(binary || keep) || !(megabytes >= 1)) fail(USAGE);
for (const program of binary ? ["jq", "time"] : []) {
  if (spawnSync(program, ["--version"]).error) fail(`${program} is missing: install Debian's package ${program}.`);
}
const dir = keep ?? mkdtempSync(join(tmpdir(), "bench-logs-"));
if (!keep) process.on("exit", () => rmSync(dir, { recursive: true }));
mkdirSync(dir, { recursive: true });
if (!existsSync(join(dir, "faults.json"))) await make(dir, megabytes, distinct);
const failures = binary ? compare(resolve(binary), baseline, dir, distinct) : [];
for (const failure of failures) console.error(`Missed: ${failure}.`);
process.exitCode = failures.length ? 1 : 0;
