//! Tests of the display data.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::entry::{DurabilityClass, Entries, Entry, EntryKind, Tags};
use quorumscope_core::machine::kv::{CommandResult, Operation};
use quorumscope_core::machine::session::{Payload, SessionResponse};
use quorumscope_core::protocol::Outcome;
use quorumscope_core::protocols::raft::{AppendEntries, AppendEntriesReply, AppendOutcome, Message, RequestVoteReply};
use quorumscope_core::record::{AnyMessage, Names, Role};
use quorumscope_core::types::{ClientId, LogIndex, NodeId, RequestNumber, Term, TimeDelta, WallTime};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::state::Liveness;

use super::*;

pub(super) fn log_entry(index: u64, kind: EntryKind, payload: Bytes) -> Entry {
    Entry {
        index: LogIndex(index),
        term: Term(2),
        kind,
        log_time: WallTime(0),
        client: ClientId(1),
        number: RequestNumber(4),
        class: DurabilityClass::Critical,
        tags: Tags::new(),
        payload,
    }
}

#[test]
fn operator_entry_displays_as_membership_change() {
    let payload = Bytes::from_static(b"members\0 and what it asks for");
    let request = Entry { client: ClientId::OPERATOR, ..log_entry(3, EntryKind::Command, payload) };
    let display = entry_display(request.borrowed(), Names::NONE);
    assert_eq!((display.label.as_str(), display.class), ("members", EntryClass::Configuration));
    assert_eq!(display.text, "a membership change (request #4 of the operator)");
}

pub(super) fn set_payload(key: &str, value: &str) -> Bytes {
    let command = Operation::Set { key: key.into(), value: value.into() }.encode();
    Payload::Command { session: LogIndex(1), acknowledged: RequestNumber(0), command }.encode()
}

fn append_display(indexes: core::ops::RangeInclusive<u64>) -> MessageDisplay {
    let entries: Entries =
        indexes.map(|index| Arc::new(log_entry(index, EntryKind::Command, set_payload("x", "1")))).collect();
    peer_message_display(
        &AnyMessage::Raft(Message::AppendEntries(AppendEntries {
            term: Term(2),
            prev_log_index: LogIndex(2),
            prev_log_term: Term(1),
            entries,
            leader_commit: LogIndex(2),
            round: 1,
        })),
        Names::NONE,
    )
}

#[test]
fn append_shows_entry_range_and_paper_fields() {
    let display = append_display(3..=5);
    assert_eq!(display.name, "AppendEntries 3–5");
    assert_eq!((display.kind, display.filled, display.glyph), (MessageKind::Append, true, None));
    assert_eq!(display.term, Some(Term(2)));
    assert_eq!(display.fields[1], ("prevLogIndex", "2".into()));
    assert_eq!(display.fields[3], ("entries", "(3, t2) x=1, (4, t2) x=1, (5, t2) x=1".into()));
    assert_eq!(append_display(3..=3).name, "AppendEntries 3");
}

#[test]
fn long_append_truncates_entry_list() {
    let display = append_display(3..=12);
    assert!(display.fields[3].1.ends_with("(10, t2) x=1, +2"), "{}", display.fields[3].1);
}

#[test]
#[expect(clippy::reversed_empty_ranges, reason = "an append without entries")]
fn empty_append_displays_as_heartbeat() {
    let display = append_display(1..=0);
    assert_eq!((display.kind, display.filled), (MessageKind::Heartbeat, false));
}

#[test]
fn replies_are_hollow_and_show_outcome() {
    for (granted, glyph) in [(true, Glyph::Plus), (false, Glyph::Minus)] {
        let reply = RequestVoteReply { term: Term(2), vote_granted: granted };
        let display = peer_message_display(&AnyMessage::Raft(Message::RequestVoteReply(reply)), Names::NONE);
        assert_eq!((display.filled, display.glyph), (false, Some(glyph)));
    }

    let outcome = AppendOutcome::Conflict { rejected: LogIndex(5), term: None, first: LogIndex(3) };
    let display = peer_message_display(
        &AnyMessage::Raft(Message::AppendEntriesReply(AppendEntriesReply {
            term: Term(2),
            outcome,
            round: 1,
            promise: TimeDelta(0),
        })),
        Names::NONE,
    );
    assert_eq!((display.filled, display.glyph), (false, Some(Glyph::Minus)));
}

#[test]
fn entry_labels_decode_sessions_and_commands() {
    let display_of = |kind, payload: Bytes| entry_display(log_entry(1, kind, payload).borrowed(), Names::NONE);
    assert_eq!(display_of(EntryKind::NoOp, Bytes::new()).label, "no-op");
    assert_eq!(display_of(EntryKind::Command, Payload::Open.encode()).label, "open c1");

    let command = display_of(EntryKind::Command, set_payload("x", "1"));
    assert_eq!((command.label.as_str(), command.text.as_str()), ("x=1", "set x = 1 (request #4 of c1)"));
    assert!(display_of(EntryKind::Command, set_payload("x", "a long value")).label.starts_with("x=a …alue#"));

    let undecodable_payload = Bytes::from(vec![9; 5]);
    assert_eq!(display_of(EntryKind::Command, undecodable_payload).label, "5 B");
    assert_eq!(display_of(EntryKind::Command, "evidence".into()).label, "evidence");

    // A node publishes only the header of the library's own commands: a label, and no version.
    let command = Bytes::from_static(&[quorumscope_core::machine::user::COMMAND_PREFIX, 1, b'a', 0]);
    let payload = Payload::Command { session: LogIndex(1), acknowledged: RequestNumber(0), command }.encode();
    assert!(is_internal(log_entry(1, EntryKind::Command, payload.clone()).borrowed()));
    assert!(!is_internal(log_entry(1, EntryKind::Command, set_payload("x", "1")).borrowed()));
    let control = display_of(EntryKind::Command, payload);
    assert_eq!((control.class, control.label.as_str()), (EntryClass::NoOp, "internal"));
}

#[test]
fn crashed_leader_has_no_crown() {
    assert_eq!(role_display(ProtocolName::Raft, Liveness::Up, Role::Leader).ring, RingStyle::Crowned);
    let crashed = role_display(ProtocolName::Raft, Liveness::Crashed, Role::Leader);
    assert_eq!((crashed.ring, crashed.text), (RingStyle::Crossed, "crashed"));
}

#[test]
fn outcome_glyphs_distinguish_success_failure_unknown() {
    let result = SessionResponse::Result(CommandResult::Value(Some("1".into())).encode()).encode();
    let success = outcome_display(&Outcome::Applied { index: LogIndex(3), result }, Names::NONE);
    assert_eq!((success.glyph, success.text.as_str()), (Glyph::Plus, "1"));

    let rejected = outcome_display(&Outcome::NotLeader { leader: Some(NodeId(2)) }, Names::NONE);
    assert_eq!((rejected.glyph, rejected.text.as_str()), (Glyph::Minus, "not the leader, try n2"));
    assert_eq!(outcome_display(&Outcome::Unknown, Names::NONE).glyph, Glyph::Question);

    let evicted = outcome_display(
        &Outcome::Applied { index: LogIndex(3), result: SessionResponse::NoSession.encode() },
        Names::NONE,
    );
    assert_eq!(evicted.glyph, Glyph::Minus, "nothing was executed");
}
