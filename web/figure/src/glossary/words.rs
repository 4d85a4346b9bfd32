//! The terms of the glossary, each with a definition of one to three sentences.
//!
//! A word with two meanings has two names, such as `Paxos prepare` and `PBFT prepare`.

use super::GlossaryEntry;

/// All glossary entries, grouped by protocol.
pub const WORDS: &[GlossaryEntry] = &[
    // All protocols
    (
        "consensus",
        "Several machines agree on one sequence of requests, even if some of them fail and messages are lost.",
    ),
    ("node", "One machine of the cluster."),
    ("client", "A program outside the cluster that sends requests and waits for the responses."),
    ("replica", "A node that holds a full copy of the state."),
    ("leader", "The node that accepts requests, orders them and sends them to the others."),
    (
        "quorum",
        "Enough nodes to decide. Any two quorums share an honest node, so they cannot decide two different things. In Raft it is a majority; with f Byzantine nodes, 2f+1 of 3f+1, and more in a larger cluster.",
    ),
    ("majority", "More than half of the voters: three of five. Two majorities always share a node."),
    (
        "committed",
        "Decided permanently: no later leader can lose it. Only then is it applied and acknowledged to the client. In Raft, copies on a majority prove this only for an entry of the leader's own term.",
    ),
    ("log", "The numbered list of requests. All nodes apply the same list in the same order."),
    ("entry", "One item in the log: a request, its index, and the term in which a leader appended it."),
    (
        "state machine",
        "The application, which applies the log entries in order. It must be deterministic: only then do the same entries give the same state on every node.",
    ),
    ("snapshot", "A copy of the whole state as of one entry. It replaces the log up to that entry."),
    ("log compaction", "A node discards the entries that its snapshot covers, so that its log does not grow forever."),
    (
        "durable",
        "Stored on disk, so that it survives a crash. A node sends a vote or an acknowledgement only after it is durable.",
    ),
    ("partition", "The network is split into groups that cannot reach each other."),
    ("crash", "A node stops and loses its memory. What it stored on disk is still there when it restarts."),
    ("timeout", "How long a node waits before it suspects a failure. It cannot tell a slow node from a crashed one."),
    ("session", "The cluster's record of a client, which ensures that a retried request is applied only once."),
    ("seed", "The number that determines all random choices in a run. The same seed gives the same run."),
    ("stale", "Possibly out of date: a client may have written a newer value since."),
    (
        "linearizable",
        "Each operation appears to take effect at one instant between its request and its response, as if there were one copy.",
    ),
    (
        "safety",
        "Nothing bad ever happens. For example, two nodes never commit different entries at one index, however late messages arrive.",
    ),
    ("liveness", "The cluster eventually makes progress. This needs a quorum of nodes whose messages arrive in time."),
    (
        "partial synchrony",
        "The assumption that messages eventually arrive within some bound, although nobody knows from when. The protocols here need it for liveness, but not for safety.",
    ),
    ("voter", "A node whose vote counts in elections and for commits."),
    (
        "learner",
        "A node that receives all entries but cannot vote yet. In the Paxos paper, it is any node that finds out which value is chosen.",
    ),
    ("observer", "A node that receives committed entries and serves reads. It never votes."),
    ("edge", "A node that holds the part of the state that it subscribes to."),
    ("round", "One message to all nodes, and their replies."),
    // Raft
    ("term", "A numbered period that begins with an election. Each term has at most one leader."),
    ("follower", "A node that receives entries from the leader and votes in elections."),
    (
        "candidate",
        "A node that has not heard from a leader for an election timeout and requests votes from the others.",
    ),
    ("election", "Nodes vote for one candidate in a term. The candidate with a majority leads that term."),
    (
        "election timeout",
        "How long a node waits to hear from a leader before it becomes a candidate. It is randomized, so two nodes rarely start an election at once.",
    ),
    (
        "split vote",
        "Several candidates campaign at once and none gets a majority. The next timeout starts a new election.",
    ),
    ("pre-vote", "A question before an election: would you vote for me? A node that would lose starts no new term."),
    (
        "RequestVote",
        "A candidate's request for a vote. A node grants one vote per term, and only to a candidate whose log is at least as up to date as its own.",
    ),
    (
        "AppendEntries",
        "The leader's message that replicates entries. A follower accepts them only if its log matches the leader's up to the preceding entry.",
    ),
    (
        "consistency check",
        "A follower accepts entries only if it has the entry before them, with the index and term that the leader names (prevLogIndex and prevLogTerm in the Raft paper).",
    ),
    (
        "InstallSnapshot",
        "The leader's message that carries its snapshot to a follower which needs entries that the leader has discarded.",
    ),
    ("heartbeat", "An AppendEntries message without entries. It tells the followers that the leader is still alive."),
    (
        "commit index",
        "The highest index that a node knows to be committed (commitIndex in the Raft paper). The leader learns it first.",
    ),
    (
        "no-op",
        "An entry that does nothing. A new leader appends one because it may count replicas only for entries of its own term; committing the no-op also commits all earlier entries.",
    ),
    (
        "lease",
        "A period in which no other leader can be elected, because a majority has just acknowledged this one. Until it ends, the leader may serve reads locally. This is safe only if clocks run at nearly the same rate.",
    ),
    (
        "read index",
        "The index up to which a node must apply the log before it may serve a linearizable read. In the ReadIndex protocol, the leader first confirms its leadership with a majority.",
    ),
    (
        "configuration",
        "The cluster's members, and which of them vote. In Raft it is a log entry, and a node uses the latest one in its log.",
    ),
    (
        "joint consensus",
        "During a membership change, each decision needs a majority of both the old and the new voters.",
    ),
    (
        "next index",
        "The index of the next entry that the leader will send to a follower (nextIndex in the Raft paper).",
    ),
    (
        "match index",
        "The highest index that the leader knows a follower to have stored (matchIndex in the Raft paper).",
    ),
    // Paxos
    ("ballot", "A proposal number in Paxos: a counter and a node, such as 2.n1. A higher ballot preempts a lower one."),
    ("proposer", "A node that starts a ballot, collects promises, and then proposes a value."),
    ("acceptor", "A voter in Paxos. It accepts a value unless it has promised a higher ballot."),
    ("Paxos prepare", "The first message of a ballot. It asks each acceptor for a promise."),
    (
        "promise",
        "An acceptor's reply to a prepare: it will accept no lower ballot. The promise also reports what the acceptor has accepted before.",
    ),
    ("accepted", "One acceptor has stored a ballot's value. That alone decides nothing."),
    ("chosen", "A majority has accepted the value in one ballot. Every higher ballot then proposes the same value."),
    ("instance", "One run of Paxos, which chooses one value. Multi-Paxos has an instance for each log index."),
    // PBFT and the hybrid
    (
        "Byzantine",
        "A Byzantine node can behave arbitrarily: it may lie, stay silent, or tell different nodes different things.",
    ),
    ("equivocation", "A node sends conflicting messages to different nodes."),
    (
        "view",
        "A numbered period in which one replica leads. When enough replicas suspect that leader, the next view begins with a new one.",
    ),
    ("primary", "The replica that orders requests in this view. PBFT's word for the leader."),
    ("backup", "A replica that checks what the primary says and votes on it."),
    ("pre-prepare", "The primary's message that assigns a sequence number to a batch of requests."),
    (
        "PBFT prepare",
        "The first round of votes. A backup tells all replicas which batch the primary proposed for a sequence number.",
    ),
    (
        "prepared",
        "A state of one replica: it holds a batch's pre-prepare, and enough matching prepares to make a quorum. No other batch can then be prepared at that sequence number in this view. It may be the only replica that knows this, which is why a second vote follows.",
    ),
    (
        "prepared certificate",
        "A pre-prepare and enough matching prepares to make a quorum, which prove that a batch is prepared. A view-change message carries its sender's certificates.",
    ),
    (
        "PBFT commit",
        "The second round of votes. A replica tells all others that it has prepared the batch. After a quorum of these, every later view keeps the batch.",
    ),
    ("batch", "Requests that are ordered together, under one sequence number."),
    ("sequence number", "The position of a batch in the order of all batches."),
    ("digest", "A short hash that identifies a batch, a block or a state."),
    (
        "certificate",
        "A quorum's signed votes for the same value. Any node can verify it without trusting the sender. A simulation has ideal signatures, which no node can forge, unless its scenario selects Ed25519.",
    ),
    ("checkpoint", "A replica's state after a certain sequence number. The replica signs its digest."),
    (
        "stable checkpoint",
        "A checkpoint with matching signatures from a quorum, such as 2f+1 of 3f+1 replicas. It replaces the log up to its sequence number.",
    ),
    (
        "watermarks",
        "The bounds of the sequence numbers that a replica accepts. The low one, h, is its stable checkpoint. The high one, H, is a fixed distance ahead.",
    ),
    (
        "state transfer",
        "A lagging replica fetches the state of a stable checkpoint, and verifies it against the signed digest.",
    ),
    ("view change", "Replicas abandon the primary and send their prepared certificates to the next one."),
    (
        "new view",
        "The message that starts a view. It contains a quorum's view-change messages and proposes their prepared batches again. A gap between them gets the null request, which does nothing.",
    ),
    (
        "null request",
        "A request that does nothing. A new primary proposes it for each sequence number that has no prepared certificate, if a higher one has.",
    ),
    ("epoch", "The period between two membership changes in a Byzantine fault-tolerant protocol."),
    (
        "evidence",
        "Two contradictory signed statements, which prove that a node lied. The cluster commits evidence like any other request.",
    ),
    (
        "threat",
        "A replica's estimate of whether some node is Byzantine. At a high level, the cluster switches from the two-round protocol to PBFT.",
    ),
    // HotStuff
    ("block", "A batch of requests with a certificate for the previous block, so that blocks form a chain."),
    ("quorum certificate", "The signed votes of a quorum for one block, QC for short. The next block carries it."),
    (
        "highest certificate",
        "The quorum certificate of the latest view that a replica knows (highQC in the HotStuff paper). A leader extends its block.",
    ),
    (
        "locked",
        "A replica votes only for blocks that extend its locked block, or that carry a certificate from a later view than its lock.",
    ),
    (
        "three-chain",
        "Three blocks in consecutive views, each with a QC and each the parent of the next. In HotStuff, they commit the first of the three.",
    ),
    (
        "pacemaker",
        "The part of a replica that moves it to the next view, after a certificate or after a quorum of timeouts.",
    ),
    (
        "timeout certificate",
        "The signed timeouts of a quorum for one view. It lets the next view begin without a certified block. It comes from DiemBFT, not from the HotStuff paper.",
    ),
];
