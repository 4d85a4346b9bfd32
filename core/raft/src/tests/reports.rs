//! Tests that the order of the executor's completion reports does not matter.
//!
//! The state machine may have applied entries that the executor has not reported yet.

use std::collections::VecDeque;

use bytes::Bytes;
use quorumscope_base::membership::{Membership, MembershipChange};
use quorumscope_base::protocol::{Effect, Effects, Input, Protocol as _};
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{Digest, LogIndex, NodeId, Now};

use super::super::{AllOn, Config, HardState, Raft};

/// The point at which the snapshot is requested, relative to applying the entry that adds the learner.
#[derive(Clone, Copy, Debug, PartialEq)]
enum RequestPoint {
    /// After the executor has reported the entry as applied.
    AfterReport,
    /// After the executor has applied the entry, but before it reports that.
    BeforeReport,
    /// Like `BeforeReport`, but the snapshot is reported before the applied entry.
    SnapshotFirst,
}

/// Runs a single voter that adds a learner at index 2 and takes a snapshot. Returns its disk image.
fn run_until_snapshot(request_point: RequestPoint) -> DiskImage<HardState> {
    let mut config = Config::new(vec![NodeId(1)], AllOn);
    config.snapshots.retained_entries = 0;
    let mut image = DiskImage::formatted(1, NodeId(1), Membership::from_voters(vec![NodeId(1)]));
    image.incarnation.0 = 1;
    let mut now = Now::default();
    let mut raft = Raft::recover(&config, NodeId(1), &image, 7, now).expect("valid settings");
    now.mono = raft.next_deadline().expect("a voter has a timer");

    // Act as the executor until the node is idle.
    let mut inputs = VecDeque::from([Input::DeadlineReached]);
    let mut applied = LogIndex::ZERO;
    let mut reconfigured = false;
    let mut out = Effects::new();
    while let Some(input) = inputs.pop_front() {
        raft.step(now, input, &mut out);
        for effect in out.drain() {
            match effect {
                Effect::Write(write) => {
                    image.apply(&write).expect("a write continues the log");
                    inputs.push_back(Input::Written(write.write_id));
                }
                Effect::Apply { through, .. } => {
                    applied = through;
                    let report = Input::Applied { through, results: Vec::new() };
                    match request_point {
                        _ if through < LogIndex(2) => inputs.push_back(report),
                        RequestPoint::AfterReport => inputs.extend([report, Input::TakeSnapshot]),
                        RequestPoint::BeforeReport => inputs.extend([Input::TakeSnapshot, report]),
                        // The `Applied` report is delivered after all other inputs.
                        RequestPoint::SnapshotFirst => inputs.push_back(Input::TakeSnapshot),
                    }
                }
                Effect::Snapshot { .. } => {
                    let digest = Digest(0);
                    let data = Bytes::new();
                    inputs.push_back(Input::snapshot_taken(applied, digest, data));
                }
                Effect::Fatal(invariant) => panic!("{request_point:?}: {invariant}"),
                Effect::Send { .. }
                | Effect::Restore { .. }
                | Effect::Project { .. }
                | Effect::Checkpoint { .. }
                | Effect::Stage(_)
                | Effect::Diverged(_)
                | Effect::Evaluated(_)
                | Effect::Respond { .. }
                | Effect::RespondToOperator(_)
                | Effect::Note(_)
                | Effect::Read { .. } => {}
            }
        }

        // Add the learner once the node is the leader. Later, deliver any report that was held back.
        if inputs.is_empty() && !reconfigured {
            reconfigured = true;
            inputs.push_back(Input::Reconfigure(Box::new(MembershipChange {
                add: vec![NodeId(2)],
                ..MembershipChange::default()
            })));
        } else if inputs.is_empty() && raft.status().applied < applied {
            inputs.push_back(Input::Applied { through: applied, results: Vec::new() });
        }
    }
    assert_eq!((raft.status().applied, applied), (LogIndex(2), LogIndex(2)));
    image
}

/// Raft paper §7: a snapshot "also includes" the newest configuration up to its last entry.
#[test]
fn snapshot_membership_is_independent_of_report_order() {
    for request_point in [RequestPoint::AfterReport, RequestPoint::BeforeReport, RequestPoint::SnapshotFirst] {
        let image = run_until_snapshot(request_point);
        let meta = &image.snapshot.as_ref().expect("a snapshot was requested").meta;
        assert_eq!((meta.index, &meta.membership.learners), (LogIndex(2), &vec![NodeId(2)]), "{request_point:?}");
        let config = Config::new(vec![NodeId(1)], AllOn);
        let restarted = Raft::recover(&config, NodeId(1), &image, 8, Now::default()).expect("valid settings");
        assert_eq!(restarted.membership().learners, [NodeId(2)], "{request_point:?}: after a restart");
    }
}
