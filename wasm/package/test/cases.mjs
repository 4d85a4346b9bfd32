// The package's tests. They use no Node APIs, so that `cargo xtask embed-matrix` can run them in every runtime.
import init, { Simulation } from "quorumscope";

export const cases = new Map();
const test = (name, check) => cases.set(name, check);

function ok(holds, message = "a condition is false") {
  if (!holds) throw new Error(message);
}

function equal(...values) {
  const [actual, expected] = values.map((value) => JSON.stringify(value));
  ok(actual === expected, `expected ${expected}, got ${actual}`);
}

function throws(attempt, fits) {
  try {
    attempt();
  } catch (error) {
    return ok(fits(error), `${attempt} threw ${error}`);
  }
  throw new Error(`${attempt} did not throw`);
}

/** Runs all cases. Returns the case count and one digest per protocol; every runtime must return the same string. */
export async function runAll() {
  await init();
  for (const check of cases.values()) await check();
  const digests = ["raft", "paxos", "pbft", "hotstuff", "hybrid"].map((protocol) => {
    const sim = new Simulation({ protocol, nodes: 4, seed: 7 });
    sim.runUntil(500);
    sim.propose({ set: { key: "x", value: "1" } });
    sim.runUntil(1000);
    return sim.digest();
  });
  return `${cases.size} passed: ${digests.join(" ")}`;
}

test("a cluster replaces a crashed leader and commits a proposal", () => {
  const sim = new Simulation({ protocol: "raft", nodes: 5, seed: 7, records: true });
  const leader = () => sim.view().nodes.find((node) => node.role === "leader" && node.liveness === "up")?.id;
  sim.runUntil(2000);
  const first = leader();
  ok(first);
  sim.crash(first);
  sim.runUntil(5000);
  ok(leader() && leader() !== first);
  sim.partition([[first], ["n1", "n2", "n3", "n4", "n5"].filter((node) => node !== first)]);
  sim.propose({ set: { key: "x", value: "1" } });
  sim.runUntil(8000);
  sim.heal();
  equal(sim.view().clients[0].operations[0].verdict, "ok");
  equal(sim.violations(), []);
  ok(sim.records().some((record) => record.text && record.cause));
  ok(/^[0-9a-f]{16}$/.test(sim.digest()));
  ok(/^#v1\./.test(sim.shareLink()));
  sim.free();
});

test("seeking back restores the digest, and a fork is independent", () => {
  const sim = new Simulation({ nodes: 3, seed: 1 });
  sim.runUntil(1000);
  const [digest, fork] = [sim.digest(), sim.fork()];
  sim.runUntil(1500);
  sim.crash("n1");
  sim.runUntil(2000);
  ok(sim.digest() !== digest);
  sim.seek(1000);
  equal([sim.digest(), fork.digest()], [digest, digest]);
});

test("a workflow state machine accepts text commands", () => {
  const sim = new Simulation({ scenario: 'protocol = "raft"\nnodes = 3\nmachine = "workflow"\n' });
  sim.runUntil(2000);
  sim.propose({ command: "create case c1 open" });
  sim.runUntil(3000);
  equal(sim.view().clients[0].operations.at(-1).verdict, "ok");
  for (const wrong of [{ set: { key: "x", value: "1" } }, { command: "create" }]) {
    throws(
      () => sim.propose(wrong),
      (error) => error.code === "bad-operation" && error.message !== "",
    );
  }
  const store = new Simulation({ nodes: 3 });
  throws(
    () => store.propose({ command: "create case c1 open" }),
    (error) => error.code === "bad-operation",
  );
});

test("a built-in scenario opens by its id, its alias or its lesson page", () => {
  const digestOf = (scenario) => {
    const sim = new Simulation({ scenario, records: false });
    sim.runUntil(1000);
    return sim.digest();
  };
  equal(digestOf("split-brain"), digestOf("cut-off-leader"));
  ok(digestOf("log-replication/1") !== digestOf("log-replication"));
  equal(new Simulation({ scenario: "raft-figure-7" }).view().nodes.length, 7);
  throws(
    () => new Simulation({ scenario: "split-brian" }),
    (error) => error.code === "bad-scenario" && error.message.includes('did you mean "split-brain"'),
  );
});

test("an invalid argument throws an Error with a code and leaves the simulation unchanged", () => {
  const sim = new Simulation({ nodes: 3 });
  const before = sim.digest();
  const throwing = {
    get seed() {
      throw new TypeError("no");
    },
  };
  for (const [attempt, code] of [
    [() => new Simulation({ nodes: -1 }), "bad-options"],
    [() => new Simulation("raft"), "bad-options"],
    [() => new Simulation(throwing), "bad-options"],
    [() => new Simulation({ scenario: "nodes = " }), "bad-scenario"],
    [() => sim.crash(), "bad-node"],
    [() => sim.crash({}), "bad-node"],
    [() => sim.crash(Symbol("n1")), "bad-node"],
    [() => sim.pause("n7"), "bad-node"],
    [() => sim.runUntil("soon"), "bad-time"],
    [() => sim.runUntil(10n), "bad-time"],
    [() => sim.seek(NaN), "bad-time"],
    [() => sim.propose({ put: 1 }), "bad-operation"],
    [() => sim.propose(undefined), "bad-operation"],
    [() => sim.partition("n1"), "bad-options"],
    [() => sim.records({ since: 3 }), "bad-options"],
  ]) {
    throws(attempt, (error) => error instanceof Error && error.code === code && error.message !== "");
  }
  equal(sim.digest(), before);
});

test("Symbol.dispose frees the simulation", () => {
  const sim = new Simulation({ nodes: 3 });
  sim[Symbol.dispose]();
  throws(
    () => sim.now(),
    (error) => error instanceof Error,
  );
});

test("a second init() keeps existing simulations", async () => {
  const sim = new Simulation({ nodes: 3 });
  sim.runUntil(100);
  await init();
  equal(sim.now(), 100);
});
