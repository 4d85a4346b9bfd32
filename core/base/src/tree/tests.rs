//! Tests of the state tree against a plain map.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::node::{Content, Node};
use super::sync::{TreeSync, read_response, request};
use super::{StateTree, TreeItem};
use crate::rng::Rng;

/// The size limit of a response: small, so that a sync takes many requests.
const RESPONSE_BYTES: u32 = 2_000;

fn item(key: u64, version: u64) -> TreeItem {
    TreeItem::new(&key.to_le_bytes(), &version.to_le_bytes(), vec![key as u8; 100].into())
}

fn tree_of(items: impl IntoIterator<Item = (u64, u64)>) -> StateTree {
    let mut tree = StateTree::default();
    for (key, version) in items {
        tree.insert(item(key, version));
    }
    tree
}

fn encode_tree(tree: &StateTree) -> Bytes {
    let mut bytes = Vec::new();
    tree.write_to(&mut |piece| bytes.extend_from_slice(piece));
    assert_eq!(bytes.len(), tree.encoded_len());
    bytes.into()
}

/// Fetches at most `max_requests` responses from `source`. Returns their total size.
fn fetch_from(sync: &mut TreeSync, source: &StateTree, max_requests: usize) -> usize {
    sync.start(source.root());
    let mut bytes = 0;
    for _ in 0..max_requests {
        let parts = sync.take_parts(RESPONSE_BYTES);
        let response = source.describe(&request(&parts), RESPONSE_BYTES).expect("the source has the parts");
        bytes += response.len();
        for description in read_response(&parts, &response, true).expect("the response is valid") {
            sync.apply(description);
        }
        if !sync.has_parts() {
            assert_eq!((sync.tree.root(), sync.verified_bytes), (source.root(), source.bytes()));
            break;
        }
    }
    bytes
}

/// The tree grows, shrinks to a few items and grows again. Its clones keep their content.
#[test]
fn root_depends_on_content_alone() {
    let mut rng = Rng::new(1, 0);
    let mut tree = StateTree::default();
    let mut map = BTreeMap::new();
    let mut clones = Vec::new();
    for step in 0..3_000 {
        let key = rng.below(200);
        let is_shrinking = (800..2_200).contains(&step);
        let removals_in_16 = if is_shrinking { 15 } else { 2 };
        if rng.below(16) < removals_in_16 {
            assert_eq!(tree.remove(&key.to_le_bytes()), map.remove(&key).is_some());
        } else {
            tree.insert(item(key, step));
            map.insert(key, step);
        }
        if step % 50 == 0 {
            clones.push((tree.clone(), tree.root(), map.clone()));
        }
    }

    for (tree, root, map) in clones {
        let decoded = StateTree::from_bytes(&encode_tree(&tree));
        assert_eq!(decoded.items().count(), map.len());
        assert_eq!([decoded.root(), tree_of(map).root()], [root; 2]);
    }
}

#[test]
fn root_covers_key_header_and_value() {
    let splits = [["ab", "c", "d"], ["a", "bc", "d"], ["ab", "", "cd"], ["ab", "x", "d"], ["ab", "c", "x"]];
    let roots = splits.map(|[key, header, value]| {
        let mut tree = StateTree::default();
        tree.insert(TreeItem::new(key.as_bytes(), header.as_bytes(), Bytes::from(value)));
        tree.root()
    });
    assert_eq!(crate::small_sort::distinct(roots).len(), roots.len());
}

#[test]
fn write_after_clone_copies_one_path() {
    fn count_copied(new: &Node, old: &Node) -> usize {
        match (&new.content, &old.content) {
            _ if core::ptr::eq(new, old) => 0,
            (Content::Fork(new), Content::Fork(old)) => {
                1 + count_copied(&new[0], &old[0]) + count_copied(&new[1], &old[1])
            }
            _ => 1,
        }
    }
    let old = tree_of((0..2_000).map(|key| (key, 0)));
    let mut new = old.clone();
    new.insert(item(7, 1));
    let (_, depth) = new.root.descend(&item(7, 1).path, u16::MAX);
    assert_eq!(count_copied(&new.root, &old.root), usize::from(depth) + 1);
}

#[test]
fn sync_reaches_any_tree_from_any_other() {
    let key_ranges = [0..0_u64, 0..5, 3..40, 0..600, 590..620];
    let trees = key_ranges.map(|keys| {
        let version = keys.end % 3;
        tree_of(keys.map(|key| (key, version)))
    });
    for local in &trees {
        for source in &trees {
            let mut sync = TreeSync::new(local.clone());
            fetch_from(&mut sync, source, usize::MAX);
        }
    }
}

#[test]
fn sync_fetches_only_differences() {
    let local = tree_of((0..2_000).map(|key| (key, 0)));
    let mut source = local.clone();
    source.insert(item(7, 1));
    source.remove(&8u64.to_le_bytes());
    let bytes = fetch_from(&mut TreeSync::new(local), &source, usize::MAX);
    assert!(bytes < 4_000, "{bytes} bytes of {}", source.bytes());
}

/// No walk gets far enough to fetch a quarter of the items, and each has a new root.
#[test]
fn unfinished_syncs_accumulate_items() {
    let mut source = tree_of((0..1_000).map(|key| (key, 0)));
    let mut sync = TreeSync::new(StateTree::default());
    for version in 1..=30 {
        source.insert(item(version, version));
        fetch_from(&mut sync, &source, 15);
    }
    assert_eq!(sync.tree.root(), source.root());
}

#[test]
fn any_altered_response_is_rejected() {
    let source = tree_of((0..20).map(|key| (key, 0)));
    let mut sync = TreeSync::new(StateTree::default());
    sync.start(source.root());
    while sync.has_parts() {
        let parts = sync.take_parts(1);
        let response = source.describe(&request(&parts), 1).unwrap();
        for offset in 0..response.len() {
            let mut altered = response.clone();
            altered[offset] ^= 1 << (offset % 8);
            assert!(read_response(&parts, &altered, true).is_none(), "byte {offset} is altered");
            assert!(read_response(&parts, &response[..offset], true).is_none(), "truncated at {offset}");
        }
        assert!(read_response(&parts, &[&response[..], &[0]].concat(), true).is_none());
        for description in read_response(&parts, &response, true).unwrap() {
            sync.apply(description);
        }
    }
}

#[test]
fn describe_rejects_invalid_and_oversized_requests() {
    let source = tree_of((0..100).map(|key| (key, 0)));
    let position = |depth: u16| [&depth.to_le_bytes()[..], &[0; 32]].concat();
    assert!(source.describe(&position(0).repeat(2), 10_000).is_some());
    for request in [position(0).repeat(1_000), position(200), position(256), position(u16::MAX), vec![0; 33]] {
        assert_eq!(source.describe(&request, 10_000), None);
    }
}

#[test]
fn insertion_into_flat_state_changes_few_chunks() {
    let mut rng = Rng::new(1, 0);
    let old: Vec<u8> = (0..200_000).flat_map(|_| rng.bits().to_le_bytes()).collect();
    let new = Bytes::from([&old[..1_000], b"inserted", &old[1_000..]].concat());
    let source = StateTree::from_bytes(&new);
    let mut sync = TreeSync::new(StateTree::from_bytes(&old.into()));
    let bytes = fetch_from(&mut sync, &source, usize::MAX);
    assert!(bytes < new.len() / 5, "{bytes} bytes");
    assert!(sync.tree.is_flat() && encode_tree(&sync.tree) == new);
}

#[test]
fn flat_state_round_trips_if_empty_or_repetitive() {
    for bytes in [Bytes::new(), vec![0; 600_000].into()] {
        assert!(encode_tree(&StateTree::from_bytes(&bytes)) == bytes);
    }
}
