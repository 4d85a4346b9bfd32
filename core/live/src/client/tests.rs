//! Tests that the client executes requests at most once and never reports more certainty than it has.

use super::*;
use quorumscope_core::types::LogIndex;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);

fn set(value: &str) -> Operation {
    Operation::Set { key: "x".into(), value: value.into() }
}

fn client() -> Client {
    Client::new(ClientId(1), vec![N1, N2])
}

fn applied(response: &SessionResponse) -> Outcome {
    Outcome::Applied { index: LogIndex(1), result: response.encode() }
}

fn sent(acts: &[ClientAction]) -> Vec<(NodeId, u64, u32)> {
    acts.iter()
        .filter_map(|act| match act {
            ClientAction::Send { to, attempt, request: RequestKind::Propose(proposal), .. } => {
                Some((*to, proposal.number.0, *attempt))
            }
            ClientAction::Send { to, attempt, request: RequestKind::Read(read), .. } => {
                Some((*to, read.number.0, *attempt))
            }
            ClientAction::Complete { .. } => None,
        })
        .collect()
}

fn with_session() -> Client {
    let mut client = client();
    assert_eq!(sent(&client.submit(MonoTime(0), None, set("1"), 7)), [(N1, 1, 1)]);
    let acts = client.on_response(MonoTime(1), RequestNumber(1), applied(&SessionResponse::Opened(LogIndex(2))));
    assert_eq!(sent(&acts), [(N1, 2, 1)], "the queued request is sent once the session opens");
    client
}

#[test]
fn retry_reuses_request_number_and_payload() {
    let mut client = with_session();
    let again = client.on_wake(MonoTime(1) + TIMEOUT);
    assert_eq!(sent(&again), [(N2, 2, 2)]);
    let (ClientAction::Send { request: first, .. }, ClientAction::Send { request: second, .. }) =
        (&again[0], &client.on_wake(MonoTime(1) + TIMEOUT + TIMEOUT)[0])
    else {
        panic!("both clients send a request")
    };
    assert_eq!(first, second);
}

#[test]
fn not_leader_redirects_after_backoff() {
    let mut client = with_session();
    assert_eq!(client.on_response(MonoTime(5), RequestNumber(2), Outcome::NotLeader { leader: Some(N2) }), []);
    assert_eq!(client.on_wake(MonoTime(6)), []);
    assert_eq!(sent(&client.on_wake(MonoTime(5) + BACKOFF)), [(N2, 2, 2)]);
}

#[test]
fn response_is_delivered_once_and_leader_is_cached() {
    let mut client = with_session();
    client.on_response(MonoTime(5), RequestNumber(2), Outcome::NotLeader { leader: Some(N2) });
    client.on_wake(MonoTime(5) + BACKOFF);
    let response = applied(&SessionResponse::Result(CommandResult::Value(None).encode()));
    let told = client.on_response(MonoTime(9), RequestNumber(2), response.clone());
    let (tag, value) = (Some(7), Some(CommandResult::Value(None)));
    let expected = ClientAction::Complete {
        number: RequestNumber(2),
        tag,
        answer: value,
        verdict: Verdict::Ok,
        result: "nothing".into(),
    };
    assert_eq!(told, [expected]);
    assert_eq!(client.on_response(MonoTime(9), RequestNumber(2), response), []);
    assert_eq!(sent(&client.submit(MonoTime(10), None, set("2"), 7)), [(N2, 3, 1)]);
}

fn verdict_after(mut client: Client, mut refuse: impl FnMut(&mut Client, MonoTime)) -> Verdict {
    let mut now = MonoTime(1);
    for _ in 0..=2 * MAX_ATTEMPTS {
        refuse(&mut client, now);
        now = client.next_deadline().expect("an open request");
        if let Some(ClientAction::Complete { verdict, .. }) = client.on_wake(now).first() {
            return *verdict;
        }
    }
    panic!("the client never gives up")
}

#[test]
fn rejected_request_fails_and_unanswered_is_unknown() {
    let rejected = verdict_after(with_session(), |client, now| {
        client.on_response(now, RequestNumber(2), Outcome::Overloaded);
    });
    assert_eq!(rejected, Verdict::Failed);
    assert_eq!(verdict_after(with_session(), |_, _| {}), Verdict::Unknown);
}

#[test]
fn pending_requests_are_bounded() {
    let mut client = client();
    let mut taken = 0;
    while client.has_capacity() {
        client.submit(MonoTime(0), None, set("1"), 7);
        taken += 1;
        assert!(taken <= MAX_WAITING);
    }
}

#[test]
fn stale_read_needs_no_session_and_is_marked() {
    let mut client = client();
    let act = client.read(MonoTime(0), Some(N2), "x", ReadConsistency::Stale, 7);
    assert_eq!(sent(&[act]), [(N2, 1, 1)]);
    let response = CommandResult::Value(Some("1".into())).encode();
    let (index, result) = (LogIndex(4), SessionResponse::Result(response).encode());
    let told =
        client.on_response(MonoTime(1), RequestNumber(1), Outcome::Read { index, how: ReadConsistency::Stale, result });
    let (number, verdict, result) = (RequestNumber(1), Verdict::Ok, "1 (stale)".to_owned());
    let response = Some(CommandResult::Value(Some("1".into())));
    assert_eq!(told, [ClientAction::Complete { number, tag: Some(7), answer: response, verdict, result }]);
    assert_eq!(client.leader_hint, N1, "any node serves a stale read");
}

/// An early acknowledgement is not yet safe to rely on, so the client waits for the final response.
#[test]
fn early_ack_keeps_request_pending() {
    let mut client = with_session();
    let early = Outcome::Accepted { index: LogIndex(3), term: quorumscope_core::types::Term(1) };
    assert_eq!(client.on_response(MonoTime(2), RequestNumber(2), early), []);
    assert_eq!(client.open.len(), 1);
}
