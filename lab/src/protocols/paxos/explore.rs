//! Settings, counters and fault plans for sweeps of Multi-Paxos.

use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::NodeId;

use super::setup::Settings;
use crate::explore::hunt::{SLOW_DISK, busy, forgetful};
use crate::scenario::profile::{Plan, Profile};
use crate::scenario::sweep::{Covers, Explore, Kind, Limits, Pace};

const COVERS: Covers = [
    &["elections", "leaders elected"],
    &["index reads", "snapshots taken"],
    &[
        "stale reads",
        "learners promoted",
        "leaders removed",
        "nodes replaced",
        "lost disks",
        "leadership left for a hung disk",
        "entries at observers",
        "requests refused as overloaded",
    ],
    &[],
];

impl Explore for Settings {
    /// Small chunks make a lagging node's snapshot span several messages.
    fn tune(&mut self, profile: Profile) {
        if profile != Profile::None {
            (self.snapshot_threshold, self.retained_entries, self.chunk_bytes) = (12, 3, 96);
        }
    }

    fn pace(&mut self, pace: Pace) {
        self.election_timeout = pace.range(self.election_timeout);
        self.heartbeat = pace.scale(self.heartbeat);
    }

    fn vary(&mut self, plan: &Plan, drawn: &Kind, _voters: &[NodeId]) {
        if plan.varied {
            (self.window, self.max_queued) = match drawn.limits {
                Limits::Bytes => (3, 2),
                Limits::Entries => (1, 2),
                Limits::Append => (self.window, self.max_queued),
            };
        }
    }

    fn covers(&self) -> Covers {
        COVERS
    }

    /// Most rules matter only when ballots compete, so every plan has many partitions and high message loss.
    fn hunt(&self, rule: Rule) -> Plan {
        let contested = Plan { partitions: 12, drop_ppm: 200_000, ..busy() };
        match rule {
            Rule::PaxosPersistPromise | Rule::PaxosPersistAccepted | Rule::PaxosPersistBeforePrepare => {
                forgetful(contested)
            }
            Rule::PaxosPrepareNewMembers => Plan { changes: 4, ..contested },
            Rule::PaxosReadAfterRecovery => {
                Plan { reads: [Some(ReadConsistency::Index); 4], disk: SLOW_DISK, keys: 1, ..contested }
            }
            _ => contested,
        }
    }
}
