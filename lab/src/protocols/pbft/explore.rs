//! Settings, counters and fault plans for sweeps of PBFT.

use quorumscope_core::rules::Rule;
use quorumscope_core::types::TimeDelta;

use super::setup::Settings;
use crate::adversary::Attack;
use crate::explore::hunt::{cuts, forgetful, lie, lossy};
use crate::scenario::profile::{Plan, Profile};
use crate::scenario::sweep::{Covers, Explore, Pace};

const COVERS: Covers = [
    &["results believed by equal replies", "batches proposed", "checkpoints stable"],
    &["view changes", "views begun", "batches caught up by proof"],
    &[
        "changes of voters",
        "epochs begun without the state",
        "voters retired",
        "batches of several requests",
        "batches ordered again in a new view",
    ],
    &[],
];

impl Explore for Settings {
    /// Short timeouts give several views per run. Small chunks make a lagging replica's snapshot span several messages.
    fn tune(&mut self, _profile: Profile) {
        self.request_timeout = (TimeDelta::from_millis(400), TimeDelta::from_millis(1_600));
        self.max_batch_requests = 4;
        self.pipeline = 4;
        self.checkpoint_interval = 8;
        self.window = 24;
        self.chunk_bytes = 96;
        // Clock rates differ by at most 4 %, and some clocks jump.
        self.tolerance.clocks = TimeDelta::from_secs(10);
    }

    fn pace(&mut self, pace: Pace) {
        self.request_timeout = pace.range(self.request_timeout);
    }

    fn covers(&self) -> Covers {
        COVERS
    }

    fn hunt(&self, rule: Rule) -> Plan {
        match rule {
            Rule::PbftPersistBeforePrepare | Rule::PbftPersistBeforeCommit | Rule::PbftPersistBeforeViewChange => {
                forgetful(cuts())
            }
            Rule::PbftNewViewFollows => Plan { tricks: vec![Attack::FalseNewView], ..lossy() },
            Rule::PbftSnapshotMatchesProof => lie(&[Attack::Corrupt]),
            Rule::PbftVotesMatchDigest => lie(&[Attack::Twins]),
            Rule::PbftOneDigestPerSlot => lie(&[Attack::Corrupt, Attack::Replay]),
            Rule::PbftTimerOfOneRequest => lie(&[Attack::Censor]),
            Rule::PbftQuorum | Rule::PbftCommitAfterPrepared | Rule::PbftViewChangeKeepsPrepared => lossy(),
            Rule::EpochLinkOfQuorum => Plan { epochs: 3, ..lie(&[Attack::Forge]) },
            Rule::EpochEndsAtChange => Plan { epochs: 3, ..cuts() },
            _ => Profile::Byzantine.plan(),
        }
    }
}
