//! The purpose of each Raft rule, and the section that states it.

use crate::trace::describe::Basis;
use crate::trace::record;

pub(super) const STORE_LOST: Basis = Basis(record::STORE_LOST, PERSISTENT.1);
pub(super) const SNAPSHOT: Basis = Basis(record::SNAPSHOT, "Raft §7; thesis §5.1");
pub(super) const PERSISTENT: Basis = Basis(
    "[[Term]], vote and [[log]] survive a crash; role, [[commit index]] and timers start anew.",
    "Raft Figure 2, persistent state",
);
pub(super) const RANDOM_TIMEOUT: Basis =
    Basis("[[Timeouts|election timeout]] are random, so two nodes rarely compete in one election.", "Raft §5.2");
pub(super) const HIGHER_TERM: Basis =
    Basis("A node that sees a higher [[term]] adopts it and becomes a [[follower]].", "Raft §5.1");
pub(super) const ONE_LEADER: Basis =
    Basis("A [[term]] has at most one leader; a [[candidate]] that hears from it follows.", "Raft §5.2");
pub(super) const PRE_VOTE: Basis = Basis(
    "[[Asking first|pre-vote]] keeps a node that cannot win from disturbing the others with a new term.",
    "thesis §9.6",
);
pub(super) const CANDIDATE: Basis =
    Basis("A [[candidate]] votes for itself and asks all other [[voters|voter]].", "Raft §5.2");
pub(super) const MAJORITY: Basis =
    Basis("Two [[majorities|majority]] share a node, and that node votes only once in a [[term]].", "Raft §5.2");
pub(super) const VOTE: Basis = Basis(
    "A node votes for one [[candidate]] in a [[term]], and only for a [[log]] that is at least as up to date as its own.",
    "Raft §5.2, §5.4.1",
);
pub(super) const UP_TO_DATE: Basis =
    Basis("The later last term wins, then the longer log. So a leader holds every [[committed]] entry.", "Raft §5.4.1");
pub(super) const ONE_VOTE: Basis = Basis("A second vote in one [[term]] could elect two leaders.", "Raft §5.2");
pub(super) const STALE_TERM: Basis =
    Basis("A request of an older [[term]] is refused; the answer carries the newer term.", "Raft §5.1");
pub(super) const LEADER_ALIVE: Basis = Basis("A node that hears from a leader needs no [[election]].", "thesis §9.6");
pub(super) const APPEND_ONLY: Basis = Basis("A leader only ever adds to its own [[log]].", "Raft §5.3");
pub(super) const CONSISTENCY: Basis =
    Basis("A [[follower]] accepts [[entries|entry]] only if it holds the entry that precedes them.", "Raft §5.3");
pub(super) const CONFLICT: Basis =
    Basis("The leader's log wins: a [[follower]] removes a conflicting [[entry]] and all after it.", "Raft §5.3");
pub(super) const BACK_UP: Basis =
    Basis("The leader goes back until both logs agree, and sends from there.", "Raft §5.3");
pub(super) const COMMIT: Basis = Basis(
    "An entry of the leader's own [[term]] is [[committed]] once a [[majority]] has stored it, and so is all before it.",
    "Raft §5.3, §5.4.2",
);
pub(super) const LEADER_COMMIT: Basis = Basis(
    "A [[follower]] commits what its leader has [[committed]], as far as their logs are known to agree.",
    "Raft §5.3",
);
pub(super) const OLDER_TERM: Basis = Basis(
    "An entry of an older [[term]] is never [[committed]] by counting: a later leader could still remove it.",
    "Raft §5.4.2, Figure 8",
);
pub(super) const NOT_LEADER: Basis =
    Basis("Only the [[leader]] appends; other nodes name the leader they know.", "Raft §8");
pub(super) const JOINT: Basis = Basis(
    "While members change, both the old and the new half must agree: so two leaders never have a [[quorum]] each.",
    "Raft §6; thesis §4.1, §4.3",
);
pub(super) const ONE_CHANGE: Basis =
    Basis("A reconfiguration begins only after the previous one is committed.", "Raft §6; thesis §4.1, §4.3");
pub(super) const CAUGHT_UP: Basis = Basis("A [[voter]] that lacks the log can delay every commit.", "thesis §4.2");
pub(super) const FEEDER: Basis =
    Basis("A feeder sends only committed entries, and only if its log matches the leader's.", "");
pub(super) const EDGE: Basis = Basis(
    "An [[edge]] starts from a [[snapshot]] of its key ranges. Of other commands it gets only index, term and digest.",
    "",
);
pub(super) const OBSERVER: Basis =
    Basis("An [[observer]] receives committed entries and serves reads. It never counts for a quorum.", "thesis §6.4");
pub(super) const REMOVED: Basis =
    Basis("A leader manages its own removal, without counting itself, and then steps down.", "thesis §4.2");
pub(super) const INSTALL: Basis = Basis(
    "A follower that needs entries which the leader has compacted away gets the leader's [[snapshot]] instead.",
    "Raft §7, Figure 13",
);
pub(super) const RESUME: Basis =
    Basis("After a lost chunk, the transfer resumes at the follower's offset.", "Raft §7, Figure 13");
pub(super) const INSTALLED: Basis =
    Basis("A follower stores a [[snapshot]] on disk before it acknowledges or applies it.", "Raft §7, Figure 13");
pub(super) const KEEP_LOG: Basis = Basis(
    "A follower that holds a snapshot's last entry ignores the snapshot and keeps its log.",
    "Raft §7, Figure 13",
);
pub(super) const CHECK_QUORUM: Basis = Basis(
    "A leader that cannot reach a [[quorum]] can commit nothing; stepping down lets clients look for another.",
    "thesis §6.2",
);
pub(super) const DISK: Basis =
    Basis("A node applies only what is on its own disk, so a leader whose disk hangs cannot answer.", "");
pub(super) const VOTE_LEASE: Basis = Basis(
    "After hearing a leader, a node refuses votes for the shortest [[election timeout]]. [[Leases|lease]] rely on that.",
    "thesis §4.2.3",
);
pub(super) const READ_INDEX: Basis = Basis(
    "A [[round]] that a [[quorum]] answers proves that no newer leader had been elected when the read came.",
    "thesis §6.4",
);
pub(super) const OWN_TERM_FIRST: Basis = Basis(
    "Until a new leader has committed in its term, it may not know how far earlier leaders committed.",
    "thesis §6.4",
);
pub(super) const LEASE: Basis = Basis(
    "No other leader can be elected within the shortest [[election timeout]] of a [[round]] that a quorum answered.",
    "thesis §6.4.1",
);
pub(super) const STALE: Basis = Basis("A [[stale]] read asks no other node: newer values may exist.", "thesis §6.4");
pub(super) const TRANSFER: Basis = Basis(
    "The target must hold the whole log before it campaigns, and new proposals would keep it behind.",
    "thesis §3.10",
);
pub(super) const PREFERENCE: Basis =
    Basis("Any voter may win an election. A stable leader then hands over to the preferred zone.", "thesis §3.10");
