/** Options for a new simulation. Pass either a scenario, or a protocol and a number of nodes. */
export interface SimulationOptions {
  /** A scenario in TOML, or a built-in name such as `split-brain`. It specifies the protocol and the nodes. */
  scenario?: string;
  protocol?: "raft" | "paxos" | "pbft" | "hotstuff" | "hybrid";
  /** The number of nodes, from 1 to 99. Default: 5. */
  nodes?: number;
  /** The random seed, an integer below 2^53. The same seed produces the same run. */
  seed?: number;
  /** The end time of the run in milliseconds, at most one hour. Defaults to one hour if there is no scenario. */
  until?: number;
  /** Whether to collect trace records. Without them a run is faster and has the same digest. Default: true. */
  records?: boolean;
}

/** Options for `Simulation.records`. */
export interface RecordsOptions {
  /** Return only the records after the one with this ID. */
  since?: string;
  /** Whether to include each record's line in the trace file format. Default: false. */
  lines?: boolean;
}

/** An operation on the replicated key-value store, or a text command if the scenario uses another state machine. */
export type Operation =
  | { set: { key: string; value: string } }
  | { get: { key: string } }
  | { delete: { key: string } }
  | { command: string };

/** The state of the whole simulation at one instant. Times are simulated milliseconds. */
export interface View {
  at: number;
  protocol: string;
  name: string;
  nodes: NodeView[];
  clients: ClientView[];
  messages: MessageView[];
  /** The cut links, as directed pairs: [from, to]. */
  cut: [string, string][];
  /** The number of committed entries, according to the oracle. */
  decided: number;
  violations: Violation[];
  ended: boolean;
}

export interface NodeView {
  id: string;
  /** The name that the scenario gives the node, or else its ID. */
  name: string;
  liveness: "down" | "up" | "paused" | "crashed" | "halted";
  /** A crashed node keeps its last role, and reports the term on its disk. */
  role: "follower" | "pre-candidate" | "candidate" | "leader" | "learner" | "observer" | "edge";
  /** The term, view or ballot. It restarts in each epoch, and in each phase of the hybrid. */
  term: number;
  votedFor?: string;
  leader?: string;
  commit: number;
  applied: number;
  durable: number;
  /** The node's timer, in milliseconds on its local clock. */
  timer?: { armed: number; deadline: number };
  /** The index of the node's newest snapshot. */
  snapshot?: number;
  /** The index of the last entry that compaction has removed from `log`, or 0 if there is none. */
  compacted: number;
  log: Entry[];
}

export interface Entry {
  index: number;
  term: number;
  text: string;
  committed: boolean;
}

export interface MessageView {
  id: string;
  from: string;
  to: string;
  name: string;
  departed: number;
  arrives?: number;
  held: boolean;
}

export interface ClientView {
  id: string;
  operations: OperationView[];
}

export interface OperationView {
  number: number;
  operation: string;
  asked: number;
  attempts: number;
  to: string;
  told?: number;
  verdict?: "ok" | "failed" | "unknown" | "early";
  /** The outcome of an operation that was acknowledged before a quorum had it. */
  early?: "open" | "safe" | "lost";
  result?: string;
}

export interface Violation {
  at: number;
  node?: string;
  property: string;
  detail: string;
}

/** The result of one scenario expectation. */
export interface Expectation {
  /** A one-line description of the expectation. */
  text: string;
  /** Whether the expectation held. Absent while it is pending, or if it could not be checked. */
  held?: boolean;
  /** The evidence against the expectation, or the time at which it was met. */
  detail: string;
}

/** One event in the trace of a run. */
export interface TraceRecord {
  id: string;
  /** The ID of the record that caused this one. */
  cause?: string;
  at: number;
  node?: string;
  /** A short description. Absent for minor events. */
  text?: string;
  /** Whether the event is important enough to be announced, for example by a screen reader. */
  headline: boolean;
  /** The record as a JSON line of a trace file. Only present if `lines` was requested. */
  line?: string;
}

/** The `code` property of every `Error` that the API throws. */
export type ErrorCode =
  "bad-options" | "bad-scenario" | "bad-operation" | "bad-node" | "bad-command" | "bad-time" | "not-initialized";
