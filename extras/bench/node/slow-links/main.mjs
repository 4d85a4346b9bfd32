// Compares native nodes with etcd on slow links, and prints Markdown tables. Called by `cargo xtask bench-links`.
// trial.mjs has the links and the measurements, and systems.mjs the servers' settings.
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { checkMachine, fail, isolated } from "../../../analyzer/bench/network.mjs";

const SYSTEMS = ["etcd", "raft", "paxos", "pbft", "hotstuff", "hybrid"];
const WORKLOAD = { stateBytes: 4_000_000, largeWrites: 5, largeValueBytes: 500_000 };

const USAGE = `Usage: cargo xtask bench-links [OPTIONS]
  --binary FILE   The quorumscope to measure
  --etcd FILE     The etcd to compare with [etcd]
  --systems A,B   Some of ${SYSTEMS.join(", ")} [etcd,raft,paxos,pbft]
  --measure A,B   Some of catch-up, large-writes [both]
  --mbit A,B      The rates of each node's link, in Mbit/s, from 0.5 to 1000 [16,2]
  --queue-ms N    The length of each link's queue, from 1 to 10000. A full queue drops packets [50]
  --rounds N      Samples of each system, measure and rate, up to 100 [3]
  --json FILE     Also write all samples to this file
  --keep DIR      Keep the nodes' logs and data below this directory`;

const TABLES = { "catch-up": printCatchUp, "large-writes": printLargeWrites };

function readOptions() {
  const text = (fallback) => ({ type: "string", ...(fallback && { default: fallback }) });
  const options = {
    binary: text(),
    etcd: text("etcd"),
    systems: text("etcd,raft,paxos,pbft"),
    measure: text(Object.keys(TABLES).join()),
    mbit: text("16,2"),
    "queue-ms": text("50"),
    rounds: text("3"),
    json: text(),
    keep: text(),
    help: { type: "boolean" },
  };
  let values;
  try {
    values = parseArgs({ options }).values;
  } catch (error) {
    fail(`${error.message}\n${USAGE}`);
  }
  if (values.help) {
    console.log(USAGE);
    process.exit(0);
  }

  const list = (name) => [...new Set(values[name].split(","))];
  const check = (name, isValid) => {
    if (!isValid) fail(`--${name} ${values[name]} is not valid.\n${USAGE}`);
  };
  const systems = list("systems");
  const measures = list("measure");
  const rates = list("mbit").map(Number);
  const queueMs = Number(values["queue-ms"]);
  const rounds = Number(values.rounds);
  check(
    "systems",
    systems.every((system) => SYSTEMS.includes(system)),
  );
  check(
    "measure",
    measures.every((measure) => Object.hasOwn(TABLES, measure)),
  );
  check(
    "mbit",
    rates.every((mbit) => mbit >= 0.5 && mbit <= 1_000),
  );
  check("queue-ms", queueMs >= 1 && queueMs <= 10_000);
  check("rounds", Number.isInteger(rounds) && rounds >= 1 && rounds <= 100);
  if (!values.binary && systems.some((system) => system !== "etcd")) fail(`--binary is missing.\n${USAGE}`);
  return { ...values, systems, measures, rates, queueMs, rounds };
}

/** The first line that `program` prints for `--version`. An error names `option`, which selects the program. */
function version(program, option) {
  const { error, status, stdout } = spawnSync(program, ["--version"], { encoding: "utf8" });
  if (error || status !== 0) fail(`Cannot run ${program} --version: name the program with ${option}.`);
  return stdout.split("\n")[0];
}

/** The limit for one measurement: three times the state's time on the link, plus 15 s. */
function timeoutSeconds(mbit) {
  return Math.ceil((3 * WORKLOAD.stateBytes) / (mbit * 125_000)) + 15;
}

/** Returns one sample of each system. A sample that could not be taken has an `error`. */
async function runTrial(options, dir, measure, mbit) {
  const { binary, etcd, systems, queueMs } = options;
  const trial = { ...WORKLOAD, binary, etcd, systems, queueMs, dir, measure, mbit };
  trial.timeoutSeconds = timeoutSeconds(mbit);
  mkdirSync(dir);
  const script = fileURLToPath(new URL("trial.mjs", import.meta.url));
  if (!(await isolated(script, [JSON.stringify(trial)]))) fail(`The trial of ${measure} at ${mbit} Mbit/s failed.`);
  const samples = JSON.parse(readFileSync(join(dir, "samples.json"), "utf8"));
  if (!options.keep) rmSync(dir, { recursive: true });
  return systems.map((system) => ({ measure, mbit, system, ...samples[system] }));
}

/** A timeout is `null`, and counts as infinitely long. */
function median(values) {
  const sorted = values.map((value) => value ?? Infinity).sort((a, b) => a - b);
  const middle = (sorted.length - 1) / 2;
  return (sorted[Math.floor(middle)] + sorted[Math.ceil(middle)]) / 2;
}

/** Prints a row for each rate and system. `cells` gets the row's samples, and those of etcd at the same rate. */
function printTable(title, columns, samples, cells) {
  const printRow = (row) => console.log(`| ${row.join(" | ")} |`);
  const header = ["Mbit/s", "system", ...columns];
  console.log(`\n${title}\n`);
  printRow(header);
  printRow(header.map(() => "---:"));
  for (const mbit of options.rates) {
    const samplesOf = (system) => samples.filter((sample) => sample.mbit === mbit && sample.system === system);
    for (const system of options.systems) {
      const own = samplesOf(system);
      printRow([mbit, system, ...(own.length > 0 ? cells(own, samplesOf("etcd")) : columns.map(() => "error"))]);
    }
  }
}

function printCatchUp(samples) {
  const title = `Catch-up with a state of ${WORKLOAD.stateBytes / 1e6} MB. Times are from the follower's start.`;
  const columns = [
    "first write, s",
    "ratio to etcd",
    "follower has the state, s",
    "received, MB",
    "new terms or views",
  ];
  printTable(title, [...columns, "first write of each round, s"], samples, (own, etcd) => {
    const medianOf = (rounds, field) => median(rounds.map((sample) => sample[field]));
    const format = (seconds) => (Number.isFinite(seconds) ? seconds.toFixed(2) : `> ${timeoutSeconds(own[0].mbit)}`);
    const seconds = medianOf(own, "writeSeconds");
    const etcdSeconds = medianOf(etcd, "writeSeconds");
    return [
      format(seconds),
      Number.isFinite(seconds) && Number.isFinite(etcdSeconds) ? (seconds / etcdSeconds).toFixed(2) : "-",
      format(medianOf(own, "stateSeconds")),
      (medianOf(own, "receivedBytes") / 1e6).toFixed(2),
      own.map((sample) => sample.terms).join(", "),
      own.map((sample) => format(sample.writeSeconds)).join(", "),
    ];
  });
}

function printLargeWrites(samples) {
  const title = `${WORKLOAD.largeWrites} writes of ${WORKLOAD.largeValueBytes / 1e3} kB in each round, with all nodes up.`;
  const columns = ["statuses", "successful write, s", "ratio to etcd", "new terms or views"];
  printTable(title, columns, samples, (own, etcd) => {
    const writesOf = (rounds) => rounds.flatMap((sample) => sample.writes);
    const medianSeconds = (rounds) => {
      const successes = writesOf(rounds).filter((write) => write.status === 200);
      return median(successes.map((write) => write.seconds));
    };
    const format = (number) => (Number.isFinite(number) ? number.toFixed(2) : "-");
    const statuses = writesOf(own).map((write) => write.status || "no response");
    const count = (status) => statuses.filter((other) => other === status).length;
    const outcomes = [...new Set(statuses)].sort().map((status) => `${count(status)} × ${status}`);
    const timeouts = own.filter((sample) => sample.hasTimedOut).length;
    if (timeouts > 0) outcomes.push(`${timeouts} × round stopped after ${timeoutSeconds(own[0].mbit)} s`);
    return [
      outcomes.join(", "),
      format(medianSeconds(own)),
      format(medianSeconds(own) / medianSeconds(etcd)),
      own.map((sample) => sample.terms).join(", "),
    ];
  });
}

const options = readOptions();
checkMachine({ tc: "iproute2" });
const versions = [];
if (options.systems.some((system) => system !== "etcd")) versions.push(version(options.binary, "--binary"));
if (options.systems.includes("etcd")) versions.push(version(options.etcd, "--etcd"));
const congestionControl = readFileSync("/proc/sys/net/ipv4/tcp_congestion_control", "utf8").trim();

if (options.keep) mkdirSync(options.keep, { recursive: true });
const root = mkdtempSync(join(options.keep ?? tmpdir(), "bench-links-"));
if (!options.keep) process.on("exit", () => rmSync(root, { recursive: true, force: true, maxRetries: 5 }));
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(1));

const samples = [];
for (let round = 1; round <= options.rounds; round++) {
  for (const measure of options.measures) {
    for (const mbit of options.rates) {
      console.error(`round ${round}: ${measure} at ${mbit} Mbit/s`);
      for (const sample of await runTrial(options, join(root, `${measure}-${mbit}-${round}`), measure, mbit)) {
        if (sample.error) {
          console.error(`  no sample of ${sample.system}: ${sample.error}. --keep DIR keeps the logs.`);
          process.exitCode = 1;
        }
        samples.push({ round, ...sample });
      }
    }
  }
}

console.log(`${versions.join("; ")}. Queues of ${options.queueMs} ms, TCP ${congestionControl}.`);
console.log(`Rounds: ${options.rounds}. A cell has their median, or lists each round.`);
for (const measure of options.measures) {
  TABLES[measure](samples.filter((sample) => sample.measure === measure && !sample.error));
}
if (options.json) {
  const report = { versions, queueMs: options.queueMs, congestionControl, ...WORKLOAD, samples };
  writeFileSync(options.json, `${JSON.stringify(report, null, 2)}\n`);
}
