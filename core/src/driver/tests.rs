//! Tests of a whole driver beside a scripted replica. The laboratory runs drivers in clusters.

mod backpressure;

use core::time::Duration;

use bytes::Bytes;

use super::reports::ProgressReports;
use super::*;
use crate::entry::Proposal;
use crate::log::Log;
use crate::record::{NodeStatus, Role};
use crate::snapshot::LogBase;
use crate::types::{RequestNumber, TimeDelta};

const N1: NodeId = NodeId(1);
const SEED: u64 = 7;

/// The leader n1, which has committed and stored index 10.
struct Leader {
    now: MonoTime,
    status: NodeStatus,
    log: Log,
    voters: Vec<NodeId>,
    connected: Vec<NodeId>,
    pressure: DiskPressure,
    load: Option<MachineLoad>,
}

impl Host for Leader {
    fn connected(&self) -> Vec<NodeId> {
        self.connected.clone()
    }

    fn read(&self, _: &[u8]) -> Bytes {
        Bytes::new()
    }

    fn disputed_checkpoint(&self) -> Option<LogIndex> {
        None
    }

    fn is_abandoned(&self, _: RequestId) -> bool {
        false
    }

    fn reserve_space(&self, _: usize) -> bool {
        true
    }

    fn is_disk_tight(&self) -> bool {
        false
    }

    fn is_disk_blocked(&self) -> bool {
        false
    }

    fn machine_load(&self) -> Option<MachineLoad> {
        self.load
    }

    fn stored_bytes(&self) -> u64 {
        0
    }
}

impl Leader {
    fn context(&self) -> Context<'_> {
        Context {
            now: self.now,
            status: &self.status,
            log: &self.log,
            applied: self.status.applied,
            voters: &self.voters,
            snapshots: SnapshotState::default(),
            disk_wait: Duration::ZERO,
            is_draining: false,
            host: self,
        }
    }

    fn acknowledge(&self, driver: &mut Driver, peer: u32, index: u64) {
        if driver.is_byzantine() {
            let status = NodeStatus { durable: LogIndex(index), ..self.status.clone() };
            let report = ProgressReports::default().take_due_report(self.now, &status).unwrap();
            driver.on_packet(&self.context(), &self.pressure, NodeId(peer), Packet::Progress(report));
        } else {
            driver.on_hint(
                NodeId(peer),
                ProgressHint::DurableThrough(ResponseOrder::default(), LogIndex(index)),
                None,
                &self.log,
            );
        }
    }

    fn check_change(&self, driver: &mut Driver, next_voters: &[u32]) -> Result<(), NodeId> {
        let next_voters: Vec<_> = next_voters.iter().copied().map(NodeId).collect();
        driver.check_availability(&self.context(), &next_voters)
    }
}

/// The other voters, from n2 on, have stored these indexes. All nodes up to n5 are connected.
fn leader_and_driver(family: ProtocolFamily, stored_indexes: &[u64]) -> (Leader, Driver) {
    let commit = LogIndex(10);
    let leader = Leader {
        now: MonoTime(0),
        status: NodeStatus { role: Role::Leader, leader: Some(N1), commit, durable: commit, ..NodeStatus::default() },
        log: Log::with_base(LogBase::NONE, &[]),
        voters: (1..).take(stored_indexes.len() + 1).map(NodeId).collect(),
        connected: (2..=5).map(NodeId).collect(),
        pressure: DiskPressure::new(N1),
        load: None,
    };
    let leader_timeout = TimeDelta::from_millis(300);
    let settings =
        Settings { node: N1, family, retries: true, leader_timeout, log_limit_bytes: None, leader_zones: None };
    let mut driver = Driver::new(settings, SEED, Incarnation(1), LogIndex::ZERO);
    for (peer, index) in (2..).zip(stored_indexes) {
        leader.acknowledge(&mut driver, peer, *index);
    }
    (leader, driver)
}

#[test]
fn byzantine_change_does_not_count_stalled_voter() {
    for family in [ProtocolFamily::Pbft, ProtocolFamily::HotStuff] {
        let (leader, mut driver) = leader_and_driver(family, &[10, 10, 0]);
        assert_eq!(leader.check_change(&mut driver, &[1, 2, 4]), Err(NodeId(4)));
        assert_eq!(leader.check_change(&mut driver, &[1, 2, 4, 6]), Err(NodeId(6)), "n6 is not connected");
        for next_voters in [&[1, 2, 3][..], &[1, 2, 3, 5], &[1, 2, 3, 4, 5]] {
            assert_eq!(leader.check_change(&mut driver, next_voters), Ok(()));
        }
    }
}

#[test]
fn stalled_replica_does_not_count_itself() {
    let (mut replica, mut driver) = leader_and_driver(ProtocolFamily::HotStuff, &[10, 10, 10]);
    replica.status = NodeStatus::default();
    assert_eq!(replica.check_change(&mut driver, &[1, 2, 3]), Err(N1));
    assert_eq!(replica.check_change(&mut driver, &[2, 3, 4]), Ok(()));
}

#[test]
fn byzantine_change_does_not_count_silent_voter() {
    let (mut leader, mut driver) = leader_and_driver(ProtocolFamily::Pbft, &[10, 10, 10]);
    leader.now = leader.now + TimeDelta::from_secs(3);
    leader.acknowledge(&mut driver, 2, 10);
    assert_eq!(leader.check_change(&mut driver, &[1, 2, 4]), Err(NodeId(4)));
}

#[test]
fn crash_tolerant_change_needs_current_majority() {
    for family in [ProtocolFamily::Raft, ProtocolFamily::Paxos] {
        let (mut leader, mut driver) = leader_and_driver(family, &[10, 9]);
        assert_eq!(leader.check_change(&mut driver, &[1, 3]), Err(NodeId(3)));
        assert_eq!(leader.check_change(&mut driver, &[1, 2]), Ok(()));
        leader.connected.clear();
        assert_eq!(leader.check_change(&mut driver, &[1, 2]), Err(NodeId(2)));
    }
}

#[test]
fn repeated_check_accepts_voter_that_trails_under_load() {
    let (mut leader, mut driver) = leader_and_driver(ProtocolFamily::Paxos, &[10, 9]);
    assert_eq!(leader.check_change(&mut driver, &[1, 3]), Err(NodeId(3)));
    leader.status.commit = LogIndex(20);
    leader.status.durable = LogIndex(20);
    leader.acknowledge(&mut driver, 3, 19);
    assert_eq!(leader.check_change(&mut driver, &[1, 3]), Ok(()));
    assert_eq!(leader.check_change(&mut driver, &[1, 3]), Err(NodeId(3)), "the next change has a new target");
}

#[test]
fn large_commands_fill_buffers_only_to_their_limits() {
    let (leader, mut driver) = leader_and_driver(ProtocolFamily::Raft, &[10, 10]);
    let cx = leader.context();
    let bytes = Bytes::from(vec![0; 10 << 20]);
    for number in 0..8 {
        let request = Request::Execute(Command::new(bytes.clone()), None);
        driver.on_request(&cx, &leader.pressure, RequestId(number), request);
        let proposal = Proposal::new(client_of(NodeId(2), 1), RequestNumber(number), bytes.clone());
        driver.on_packet(&cx, &leader.pressure, NodeId(2), Packet::Forward { proposal, adds_data: false });
    }

    // Six commands fit into each of the two buffers.
    let mut usage = Vec::new();
    driver.buffers(&mut usage);
    assert_eq!([usage[0].bytes, usage[1].bytes], [60 << 20; 2]);
    assert!(usage.iter().all(|buffer| buffer.bytes <= buffer.limit_bytes));

    driver.end_turn(&cx);
    let outputs = std::iter::from_fn(|| driver.next_output());
    let rejections = outputs.filter(|output| matches!(output, Output::Respond(_, Err(_)) | Output::Send(..)));
    assert_eq!(rejections.count(), 4);
}

#[test]
fn bundles_are_split_by_size() {
    let (leader, mut driver) = leader_and_driver(ProtocolFamily::Pbft, &[10, 10, 10]);
    for (id, kibibytes) in (0..).zip([2_000, 500, 500, 500]) {
        let command = Command::new(vec![0; kibibytes << 10].into());
        driver.on_request(&leader.context(), &leader.pressure, RequestId(id), Request::Submit(command));
    }
    driver.submit(&leader.context());

    let mut lengths = Vec::new();
    while let Some(output) = driver.next_output() {
        if let Output::Sign { proposals, .. } = output {
            lengths.push(proposals.len());
        }
    }
    assert_eq!(lengths, [1, 2, 1]);
}

/// Passes `count` requests to the driver, and returns the proposals that it then submits.
fn submit_requests(leader: &Leader, driver: &mut Driver, count: usize) -> Vec<Proposal> {
    for _ in 0..count {
        let id = RequestId(driver.pending() as u64);
        driver.on_request(&leader.context(), &leader.pressure, id, Request::Submit(Command::new(Bytes::new())));
    }
    driver.submit(&leader.context());
    let mut submitted = Vec::new();
    while let Some(output) = driver.next_output() {
        if let Output::Sign { proposals, .. } | Output::Propose(proposals) = output {
            submitted.extend(proposals);
        }
    }
    submitted
}

#[test]
fn busy_pbft_node_holds_requests_until_round_ends() {
    let (leader, mut driver) = leader_and_driver(ProtocolFamily::Pbft, &[10, 10, 10]);
    let mut in_flight = Vec::new();
    for _ in 0..batching::MIN_IN_FLIGHT {
        in_flight.extend(submit_requests(&leader, &mut driver, 1));
    }
    assert_eq!(in_flight.len(), batching::MIN_IN_FLIGHT);
    assert!(submit_requests(&leader, &mut driver, 3).is_empty());
    assert!(!driver.has_unsubmitted(), "the host would spin");

    for proposal in in_flight {
        let outcome = crate::protocol::Outcome::Applied { index: LogIndex(11), result: Bytes::new() };
        driver.on_response(&leader.context(), (proposal.client, proposal.number), outcome);
    }
    assert!(driver.has_unsubmitted());
    assert_eq!(submit_requests(&leader, &mut driver, 0).len(), 3);
}

#[test]
fn hold_ends_at_deadline_or_with_full_bundle() {
    let (mut leader, mut driver) = leader_and_driver(ProtocolFamily::Pbft, &[10, 10, 10]);
    submit_requests(&leader, &mut driver, batching::MIN_IN_FLIGHT);
    assert!(submit_requests(&leader, &mut driver, 1).is_empty());
    leader.now = driver.next_deadline().unwrap();
    assert_eq!(leader.now, MonoTime(0) + batching::MAX_HOLD);
    assert_eq!(submit_requests(&leader, &mut driver, 0).len(), 1);
    assert_eq!(driver.next_deadline(), None);
    assert_eq!(submit_requests(&leader, &mut driver, batching::FULL_BUNDLE).len(), batching::FULL_BUNDLE);

    let (leader, mut driver) = leader_and_driver(ProtocolFamily::Raft, &[10, 10]);
    submit_requests(&leader, &mut driver, batching::MIN_IN_FLIGHT);
    assert_eq!(submit_requests(&leader, &mut driver, 1).len(), 1);
}
