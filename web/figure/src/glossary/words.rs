//! The terms of the glossary, each with a definition of one to three sentences.
//!
//! A word with two meanings has two names, such as `Paxos prepare` and `PBFT prepare`.

use super::Word;

/// All glossary entries, grouped by protocol.
pub const WORDS: &[Word] = &[
    // All protocols
    (
        "consensus",
        "Several machines agree on one sequence of requests, although some of them fail and messages get lost.",
    ),
    ("node", "One machine of the cluster."),
    ("client", "A program outside the cluster that sends it requests and waits for the answers."),
    ("replica", "A node that holds a full copy of the state."),
    ("leader", "The node that takes requests, gives them their order and sends them to the others."),
    (
        "quorum",
        "Enough nodes to decide. Any two quorums share a node, so they cannot decide two different things. In Raft it is a majority; where f nodes may lie, 2f+1 of 3f+1.",
    ),
    ("majority", "More than half of the voters: three of five. Two majorities always share a node."),
    (
        "committed",
        "Decided for good: enough nodes hold it that no later leader can lose it. Only then is it applied, and the client told.",
    ),
    ("log", "The numbered list of requests. All nodes apply the same list in the same order."),
    (
        "entry",
        "One place in the log: a request, with its number, the index, and the term in which a leader put it there.",
    ),
    ("state machine", "What the log is for: it applies the entries in order and so has the same state on every node."),
    ("snapshot", "The whole state at one entry. It replaces the log up to there."),
    ("durable", "Stored on disk, so that it survives a crash. A node sends a promise only after it is durable."),
    ("partition", "The network is cut into sides that do not hear each other."),
    ("crash", "A node stops and loses its memory. What it stored on disk is still there when it restarts."),
    ("timeout", "How long a node waits before it suspects a failure. It cannot tell a slow node from a crashed one."),
    ("session", "What the cluster remembers of a client, so that a request that is sent twice is applied once."),
    ("seed", "The number from which all chance in a run is drawn. The same seed gives the same run."),
    ("stale", "Possibly out of date: a client may have written a newer value since."),
    (
        "linearizable",
        "Each operation seems to take effect at one instant between its request and its answer, as if there were one copy.",
    ),
    ("safety", "Nothing wrong ever happens. For example, two nodes never commit different entries at one index."),
    ("liveness", "The cluster makes progress in the end. That needs a quorum of nodes whose messages arrive in time."),
    ("voter", "A node whose vote counts in elections and for commits."),
    ("learner", "A node that gets all entries and has no vote yet."),
    ("observer", "A node that gets what is committed and answers reads. It never votes."),
    ("edge", "A node that holds the part of the state that it subscribes to."),
    ("round", "One message to all nodes, and their replies."),
    // Raft
    ("term", "The time between two elections, counted 1, 2, 3. Each term has at most one leader."),
    ("follower", "A node that takes entries from the leader and votes in elections."),
    ("candidate", "A node that has heard from no leader for too long and asks the others for votes."),
    ("election", "Nodes vote for one candidate in a term. The candidate with a majority leads that term."),
    (
        "election timeout",
        "How long a node waits to hear from a leader before it asks for votes. It is drawn at random, so two nodes rarely ask at once.",
    ),
    ("split vote", "Two candidates ask at once and neither gets a majority. The next timeout decides."),
    ("pre-vote", "A question before an election: would you vote for me? A node that would lose starts no new term."),
    ("heartbeat", "An empty message by which the leader says that it still leads."),
    ("commit index", "The last entry that a node knows to be committed. The leader learns it first."),
    (
        "no-op",
        "An entry that does nothing. A new leader appends one, because it may count copies only for entries of its own term; with the no-op, all before it is committed too.",
    ),
    (
        "lease",
        "A time in which no other leader can be elected, because a majority has just answered this one. Until it ends, the leader may answer reads alone.",
    ),
    ("read index", "The entry up to which a node must have applied before it may answer a read."),
    (
        "joint consensus",
        "While members change, both the old and the new set of voters must agree, each with a majority of its own.",
    ),
    ("next index", "The index of the next entry that the leader will send to a follower."),
    ("match index", "The last entry that the leader knows a follower to have stored."),
    // Paxos
    ("ballot", "One attempt to lead in Paxos: a number and a node, such as 2.n1. A higher ballot wins."),
    ("proposer", "A node that starts a ballot, collects promises, and then proposes a value."),
    ("acceptor", "A voter in Paxos. It accepts a value unless it has promised a higher ballot."),
    ("Paxos prepare", "The first message of a ballot. It asks each acceptor for a promise."),
    (
        "promise",
        "An acceptor's answer to a prepare: it will accept no lower ballot. The promise also reports what the acceptor has accepted before.",
    ),
    ("accepted", "One acceptor has stored a ballot's value. That alone decides nothing."),
    ("chosen", "A majority has accepted the value in one ballot. Every higher ballot then proposes the same value."),
    ("instance", "One run of Paxos, which chooses one value. Multi-Paxos has an instance for each place in the log."),
    // PBFT and the hybrid
    (
        "Byzantine",
        "A Byzantine node does anything at all: it lies, stays silent, or says one thing here and another there.",
    ),
    ("equivocation", "A node tells different nodes different things where it may say only one."),
    (
        "view",
        "The time for which one replica leads, counted 0, 1, 2. When too many doubt that leader, the next view begins with another one.",
    ),
    ("primary", "The replica that gives requests their order in this view. PBFT's word for the leader."),
    ("backup", "A replica that checks what the primary says and votes on it."),
    ("pre-prepare", "The primary's message that gives a batch of requests its sequence number."),
    (
        "PBFT prepare",
        "The first round of votes. A backup tells all replicas which batch the primary gave it for a sequence number.",
    ),
    (
        "prepared",
        "A quorum has accepted the same batch at this sequence number, so no other one can win there in this view.",
    ),
    (
        "PBFT commit",
        "The second round of votes. A replica tells all others that it has prepared the batch. After a quorum of these, every later view keeps the batch.",
    ),
    ("batch", "Requests that are ordered together, under one sequence number."),
    ("sequence number", "The place of a batch in the order of all batches."),
    ("digest", "A short hash that stands for a batch, a block or a state."),
    ("certificate", "Signed votes of a quorum for one thing. Any node can verify it without trusting the sender."),
    ("checkpoint", "A state that a quorum has signed. Replicas can discard the log before it."),
    (
        "view change",
        "Replicas give up the primary, say with proof what they had prepared, and go on with the next one.",
    ),
    (
        "new view",
        "The next primary's first message. It holds the view changes of a quorum, and orders again what they had prepared.",
    ),
    ("epoch", "The time between two changes of voters, where nodes may lie."),
    (
        "evidence",
        "Two signed statements that contradict each other prove a lie. The cluster decides on them as on any request.",
    ),
    ("threat", "A replica's estimate that some node lies. A high level ends the two quick rounds and begins PBFT."),
    // HotStuff
    ("block", "Requests with a certificate for the block before: so blocks make a chain."),
    ("quorum certificate", "The signed votes of a quorum for one block. The next block carries it."),
    (
        "highest certificate",
        "The quorum certificate of the latest view that a replica knows. A leader extends its block.",
    ),
    ("locked", "A replica votes for nothing that contradicts its lock, unless a later certificate proves that it may."),
    (
        "three-chain",
        "Three certified blocks that follow each other directly. They commit the first of them: HotStuff's rule.",
    ),
    (
        "pacemaker",
        "The part of a replica that moves it to the next view, after a certificate or after a quorum of timeouts.",
    ),
    (
        "timeout certificate",
        "The signed timeouts of a quorum for one view. It lets the next view begin without a certified block.",
    ),
];
