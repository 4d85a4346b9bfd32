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

fn applied(answer: &SessionAnswer) -> Outcome {
    Outcome::Applied { index: LogIndex(1), result: answer.encode() }
}

fn asked(acts: &[Act]) -> Vec<(NodeId, u64, u32)> {
    acts.iter()
        .filter_map(|act| match act {
            Act::Ask { to, attempt, request: RequestKind::Propose(proposal), .. } => {
                Some((*to, proposal.number.0, *attempt))
            }
            Act::Ask { to, attempt, request: RequestKind::Read(read), .. } => Some((*to, read.number.0, *attempt)),
            Act::Tell { .. } => None,
        })
        .collect()
}

fn with_session() -> Client {
    let mut client = client();
    assert_eq!(asked(&client.wish(MonoTime(0), None, set("1"), 7)), [(N1, 1, 1)]);
    let acts = client.on_answer(MonoTime(1), RequestNumber(1), applied(&SessionAnswer::Opened(LogIndex(2))));
    assert_eq!(asked(&acts), [(N1, 2, 1)], "what waited for the session is asked now");
    client
}

#[test]
fn retry_reuses_request_number_and_payload() {
    let mut client = with_session();
    let again = client.on_wake(MonoTime(1) + TIMEOUT);
    assert_eq!(asked(&again), [(N2, 2, 2)]);
    let (Act::Ask { request: first, .. }, Act::Ask { request: second, .. }) =
        (&again[0], &client.on_wake(MonoTime(1) + TIMEOUT + TIMEOUT)[0])
    else {
        panic!("both ask")
    };
    assert_eq!(first, second);
}

#[test]
fn not_leader_redirects_after_backoff() {
    let mut client = with_session();
    assert_eq!(client.on_answer(MonoTime(5), RequestNumber(2), Outcome::NotLeader { leader: Some(N2) }), []);
    assert_eq!(client.on_wake(MonoTime(6)), []);
    assert_eq!(asked(&client.on_wake(MonoTime(5) + PAUSE)), [(N2, 2, 2)]);
}

#[test]
fn response_is_delivered_once_and_leader_is_cached() {
    let mut client = with_session();
    client.on_answer(MonoTime(5), RequestNumber(2), Outcome::NotLeader { leader: Some(N2) });
    client.on_wake(MonoTime(5) + PAUSE);
    let answer = applied(&SessionAnswer::Result(Answer::Value(None).encode()));
    let told = client.on_answer(MonoTime(9), RequestNumber(2), answer.clone());
    let (tag, value) = (Some(7), Some(Answer::Value(None)));
    let expected =
        Act::Tell { number: RequestNumber(2), tag, answer: value, verdict: Verdict::Ok, result: "nothing".into() };
    assert_eq!(told, [expected]);
    assert_eq!(client.on_answer(MonoTime(9), RequestNumber(2), answer), []);
    assert_eq!(asked(&client.wish(MonoTime(10), None, set("2"), 7)), [(N2, 3, 1)]);
}

fn verdict_after(mut client: Client, mut refuse: impl FnMut(&mut Client, MonoTime)) -> Verdict {
    let mut now = MonoTime(1);
    for _ in 0..=2 * MAX_ATTEMPTS {
        refuse(&mut client, now);
        now = client.next_deadline().expect("an open request");
        if let Some(Act::Tell { verdict, .. }) = client.on_wake(now).first() {
            return *verdict;
        }
    }
    panic!("the client never gives up")
}

#[test]
fn rejected_request_fails_and_unanswered_is_unknown() {
    let refused = verdict_after(with_session(), |client, now| {
        client.on_answer(now, RequestNumber(2), Outcome::Overloaded);
    });
    assert_eq!(refused, Verdict::Failed);
    assert_eq!(verdict_after(with_session(), |_, _| {}), Verdict::Unknown);
}

#[test]
fn pending_requests_are_bounded() {
    let mut client = client();
    let mut taken = 0;
    while client.has_room() {
        client.wish(MonoTime(0), None, set("1"), 7);
        taken += 1;
        assert!(taken <= MAX_WAITING);
    }
}

#[test]
fn stale_read_needs_no_session_and_is_marked() {
    let mut client = client();
    let act = client.read(MonoTime(0), Some(N2), "x", ReadConsistency::Stale, 7);
    assert_eq!(asked(&[act]), [(N2, 1, 1)]);
    let answer = Answer::Value(Some("1".into())).encode();
    let (index, result) = (LogIndex(4), SessionAnswer::Result(answer).encode());
    let told =
        client.on_answer(MonoTime(1), RequestNumber(1), Outcome::Read { index, how: ReadConsistency::Stale, result });
    let (number, verdict, result) = (RequestNumber(1), Verdict::Ok, "1 (stale)".to_owned());
    let answer = Some(Answer::Value(Some("1".into())));
    assert_eq!(told, [Act::Tell { number, tag: Some(7), answer, verdict, result }]);
    assert_eq!(client.believed, N1, "any node answers a stale read");
}

/// An early acknowledgement is not yet safe to rely on, so the client waits for the final response.
#[test]
fn early_ack_keeps_request_pending() {
    let mut client = with_session();
    let early = Outcome::Accepted { index: LogIndex(3), term: quorumscope_core::types::Term(1) };
    assert_eq!(client.on_answer(MonoTime(2), RequestNumber(2), early), []);
    assert_eq!(client.open.len(), 1);
}
