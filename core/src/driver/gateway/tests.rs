//! Tests of the gateway against the real session layer.

use crate::machine::kv::{CommandResult, KeyValue, Operation};
use crate::machine::session::{Owner, SESSION_IDLE_LIMIT, Sessions};
use crate::protocol::Outcome;
use crate::record::Stage;
use crate::types::WallTime;

use super::*;
use crate::driver::MachineLoad;
use crate::driver::response::to_response;

const SEED: u64 = 7;

/// A gateway, and a state machine that stands in for the rest of the cluster.
struct Cluster {
    gateway: Gateway,
    machine: Sessions<KeyValue>,
    index: LogIndex,
    time: WallTime,
    last_request_id: u64,
}

impl Cluster {
    fn new() -> Self {
        Self::with_retries(false)
    }

    fn with_retries(retries: bool) -> Self {
        Self {
            gateway: Gateway::new(NodeId(1), SEED, retries),
            machine: Sessions::default(),
            index: LogIndex(0),
            time: WallTime(0),
            last_request_id: 0,
        }
    }

    fn submit_write(&mut self, value: impl ToString, session: Option<SessionRequest>) -> RequestId {
        let caller = self.next_request_id();
        let command = Operation::Set { key: "x".into(), value: value.to_string() }.encode();
        self.gateway.execute(MonoTime(0), Command::new(command), session, caller);
        caller
    }

    /// Takes the gateway's proposals. No caller has abandoned its request.
    fn take_proposals(&mut self, now: MonoTime) -> Vec<Proposal> {
        self.gateway.take_proposals(now, &|_| false)
    }

    fn next_request_id(&mut self) -> RequestId {
        self.last_request_id += 1;
        RequestId(self.last_request_id)
    }

    fn result_of(&self, request: RequestId) -> Option<Result<Response, ProposeError>> {
        self.gateway.responses.iter().find(|(id, _)| *id == request).map(|(_, result)| result.clone())
    }

    fn opened_session(&self, request: RequestId) -> Session {
        let Some(Ok(Response::Opened(session))) = self.result_of(request) else { panic!("no session was opened") };
        session
    }

    /// The value that the request has replaced.
    fn replaced_value(&self, request: RequestId) -> Option<String> {
        let Some(Ok(Response::Command(response))) = self.result_of(request) else {
            panic!("the command has no result")
        };
        let result = CommandResult::decode(&response.result);
        let Some(CommandResult::Value(value)) = result else { panic!("{result:?}") };
        value
    }

    fn commit(&mut self, proposals: Vec<Proposal>) {
        for Proposal { client, number, payload, .. } in proposals {
            self.index = self.index.next();
            let result = self.machine.apply(self.index, self.time, client, number, &payload).encode();
            self.gateway
                .on_response((client, number), to_response(Outcome::Applied { index: self.index, result }, |_| None));
        }
    }

    fn commit_until_idle(&mut self) {
        while self.gateway.len() > 0 {
            let proposals = self.take_proposals(MonoTime(0));
            assert!(!proposals.is_empty(), "requests wait, and none is proposed");
            self.commit(proposals);
        }
        assert_eq!(self.gateway.pending_bytes, 0);
    }

    fn respond_all(&mut self, outcome: &Outcome) {
        for proposal in self.take_proposals(MonoTime(0)) {
            self.gateway.on_response((proposal.client, proposal.number), to_response(outcome.clone(), |_| None));
        }
    }
}

#[test]
fn requests_beyond_window_execute_in_order() {
    let mut cluster = Cluster::new();
    let requests: Vec<_> = (0..3 * SESSION_WINDOW).map(|value| cluster.submit_write(value, None)).collect();
    cluster.commit_until_idle();
    for (value, request) in requests.into_iter().enumerate() {
        assert_eq!(cluster.replaced_value(request), value.checked_sub(1).map(|before| before.to_string()));
    }
}

#[test]
fn later_reads_do_not_starve_command() {
    let mut cluster = Cluster::new();
    cluster.gateway.window.load = Some(MachineLoad::default());
    cluster.submit_write("old", None);
    cluster.commit_until_idle();
    let write = cluster.submit_write("new", None);
    for _ in 0..SESSION_WINDOW {
        let read = cluster.next_request_id();
        cluster.gateway.execute(MonoTime(1), Command::barrier(), None, read);
    }
    let proposals = cluster.take_proposals(MonoTime(1));
    cluster.commit(proposals);
    assert_eq!(cluster.replaced_value(write).as_deref(), Some("old"));
}

#[test]
fn read_overtakes_held_command_of_expired_session() {
    let mut cluster = Cluster::new();
    cluster.submit_write("old", None);
    cluster.commit_until_idle();
    cluster.time = cluster.time + SESSION_IDLE_LIMIT;
    let write = cluster.submit_write("new", None);
    let expired = cluster.take_proposals(MonoTime(0));
    cluster.gateway.window.load = Some(MachineLoad { queue_wait: TimeDelta::from_secs(5), ..MachineLoad::default() });
    let read = cluster.next_request_id();
    cluster.gateway.execute(MonoTime(1), Command::barrier(), None, read);
    cluster.commit(expired);
    // The first round opens a new session.
    for _ in 0..2 {
        let proposals = cluster.take_proposals(MonoTime(1));
        cluster.commit(proposals);
    }
    assert!(cluster.result_of(read).unwrap().is_ok());
    assert!(cluster.result_of(write).is_none());
}

#[test]
fn gateway_reopens_expired_session() {
    let mut cluster = Cluster::new();
    cluster.submit_write("old", None);
    cluster.commit_until_idle();
    cluster.time = cluster.time + SESSION_IDLE_LIMIT;
    let second = cluster.submit_write("new", None);
    cluster.commit_until_idle();
    assert_eq!(cluster.replaced_value(second).as_deref(), Some("old"));
}

/// A command queued behind a failed session open is rejected. One that is already in the log has an unknown outcome.
#[test]
fn lost_session_open_rejects_backlog() {
    let mut cluster = Cluster::new();
    let unproposed = cluster.submit_write(1, None);
    cluster.respond_all(&Outcome::Unknown);
    assert!(cluster.result_of(unproposed).unwrap().unwrap_err().is_rejection());
    cluster.submit_write(2, None);
    cluster.commit_until_idle();
    let proposed = cluster.submit_write(3, None);
    cluster.respond_all(&Outcome::Unknown);
    assert!(!cluster.result_of(proposed).unwrap().unwrap_err().is_rejection());
}

/// A duplicate is applied only once, and the rejection of a resubmission is reported as an unknown outcome.
#[test]
fn resubmitted_command_executes_once() {
    let mut cluster = Cluster::new();
    cluster.submit_write(1, None);
    cluster.commit_until_idle();

    let duplicated = cluster.submit_write(2, None);
    let rejected = cluster.submit_write(3, None);
    let mut first = cluster.take_proposals(MonoTime(0));
    let last = first.pop().unwrap();
    assert_eq!(cluster.gateway.resubmit(MonoTime(2), TimeDelta(1)).concat().len(), 2);
    cluster.commit([first.clone(), first].concat());
    assert_eq!(cluster.replaced_value(duplicated).as_deref(), Some("1"));
    cluster.gateway.on_response((last.client, last.number), Err(ProposeError::Overloaded));
    assert_eq!(cluster.result_of(rejected).unwrap(), Err(ProposeError::TimedOut(None)));
}

/// Submits each of `count` commands in its own turn.
fn cluster_with_submitted_turns(count: u32) -> (Cluster, Vec<Vec<Proposal>>) {
    let mut cluster = Cluster::new();
    cluster.submit_write("opens the session", None);
    cluster.commit_until_idle();
    let mut turns = Vec::new();
    for value in 0..count {
        cluster.submit_write(value, None);
        turns.push(cluster.take_proposals(MonoTime(0)));
    }
    (cluster, turns)
}

/// The last command waits for many intervals, but only because the earlier ones do.
#[test]
fn queued_commands_are_not_resubmitted() {
    let (mut cluster, turns) = cluster_with_submitted_turns(20);
    for (now, proposals) in (1..).zip(turns) {
        assert!(cluster.gateway.resubmit(MonoTime(now), TimeDelta(2)).is_empty(), "at {now}");
        cluster.commit(proposals);
    }
}

/// After an outage, the replica forwards the lost requests again, but only a few per poll.
#[test]
fn overtaken_commands_are_resubmitted_despite_progress() {
    let (mut cluster, mut turns) = cluster_with_submitted_turns(20);
    let queued = turns.pop();
    cluster.commit(turns.pop().unwrap());
    for now in 1..=2 {
        assert!(cluster.gateway.resubmit(MonoTime(now), TimeDelta(2)).is_empty(), "at {now}");
        cluster.commit(turns.remove(0));
    }
    assert_eq!(cluster.gateway.resubmit(MonoTime(3), TimeDelta(2)), turns);
    turns.extend(queued);
    assert_eq!(
        cluster.gateway.resubmit(MonoTime(8), TimeDelta(2)),
        turns,
        "the second attempt includes later commands"
    );
}

/// Another grouping would give the bundles new hashes, and replicas would order each command again.
#[test]
fn resubmission_keeps_groups_and_backs_off() {
    let (mut cluster, turns) = cluster_with_submitted_turns(3);
    let mut times = Vec::new();
    for now in 1..=240 {
        let groups = cluster.gateway.resubmit(MonoTime(now), TimeDelta(10));
        if !groups.is_empty() {
            assert_eq!(groups, turns);
            times.push(now);
        }
    }
    assert_eq!(times, [11, 32, 73, 154, 235]);
}

#[test]
fn large_command_is_resubmitted_once_per_transmission() {
    let (mut cluster, _) = cluster_with_submitted_turns(0);
    cluster.submit_write("v".repeat(100_000), None);
    cluster.take_proposals(MonoTime(0));
    let is_due = |now_ms: &u64| !cluster.gateway.resubmit(MonoTime(now_ms * 1_000), TimeDelta(50_000)).is_empty();
    assert_eq!(Vec::from_iter((0..=1_500).step_by(100).filter(is_due)), [100, 1_100]);
}

#[test]
fn retry_replaces_in_flight_attempt() {
    let mut cluster = Cluster::new();
    let caller = cluster.next_request_id();
    cluster.gateway.open_session(MonoTime(0), None, caller);
    cluster.commit_until_idle();
    let session = cluster.opened_session(caller);
    assert!(session.is_valid() && gateway_of(session.client) == Some(NodeId(1)));
    let request = Some(SessionRequest { session, number: RequestNumber(2), acknowledged: RequestNumber(1) });
    let first = cluster.submit_write(1, request);
    let second = cluster.submit_write(1, request);
    cluster.commit_until_idle();
    assert_eq!(cluster.result_of(first).unwrap(), Err(ProposeError::TimedOut(None)));
    assert_eq!((cluster.replaced_value(second), cluster.index), (None, LogIndex(2)));
}

#[test]
fn session_rejects_other_owner_and_reused_number() {
    let mut cluster = Cluster::new();
    let owner = Owner::named("writer");
    let caller = cluster.next_request_id();
    cluster.gateway.open_session(MonoTime(0), Some(owner), caller);
    cluster.commit_until_idle();
    let session = cluster.opened_session(caller);

    let request_of = |owner| {
        Some(SessionRequest {
            session: session.for_owner(owner),
            number: RequestNumber(2),
            acknowledged: RequestNumber(1),
        })
    };
    let first = cluster.submit_write(1, request_of(owner));
    let concurrent = cluster.submit_write(2, request_of(owner));
    cluster.commit_until_idle();
    assert_eq!(
        (cluster.replaced_value(first), cluster.result_of(concurrent).unwrap()),
        (None, Err(ProposeError::NumberReused))
    );

    let mut rejection_of = |value, in_session| {
        let request = cluster.submit_write(value, in_session);
        cluster.commit_until_idle();
        cluster.result_of(request).unwrap().err()
    };
    assert_eq!(rejection_of(1, request_of(owner)), None);
    assert_eq!(rejection_of(2, request_of(owner)), Some(ProposeError::NumberReused));
    assert_eq!(rejection_of(1, request_of(Owner::named("reader"))), Some(ProposeError::NoSession));

    for (owner, expected) in [(Owner::named("reader"), Err(ProposeError::NoSession)), (owner, Ok(Response::Closed))] {
        let caller = cluster.next_request_id();
        cluster.gateway.close_session(MonoTime(0), session.for_owner(owner), caller);
        cluster.commit_until_idle();
        assert_eq!(cluster.result_of(caller).unwrap(), expected);
    }
    assert_eq!(cluster.machine.open_count(), 0);
}

#[test]
fn pending_requests_are_bounded_and_expire() {
    let mut cluster = Cluster::new();
    let requests: Vec<_> = (0..MAX_REQUESTS).map(|value| cluster.submit_write(value, None)).collect();
    assert!(!cluster.gateway.has_capacity(0));
    cluster.gateway.expire(time_past(DEFAULT_TIMEOUT), &|_| Stage::Quorum);
    assert_eq!((cluster.gateway.len(), cluster.gateway.pending_bytes), (0, 0));
    assert_eq!(
        cluster.result_of(requests[0]).unwrap(),
        Err(ProposeError::NotLeader { leader: None }),
        "it was never proposed"
    );
}

fn time_past(timeout: Duration) -> MonoTime {
    deadline_after(MonoTime(1), timeout)
}

const N2: NodeId = NodeId(2);
const NOT_LEADER: ProposeError = ProposeError::NotLeader { leader: None };

/// A gateway that retries, with an open session and one command that it has forwarded to n2.
fn cluster_with_forwarded_command() -> (Cluster, RequestId, Proposal) {
    let mut cluster = Cluster::with_retries(true);
    cluster.submit_write(1, None);
    cluster.commit_until_idle();
    let request = cluster.submit_write(2, None);
    let proposal = cluster.take_proposals(MonoTime(0)).remove(0);
    cluster.gateway.on_sent(MonoTime(0), &proposal, N2);
    (cluster, request, proposal)
}

#[test]
fn forwarded_command_is_retried_under_new_leader_and_executes_once() {
    let (mut cluster, request, proposal) = cluster_with_forwarded_command();
    // The old leader commits the command, but its response is lost.
    cluster.machine.apply(LogIndex(3), WallTime(0), proposal.client, proposal.number, &proposal.payload);
    cluster.gateway.on_leader_change(MonoTime(1), Some(NodeId(3)));
    cluster.commit_until_idle();
    assert_eq!(cluster.replaced_value(request).as_deref(), Some("1"));
}

#[test]
fn forwarded_command_is_retried_after_lost_packet() {
    let (mut cluster, _, proposal) = cluster_with_forwarded_command();
    cluster.gateway.retry_forwarded(time_past(Duration::from_secs(1)));
    assert!(!cluster.gateway.has_unsubmitted(), "the command may still be on a slow link");
    let time_at_1_mbit = Duration::from_micros(8 * proposal.payload.len() as u64);
    cluster.gateway.retry_forwarded(time_past(Duration::from_secs(1) + time_at_1_mbit));
    assert_eq!(cluster.take_proposals(MonoTime(0)), [proposal]);
}

#[test]
fn expired_command_is_rejected_only_if_every_attempt_was() {
    for (first, expected) in
        [(NOT_LEADER, NOT_LEADER), (ProposeError::LeadershipLost, ProposeError::TimedOut(Some(Stage::Quorum)))]
    {
        let (mut cluster, request, proposal) = cluster_with_forwarded_command();
        cluster.gateway.on_response((proposal.client, proposal.number), Err(first));
        cluster.gateway.retry_forwarded(MonoTime(1));
        cluster.respond_all(&Outcome::NotLeader { leader: None });
        assert!(cluster.result_of(request).is_none(), "the gateway keeps trying");
        cluster.gateway.expire(time_past(DEFAULT_TIMEOUT), &|_| Stage::Quorum);
        assert_eq!(cluster.result_of(request).unwrap(), Err(expected));
        assert_eq!((cluster.gateway.len(), cluster.gateway.pending_bytes), (0, 0));
    }
}

/// The lost attempt may have been applied before the session expired, so the command must not run in a new session.
#[test]
fn command_in_doubt_is_not_repeated_in_new_session() {
    let (mut cluster, request, _) = cluster_with_forwarded_command();
    cluster.gateway.on_leader_change(MonoTime(1), Some(NodeId(3)));
    cluster.time = cluster.time + SESSION_IDLE_LIMIT;
    cluster.commit_until_idle();
    assert_eq!(cluster.result_of(request).unwrap(), Err(ProposeError::TimedOut(None)));
}

/// The host frees its record of a request only when the response arrives.
#[test]
fn abandoned_command_is_answered_but_not_proposed() {
    let (mut cluster, _) = cluster_with_submitted_turns(0);
    let request = cluster.submit_write(1, None);
    assert_eq!(cluster.gateway.take_proposals(MonoTime(0), &|id| id == request), []);
    assert_eq!(cluster.result_of(request), Some(Err(ProposeError::TimedOut(None))));
}

/// Other nodes may not sign for an internal client ID.
#[test]
fn commands_without_session_use_internal_client_ids() {
    let (mut cluster, _) = cluster_with_submitted_turns(0);
    cluster.submit_write(1, None);
    cluster.gateway.propose_sessionless(MonoTime(0), Command::barrier(), RequestId(9));
    let proposals = cluster.take_proposals(MonoTime(0));
    assert_eq!(proposals.iter().filter(|proposal| is_internal(proposal.client)).count(), 2);
}
