//! Detects a replica, or a cluster, that has stopped making progress.
//!
//! `Watchdog` decides from periodic samples and does no I/O. `progress` takes the samples. Only health checks, event
//! streams and probes use the results, so a wrong result cannot violate safety.

use std::collections::VecDeque;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use crate::types::{LogIndex, MonoTime, TimeDelta};
use crate::usage::BufferUsage;

/// The minimum interval between two calls of [`Driver::sweep`](super::Driver::sweep). Each takes one sample.
pub const SWEEP_INTERVAL: TimeDelta = TimeDelta::from_millis(100);

/// How long a condition must last to count as a [`Stall`], and how long a voter may lack a committed entry.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(5);

const STALL_TIMEOUT_DELTA: TimeDelta = TimeDelta::from_secs(STALL_TIMEOUT.as_secs());

/// Requests that were seen over this long without progress count as stuck, even after their clients have given up.
const STUCK_AFTER: TimeDelta = TimeDelta::from_secs(1);

/// How long requests are stuck before the replica tests the cluster with a request of its own. Two sightings that are
/// further apart are unrelated: the first may have been a late copy of an executed request.
const PROBE_AFTER: TimeDelta = TimeDelta::from_secs(2);

/// The reason why a node is not keeping up with its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
#[non_exhaustive]
pub enum Stall {
    /// The node has stopped after a fatal error.
    #[error("the node has stopped; see its log for the reason")]
    Stopped,
    /// The node has not been added yet, or was removed.
    #[error("the node is not a member of the cluster")]
    NotAMember,
    /// The node knows no leader at the moment.
    #[error("the node knows no leader")]
    NoLeader,
    /// The connected voters that accept entries do not form a quorum.
    #[error("the node cannot reach a quorum")]
    Disconnected,
    /// The node has not reached the cluster's commit index since it started or fell behind.
    #[error("the node is catching up")]
    CatchingUp,
    /// An application's node has started, and no quorum has confirmed its state yet.
    #[error("the node waits for a quorum to confirm its state")]
    Unverified,
    /// No quorum accepts this node's time.
    #[error("the voters' clocks disagree; synchronize them")]
    Clock,
    /// A write is blocked for lack of disk space.
    #[error("the disk is full and a write is blocked; free up disk space")]
    DiskFull,
    /// A write has not reached the disk.
    #[error("a write has been waiting for the disk for over 5 s")]
    Disk,
    /// One call of the application has not returned: `apply`, `expire`, `save`, `restore` or a read.
    #[error("the state machine has been busy with one command, read or snapshot for over 5 s; check it for a deadlock")]
    StateMachine,
    /// The node has not applied an entry that it knows to be committed.
    #[error("the node has not applied entries that were committed over 5 s ago")]
    Behind,
    /// The node knows no leader or, under a Byzantine protocol, hears from no quorum.
    #[error("the node has had no contact with a leader and a quorum for over 5 s")]
    NoQuorum,
    /// Requests are waiting, and the cluster commits nothing.
    #[error("the cluster has not ordered any request for over 5 s; check the health of each voter")]
    Ordering,
    /// The replicas have diverged, and no quorum has the same state. Under a Byzantine protocol, the cluster stops
    /// ordering requests a few checkpoints later.
    #[error(
        "the replicas have diverged: their states at index {index} differ, and no quorum agrees; restart them on \
         the same data with a state machine whose commands and snapshots are deterministic"
    )]
    Diverged {
        /// The log index at which the states were compared. The difference arose at or before it.
        index: LogIndex,
    },
}

/// A replica's state at one moment.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sample {
    pub(super) now: MonoTime,
    pub(super) applied: LogIndex,
    /// The highest index that the replica knows the cluster to have committed.
    pub(super) commit: LogIndex,
    pub(super) has_quorum: bool,
    /// Whether the replica's peers report their progress to it.
    pub(super) knows_peer_progress: bool,
    pub(super) disk_wait: Duration,
    /// How long the state machine's current call has been running.
    pub(super) machine_busy: TimeDelta,
    /// The index of a checkpoint on which the replicas disagree.
    pub(super) disputed: Option<LogIndex>,
}

/// When a request that waits to be ordered was first and last seen.
#[derive(Clone, Copy, Debug)]
struct RequestSightings {
    first: MonoTime,
    last: MonoTime,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Watchdog {
    /// When the commit index rose during the last `STALL_TIMEOUT_DELTA`. The sampling interval bounds the length.
    commit_history: VecDeque<(MonoTime, LogIndex)>,
    /// The commit index of `STALL_TIMEOUT_DELTA` ago.
    overdue_commit: LogIndex,
    applied: LogIndex,
    isolated_since: Option<MonoTime>,
    /// The disputed checkpoint of the last sample, and when it was first seen.
    disputed: Option<(LogIndex, MonoTime)>,
    knows_peer_progress_since: Option<MonoTime>,
    /// `None` if no unordered request was seen since `applied` changed.
    requests: Option<RequestSightings>,
}

impl Watchdog {
    pub(super) fn on_sample(&mut self, sample: Sample) {
        let Sample { now, applied, commit, has_quorum, knows_peer_progress, disputed, .. } = sample;
        let last_commit = self.commit_history.back().map_or(self.overdue_commit, |(_, index)| *index);
        if commit > last_commit {
            self.commit_history.push_back((now, commit));
        }
        while let Some((_, index)) =
            self.commit_history.pop_front_if(|(sampled_at, _)| now - *sampled_at >= STALL_TIMEOUT_DELTA)
        {
            self.overdue_commit = index;
        }

        if self.applied != applied {
            self.applied = applied;
            self.requests = None;
        }
        if self.disputed.map(|(index, _)| index) != disputed {
            self.disputed = disputed.map(|index| (index, now));
        }
        self.isolated_since = if has_quorum { None } else { self.isolated_since.or(Some(now)) };
        self.knows_peer_progress_since =
            if knows_peer_progress { self.knows_peer_progress_since.or(Some(now)) } else { None };
    }

    /// Records that a request is waiting to be ordered.
    pub(super) fn on_request(&mut self, now: MonoTime) {
        let first = match self.requests {
            Some(RequestSightings { first, last }) if self.stuck_since().is_some() || now - last <= PROBE_AFTER => {
                first
            }
            Some(_) | None => now,
        };
        self.requests = Some(RequestSightings { first, last: now });
    }

    /// Records that no request is waiting, or that this replica cannot tell.
    pub(super) fn forget_requests(&mut self) {
        self.requests = None;
    }

    /// Whether the replica should submit a request. Otherwise a node that gets no traffic because it is not ready would
    /// never notice that the cluster has recovered.
    pub(super) fn needs_probe(&self, now: MonoTime) -> bool {
        self.stuck_since().is_some_and(|since| now - since >= PROBE_AFTER)
    }

    /// The replica's stall, if it has one. A cause takes precedence over its consequences.
    pub(super) fn stall(&self, sample: Sample) -> Option<Stall> {
        let has_lasted = |since: Option<MonoTime>| since.is_some_and(|since| sample.now - since >= STALL_TIMEOUT_DELTA);
        if sample.disk_wait >= STALL_TIMEOUT {
            Some(Stall::Disk)
        } else if sample.machine_busy >= STALL_TIMEOUT_DELTA {
            Some(Stall::StateMachine)
        } else if let Some((index, since)) = self.disputed
            && sample.disputed.is_some()
            && has_lasted(Some(since))
        {
            Some(Stall::Diverged { index })
        } else if !sample.has_quorum && has_lasted(self.isolated_since) {
            Some(Stall::NoQuorum)
        } else if sample.applied < self.overdue_commit {
            Some(Stall::Behind)
        } else if sample.applied == self.applied && has_lasted(self.stuck_since()) {
            Some(Stall::Ordering)
        } else {
            None
        }
    }

    /// The index that every voter should have stored by now. `None` until the peers have had time to report.
    pub(super) fn index_expected_of_peers(&self, now: MonoTime) -> Option<LogIndex> {
        let since = self.knows_peer_progress_since?;
        if now - since >= STALL_TIMEOUT_DELTA { Some(self.overdue_commit) } else { None }
    }

    pub(super) fn usage(&self) -> BufferUsage {
        const SAMPLE_BYTES: u64 = 16;
        let limit_bytes = (STALL_TIMEOUT_DELTA.0 / SWEEP_INTERVAL.0 + 1) * SAMPLE_BYTES;
        BufferUsage { name: "commit samples", bytes: self.commit_history.len() as u64 * SAMPLE_BYTES, limit_bytes }
    }

    fn stuck_since(&self) -> Option<MonoTime> {
        let RequestSightings { first, last } = self.requests?;
        if last - first >= STUCK_AFTER { Some(first) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at_second(second: u64) -> MonoTime {
        MonoTime(0) + TimeDelta::from_secs(second)
    }

    fn sample(second: u64, applied: u64, commit: u64) -> Sample {
        let applied = LogIndex(applied);
        let commit = LogIndex(commit);
        Sample { now: at_second(second), applied, commit, has_quorum: true, ..Sample::default() }
    }

    fn stall_after(watchdog: &mut Watchdog, sample: Sample) -> Option<Stall> {
        watchdog.on_sample(sample);
        watchdog.stall(sample)
    }

    #[test]
    fn lag_is_measured_in_time_not_entries() {
        let mut busy = Watchdog::default();
        // The replica is always four seconds and millions of entries behind.
        for second in 4..60 {
            let applied = (second - 4) << 20;
            let commit = second << 20;
            assert_eq!(stall_after(&mut busy, sample(second, applied, commit)), None);
        }
        assert!(busy.commit_history.len() <= 5);

        let mut stuck = Watchdog::default();
        let stalls = [(0, 7), (4, 7), (5, 7), (6, 8)]
            .map(|(second, applied)| stall_after(&mut stuck, sample(second, applied, 8)));
        assert_eq!(stalls, [None, None, Some(Stall::Behind), None]);
    }

    #[test]
    fn isolation_counts_only_without_interruption() {
        let mut watchdog = Watchdog::default();
        let stalls = [(0, false), (4, true), (5, false), (9, false), (10, false), (11, true)]
            .map(|(second, has_quorum)| stall_after(&mut watchdog, Sample { has_quorum, ..sample(second, 0, 0) }));
        assert_eq!(stalls, [None, None, None, None, Some(Stall::NoQuorum), None]);
    }

    #[test]
    fn lasting_dispute_precedes_its_consequences() {
        let mut watchdog = Watchdog::default();
        let stalls = [(0, Some(4)), (4, Some(8)), (5, Some(8)), (9, Some(8)), (10, None)].map(|(second, index)| {
            stall_after(
                &mut watchdog,
                Sample { disputed: index.map(LogIndex), has_quorum: false, ..sample(second, 0, 0) },
            )
        });
        let diverged = Stall::Diverged { index: LogIndex(8) };
        assert_eq!(stalls, [None, None, Some(Stall::NoQuorum), Some(diverged), Some(Stall::NoQuorum)]);
    }

    #[test]
    fn ordering_stall_outlasts_requests_until_progress() {
        let mut watchdog = Watchdog::default();
        watchdog.on_request(at_second(0));
        watchdog.on_request(at_second(1));
        assert_eq!([1, 2].map(|second| watchdog.needs_probe(at_second(second))), [false, true]);
        let stalls = [4, 5, 600].map(|second| stall_after(&mut watchdog, sample(second, 0, 0)));
        assert_eq!(stalls, [None, Some(Stall::Ordering), Some(Stall::Ordering)]);
        assert_eq!(stall_after(&mut watchdog, sample(601, 1, 1)), None);
        assert!(!watchdog.needs_probe(at_second(700)));
    }

    #[test]
    fn isolated_late_requests_cause_no_stall() {
        let mut watchdog = Watchdog::default();
        for second in [0, 60, 120] {
            watchdog.on_request(at_second(second));
            assert_eq!(stall_after(&mut watchdog, sample(second + 30, 0, 0)), None);
            assert!(!watchdog.needs_probe(at_second(second + 30)));
        }
    }

    #[test]
    fn new_leader_waits_before_judging_peers() {
        let mut watchdog = Watchdog::default();
        let expected = [(0, false), (9, true), (13, true), (14, true)].map(|(second, knows_peer_progress)| {
            watchdog.on_sample(Sample { knows_peer_progress, ..sample(second, 3, 3) });
            watchdog.index_expected_of_peers(at_second(second))
        });
        assert_eq!(expected, [None, None, None, Some(LogIndex(3))]);
    }
}
