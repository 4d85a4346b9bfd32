//! The coverage of a run.
//!
//! Named counters. A sweep of runs whose counter stays at zero has not tested
//! what it claims to test.

use crate::adversary::Trick;

/// Defines the counters once, with their names in print.
macro_rules! counters {
    ($($(#[$doc:meta])* $field:ident = $name:literal,)*) => {
        /// How often each thing happened in a run.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct Coverage {
            $($(#[$doc])* pub $field: u64,)*
            /// Lies, indexed by [`Trick`].
            pub lies: [u64; Trick::ALL.len()],
        }

        impl Coverage {
            /// The names of all counters, in a fixed order.
            pub const NAMES: &'static [&'static str] = &{
                const OWN: &[&str] = &[$($name),*];
                let mut names = [""; OWN.len() + Trick::ALL.len()];
                let (own, lies) = names.split_at_mut(OWN.len());
                own.copy_from_slice(OWN);
                lies.copy_from_slice(&Trick::COUNTERS);
                names
            };

            /// All counters with their names, in a fixed order.
            pub fn iter(&self) -> impl Iterator<Item = (&'static str, u64)> + use<> {
                Self::NAMES.iter().copied().zip([$(self.$field),*].into_iter().chain(self.lies))
            }

            /// Adds the counters of another run.
            pub fn add(&mut self, other: &Self) {
                $(self.$field += other.$field;)*
                self.lies.iter_mut().zip(other.lies).for_each(|(own, other)| *own += other);
            }
        }
    };
}

counters! {
    /// Nodes crashed.
    crashes = "crashes",
    /// Crashed nodes started again.
    restarts = "restarts",
    /// Nodes paused.
    pauses = "pauses",
    /// Writes that a crash lost.
    lost_writes = "lost unsynced writes",
    /// Stores lost.
    lost_disks = "lost disks",
    /// Messages lost for any reason.
    dropped = "messages dropped",
    /// Second copies of messages.
    duplicated = "messages duplicated",
    /// Messages overtaken on their link.
    reordered = "messages reordered",
    /// Messages that arrived.
    delivered = "messages delivered",
    /// Partitions.
    partitions = "partitions",
    /// Links that were cut in one direction only, when the cut was made.
    one_way_cuts = "one-way cuts",
    /// Clocks moved or set to another rate.
    clock_faults = "clock faults",
    /// Disks set to another latency.
    disk_faults = "disk faults",
    /// Disk faults that made a disk hang.
    hung_disks = "disks hung",
    /// Times that a node left leadership to others because its disk hung.
    left_to_others = "leadership left for a hung disk",
    /// Completed syncs.
    syncs = "syncs",
    /// Pre-vote campaigns.
    pre_votes = "pre-votes",
    /// Nodes that became candidates for a term.
    elections = "elections",
    /// Nodes that became leaders.
    leaders = "leaders elected",
    /// Entries that the oracle counts as committed.
    commits = "commits",
    /// Evidence that nodes found in other nodes' statements.
    evidence_found = "evidence found",
    /// Evidence that nodes got from others.
    evidence_heard = "evidence heard",
    /// Evidence that nodes received and that convicts no node.
    evidence_unfounded = "evidence unfounded",
    /// Convictions that honest nodes applied.
    convictions = "convictions applied",
    /// Commits that a leader knew of before its own disk had the entry.
    ahead_of_disk = "commits ahead of the leader's disk",
    /// Entries sent in one message with others.
    batched = "entries sent in batches",
    /// Appends that reached the entry limit while more entries waited.
    full_by_count = "appends full by count",
    /// Messages that could not hold the next entry's bytes.
    full_by_bytes = "appends full by bytes",
    /// Next indexes that a refusal moved back.
    back_ups = "next indexes moved back",
    /// Logs that lost entries which conflict with the leader's.
    truncations = "logs truncated",
    /// Entries that nodes applied.
    applied = "entries applied",
    /// Ticks, each counted once.
    ticks = "ticks",
    /// Entries whose log time expired values.
    values_expired = "values expired",
    /// Sessions that were idle for too long.
    sessions_expired = "sessions expired",
    /// Clients that opened another session because theirs was gone.
    sessions_reopened = "sessions opened again",
    /// Repeated commands that the session answered.
    duplicates = "duplicates suppressed",
    /// Commands of the workflow.
    workflow_commands = "workflow commands",
    /// Commands of the cluster state.
    cluster_commands = "cluster commands",
    /// Operations that clients believe done.
    operations_ok = "client operations ok",
    /// Operations that clients know refused.
    operations_failed = "client operations failed",
    /// Operations that clients gave up with an unknown outcome.
    operations_unknown = "client operations unknown",
    /// Requests sent again.
    retries = "client retries",
    /// Learners promoted to voters.
    promoted = "learners promoted",
    /// Leaders that a configuration removed from the voters.
    leaders_removed = "leaders removed",
    /// Joint configurations.
    joint = "joint configurations",
    /// Spare nodes that became voters after a node lost its store.
    replaced = "nodes replaced",
    /// Snapshots that nodes made of their own state.
    snapshots_taken = "snapshots taken",
    /// Snapshots triggered by the number of applied entries.
    snapshots_by_entries = "snapshots by entries",
    /// Snapshots asked for because the log had grown.
    snapshots_by_bytes = "snapshots by bytes",
    /// Snapshots asked for because the last one was old.
    snapshots_by_interval = "snapshots by interval",
    /// Parts of snapshots sent to followers.
    snapshot_parts = "snapshot parts sent",
    /// States restored from a leader's snapshot.
    snapshots_installed = "snapshots installed",
    /// Snapshot transfers resumed after a loss.
    transfers_resumed = "snapshot transfers resumed",
    /// Snapshot transfers that another snapshot replaced.
    transfers_superseded = "snapshot transfers superseded",
    /// Snapshot transfers that ended because the follower got the entries another way.
    transfers_not_needed = "snapshot transfers not needed",
    /// Leaders that stepped down because they heard from no quorum.
    quorums_lost = "check-quorum step-downs",
    /// Reads that a round confirmed.
    index_reads = "index reads",
    /// Reads that a lease covered.
    lease_reads = "lease reads",
    /// Reads that promise nothing.
    stale_reads = "stale reads",
    /// Campaigns that the leader asked for.
    transfers = "transfers",
    /// Leaders that began to hand over to a node of a preferred zone.
    preferred = "hand-overs to preferred zones",
    /// Entries that observers applied.
    observer_entries = "entries at observers",
    /// Reads by the leader's read index that observers answered.
    observer_reads = "index reads at observers",
    /// Entries that edges applied.
    edge_entries = "entries at edges",
    /// Entries that edges applied without a body.
    bodies_left_out = "bodies left out",
    /// Appends that feeders sent for their leaders.
    relayed = "appends by feeders",
    /// Parts of the state that leaders made for edges.
    projections = "projections made",
    /// Requests that a node refused because too much was waiting.
    overloaded = "requests refused as overloaded",
    /// Times that a follower's window was full.
    windows_full = "windows full",
    /// Requests answered before a quorum had them.
    answered_early = "answered early",
    /// Early answers whose request counted as lost at that time.
    early_lost = "early answers lost",
    /// Batches that primaries proposed.
    proposals = "batches proposed",
    /// Batches of more than one request.
    shared_batches = "batches of several requests",
    /// Times that a replica left its view.
    view_changes = "view changes",
    /// Views that a primary began.
    new_views = "views begun",
    /// Sequence numbers that a new view ordered again.
    reordered_again = "batches ordered again in a new view",
    /// Checkpoints that became stable at a replica.
    stable_checkpoints = "checkpoints stable",
    /// Certificates that leaders formed.
    certificates = "certificates formed",
    /// Votes that counted because a timeout carried them.
    late_votes = "votes counted out of timeouts",
    /// Views that replicas gave up.
    views_given_up = "views given up",
    /// Quorums of timeouts for one view.
    timeout_certificates = "timeout certificates formed",
    /// Three certified blocks whose views do not follow each other.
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
    /// Replicas that learned PBFT's initial state.
    openings = "openings decided",
    /// Replicas that switched to PBFT.
    switches = "switches to PBFT",
    /// Switches that waited for a later state, because PBFT's initial state was gone.
    rescues = "switches by a later state",
    /// Replicas that went back from PBFT to two rounds.
    returns = "returns to two rounds",
    /// Batches that a replica got with a proof, because it had missed the votes.
    caught_up = "batches caught up by proof",
    /// Epochs that honest nodes began: changes of voters in Byzantine protocols.
    epochs = "changes of voters",
    /// Voters that began an epoch without its state.
    epochs_without_state = "epochs begun without the state",
    /// Nodes that lost their vote.
    retired = "voters retired",
    /// Messages, requests and replies with invalid signatures.
    forged = "forged signatures refused",
    /// Results that clients accepted after f+1 matching replies.
    replies_believed = "results believed by equal replies",
    /// Nodes that began to lie.
    liars = "liars",
}

impl Coverage {
    /// Counts one lie.
    pub(crate) fn lied(&mut self, trick: Trick) {
        self.lies[trick as usize] += 1;
    }
}
