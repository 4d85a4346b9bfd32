// Maps a trace file to actions of Figure2.tla. Read Replay.tla next.
//
// A step is a node's reaction to one input. The mapping takes its actions from what the node received, sent, wrote and
// reported as its status, and never from its events or evaluations: those are the implementation's own account.
// `Began` and `NodeState` only give the nodes and their initial logs. A `Compare` action ends each step.

export const NOBODY = "nobody";
const TRACE_VERSION = 15;

/** The run uses something that the specification lacks. */
export class NotCovered extends Error {}

const nodeName = (id) => (id === null ? NOBODY : `n${id}`);
/** Returns the name and the content of a serialized Rust enum. */
const variant = (value) => (typeof value === "string" ? [value, null] : Object.entries(value)[0]);
const isUpTo = (write, last) => write.incarnation === last.incarnation && write.sequence <= last.sequence;

/** Parses a trace file's text into its records. */
export function parseTrace(text) {
  const [firstLine, ...lines] = text.trimEnd().split("\n");
  if (!firstLine.startsWith('{"quorumscope_trace":')) throw new Error("not a trace file");
  const header = JSON.parse(firstLine);
  if (header.quorumscope_trace !== TRACE_VERSION) {
    throw new Error(`trace format ${header.quorumscope_trace} is not supported; expected ${TRACE_VERSION}`);
  }
  if (header.protocol !== "raft") throw new NotCovered(`the protocol ${header.protocol}`);
  if (header.records !== undefined && header.records !== lines.length) {
    throw new Error(`the trace has ${lines.length} of its ${header.records} records`);
  }
  return lines.map((line, index) => {
    try {
      return JSON.parse(line);
    } catch (error) {
      throw new Error(`line ${index + 2} is not a record: ${error.message}`);
    }
  });
}

/** Throws `NotCovered` if the record shows something that the specification lacks. */
function requireCovered(record) {
  const [kind, body] = variant(record.body);
  if (record.id.origin !== 0 || kind === "Gap") throw new NotCovered("a recording of live nodes");
  if (kind === "Began" && body.voters.length !== body.nodes.length) throw new NotCovered("membership changes");
  if (kind === "NodeState" && body.new_disk) throw new NotCovered("a lost disk");
  // The simulator's only notice is about a full backlog. Such a node drops or shortens messages after their delivery.
  if (kind === "ConditionChanged" && body.kind === "Notice") throw new NotCovered("a node with a full backlog");
  if (kind === "WriteBegan") {
    if (body.snapshot || body.compact) throw new NotCovered("snapshots");
    if (body.append.some((entry) => entry.kind === "Configuration")) throw new NotCovered("membership changes");
  }
}

/** Groups the records into steps. The records of a step have the same cause, which is the step's first record. */
function groupIntoSteps(records) {
  const steps = [];
  const senders = new Map();
  const stepAt = (number, node, at) => {
    const last = steps.at(-1);
    if (last?.record === number && last.node === node) return last;
    steps.push({ record: number, node, at, sent: [], writes: [], departed: [] });
    return steps.at(-1);
  };
  for (const record of records) {
    const [kind, body] = variant(record.body);
    const number = record.id.sequence;
    const node = nodeName(record.node);
    const newStep = () => stepAt(number, node, record.at);
    const currentStep = (owner = node) => stepAt(record.cause.sequence, owner, record.at);
    if (kind === "Delivered" && senders.has(body.message.sequence)) newStep().delivered = body.message.sequence;
    if (kind === "Written") newStep().durable = body.write_id;
    if (kind === "Crashed") Object.assign(newStep(), { hasCrashed: true, durable: body.survived });
    if (kind === "WriteBegan") currentStep().writes.push(body);
    if (kind === "Status") currentStep().status = body;
    if (kind === "Sent") {
      senders.set(number, node);
      currentStep().sent.push({ number, to: nodeName(body.to), content: body.message.Raft });
    }
    if (kind === "Departed" && senders.has(body.message.sequence) && !body.duplicate) {
      currentStep(senders.get(body.message.sequence)).departed.push(body.message.sequence);
    }
  }
  return steps;
}

/** Numbers distinct values from 1, in the order in which they occur. */
class Numbering {
  values = [];
  #numbers = new Map();

  numberOf(value) {
    const key = JSON.stringify(value);
    if (!this.#numbers.has(key)) this.#numbers.set(key, this.values.push(value));
    return this.#numbers.get(key);
  }
}

class Converter {
  commands = new Numbering();
  logs = new Numbering();
  /** What the trace has shown of each node so far. */
  nodes = new Map();
  /** Each message by the number of its `Sent` record: the sender's `term`, and the `message` if Figure 2 has it. */
  messages = new Map();

  constructor(stored) {
    for (const [name, { hard, log }] of stored) {
      const disk = { hard, log: this.entriesAfter(0, log) };
      this.nodes.set(name, { name, disk });
    }
    for (const node of this.nodes.values()) this.restart(node);
  }

  /** Translates the entries that follow index `previous`. In the specification, an entry's position is its index. */
  entriesAfter(previous, entries) {
    return entries.map(({ index, term, ...command }, offset) => {
      const expected = previous + 1 + offset;
      if (index !== expected) throw new Error(`the entry at position ${expected} has the index ${index}`);
      return { term, command: this.commands.numberOf(command) };
    });
  }

  forAllNodes(value) {
    return Object.fromEntries([...this.nodes.keys()].map((name) => [name, value]));
  }

  restart(node) {
    const { hard } = node.disk;
    node.written = node.disk;
    node.pendingWrites = [];
    node.outbox = [];
    node.status = {
      term: hard.current_term,
      vote: nodeName(hard.voted_for),
      role: "Follower",
      commitIndex: 0,
      matchIndex: this.forAllNodes(0),
    };
  }

  /** Translates a message. One that Figure 2 lacks only carries its sender's term, and a pre-vote not even that. */
  translate(from, { to, content }) {
    const [type, body] = variant(content);
    const { term } = body;
    const withFields = (fields) => ({ term, message: { type, from, to, term, ...fields } });
    switch (type) {
      case "RequestVote":
        return withFields({ lastLogIndex: body.last_log_index, lastLogTerm: body.last_log_term });
      case "RequestVoteReply":
        return withFields({ voteGranted: body.vote_granted });
      case "AppendEntries":
        return withFields({
          prevLogIndex: body.prev_log_index,
          prevLogTerm: body.prev_log_term,
          entries: this.entriesAfter(body.prev_log_index, body.entries),
          leaderCommit: body.leader_commit,
        });
      case "AppendEntriesReply":
        return withFields({ success: body.outcome.Matched !== undefined, matchIndex: body.outcome.Matched ?? 0 });
      case "PreVote":
        return { term: 0 };
      case "PreVoteReply":
        return { term: body.vote_granted ? 0 : term };
      case "ReadIndex":
      case "ReadIndexReply":
      case "TimeoutNow":
        return { term };
      default:
        throw new NotCovered(`the message ${type}`);
    }
  }

  /** The status after a step. A `Status` record may list only the followers whose progress has changed. */
  statusAfter(before, change) {
    if (!change) return before;
    const { status } = change;
    const matchIndex = this.forAllNodes(0);
    for (const [peer, index] of Object.entries(before.matchIndex)) {
      const isKept = change.kept_from !== null && Number(peer.slice(1)) >= change.kept_from;
      if (isKept && status.role === "Leader") matchIndex[peer] = index;
    }
    for (const row of status.progress) matchIndex[nodeName(row.node)] = row.matched;
    const role = status.role === "PreCandidate" ? "Follower" : status.role;
    return { term: status.term, vote: nodeName(status.voted_for), role, commitIndex: status.commit, matchIndex };
  }

  beginWrite(node, write) {
    const kept = write.truncate === null ? node.written.log : node.written.log.slice(0, write.truncate - 1);
    const log = [...kept, ...this.entriesAfter(kept.length, write.append)];
    node.written = { hard: write.hard?.Raft ?? node.written.hard, log };
    node.pendingWrites.push({ id: write.write_id, state: node.written });
  }

  /**
   * Whether the vote lease of CheckQuorum (thesis §4.2.3) explains the node's reaction to a message. During the lease, a
   * node ignores a RequestVote of a higher term, and rejects one of its own term. For Figure 2, that request was lost.
   * The lease follows a stored promise or a restart. Its duration is not checked.
   */
  isUnderVoteLease(node, request, reply) {
    const mayHaveLease = node.written.hard.promise > 0 || node.hasRestarted;
    if (request?.type !== "RequestVote" || !mayHaveLease) return false;
    if (request.term > node.status.term) return reply === undefined;
    return request.term === node.status.term && reply?.voteGranted === false;
  }

  /** Returns the actions of one step. */
  convert(step) {
    const node = this.nodes.get(step.node);
    const actions = [];
    const add = (name, fields) => actions.push({ name, node: node.name, ...fields });

    while (step.durable && node.pendingWrites.length > 0 && isUpTo(node.pendingWrites[0].id, step.durable)) {
      node.disk = node.pendingWrites.shift().state;
      add("FinishWrite");
    }
    if (step.hasCrashed) {
      this.restart(node);
      node.hasRestarted = true;
      add("Crash", { stored: persistentState(node.disk) });
      return actions;
    }

    const before = node.status;
    const after = this.statusAfter(before, step.status);
    for (const sent of step.sent) this.messages.set(sent.number, this.translate(node.name, sent));
    const outgoing = step.sent.map(({ number }) => this.messages.get(number));

    // The input. `term` and `role` follow the specification's values, to tell which further actions the step needs.
    let { term, role } = before;
    const input = this.messages.get(step.delivered);
    if (input && this.isUnderVoteLease(node, input.message, outgoing[0]?.message)) {
      if (outgoing[0]) delete outgoing[0].message;
    } else if (input) {
      if (input.term > term) {
        term = input.term;
        role = "Follower";
        add("AdoptTerm", { term });
      }
      if (input.message) add("Receive", { message: input.message });
      if (input.message?.type === "AppendEntries" && input.term === term) role = "Follower";
    }

    // What the node did of its own accord.
    if (after.term > term) {
      role = "Candidate";
      add("StartElection");
    }
    if (after.role === "Leader" && role !== "Leader") {
      role = "Leader";
      node.nextIndex = this.forAllNodes(node.written.log.length + 1);
      add("BecomeLeader");
    }
    const oldLength = node.written.log.length;
    for (const write of step.writes) this.beginWrite(node, write);
    if (role === "Leader") {
      for (const { command } of node.written.log.slice(oldLength)) add("AppendCommand", { command });
      if (after.commitIndex > before.commitIndex) add("Commit", { index: after.commitIndex });
      // A reply moves the specification's nextIndex, which the trace need not follow.
      if (input?.message?.type === "AppendEntriesReply") node.nextIndex[input.message.from] = undefined;
    }
    const sent = outgoing.filter(({ message }) => message);
    for (const { message } of sent) {
      if (message.type === "RequestVote") add("SendRequestVote", { message });
      if (message.type !== "AppendEntries") continue;
      const index = message.prevLogIndex + 1;
      if (node.nextIndex?.[message.to] !== index) add("SetNextIndex", { peer: message.to, index });
      node.nextIndex = { ...node.nextIndex, [message.to]: index };
      add("SendAppendEntries", { message });
    }
    if (after.role === "Follower" && role !== "Follower") add("StepDown");
    for (const _write of step.writes) add("BeginWrite");

    const { hard, log } = node.written;
    add("Compare", {
      ...after,
      log: this.logs.numberOf(log),
      written: [hard.current_term, nodeName(hard.voted_for)],
      held: node.outbox.length,
      sent: sent.map(({ message }) => message),
    });
    node.status = after;

    node.outbox.push(...sent);
    for (const number of step.departed) {
      const position = node.outbox.indexOf(this.messages.get(number));
      if (position < 0) continue;
      node.outbox.splice(position, 1);
      add("Depart", { index: position + 1 });
    }
    return actions;
  }
}

const persistentState = ({ hard, log }) => ({ term: hard.current_term, vote: nodeName(hard.voted_for), log });

/** Each node's hard state and log before its first start. */
function initialStores(records) {
  const began = records[0]?.body.Began;
  if (!began) throw new Error("the trace lacks the start of its run");
  const empty = { hard: { current_term: 0, voted_for: null, promise: 0 }, log: [] };
  const stores = new Map(began.nodes.map((id) => [nodeName(id), empty]));
  for (const { node, body } of records) {
    if (body.NodeState) stores.set(nodeName(node), { hard: body.NodeState.hard.Raft, log: body.NodeState.log });
  }
  return stores;
}

/**
 * Returns the constants `stored` and `logs` of Trace.tla, and the run's `steps`. A step has its `node`, its time `at` in
 * microseconds, the number of its first `record`, and its `actions`.
 */
export function convert(records) {
  for (const record of records) requireCovered(record);
  const converter = new Converter(initialStores(records));
  const stored = Object.fromEntries([...converter.nodes].map(([name, node]) => [name, persistentState(node.disk)]));
  const steps = groupIntoSteps(records).map((step) => {
    const { node, at, record } = step;
    return { node, at, record, actions: converter.convert(step) };
  });
  return { stored, logs: converter.logs.values, steps };
}
