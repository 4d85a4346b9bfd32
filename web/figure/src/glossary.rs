//! The glossary of technical terms.
//!
//! Each term has its spellings and a definition of one or two sentences. `parts::glossary` finds the terms in a text
//! and shows their definitions.

/// A term: its spellings and its definition. The first spelling is its name.
pub type Word = (&'static [&'static str], &'static str);

/// The glossary entry that explains the number drawn in a node.
pub const NUMBER: &str = "term";

/// All glossary entries.
pub const WORDS: [Word; 51] = [
    (
        &["term", "terms"],
        "The time between two elections, counted 1, 2, 3. Each term has at most one leader. The number in a node is the term or view that it is in.",
    ),
    (
        &["view", "views"],
        "The time for which one replica leads, counted 0, 1, 2. When too many doubt that leader, the next view begins with another one.",
    ),
    (&["leader", "leaders"], "The node that takes requests, gives them their order and sends them to the others."),
    (&["follower", "followers"], "A node that takes entries from the leader and votes in elections."),
    (&["candidate", "candidates"], "A node that has heard from no leader for too long and asks the others for votes."),
    (&["primary"], "The replica that gives requests their order in this view. PBFT's word for the leader."),
    (&["backup", "backups"], "A replica that checks what the primary says and votes on it."),
    (&["replica", "replicas"], "A node that holds a full copy of the state."),
    (
        &["quorum", "quorums"],
        "Enough nodes to decide. Any two quorums share a node, so they cannot decide two different things. In Raft it is a majority; where f nodes may lie, 2f+1 of 3f+1.",
    ),
    (&["majority", "majorities"], "More than half of the voters: three of five. Two majorities always share a node."),
    (
        &["committed", "commits", "commit"],
        "Decided for good: enough nodes hold it that no later leader can lose it. Only then is it applied, and the client told.",
    ),
    (&["commit index"], "The last entry that a node knows to be committed. The leader learns it first."),
    (
        &["no-op"],
        "An entry that does nothing. A new leader appends one, because it may count copies only for entries of its own term; with the no-op, all before it is committed too.",
    ),
    (&["log", "logs"], "The numbered list of requests. All nodes apply the same list in the same order."),
    (
        &["entry", "entries", "index"],
        "One place in the log: a request, with its number, the index, and the term in which a leader put it there.",
    ),
    (
        &["lease"],
        "A time in which no other leader can be elected, because a majority has just answered this one. Until it ends, the leader may answer reads alone.",
    ),
    (&["heartbeat", "heartbeats"], "An empty message by which the leader says that it still leads."),
    (
        &["election timeout", "timer", "timers"],
        "How long a node waits to hear from a leader before it asks for votes. It is drawn at random, so two nodes rarely ask at once.",
    ),
    (
        &["election", "elections"],
        "Nodes vote for one candidate in a term. The candidate with a majority leads that term.",
    ),
    (&["split vote"], "Two candidates ask at once and neither gets a majority. The next timeout decides."),
    (
        &["pre-vote", "pre-candidate"],
        "A question before an election: would you vote for me? A node that would lose starts no new term.",
    ),
    (&["snapshot", "snapshots"], "The whole state at one entry. It replaces the log up to there."),
    (
        &["joint", "joint consensus"],
        "While members change, both the old and the new set of voters must agree, each with a majority of its own.",
    ),
    (&["learner", "learners"], "A node that gets all entries and has no vote yet."),
    (&["observer", "observers"], "A node that gets what is committed and answers reads. It never votes."),
    (&["edge", "edges"], "A node that holds the part of the state that it subscribes to."),
    (&["voter", "voters"], "A node whose vote counts in elections and for commits."),
    (
        &["certificate", "certificates"],
        "Signed votes of a quorum for one thing. Any node can verify it without trusting the sender.",
    ),
    (&["checkpoint", "checkpoints"], "A state that a quorum has signed. Replicas can discard the log before it."),
    (
        &["view change", "view changes"],
        "Replicas give up the primary, say with proof what they had prepared, and go on with the next one.",
    ),
    (&["pre-prepare"], "The primary's message that gives a batch of requests its sequence number."),
    (
        &["prepared", "prepare"],
        "A quorum has accepted the same batch at this sequence number, so no other one can win there in this view.",
    ),
    (&["batch", "batches"], "Requests that are ordered together, under one sequence number."),
    (&["sequence number", "sequence numbers"], "The place of a batch in the order of all batches."),
    (
        &["three-chain"],
        "Three certified blocks that follow each other directly. They commit the first of them: HotStuff's rule.",
    ),
    (&["block", "blocks"], "Requests with a certificate for the block before: so blocks make a chain."),
    (
        &["locked", "lock"],
        "A replica votes for nothing that contradicts its lock, unless a later certificate proves that it may.",
    ),
    (
        &["Byzantine", "lies", "liar", "liars"],
        "A Byzantine node does anything at all: it lies, stays silent, or says one thing here and another there.",
    ),
    (&["partition", "split"], "The network is cut into sides that do not hear each other."),
    (&["on disk", "durable", "disk"], "What is on disk survives a crash. A node promises nothing before it is."),
    (&["epoch", "epochs"], "The time between two changes of voters, where nodes may lie."),
    (&["read index"], "The entry up to which a node must have applied before it may answer a read."),
    (&["stale"], "Possibly out of date: a client may have written a newer value since."),
    (
        &["session", "sessions"],
        "What the cluster remembers of a client, so that a request that is sent twice is applied once.",
    ),
    (
        &["state machine"],
        "What the log is for: it applies the entries in order and so has the same state on every node.",
    ),
    (&["seed"], "The number from which all chance in a run is drawn. The same seed gives the same run."),
    (
        &["threat", "threatened"],
        "A replica's estimate that some node lies. A high level ends the two quick rounds and begins PBFT.",
    ),
    (
        &["convicted", "evidence"],
        "Two signed statements that contradict each other prove a lie. The cluster decides on them as on any request.",
    ),
    (&["round", "rounds"], "One message to all nodes, and their replies."),
    (&["ballot", "ballots"], "One attempt to lead in Paxos: a number and a node, such as 2.n1. A higher ballot wins."),
    (&["acceptor", "acceptors"], "A voter in Paxos. It accepts a value unless it has promised a higher ballot."),
];
