//! Tests of a driver whose state machine is slow, in virtual time.

use core::time::Duration;
use std::collections::VecDeque;

use bytes::Bytes;

use super::{Leader, leader_and_driver};
use crate::driver::{Command, Driver, EntryTimer, MachineLoad, Output, Packet, ProposeError, ProtocolFamily};
use crate::driver::{Request, RequestId, RequestName, SWEEP_INTERVAL, Stall};
use crate::entry::Proposal;
use crate::machine::session::SessionResponse;
use crate::machine::user::Control;
use crate::protocol::Outcome;
use crate::record::Role;
use crate::types::{LogIndex, MonoTime, NodeId, RequestNumber, TimeDelta};

/// The time that the machine takes for each entry.
const TICK: TimeDelta = TimeDelta::from_millis(20);

const N2: NodeId = NodeId(2);

/// The request ID of the commands that create load, and of the one request that a test follows.
const LOAD_ID: u64 = 0;
const TRACKED_ID: u64 = 1;

/// A driver whose proposals commit at once. The machine is the leader's, which is n2 if the node is a follower.
struct Fixture {
    host: Leader,
    driver: Driver,
    queue: VecDeque<(RequestName, MonoTime)>,
    timer: EntryTimer,
    hung_since: Option<MonoTime>,
    results: Vec<(RequestId, Result<(), ProposeError>)>,
    transfers: usize,
    announcements: usize,
}

impl Fixture {
    fn new(family: ProtocolFamily, role: Role) -> Self {
        let (mut host, driver) = leader_and_driver(family, &[10, 10, 10]);
        host.load = Some(MachineLoad::default());
        host.status.role = role;
        if role == Role::Follower {
            host.status.leader = Some(N2);
        }
        Self {
            host,
            driver,
            queue: VecDeque::new(),
            timer: EntryTimer::default(),
            hung_since: None,
            results: Vec::new(),
            transfers: 0,
            announcements: 0,
        }
    }

    fn for_each_protocol() -> [Self; 3] {
        [
            Self::new(ProtocolFamily::Raft, Role::Leader),
            Self::new(ProtocolFamily::Paxos, Role::Follower),
            Self::new(ProtocolFamily::Pbft, Role::Leader),
        ]
    }

    fn submit_command(&mut self, id: u64, bytes: &[u8], timeout_ms: u64) {
        let command =
            Command { timeout: Duration::from_millis(timeout_ms), ..Command::new(Bytes::copy_from_slice(bytes)) };
        let request = Request::Execute(command, None);
        self.driver.on_request(&self.host.context(), &self.host.pressure, RequestId(id), request);
    }

    fn apply_next(&mut self) {
        let Some((name, _)) = self.queue.pop_front() else { return };
        let index = self.host.status.applied.next();
        let (_, number) = name;
        let is_first = number == RequestNumber(1);
        let response = if is_first { SessionResponse::Opened(index) } else { SessionResponse::Result(Bytes::new()) };
        self.host.status.applied = index;
        self.timer.record(1, TICK);
        self.driver.on_response(&self.host.context(), name, Outcome::Applied { index, result: response.encode() });
    }

    fn tick(&mut self) {
        let now = self.host.now + TICK;
        self.host.now = now;
        if self.hung_since.is_none() {
            self.apply_next();
        }

        let load = MachineLoad {
            entry_time: self.timer.mean(),
            queue_wait: now - self.queue.front().map_or(now, |(_, since)| *since),
            busy: now - self.hung_since.unwrap_or(now),
        };
        if self.host.status.role == Role::Leader {
            self.host.load = Some(load);
        }

        let cx = self.host.context();
        if now.0.is_multiple_of(SWEEP_INTERVAL.0) {
            self.driver.on_packet(&cx, &self.host.pressure, N2, Packet::Load(load));
            self.driver.sweep(&cx, &self.host.pressure);
        }
        self.driver.submit(&cx);
        assert!(!self.driver.has_unsubmitted(), "the event loop would spin");
        self.driver.end_turn(&cx);
        while let Some(output) = self.driver.next_output() {
            self.on_output(output);
        }
    }

    fn on_output(&mut self, output: Output) {
        match output {
            Output::Propose(proposals) | Output::Sign { proposals, .. } => self.enqueue(proposals),
            Output::Send(_, Packet::Forward { proposal, .. }) => self.enqueue(vec![proposal]),
            Output::Respond(id, result) => self.results.push((id, result.map(drop))),
            Output::TransferLeadership(_) | Output::Send(_, Packet::TakeOver) => self.transfers += 1,
            Output::Send(_, Packet::Load(_)) => self.announcements += 1,
            _ => {}
        }
    }

    fn enqueue(&mut self, proposals: Vec<Proposal>) {
        for proposal in proposals {
            let name = (proposal.client, proposal.number);
            assert!(self.queue.iter().all(|(queued, _)| *queued != name), "a queued command was sent again");
            self.queue.push_back((name, self.host.now));
        }
    }

    fn run_for_ms(&mut self, millis: u64) {
        for _ in 0..TimeDelta::from_millis(millis).0 / TICK.0 {
            self.tick();
        }
    }

    /// Sends four times as many commands as the machine can apply, for 20 s.
    fn overload(&mut self, timeout_ms: u64) {
        for _ in 0..1_000 {
            for _ in 0..4 {
                self.submit_command(LOAD_ID, b"x", timeout_ms);
            }
            self.tick();
            assert!(self.queue.len() < 150, "the queue holds 3 s of work");
        }
    }

    fn count_results(&self, expected: &Result<(), ProposeError>) -> usize {
        self.results.iter().filter(|(_, result)| result == expected).count()
    }
}

#[test]
fn overload_is_rejected_and_machine_stays_useful() {
    for mut fixture in Fixture::for_each_protocol() {
        fixture.overload(3_000);
        let applied = fixture.count_results(&Ok(()));
        assert!(applied > 990, "{applied}");
        assert_eq!(applied + fixture.count_results(&Err(ProposeError::Overloaded)), fixture.results.len());

        fixture.submit_command(TRACKED_ID, b"", 3_000);
        fixture.run_for_ms(300);
        assert!(fixture.results.contains(&(RequestId(TRACKED_ID), Ok(()))), "a read overtakes the waiting commands");
    }
}

/// Snapshots and restarted peers wait for this node's report.
#[test]
fn control_command_overtakes_full_backlog() {
    for mut fixture in Fixture::for_each_protocol() {
        fixture.tick();
        for _ in 0..17_000 {
            fixture.submit_command(LOAD_ID, b"x", 600_000);
        }
        fixture.submit_command(TRACKED_ID, &Control::Report { check: LogIndex(1), hashes: None }.encode(), 30_000);
        fixture.run_for_ms(300);
        assert!(fixture.count_results(&Err(ProposeError::Overloaded)) > 0, "the backlog was full");
        assert!(fixture.results.contains(&(RequestId(TRACKED_ID), Ok(()))));
    }
}

#[test]
fn short_timeouts_do_not_grow_queue() {
    for mut fixture in Fixture::for_each_protocol() {
        fixture.overload(50);
    }
}

#[test]
fn long_call_causes_no_retry() {
    for mut fixture in Fixture::for_each_protocol() {
        fixture.submit_command(LOAD_ID, b"x", 60_000);
        fixture.run_for_ms(40);
        fixture.hung_since = Some(fixture.host.now);
        fixture.run_for_ms(15_000);
        fixture.hung_since = None;
        fixture.run_for_ms(100);
        assert_eq!((fixture.count_results(&Ok(())), fixture.transfers), (1, 0));
    }
}

#[test]
fn hung_leader_reports_stall_and_transfers_leadership() {
    for family in [ProtocolFamily::Raft, ProtocolFamily::Paxos] {
        let mut fixture = Fixture::new(family, Role::Leader);
        fixture.host.status.applied = LogIndex(10);
        fixture.run_for_ms(1_000);
        assert_eq!(fixture.announcements, 0);
        fixture.hung_since = Some(fixture.host.now);
        fixture.submit_command(LOAD_ID, b"x", 60_000);
        fixture.run_for_ms(20_200);
        assert_eq!(fixture.driver.health(&fixture.host.context()).stall, Some(Stall::StateMachine));
        assert!(fixture.announcements > 0);
        assert_eq!(fixture.transfers, 1);
    }
}
