//! Tests that the client executes requests at most once and never reports more certainty than it has.

use super::reply::Reply;
use super::session::{MAX_EARLY_ACKS, MAX_WAITING};
use super::*;
use crate::crypto::{Ed25519Ring, Ed25519Signer, Hash256, Identity, Signature, Signer as _};
use crate::entry::DurabilityClass;
use crate::machine::kv::{CommandResult, Operation};
use crate::machine::session::SessionResponse;
use crate::protocol::{Outcome, ReadConsistency};
use crate::record::{OperationResult, RequestError, Verdict};
use crate::types::{ClientId, LogIndex, MonoTime, NodeId, RequestNumber, Term};

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const CLIENT: ClientId = ClientId(1);
const CLUSTER: u64 = 9;
const CONFIG: ClientConfig = ClientConfig::interactive(Routing::PresumedLeader);
const NOW: MonoTime = MonoTime(1);
const TAG: u64 = 7;
const OPENED: SessionResponse = SessionResponse::Opened(LogIndex(2));
const EARLY_ACK: Outcome = Outcome::Accepted { index: LogIndex(3), term: Term(1) };
const GAVE_UP: OperationResult = OperationResult::Error(RequestError::GaveUp);

type Actions = Vec<ClientAction<u64>>;

fn write_submission() -> Submission<u64> {
    Submission::new(&Operation::Set { key: "x".into(), value: "1".into() }, None, TAG)
}

fn write_response() -> SessionResponse {
    SessionResponse::Result(CommandResult::Value(None).encode())
}

fn new_client() -> Client<u64> {
    Client::new(CLIENT, vec![N1, N2], CONFIG)
}

fn respond(client: &mut Client<u64>, number: u64, response: &SessionResponse) -> Actions {
    client.on_response(NOW, RequestNumber(number), Outcome::Applied { index: LogIndex(1), result: response.encode() })
}

/// The recipient, the request number and the attempt of each copy that is sent.
fn sent_copies(actions: &Actions) -> Vec<(NodeId, u64, u32)> {
    let mut copies = Vec::new();
    for action in actions {
        if let ClientAction::Send { recipients, attempt, request, .. } = action {
            copies.extend(recipients.iter().map(|to| (*to, request.number().0, *attempt)));
        }
    }
    copies
}

fn completions(actions: &Actions) -> Vec<(Option<u64>, Verdict, OperationResult)> {
    let mut outcomes = Vec::new();
    for action in actions {
        if let ClientAction::Complete(completion) = action {
            outcomes.push((completion.tag, completion.verdict, completion.result.clone()));
        }
    }
    outcomes
}

fn last_request(actions: &Actions) -> &RequestKind {
    let Some(ClientAction::Send { request, .. }) = actions.last() else { panic!("no request in {actions:?}") };
    request
}

/// A client whose request 2 is a pending write.
fn client_with_pending_write() -> Client<u64> {
    let mut client = new_client();
    assert_eq!(sent_copies(&client.submit(NOW, write_submission())), [(N1, 1, 1)]);
    assert_eq!(
        sent_copies(&respond(&mut client, 1, &OPENED)),
        [(N1, 2, 1)],
        "the queued write is sent once the session opens"
    );
    client
}

/// Runs the timers until a request completes. Each attempt of request 2 gets `response`, if there is one.
fn run_until_completion(client: &mut Client<u64>, response: Option<&Outcome>) -> Actions {
    let mut now = NOW;
    for _ in 0..CONFIG.max_attempts {
        if let Some(response) = response {
            client.on_response(now, RequestNumber(2), response.clone());
        }
        now = client.next_deadline().expect("a request is pending");
        let actions = client.on_wake(now);
        if !completions(&actions).is_empty() {
            return actions;
        }
    }
    panic!("the client never gives up")
}

#[test]
fn retry_reuses_request_number_and_payload() {
    let mut client = client_with_pending_write();
    let second_attempt = client.on_wake(NOW + CONFIG.timeout);
    assert_eq!(sent_copies(&second_attempt), [(N2, 2, 2)]);
    let third_attempt = client.on_wake(NOW + CONFIG.timeout + CONFIG.timeout);
    assert_eq!(last_request(&second_attempt), last_request(&third_attempt));
}

#[test]
fn not_leader_redirects_after_backoff() {
    let mut client = client_with_pending_write();
    client.set_nodes(vec![N1, N2, NodeId(3)]);
    assert_eq!(client.on_response(NOW, RequestNumber(2), Outcome::NotLeader { leader: Some(NodeId(3)) }), []);
    assert_eq!(client.on_wake(NOW), []);
    assert_eq!(sent_copies(&client.on_wake(NOW + CONFIG.backoff)), [(NodeId(3), 2, 2)]);
}

#[test]
fn overloaded_node_is_retried_for_one_timeout() {
    let mut client = client_with_pending_write();
    for (now, retry) in [(NOW, (N1, 2, 2)), (NOW + CONFIG.backoff, (N1, 2, 3)), (NOW + CONFIG.timeout, (N2, 2, 4))] {
        client.on_response(now, RequestNumber(2), Outcome::Overloaded);
        assert_eq!(sent_copies(&client.on_wake(now + CONFIG.backoff)), [retry]);
    }
}

#[test]
fn response_is_delivered_once_and_leader_is_cached() {
    let mut client = client_with_pending_write();
    client.submit(NOW, Submission { to: Some(N2), ..write_submission() });
    assert_eq!(
        completions(&respond(&mut client, 3, &write_response())),
        [(Some(TAG), Verdict::Ok, OperationResult::value(None))]
    );
    assert_eq!(respond(&mut client, 3, &write_response()), []);
    assert_eq!(sent_copies(&client.submit(NOW, write_submission())), [(N2, 4, 1)]);
}

#[test]
fn request_fails_only_if_always_rejected() {
    for (response, verdict) in [
        (Some(Outcome::Overloaded), Verdict::Failed),
        (Some(Outcome::Unknown), Verdict::Unknown),
        (None, Verdict::Unknown),
    ] {
        let actions = run_until_completion(&mut client_with_pending_write(), response.as_ref());
        assert_eq!(completions(&actions), [(Some(TAG), verdict, GAVE_UP)], "{response:?}");
    }
}

#[test]
fn queued_operation_fails_with_its_session() {
    let mut client = new_client();
    client.submit(NOW, write_submission());
    let expected = [
        (None, Verdict::Unknown, GAVE_UP),
        (Some(TAG), Verdict::Failed, OperationResult::Error(RequestError::SessionNotOpened)),
    ];
    assert_eq!(completions(&run_until_completion(&mut client, None)), expected);
    assert_eq!(sent_copies(&client.submit(NOW, write_submission())).len(), 1, "the next operation opens a session");
}

#[test]
fn expiry_of_earlier_session_keeps_current_one() {
    let mut client = client_with_pending_write();
    client.submit(NOW, write_submission());
    respond(&mut client, 2, &SessionResponse::NoSession);
    assert!(!client.has_session());
    client.submit(NOW, write_submission());
    respond(&mut client, 4, &OPENED);
    respond(&mut client, 3, &SessionResponse::NoSession);
    assert!(client.has_session());
}

#[test]
fn session_after_close_uses_next_id() {
    let mut client = client_with_pending_write();
    let next_id = ClientId(2);
    assert_eq!(client.close_session(NOW, next_id), [], "a write is pending");
    respond(&mut client, 2, &write_response());
    assert_eq!(last_request(&client.close_session(NOW, next_id)).client(), CLIENT);
    assert_eq!(client.submit(NOW, write_submission()), []);
    assert_eq!(last_request(&respond(&mut client, 3, &SessionResponse::Closed)).client(), next_id);
    assert_eq!(sent_copies(&respond(&mut client, 4, &OPENED)), [(N1, 5, 1)]);
}

#[test]
fn pending_requests_are_bounded() {
    let mut client = new_client();
    let mut submitted = 0;
    while client.has_capacity() {
        client.submit(NOW, write_submission());
        submitted += 1;
        assert!(submitted <= MAX_WAITING);
    }
}

#[test]
fn stale_read_needs_no_session_and_is_marked() {
    let mut client = new_client();
    let query = Submission::new(&Operation::Get { key: "x".into() }, Some(N2), TAG);
    assert_eq!(sent_copies(&client.read(NOW, query, ReadConsistency::Stale)), [(N2, 1, 1)]);
    let result = SessionResponse::Result(CommandResult::Value(Some("1".into())).encode()).encode();
    let outcome = Outcome::Read { index: LogIndex(4), consistency: ReadConsistency::Stale, result };
    let stale =
        OperationResult::Value { value: Some("1".into()), revision: None, consistency: Some(ReadConsistency::Stale) };
    assert_eq!(completions(&client.on_response(NOW, RequestNumber(1), outcome)), [(Some(TAG), Verdict::Ok, stale)]);
    assert_eq!(
        sent_copies(&client.submit(NOW, write_submission())),
        [(N1, 2, 1)],
        "a stale read does not identify the leader"
    );
}

#[test]
fn critical_command_ignores_early_ack() {
    let mut client = client_with_pending_write();
    assert_eq!(client.on_response(NOW, RequestNumber(2), EARLY_ACK), []);
    assert_eq!(client.retrying_count(), 1);
}

#[test]
fn early_acks_end_retries_and_are_bounded() {
    let mut client = new_client();
    client.resume_session(LogIndex(2));
    for _ in 0..=MAX_EARLY_ACKS {
        client.submit(NOW, Submission { class: DurabilityClass::Relaxed, ..write_submission() });
        assert_eq!(client.on_response(NOW, client.last_number(), EARLY_ACK).len(), 1);
    }
    assert_eq!(client.next_deadline(), None);
    assert_eq!(respond(&mut client, 1, &write_response()), []);
    assert_eq!(completions(&respond(&mut client, 2, &write_response())).len(), 1);
}

/// The index of the session's entry according to honest replicas, and according to Byzantine ones.
const TRUE_INDEX: u64 = 1;
const FALSE_INDEX: u64 = 7;

/// A client of four Byzantine replicas, whose request 1 opens its session.
fn verifying_client() -> Client<u64> {
    let mut client = Client::new(CLIENT, (1..=4).map(NodeId).collect(), ClientConfig::interactive(Routing::Primary));
    assert_eq!(sent_copies(&client.submit(NOW, write_submission())), [(N1, 1, 1)]);
    client
}

/// Delivers the validly signed reply of `voter`, which claims that the session opened at `index`.
fn deliver_signed_reply(client: &mut Client<u64>, voter: u8, index: u64) -> Actions {
    deliver_reply(client, voter, voter, index).unwrap()
}

/// Delivers a reply in the name of `by`, signed by `signer`, which claims that the session opened at `index` in view 2.
fn deliver_reply(client: &mut Client<u64>, by: u8, signer: u8, index: u64) -> Result<Actions, ForgedReply> {
    let key = |node: u8| Ed25519Signer::new(Identity::Node(NodeId(node.into())), [node; 32]);
    let mut ring = Ed25519Ring::default();
    ring.register(key(by).identity(), key(by).public_key()).unwrap();
    let reply = Reply {
        by: NodeId(by.into()),
        view: Term(2),
        client: CLIENT,
        number: RequestNumber(1),
        index: LogIndex(index),
        batch: Hash256::ZERO,
        result: SessionResponse::Opened(LogIndex(index)).encode(),
        signature: Signature([0; 64]),
    };
    client.on_reply(NOW, &reply.signed(CLUSTER, &key(signer)), CLUSTER, &ring)
}

#[test]
fn result_needs_matching_signatures_of_two_voters() {
    let mut client = verifying_client();
    assert_eq!(sent_copies(&client.on_wake(NOW + CONFIG.timeout)).len(), 4, "a retry goes to all voters");
    for (case, by, index) in
        [("a lie", 4, FALSE_INDEX), ("the same lie again", 4, FALSE_INDEX), ("one honest reply", 1, TRUE_INDEX)]
    {
        let actions = deliver_signed_reply(&mut client, by, index);
        assert!(matches!(actions[..], [ClientAction::ReportReply { equal: 1, .. }]), "{case}");
    }
    assert_eq!(deliver_reply(&mut client, 3, 4, FALSE_INDEX), Err(ForgedReply));
    assert_eq!(deliver_signed_reply(&mut client, 5, FALSE_INDEX), [], "n5 is not a voter");

    let actions = deliver_signed_reply(&mut client, 2, TRUE_INDEX);
    assert_eq!(completions(&actions), [(None, Verdict::Ok, OperationResult::Done)]);
    assert_eq!(sent_copies(&actions), [(NodeId(3), 2, 1)], "n3 is the primary of view 2");
    let late_actions = deliver_signed_reply(&mut client, 3, TRUE_INDEX);
    assert!(matches!(late_actions[..], [ClientAction::ReportReply { equal: 3, .. }]));
}

#[test]
fn verifying_client_ignores_unsigned_responses() {
    let mut client = verifying_client();
    assert_eq!(respond(&mut client, 1, &OPENED), []);
    for rejection in [Outcome::Overloaded, Outcome::TooLarge { bytes: 2, limit: 1 }] {
        assert_eq!(client.on_response(NOW, RequestNumber(1), rejection), []);
    }
    assert_eq!(client.next_deadline(), Some(NOW + CONFIG.timeout));
}

#[test]
fn membership_change_discards_replies() {
    let mut client = verifying_client();
    deliver_signed_reply(&mut client, 1, FALSE_INDEX);
    client.set_nodes((2..=5).map(NodeId).collect());
    assert_eq!(completions(&deliver_signed_reply(&mut client, 5, FALSE_INDEX)), []);
}
