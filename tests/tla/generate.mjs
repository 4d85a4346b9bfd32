// Generates the scenarios of random runs. Unlike those of `explore`, they have no snapshots and no membership changes.

const NODES = ["n1", "n2", "n3", "n4", "n5"];
const DURATION_MS = 4000;

/** Consecutive seeds take these settings in turn. */
const SETTINGS = [
  { name: "defaults", lines: [] },
  { name: "paper preset", lines: ['preset = "paper"'] },
  { name: "no Pre-Vote, no CheckQuorum", lines: ["pre_vote = false", "check_quorum = false"] },
  { name: "paper preset with Pre-Vote", lines: ['preset = "paper"', "pre_vote = true"] },
  { name: "CheckQuorum without Pre-Vote", lines: ["pre_vote = false"] },
];

/** Returns a function that draws an integer from `low` to `high`, with a linear congruential generator. */
function randomIntegers(seed) {
  let state = Math.imul(seed + 1, 0x9e3779b1);
  return (low, high) => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return low + Math.floor((state / 2 ** 32) * (high - low + 1));
  };
}

/** Returns the `name` and the TOML `text` of the scenario for a seed. */
export function generateScenario(seed) {
  const random = randomIntegers(seed);
  const pick = (values) => values[random(0, values.length - 1)];
  const settings = SETTINGS[seed % SETTINGS.length];
  const nodes = NODES.slice(0, pick([3, 5]));
  const steps = [];
  const add = (atMs, action) => steps.push(`{ at = "${atMs}ms", ${action} }`);

  // One fault follows another. `foremost` is the leader if there is one.
  for (let start = random(300, 500); start < DURATION_MS - 700;) {
    const end = start + random(150, 600);
    const victim = pick(["foremost", pick(nodes)]);
    const fault = pick(["crash", "crash on a slow disk", "partition", "partition", "slow disk"]);
    if (fault === "partition") {
      add(start, `partition = [["${victim}"], ["rest"]]`);
      add(end, "heal = true");
    }
    if (fault.endsWith("slow disk")) {
      const slowNodes = fault === "slow disk" ? victim : "all";
      add(start, `disk = { node = "${slowNodes}", latency = ["40ms", "120ms"] }`);
      add(end, 'disk = { node = "all", latency = ["1ms", "8ms"] }');
    }
    if (fault.startsWith("crash")) {
      add(start + random(60, 140), `crash = "${victim}"`);
      add(end, 'restart = "down"');
    }
    start = end + random(10, 250);
  }

  const client = ["[[client]]", "operations = 12", 'think = ["20ms", "200ms"]', 'timeout = "150ms"'];
  const lines = [
    'protocol = "raft"',
    `nodes = ${nodes.length}`,
    `seed = ${seed}`,
    `until = "${DURATION_MS}ms"`,
    'disk = ["1ms", "8ms"]',
    'network = { latency = ["2ms", "30ms"], drop = 0.05, duplicate = 0.05 }',
    `step = [\n${steps.join(",\n")}\n]`,
    "[protocol-config]",
    ...settings.lines,
    `max_entries_per_append = ${pick([1, 3, 64])}`,
    `leader_no_op = ${pick([true, true, false])}`,
    ...client,
    ...client,
  ];
  return { name: `seed ${seed} (${nodes.length} nodes, ${settings.name})`, text: `${lines.join("\n")}\n` };
}
