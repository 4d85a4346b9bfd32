//! The purpose of each Raft rule, and the section that states it.

use crate::event_text::Rationale;
use crate::record_text;

pub(super) const STORE_LOST: Rationale = Rationale(record_text::STORE_LOST, PERSISTENT.section());
pub(super) const SNAPSHOT: Rationale = Rationale(record_text::SNAPSHOT, "Raft §7; thesis §5.1");
pub(super) const PERSISTENT: Rationale = Rationale(
    "[[Term]], vote and [[log]] survive a crash; role, [[commit index]] and timers are reset.",
    "Raft Figure 2, persistent state",
);
pub(super) const INITIAL_ROLE: Rationale =
    Rationale("Every node starts as a [[follower]]. Only an [[election]] can make it the leader.", "Raft §5.2");
pub(super) const RANDOM_TIMEOUT: Rationale =
    Rationale("[[Timeouts|election timeout]] are random, so two nodes rarely compete in one election.", "Raft §5.2");
pub(super) const HIGHER_TERM: Rationale =
    Rationale("A node that sees a higher [[term]] adopts it and becomes a [[follower]].", "Raft §5.1");
pub(super) const FOLLOW: Rationale =
    Rationale("A [[term]] has at most one leader. A node that hears from it follows, and keeps its vote.", "Raft §5.2");
pub(super) const PRE_VOTE: Rationale = Rationale(
    "[[Pre-vote|pre-vote]] keeps a node that cannot win from disrupting the cluster with a new term.",
    "thesis §9.6",
);
pub(super) const CANDIDATE: Rationale =
    Rationale("A [[candidate]] votes for itself and requests votes from all other [[voters|voter]].", "Raft §5.2");
pub(super) const MAJORITY: Rationale =
    Rationale("Two [[majorities|majority]] share a node, and that node votes only once in a [[term]].", "Raft §5.2");
pub(super) const VOTE: Rationale = Rationale(
    "A node votes for one [[candidate]] per [[term]], and only if that candidate's [[log]] is at least as up to date \
     as its own.",
    "Raft §5.2, §5.4.1",
);
pub(super) const UP_TO_DATE: Rationale = Rationale(
    "The log with the higher last term wins, then the longer one. So a leader holds every [[committed]] entry.",
    "Raft §5.4.1",
);
pub(super) const ONE_VOTE: Rationale = Rationale("A second vote in one [[term]] could elect two leaders.", "Raft §5.2");
pub(super) const STALE_TERM: Rationale =
    Rationale("A request from an older [[term]] is rejected; the reply carries the newer term.", "Raft §5.1");
pub(super) const LEADER_ALIVE: Rationale =
    Rationale("A node that hears from a leader needs no [[election]].", "thesis §9.6");
pub(super) const APPEND_ONLY: Rationale = Rationale("A leader only appends to its own [[log]].", "Raft §5.3");
pub(super) const NO_OP: Rationale = Rationale(
    "A new leader appends a no-op, which Figure 2 does not have. Earlier [[entries|entry]] commit together with it.",
    "Raft §8",
);
pub(super) const TICK: Rationale =
    Rationale("As an extension, an idle leader appends an empty [[entry]] to advance log time.", "");
pub(super) const OUTDATED_REPLY: Rationale = Rationale(
    "Unlike in Figure 2, a reply names the request that it is for. So a late or repeated one has no effect.",
    "",
);
pub(super) const CONSISTENCY: Rationale =
    Rationale("A [[follower]] accepts [[entries|entry]] only if it holds the entry that precedes them.", "Raft §5.3");
pub(super) const CONFLICT: Rationale = Rationale(
    "The leader's log wins: a [[follower]] removes a conflicting [[entry]] and all that follow it.",
    "Raft §5.3",
);
pub(super) const BACK_UP: Rationale =
    Rationale("The leader backs up until both logs match, and replicates from there.", "Raft §5.3");
pub(super) const SKIP_BACK: Rationale = Rationale(
    "The leader backs up until both logs match. Figure 2 steps back by one [[entry]]; a longer step is an \
     optimization.",
    "Raft §5.3",
);
pub(super) const COMMIT: Rationale = Rationale(
    "An entry from the leader's own [[term]] is [[committed]] once a [[majority]] has stored it, as are all earlier \
     entries. Every later leader will have it.",
    "Raft §5.3, §5.4.2",
);
pub(super) const LEADER_COMMIT: Rationale = Rationale(
    "A [[follower]] commits what its leader has [[committed]], as far as their logs are known to match.",
    "Raft §5.3",
);
pub(super) const OLDER_TERM: Rationale = Rationale(
    "An entry from an older [[term]] is never [[committed]] by counting replicas: a later leader could still remove \
     it.",
    "Raft §5.4.2, Figure 8",
);
pub(super) const NOT_LEADER: Rationale =
    Rationale("Only the [[leader]] appends; other nodes redirect clients to it.", "Raft §8");
pub(super) const JOINT: Rationale = Rationale(
    "In joint consensus, both the old and the new voters must agree, so two leaders can never both have a [[quorum]].",
    "Raft §6; thesis §4.1, §4.3",
);
pub(super) const ONE_CHANGE: Rationale =
    Rationale("A reconfiguration begins only after the previous one is committed.", "Raft §6; thesis §4.1, §4.3");
pub(super) const CAUGHT_UP: Rationale =
    Rationale("A [[voter]] that has not caught up can delay every commit.", "thesis §4.2");
pub(super) const FEEDER: Rationale =
    Rationale("A feeder sends only committed entries, and only if its log matches the leader's.", "");
pub(super) const EDGE: Rationale = Rationale(
    "An [[edge]] starts from a [[snapshot]] of its key ranges. For other commands it gets only the index, term and \
     digest.",
    "",
);
pub(super) const OBSERVER: Rationale =
    Rationale("An [[observer]] receives committed entries and serves reads. It never counts towards a quorum.", "");
pub(super) const REMOVED: Rationale =
    Rationale("A leader manages its own removal, without counting itself, and then steps down.", "thesis §4.2");
pub(super) const INSTALL: Rationale = Rationale(
    "A follower that needs entries the leader has compacted gets the leader's [[snapshot]] instead.",
    "Raft §7, Figure 13",
);
pub(super) const RESUME: Rationale = Rationale(
    "This is an extension of Figure 13: after a lost chunk, the transfer resumes at the follower's offset.",
    "",
);
pub(super) const INSTALLED: Rationale =
    Rationale("A follower stores a [[snapshot]] on disk before it acknowledges or applies it.", "Raft §7, Figure 13");
pub(super) const KEEP_LOG: Rationale = Rationale(
    "A follower that holds a snapshot's last entry ignores the snapshot and keeps its log.",
    "Raft §7, Figure 13",
);
pub(super) const CHECK_QUORUM: Rationale = Rationale(
    "A leader that cannot reach a [[quorum]] can commit nothing; stepping down lets clients look for another.",
    "thesis §6.2",
);
pub(super) const DISK: Rationale =
    Rationale("A node applies only entries on its own disk, so a leader with a stalled disk cannot respond.", "");
pub(super) const VOTE_LEASE: Rationale = Rationale(
    "After hearing from a leader, a node denies votes for the minimum [[election timeout]]. [[Leases|lease]] rely on \
     that.",
    "thesis §4.2.3",
);
pub(super) const READ_INDEX: Rationale = Rationale(
    "A [[round]] acknowledged by a [[quorum]] proves that no newer leader had been elected when the read arrived.",
    "thesis §6.4",
);
pub(super) const OWN_TERM_FIRST: Rationale = Rationale(
    "Until a new leader has committed in its term, it may not know how far earlier leaders committed.",
    "thesis §6.4",
);
pub(super) const LEASE: Rationale = Rationale(
    "No other leader can be elected within the minimum [[election timeout]] of a [[round]] that a quorum acknowledged.",
    "thesis §6.4.1",
);
pub(super) const STALE: Rationale =
    Rationale("A [[stale]] read contacts no other node, so newer values may exist.", "thesis §6.4");
pub(super) const TRANSFER: Rationale = Rationale(
    "The target must hold the whole log before it campaigns, and new proposals would keep it behind.",
    "thesis §3.10",
);
pub(super) const PREFERENCE: Rationale = Rationale(
    "Any voter may win an election. A stable leader then transfers leadership to the preferred zone.",
    "thesis §3.10",
);
