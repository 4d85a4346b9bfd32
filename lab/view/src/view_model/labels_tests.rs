//! Tests that different requests never have the same label.

use std::sync::Arc;

use quorumscope_core::entry::{Entry, EntryKind, Proposal};
use quorumscope_core::record::Names;
use quorumscope_core::replica::{Batch, Bundle, request};
use quorumscope_core::types::{ClientId, NodeId, RequestNumber, WallTime};
use quorumscope_lab::keys::{Keys, Scheme};

use super::labels::{is_protocol_entry, label_among};
use super::tests::{log_entry, set_payload};
use super::*;

fn write(key: &str, value: &str) -> Entry {
    log_entry(1, EntryKind::Command, set_payload(key, value))
}

fn batch(entries: &[&Entry]) -> Batch {
    let bundle = |entry: &&Entry| {
        let proposal = Proposal::new(entry.client, entry.number, entry.payload.clone());
        let signer = Keys::new(1, Scheme::Cheap).signer(request::identity(entry.client));
        Arc::new(Bundle::signed(1, [proposal].into_iter().collect(), signer.as_ref()))
    };
    Batch::new(Some(WallTime(1)), entries.iter().map(bundle).collect())
}

#[test]
fn labels_differ_wherever_the_values_do() {
    for filler in ["a", "é", "😀"] {
        for length in [3, 12, 13, 41, 90] {
            for position in 0..length {
                let value = |digit: &str| filler.repeat(position) + digit + &filler.repeat(length - position - 1);
                let entries = [write("k", &value("1")), write("k", &value("2"))];
                let [first, second] =
                    entries.each_ref().map(|entry| entry_display(entry.borrowed(), Names::NONE).label);
                assert!(first != second && first.chars().count() <= SHORT_LABEL_CHARS, "{first} {second}");
                assert_ne!(abbreviate_to(&first, 5), abbreviate_to(&second, 5), "a narrow cell shortens it again");

                let [first, second] = entries.each_ref().map(|entry| long_label(entry.borrowed(), Names::NONE));
                assert!(first != second && first.chars().count() <= LONG_LABEL_CHARS, "{first} {second}");
            }
        }
    }
}

#[test]
fn repeated_abbreviation_keeps_the_checksum() {
    let text = "customer/17/balance=1000000";
    assert_eq!(abbreviate_to(&abbreviate_to(text, 20), 9), abbreviate_to(text, 9));
}

#[test]
fn rivals_with_one_command_have_different_labels() {
    let first = write("x", "1");
    let other_client = Entry { client: ClientId(2), ..first.clone() };
    let other_number = Entry { number: RequestNumber(5), ..first.clone() };
    let label = |entry: &Entry, rival: &Entry| {
        label_among(entry.borrowed(), &[rival.borrowed()], SHORT_LABEL_CHARS, Names::NONE)
    };
    assert_eq!([label(&first, &other_client), label(&other_client, &first)], ["x=1 from c1", "x=1 from c2"]);
    assert_ne!(label(&first, &other_number), label(&other_number, &first));
    assert_eq!(label(&first, &first), "x=1");
}

#[test]
fn rival_batches_show_where_they_differ() {
    let common = write("x", "1");
    let first = batch(&[&common, &write("y", "2")]);
    let second = batch(&[&common, &write("y", "3")]);
    let label =
        |batch, rival| distinct_request(batch, rival, SHORT_LABEL_CHARS, Names::NONE).expect("it has requests").label;
    assert_eq!([label(&first, &second), label(&second, &first)], ["y=2", "y=3"]);
    assert!(!have_same_requests(&first, &second) && !have_same_requests(&first, &batch(&[&common])));
    assert!(have_same_requests(&first, &first));
}

#[test]
fn protocol_entries_are_not_requests() {
    let replica = request::client_of(NodeId(1));
    let evidence = Entry { client: replica, ..log_entry(1, EntryKind::Command, "evidence".into()) };
    assert_eq!(ShownValue::from_entry(evidence.borrowed()).client, None);
    for own_batch in [batch(&[&evidence]), batch(&[]), Batch::null()] {
        assert!(distinct_request(&own_batch, &own_batch, SHORT_LABEL_CHARS, Names::NONE).is_none());
    }
    assert!(!is_protocol_entry(Entry { client: replica, ..write("x", "evil") }.borrowed()));
}
