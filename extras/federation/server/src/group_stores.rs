//! Formats all stores of a node in a way that can resume after a crash.
//!
//! A second attempt formats the missing stores, but only if every existing store is still at term 0. Otherwise the node
//! has run and lost a store, and a new one would let it vote twice in a term.

use std::sync::Arc;

use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::snapshot::{LogBase, Snapshot};
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{NodeId, Term};

use quorumscope_node::storage::disk::{DiskSettings, DiskStore};
use quorumscope_node::storage::store::{Store as _, StoreError};

/// A store to format.
pub(crate) struct NewStore {
    pub(crate) settings: DiskSettings,
    /// The initial voters of the store's group.
    pub(crate) voters: Vec<NodeId>,
    /// The initial state, if the group is restored from a backup.
    pub(crate) snapshot: Option<Snapshot>,
}

/// Formats all stores of a node.
pub(crate) fn format_all(stores: impl IntoIterator<Item = NewStore>) -> Result<(), StoreError> {
    let mut missing_stores = Vec::new();
    for store in stores {
        match DiskStore::<HardState>::new(store.settings.clone()).open() {
            Err(StoreError::NotFormatted) => missing_stores.push(store),
            Ok(image) if image.hard.current_term == Term(0) => {}
            Err(error @ (StoreError::Locked | StoreError::Io(_))) => return Err(error),
            Ok(_) | Err(_) => return Err(StoreError::Formatted),
        }
    }
    if missing_stores.is_empty() {
        return Err(StoreError::Formatted);
    }

    for NewStore { settings, voters, snapshot } in missing_stores {
        let image = DiskImage::<HardState> {
            base: snapshot.as_ref().map_or(LogBase::NONE, |snapshot| snapshot.meta.base()),
            snapshot: snapshot.map(Arc::new),
            ..DiskImage::formatted(settings.identity.cluster, settings.identity.node, Membership::from_voters(voters))
        };
        DiskStore::init(&settings, &image)?;
    }
    Ok(())
}

#[cfg(test)]
#[test]
fn format_resumes_unless_node_has_run() {
    use quorumscope_node::storage::disk::Identity;

    let dir = tempfile::tempdir().unwrap();
    let settings = |name: &str| {
        let identity = Identity { cluster: 1, node: NodeId(1), key: [0; 32], protocol: name.into() };
        DiskSettings { segment_bytes: 64 << 10, ..DiskSettings::new(dir.path().join(name), identity) }
    };
    let store = |name: &str| NewStore { settings: settings(name), voters: vec![NodeId(1)], snapshot: None };
    let format = |names: &[&str]| format_all(names.iter().copied().map(store));
    assert_eq!(
        [format(&["a"]), format(&["a", "b"]), format(&["a", "b"])],
        [Ok(()), Ok(()), Err(StoreError::Formatted)]
    );

    let mut used_image = DiskImage::<HardState>::formatted(1, NodeId(1), Membership::from_voters(vec![NodeId(1)]));
    used_image.hard.current_term = Term(1);
    DiskStore::init(&settings("used"), &used_image).unwrap();
    assert_eq!(format(&["lost", "used"]), Err(StoreError::Formatted));
    assert!(!dir.path().join("lost").exists());
}
