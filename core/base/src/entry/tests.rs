use std::hash::{Hash as _, Hasher as _};
use std::sync::Arc;

use proptest::prelude::*;

use super::*;
use crate::digest::DigestChain;
use crate::log::Log;
use crate::snapshot::LogBase;
use crate::testing::entries::entry;

fn command(index: u64, term: u64, bytes: usize) -> Entry {
    let payload = (0..bytes as u64).map(|at| (index.wrapping_add(at)).to_le_bytes()[0]).collect();
    Entry { kind: EntryKind::Command, client: ClientId(7), number: RequestNumber(index), payload, ..entry(index, term) }
}

fn batch(first: u64, count: u64, term: u64, bytes: usize) -> Entries {
    (first..first + count).map(|index| command(index, term, bytes)).collect()
}

fn counts(entries: &Entries) -> Vec<usize> {
    entries.runs().iter().map(EntryRun::count).collect()
}

/// Generates consecutive commands, some of which differ from the others in one field.
fn lists() -> impl Strategy<Value = Vec<Entry>> {
    let one = |((bytes, oddity), index): ((usize, u8), u64)| {
        let usual = command(index, 1, bytes);
        match oddity {
            0 => Entry { index: LogIndex(u64::MAX), ..usual },
            1 => Entry { term: Term(2), ..usual },
            2 => Entry { kind: EntryKind::Configuration, ..usual },
            3 => Entry { log_time: WallTime(5), ..usual },
            4 => Entry { class: DurabilityClass::Relaxed, ..usual },
            5 => Entry { tags: [3].into(), ..usual },
            6 => command(index, 1, 2_000),
            _ => usual,
        }
    };
    prop::collection::vec((0..5_usize, 0..25_u8), 0..30)
        .prop_map(move |all| all.into_iter().zip(1..).map(one).collect())
}

proptest! {
    #![proptest_config(crate::property_config!(256))]

    #[test]
    fn entries_match_plain_list_in_hash_and_encoding(plain in lists(), skipped: prop::sample::Index) {
        // Up to one more than all entries.
        let skipped = skipped.index(plain.len() + 2);
        let mut entries: Entries = plain.iter().cloned().collect();
        entries.skip(skipped);
        let plain = plain.get(skipped..).unwrap_or_default();
        prop_assert!(entries.shared().eq(plain.iter().cloned().map(Arc::new)));
        prop_assert_eq!((entries.len(), entries.last()), (plain.len(), plain.last().map(Entry::borrowed)));

        let (mut ours, mut theirs) = (DigestChain::new(), DigestChain::new());
        entries.hash(&mut ours);
        plain.hash(&mut theirs);
        prop_assert_eq!(ours.finish(), theirs.finish());
        let bytes = postcard::to_allocvec(&entries)?;
        prop_assert_eq!(&bytes, &postcard::to_allocvec(plain)?);
        prop_assert_eq!(serde_json::to_string(&entries)?, serde_json::to_string(plain)?);
        prop_assert_eq!(postcard::from_bytes::<Entries>(&bytes)?, entries);
    }
}

#[test]
fn batch_and_decoded_message_form_one_run() {
    let single: Entries = batch(1, 64, 1, 16).shared().collect();
    assert_eq!((counts(&batch(1, 64, 1, 16)), counts(&single).len()), (vec![64], 64));
    let bytes = postcard::to_allocvec(&single).expect("encodes");
    assert_eq!(counts(&postcard::from_bytes(&bytes).expect("decodes")), [64]);
}

#[test]
fn run_is_bounded_in_entries_and_bytes() {
    assert_eq!(counts(&batch(1, 2_500, 1, 0)), [1_024, 1_024, 452]);
    assert_eq!(counts(&batch(1, 130, 1, 1_024)), [64, 64, 2]);
}

#[test]
fn single_and_large_commands_are_not_copied() {
    for list in [vec![command(1, 1, 16)], vec![command(1, 1, 1_025), command(2, 1, 1_025)]] {
        let entries: Entries = list.iter().cloned().collect();
        assert!(entries.iter().zip(&list).all(|(ours, given)| std::ptr::eq(ours.payload, &*given.payload)));
    }
}

/// Each new leader keeps one entry of its predecessor's batch and truncates the rest.
#[test]
fn truncation_frees_removed_entries() {
    let mut log = Log::default();
    for term in 1..=100 {
        assert!(log.extend(&batch(term, 500, term, 100)));
        log.truncate(LogIndex(term + 1));
    }
    assert_eq!((log.bytes(), log.held_bytes()), (100 * 100, 99 * 100 + 500 * 100));
    assert!(log.iter().map(Entry::from).eq((1..=100).map(|index| command(index, index, 100))));
}

#[test]
fn follower_merges_run_slices_without_copying() {
    let (mut leader, mut follower) = (Log::default(), Log::default());
    assert!(leader.extend(&batch(1, 512, 1, 16)));
    for from in (1..=512).step_by(64) {
        assert!(follower.extend(&leader.slice(LogIndex(from), 64, u64::MAX, u64::MAX).0));
    }
    assert!(follower.iter().zip(leader.iter()).all(|(ours, theirs)| std::ptr::eq(ours.payload, theirs.payload)));
    assert_eq!(counts(&follower.entries(LogIndex(1), LogIndex(512))), [512]);
    follower.compact(LogBase { index: LogIndex(512), term: Term(1) });
    assert_eq!(follower.held_bytes(), 0);
}
