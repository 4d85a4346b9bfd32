//! The check that the cluster makes progress soon after the faults end.
//!
//! Raft guarantees progress only while "broadcastTime ≪ electionTimeout ≪ MTBF" (Raft paper §5.6), and Byzantine
//! protocols only once messages arrive in time again (PBFT §4.5). Liveness is therefore checked in a fault-free period:
//! all links are healed, all nodes that will restart are up, and no more messages are lost. From then on, a request
//! must complete within a bound derived from the protocol's timeouts. Raft must also have a leader.
//!
//! # Where progress is not guaranteed
//!
//! A run reports an [`Unchecked`] reason under these conditions. They also apply to the checks of `recovery`. A
//! condition that excuses only some stalls excuses no others, and the usual bound applies again once it ends.
//!
//! | protocol | condition | not checked |
//! | --- | --- | --- |
//! | Paxos; Raft without `pre_vote` or `check_quorum` | a working voter has lost only some of its links | progress |
//! | Raft without `pre_vote` or `check_quorum` | a removed node still runs | a stall during which terms change |
//! | Raft without `check_quorum` | a leader has lost its quorum, but still runs | a stall of its clients and followers, or of a quorum that needs them; that its driver stops being ready |
//! | Raft without `conflict_hints` | a log lacks more than 16 entries of the most up-to-date one | a stall of that node and its clients, or of a quorum that needs it |
//! | Raft without `pipelining` | an append can take longer on a link than a heartbeat interval | progress |
//! | Raft | the range of election timeouts is no wider than the longest message delay | progress |
//! | Raft, Paxos | the leader's disk is too slow for the bound, but syncs within an election timeout | progress |
//! | all but HotStuff | the leader has a quorum, but no link to some voter | that voter |
//! | HotStuff | always, because a faulty voter's turns as leader keep failing | `terms-settle` |
//! | all | in every quorum, a message delay, a sync and the transmission of 4 KiB exceed a quarter of the longest election timeout, or a twelfth of the longest view timeout | progress, except under load |
//! | all | a client's value takes over a quarter of its `timeout` on a link, or one value of each client takes over a quarter of the longest view timeout | a stall while a request of over 4 KiB is pending, or while a link has a backlog and entries commit |
//! | all | the bandwidth is limited, and a client never stops | progress, except under load |
//! | all | messages are still lost at random, or a client has no link to a node that may lead | progress |

use quorumscope_core::quorum::max_faulty;
use quorumscope_core::types::{NodeId, Time, TimeDelta};

use super::linearizable::History;
use super::property::{CLIENT_REQUEST, LIVENESS};
use crate::state::Violation;

/// The liveness bound of a fault-free Raft cluster, in multiples of the maximum election timeout.
pub const ELECTION_TIMEOUTS: u64 = 10;

/// The number of link delays that a Byzantine cluster's bound allows for each node.
const LINK_DELAYS_PER_NODE: u64 = 5;

/// Returns the liveness bound of a fault-free Byzantine cluster: 2f+3 times the longest view timeout on the slowest
/// clock, plus the client's retry delay, plus five link delays per node.
#[must_use]
pub fn byzantine_bound(
    nodes: u32,
    view_timeout: TimeDelta,
    client_retry: TimeDelta,
    link_latency: TimeDelta,
) -> TimeDelta {
    let view_count = u64::from(2 * max_faulty(nodes) + 3);
    let view_timeouts_us = view_count.saturating_mul(view_timeout.0);
    let link_delays_us = LINK_DELAYS_PER_NODE * u64::from(nodes) * link_latency.0;
    TimeDelta(view_timeouts_us.saturating_add(client_retry.0).saturating_add(link_delays_us))
}

/// Doubles `bound` for the hybrid protocol, which may switch to PBFT in the meantime. A switch must first decide PBFT's
/// initial state, which can take one full `bound`.
#[must_use]
pub fn allow_for_protocol_switch(bound: TimeDelta) -> TimeDelta {
    TimeDelta(bound.0.saturating_mul(2))
}

/// The reason why the progress of a run could not be checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unchecked {
    /// The run ends before the liveness deadline.
    #[error("the fault-free period is too short")]
    TooShort,
    /// The fault-free period has no request.
    #[error("no client sends a request early in the fault-free period")]
    NoRequest,
    /// No request got a response, but all clients limit their attempts, and may have spent them on a faulty node.
    #[error("every client has a limit on its attempts")]
    NoRetry,
    /// Too many voters stay faulty, or too many links stay cut.
    #[error("no quorum of healthy voters is connected")]
    NoQuorum,
    /// A client cannot reach a node that may lead.
    #[error("a client's link stays cut")]
    ClientCutOff,
    /// A voter with a cut link can depose every leader, because the protocol lacks Pre-Vote or CheckQuorum.
    #[error("without Pre-Vote and CheckQuorum, a voter with a cut link can prevent progress")]
    PartialPartition,
    /// A running node may not know that it was removed, and can then depose every leader (Raft paper, §6).
    #[error("without Pre-Vote and CheckQuorum, a removed node that still runs can prevent progress")]
    RemovedNode,
    /// A Raft leader without a quorum never steps down, so its clients keep waiting (thesis §6.2).
    #[error("without CheckQuorum, a leader that has lost its quorum keeps clients waiting")]
    StaleLeader,
    /// A Raft leader needs one round trip for each entry by which it moves nextIndex back.
    #[error("without conflict hints, repairing a long log takes longer than the bound")]
    SlowRepair,
    /// The network still loses messages at random.
    #[error("the message loss never ends")]
    MessageLoss,
    /// The timeouts are too short or too close together.
    #[error("the timeouts guarantee no progress with these links and disks")]
    Timing,
    /// Clients never stop, or retries and retransmissions alone can fill a link of limited bandwidth.
    #[error("the load or its retries can exceed the bandwidth")]
    Bandwidth,
}

/// A fault-free period in which the cluster must make progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultFreePeriod {
    /// The time at which the last fault ended.
    pub begins: Time,
    /// The time that the cluster has to make progress.
    pub within: TimeDelta,
    /// The extra time allowed for an ongoing leadership transfer; `None` if the protocol needs no elected leader.
    pub transfer: Option<TimeDelta>,
}

impl FaultFreePeriod {
    /// Returns the time by which the cluster must have made progress.
    #[must_use]
    pub fn deadline(&self) -> Time {
        self.begins + self.within
    }

    /// Checks liveness at the deadline. `leader` is the running leader with the highest term, and `pending_requests` is
    /// the number of pending client requests. Returns `None` if the check passes. If no client sent a request and none
    /// is pending, liveness was not tested, and the violation names `CLIENT_REQUEST` instead.
    #[must_use]
    pub fn check(&self, leader: Option<NodeId>, history: &History, pending_requests: usize) -> Option<Violation> {
        let begins = as_millis(self.begins);
        let deadline = as_millis(self.deadline());
        let mut requests = 0;
        let mut timely_responses = 0;
        for response_time in history.notified_since(self.begins) {
            requests += 1;
            if response_time.is_some_and(|at| at <= self.deadline()) {
                timely_responses += 1;
            }
        }

        let leader_text = leader
            .map_or_else(String::new, |leader| format!(" {leader} is leader,", leader = history.names.node(leader)));
        let mut property = LIVENESS;
        let detail = if leader.is_none() && self.transfer.is_some() {
            format!("fault-free since {begins} ms, but there is no leader at {deadline} ms")
        } else if requests == 0 && pending_requests > 0 {
            format!(
                "fault-free since {begins} ms,{leader_text} but the pending requests ({pending_requests}) got no response by \
                 {deadline} ms"
            )
        } else if requests == 0 {
            property = CLIENT_REQUEST;
            format!("fault-free since {begins} ms,{leader_text} but no client sent a request by {deadline} ms")
        } else if timely_responses == 0 {
            format!(
                "fault-free since {begins} ms,{leader_text} but the new requests ({requests}) got no response by \
                 {deadline} ms"
            )
        } else {
            return None;
        };
        Some(Violation { at: self.deadline(), node: leader, property: property.into(), detail })
    }
}

fn as_millis(time: Time) -> u64 {
    time.0 / 1_000
}

#[cfg(test)]
mod tests {
    use quorumscope_core::machine::kv::Operation;
    use quorumscope_core::types::{ClientId, RequestNumber};

    use super::*;

    const PERIOD: FaultFreePeriod =
        FaultFreePeriod { begins: Time(1_000_000), within: TimeDelta(3_000_000), transfer: Some(TimeDelta(300_000)) };
    const LEADER: Option<NodeId> = Some(NodeId(2));

    fn history_with_one_request(invoked_us: u64, responded_us: Option<u64>) -> History {
        let mut history = History::default();
        history.invoke(Time(invoked_us), ClientId(1), RequestNumber(1), Operation::Get { key: "x".into() }.into());
        if let Some(at) = responded_us {
            history.respond(Time(at), ClientId(1), RequestNumber(1), None);
        }
        history
    }

    fn violation_detail(leader: Option<NodeId>, history: &History) -> String {
        PERIOD.check(leader, history, 0).map(|violation| violation.detail).unwrap_or_default()
    }

    #[test]
    fn liveness_holds_with_leader_and_timely_response() {
        assert_eq!(PERIOD.check(LEADER, &history_with_one_request(1_000_000, Some(4_000_000)), 0), None);
    }

    #[test]
    fn liveness_fails_without_leader() {
        let history = history_with_one_request(1_000_000, Some(1_100_000));
        assert_eq!(violation_detail(None, &history), "fault-free since 1000 ms, but there is no leader at 4000 ms");
    }

    #[test]
    fn response_suffices_if_no_leader_required() {
        let fault_free = FaultFreePeriod { transfer: None, ..PERIOD };
        assert_eq!(fault_free.check(None, &history_with_one_request(1_000_000, Some(4_000_000)), 0), None);
        assert!(fault_free.check(None, &history_with_one_request(1_000_000, None), 1).is_some());
    }

    #[test]
    fn byzantine_bound_scales_with_cluster_size() {
        let bound = |nodes| byzantine_bound(nodes, TimeDelta(1_000), TimeDelta(7), TimeDelta(10)).0;
        assert_eq!((bound(4), bound(7)), (5_207, 7_357));
    }

    #[test]
    fn liveness_fails_on_late_or_missing_response() {
        for responded_us in [None, Some(4_000_001)] {
            assert!(
                violation_detail(LEADER, &history_with_one_request(1_000_000, responded_us))
                    .contains("new requests (1) got no response")
            );
        }
    }

    #[test]
    fn liveness_distinguishes_idle_from_waiting_clients() {
        let earlier_history = history_with_one_request(999_999, Some(1_100_000));
        let violation_with = |waiting| PERIOD.check(LEADER, &earlier_history, waiting).expect("no progress was seen");
        assert_eq!(violation_with(0).property, CLIENT_REQUEST);
        assert!(violation_with(0).detail.contains("no client sent a request"));
        assert_eq!(violation_with(2).property, LIVENESS);
        assert!(violation_with(2).detail.contains("the pending requests (2) got no response by 4000 ms"));
    }
}
