//! Coverage counters for simulation runs.
//!
//! The counters show which situations a run exercised. If a counter stays at zero over all seeds of a test, the test
//! never reached that situation.

use crate::adversary::Attack;

/// Defines `Coverage` from a list of counter fields and their display names.
macro_rules! counters {
    ($($(#[$doc:meta])* $field:ident = $name:literal,)*) => {
        /// Counts of the notable events in a run.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct Coverage {
            $($(#[$doc])* pub $field: u64,)*
            /// The number of uses of each Byzantine attack, indexed by [`Attack`].
            pub attacks_used: [u64; Attack::ALL.len()],
        }

        impl Coverage {
            /// The names of all counters, in a fixed order.
            pub const NAMES: &'static [&'static str] = &{
                const FIELD_NAMES: &[&str] = &[$($name),*];
                let mut names = [""; FIELD_NAMES.len() + Attack::ALL.len()];
                let (field_names, attack_names) = names.split_at_mut(FIELD_NAMES.len());
                field_names.copy_from_slice(FIELD_NAMES);
                attack_names.copy_from_slice(&Attack::COUNTER_NAMES);
                names
            };

            /// All counters with their names, in a fixed order.
            pub fn iter(&self) -> impl Iterator<Item = (&'static str, u64)> + use<> {
                Self::NAMES.iter().copied().zip([$(self.$field),*].into_iter().chain(self.attacks_used))
            }

            /// Adds the counters of another run.
            pub fn add(&mut self, other: &Self) {
                $(self.$field += other.$field;)*
                for (total, count) in self.attacks_used.iter_mut().zip(other.attacks_used) {
                    *total += count;
                }
            }
        }
    };
}

counters! {
    /// Node crashes.
    crashes = "crashes",
    /// Restarts of crashed nodes.
    restarts = "restarts",
    /// Node pauses.
    pauses = "pauses",
    /// Unsynced writes lost in a crash.
    lost_writes = "lost unsynced writes",
    /// Disks lost with all their data.
    lost_disks = "lost disks",
    /// Messages lost for any reason.
    dropped = "messages dropped",
    /// Duplicate copies of messages.
    duplicated = "messages duplicated",
    /// Messages delivered out of order on their link.
    reordered = "messages reordered",
    /// Messages delivered.
    delivered = "messages delivered",
    /// Network partitions.
    partitions = "partitions",
    /// Link cuts made while the reverse direction was still up.
    one_way_cuts = "one-way cuts",
    /// Clock jumps and clock rate changes.
    clock_faults = "clock faults",
    /// Changes of a disk's latency.
    disk_faults = "disk faults",
    /// Disk faults that made a disk hang.
    hung_disks = "disks hung",
    /// Times that a node gave up or declined leadership because its disk hung.
    leadership_declined = "leadership left for a hung disk",
    /// Completed disk syncs.
    syncs = "syncs",
    /// PreVote rounds started.
    pre_votes = "pre-votes",
    /// Transitions to the candidate role.
    elections = "elections",
    /// Transitions to the leader role.
    leaders = "leaders elected",
    /// Entries that the commit oracle considers committed.
    commits = "commits",
    /// Evidence of misbehaviour that nodes found in other nodes' signed statements.
    evidence_found = "evidence found",
    /// Evidence of misbehaviour that nodes received from peers.
    evidence_received = "evidence heard",
    /// Received evidence that proves no misbehaviour.
    evidence_unfounded = "evidence unfounded",
    /// Convictions that honest nodes applied.
    convictions = "convictions applied",
    /// Times that a leader's commit index advanced past the end of its own durable log.
    commits_ahead_of_disk = "commits ahead of the leader's disk",
    /// Entries sent in a batch of more than one.
    batched = "entries sent in batches",
    /// AppendEntries messages that hit the entry limit while more entries were pending.
    full_by_count = "appends full by count",
    /// AppendEntries messages that hit the byte limit while more entries were pending.
    full_by_bytes = "appends full by bytes",
    /// Times that a leader decreased a follower's `nextIndex` after a rejection.
    next_index_decrements = "next indexes moved back",
    /// Log truncations caused by a conflict with the leader's log.
    truncations = "logs truncated",
    /// Entries that nodes applied.
    applied = "entries applied",
    /// Tick entries applied, counted once per log index.
    ticks = "ticks",
    /// Entries whose log time caused at least one value to expire.
    values_expired = "values expired",
    /// Sessions that expired after their idle timeout.
    sessions_expired = "sessions expired",
    /// Sessions that clients opened to replace an expired one.
    sessions_reopened = "sessions opened again",
    /// Sessions that clients closed in order to continue under a fresh client ID.
    sessions_closed = "sessions closed",
    /// Commands that a follower's driver sent to the leader.
    forwarded_commands = "commands forwarded",
    /// Commands that a Byzantine replica's driver signed again.
    resubmitted_commands = "commands resubmitted",
    /// Commands that a driver rejected for lack of disk space.
    disk_full_rejections = "rejected for disk space",
    /// Duplicate commands served from the session's response cache.
    duplicates = "duplicates suppressed",
    /// Commands applied to the workflow state machine.
    workflow_commands = "workflow commands",
    /// Commands applied to the cluster state machine.
    cluster_commands = "cluster commands",
    /// Client operations that completed.
    operations_ok = "client operations ok",
    /// Client operations that definitely failed.
    operations_failed = "client operations failed",
    /// Client operations that ended with an unknown outcome.
    operations_unknown = "client operations unknown",
    /// Client request retries.
    retries = "client retries",
    /// Learners promoted to voters.
    promoted = "learners promoted",
    /// Leaders removed from the voters by a membership change.
    leaders_removed = "leaders removed",
    /// Joint consensus configurations applied.
    joint = "joint configurations",
    /// Spare nodes that became voters after a node lost its disk.
    replaced = "nodes replaced",
    /// Snapshots that nodes took of their own state.
    snapshots_taken = "snapshots taken",
    /// Snapshots triggered by the number of applied entries.
    snapshots_by_entries = "snapshots by entries",
    /// Snapshots triggered by the size of the log.
    snapshots_by_bytes = "snapshots by bytes",
    /// Snapshots triggered by the time since the last snapshot.
    snapshots_by_interval = "snapshots by interval",
    /// Snapshot chunks sent to followers.
    snapshot_chunks = "snapshot parts sent",
    /// Snapshots received from a peer and installed.
    snapshots_installed = "snapshots installed",
    /// Snapshot transfers resumed after message loss.
    transfers_resumed = "snapshot transfers resumed",
    /// Snapshot transfers superseded by another snapshot.
    transfers_superseded = "snapshot transfers superseded",
    /// Snapshot transfers abandoned because the follower caught up another way.
    transfers_not_needed = "snapshot transfers not needed",
    /// Leaders that stepped down without a term change, for example because of CheckQuorum.
    quorums_lost = "check-quorum step-downs",
    /// Reads served with ReadIndex.
    index_reads = "index reads",
    /// Reads served under a leader lease.
    lease_reads = "lease reads",
    /// Stale reads, which have no consistency guarantee.
    stale_reads = "stale reads",
    /// Elections started by a leadership transfer.
    transfers = "transfers",
    /// Leadership transfers started towards a node in a preferred zone.
    preferred = "hand-overs to preferred zones",
    /// Entries that observers applied.
    observer_entries = "entries at observers",
    /// ReadIndex reads served by observers.
    observer_reads = "index reads at observers",
    /// Entries that edge nodes applied.
    edge_entries = "entries at edges",
    /// Entries that edge nodes applied with the payload elided.
    elided_entries = "bodies left out",
    /// AppendEntries messages relayed on behalf of a leader.
    relayed = "appends by feeders",
    /// Partial snapshots (projections) built for edge nodes.
    projections = "projections made",
    /// Requests rejected because the node was overloaded.
    overloaded = "requests refused as overloaded",
    /// Times that a follower's replication window was full.
    windows_full = "windows full",
    /// Requests acknowledged before a quorum had them.
    early_acks = "answered early",
    /// Early-acknowledged requests that were judged lost. A late duplicate may still commit afterwards.
    early_lost = "early answers lost",
    /// Batches that primaries proposed.
    proposals = "batches proposed",
    /// Batches of more than one request.
    shared_batches = "batches of several requests",
    /// View changes started by replicas.
    view_changes = "view changes",
    /// New views announced by a primary.
    new_views = "views begun",
    /// Sequence numbers re-proposed in a new view.
    reproposed = "batches ordered again in a new view",
    /// Checkpoints that became stable at a replica.
    stable_checkpoints = "checkpoints stable",
    /// Quorum certificates (QCs) formed by leaders.
    certificates = "certificates formed",
    /// Votes that were counted from a timeout message.
    late_votes = "votes counted out of timeouts",
    /// Views in which a replica timed out.
    views_timed_out = "views given up",
    /// Timeout certificates formed from a quorum of timeouts for one view.
    timeout_certificates = "timeout certificates formed",
    /// Commits withheld because three certified blocks did not have consecutive views.
    commits_held = "commits held for a missing view",
    /// Blocks fetched by hash.
    blocks_fetched = "blocks fetched",
    /// Terms that replicas entered in the two-round protocol.
    terms_entered = "terms entered",
    /// Changes to a low threat level.
    threat_low = "threat levels: low",
    /// Changes to a medium threat level.
    threat_medium = "threat levels: medium",
    /// Changes to a high threat level.
    threat_high = "threat levels: high",
    /// Changes to a critical threat level.
    threat_critical = "threat levels: critical",
    /// Alarms that replicas raised.
    alarms = "alarms",
    /// Replicas that stopped the two-round protocol.
    stops = "stops",
    /// Times that a replica learned PBFT's initial state.
    openings = "openings decided",
    /// Times that a replica switched to PBFT.
    switches = "switches to PBFT",
    /// Switches that had to wait for a later state because PBFT's initial state was no longer available.
    delayed_switches = "switches by a later state",
    /// Times that a replica switched from PBFT back to the two-round protocol.
    returns = "returns to two rounds",
    /// Batches that a replica fetched with a proof after it missed the votes.
    caught_up = "batches caught up by proof",
    /// Epochs started by honest nodes. Each is a membership change in a Byzantine protocol.
    epochs = "changes of voters",
    /// Voters that entered an epoch before they had its initial state.
    epochs_without_state = "epochs begun without the state",
    /// Nodes removed from the voters by an epoch change.
    retired = "voters retired",
    /// Messages, requests and replies with invalid signatures.
    forged = "forged signatures refused",
    /// Results that clients accepted after f+1 matching replies.
    results_accepted = "results believed by equal replies",
    /// Samples that the checks of progress under load judged.
    progress_checks = "progress checks",
    /// Times that a lagging replica caught up while those checks applied.
    converged = "replicas caught up under load",
    /// Nodes that became Byzantine.
    byzantine_nodes = "liars",
    /// Attempts of requests in which a Byzantine client attacked.
    client_attacks = "lies of clients",
}

impl Coverage {
    /// Counts one use of a Byzantine attack.
    pub(crate) fn count_attack(&mut self, attack: Attack) {
        self.attacks_used[attack as usize] += 1;
    }
}
