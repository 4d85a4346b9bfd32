//! Tests that packed entries behave like a plain list, and share their memory.

use std::hash::{Hash as _, Hasher as _};
use std::sync::Arc;

use proptest::prelude::*;

use super::*;
use crate::digest::DigestChain;
use crate::log::Log;
use crate::snapshot::LogBase;
use crate::testing::entries::entry;

fn command(index: u64, term: u64, bytes: usize) -> Entry {
    let payload = (0..bytes as u64).map(|offset| index.wrapping_add(offset) as u8).collect();
    Entry { kind: EntryKind::Command, client: ClientId(7), number: RequestNumber(index), payload, ..entry(index, term) }
}

fn command_batch(first: u64, count: u64, term: u64, bytes: usize) -> Entries {
    (first..first + count).map(|index| command(index, term, bytes)).collect()
}

fn run_lengths(entries: &Entries) -> Vec<usize> {
    entries.runs().iter().map(EntryRun::count).collect()
}

/// Generates consecutive commands, some of which differ from the others in one field.
fn any_entry_list() -> impl Strategy<Value = Vec<Entry>> {
    let make_entry = |((bytes, variation), index): ((usize, u8), u64)| {
        let regular = command(index, 1, bytes);
        match variation {
            0 => Entry { index: LogIndex(u64::MAX), ..regular },
            1 => Entry { term: Term(2), ..regular },
            2 => Entry { kind: EntryKind::Configuration, ..regular },
            3 => Entry { log_time: WallTime(5), ..regular },
            4 => Entry { class: DurabilityClass::Relaxed, ..regular },
            5 => Entry { tags: [3].into(), ..regular },
            6 => command(index, 1, 2_000),
            _ => regular,
        }
    };
    prop::collection::vec((0..5_usize, 0..25_u8), 0..30)
        .prop_map(move |parameters| parameters.into_iter().zip(1..).map(make_entry).collect())
}

proptest! {
    #![proptest_config(crate::property_config!(256))]

    #[test]
    fn entries_match_plain_list_in_hash_and_encoding(plain in any_entry_list(), skipped: prop::sample::Index) {
        // Up to one more than all entries.
        let skipped = skipped.index(plain.len() + 2);
        let mut entries: Entries = plain.iter().cloned().collect();
        entries.skip(skipped);
        let plain = plain.get(skipped..).unwrap_or_default();
        prop_assert!(entries.shared().eq(plain.iter().cloned().map(Arc::new)));
        prop_assert_eq!((entries.len(), entries.last()), (plain.len(), plain.last().map(Entry::borrowed)));

        let mut actual = DigestChain::new();
        let mut expected = DigestChain::new();
        entries.hash(&mut actual);
        plain.hash(&mut expected);
        prop_assert_eq!(actual.finish(), expected.finish());

        let bytes = postcard::to_allocvec(&entries)?;
        prop_assert_eq!(&bytes, &postcard::to_allocvec(plain)?);
        prop_assert_eq!(serde_json::to_string(&entries)?, serde_json::to_string(plain)?);
        prop_assert_eq!(postcard::from_bytes::<Entries>(&bytes)?, entries);
    }
}

#[test]
fn batch_and_decoded_message_form_one_run() {
    let unpacked: Entries = command_batch(1, 64, 1, 16).shared().collect();
    assert_eq!((run_lengths(&command_batch(1, 64, 1, 16)), run_lengths(&unpacked).len()), (vec![64], 64));
    let bytes = postcard::to_allocvec(&unpacked).expect("encodes");
    assert_eq!(run_lengths(&postcard::from_bytes(&bytes).expect("decodes")), [64]);
}

#[test]
fn run_is_bounded_in_entries_and_bytes() {
    assert_eq!(run_lengths(&command_batch(1, 2_500, 1, 0)), [1_024, 1_024, 452]);
    assert_eq!(run_lengths(&command_batch(1, 130, 1, 1_024)), [64, 64, 2]);
}

#[test]
fn single_and_large_commands_are_not_copied() {
    for list in [vec![command(1, 1, 16)], vec![command(1, 1, 1_025), command(2, 1, 1_025)]] {
        let entries: Entries = list.iter().cloned().collect();
        assert!(entries.iter().zip(&list).all(|(stored, original)| std::ptr::eq(stored.payload, &*original.payload)));
    }
}

/// Each new leader keeps one entry of its predecessor's batch and truncates the rest.
#[test]
fn truncation_frees_removed_entries() {
    let mut log = Log::default();
    for term in 1..=100 {
        assert!(log.extend(&command_batch(term, 500, term, 100)));
        log.truncate(LogIndex(term + 1));
    }
    assert_eq!(log.bytes(), 100 * 100);
    assert_eq!(log.retained_bytes(), 99 * 100 + 500 * 100, "only the last run keeps its whole pack alive");
    assert!(log.iter().map(Entry::from).eq((1..=100).map(|index| command(index, index, 100))));
}

#[test]
fn follower_merges_run_slices_without_copying() {
    let mut leader = Log::default();
    let mut follower = Log::default();
    assert!(leader.extend(&command_batch(1, 512, 1, 16)));

    for from in (1..=512).step_by(64) {
        let (entries, _) = leader.slice(LogIndex(from), 64, u64::MAX, u64::MAX);
        assert!(follower.extend(&entries));
    }
    assert!(
        follower.iter().zip(leader.iter()).all(|(stored, original)| std::ptr::eq(stored.payload, original.payload))
    );
    assert_eq!(run_lengths(&follower.entries(LogIndex(1), LogIndex(512))), [512]);

    follower.compact(LogBase { index: LogIndex(512), term: Term(1) });
    assert_eq!(follower.retained_bytes(), 0);
}
