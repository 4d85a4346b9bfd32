//! What a node remembers about the store of each peer, across restarts of both.
//!
//! A record changes when its peer first connects, restarts or loses entries, so no write to the log waits for it. The
//! records catch operator mistakes and are not a security measure. Only authenticated nodes get one.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use quorumscope_core::types::{Incarnation, NodeId};
use serde::{Deserialize, Serialize};

use super::loss::{Loss, LostEntries};
use super::small_file;
use super::store::StoreError;
use crate::os::lock;

/// Holds the [`Contents`].
const RECORDS_FILE: &str = "peers";

/// The number of its own starts that a node remembers. They must fit into a hello.
const MAX_STARTS: usize = 32;

/// One start of a node. An old copy that is started often enough passes the incarnation that its peers know, but it has
/// that incarnation under another process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Start {
    pub(crate) incarnation: Incarnation,
    pub(crate) process: u64,
}

/// What a node says about its store when it connects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoreClaim {
    /// Changes each time that the store is formatted. `None` if the node has not opened a store.
    pub(crate) store: Option<u32>,
    pub(crate) incarnation: Incarnation,
    /// Distinguishes two processes that claim the same incarnation.
    pub(crate) process: u64,
}

/// A repair after lost entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Repair {
    /// The first incarnation that ran on the repaired store.
    pub(crate) incarnation: Incarnation,
    /// The peers whose reports the repair has covered.
    pub(crate) reporters: Vec<NodeId>,
}

/// The records of one node. Only `load` and the methods that save them access the disk.
#[derive(Debug, Default)]
pub struct PeerRecords {
    /// `None` keeps the records in memory only.
    path: Option<PathBuf>,
    state: Mutex<State>,
    /// Locked during a write.
    file: Mutex<FileState>,
}

#[derive(Debug, Default)]
struct State {
    contents: Contents,
    /// Counts the changes of `contents`.
    version: u64,
    /// The version at which each peer got its record, if that happened in this process.
    first_contacts: BTreeMap<NodeId, u64>,
}

#[derive(Debug, Default)]
struct FileState {
    saved_version: u64,
    /// Set once the node has stopped, and another one may own the directory.
    is_closed: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Contents {
    /// The ID of this node's store. The records of an earlier store in the same directory are void.
    store: Option<u32>,
    last_repair: Option<Repair>,
    /// This node's latest starts, oldest first.
    starts: Vec<Start>,
    peers: BTreeMap<NodeId, Record>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Record {
    /// The peer's first store, its highest incarnation, and the process that had it.
    claim: StoreClaim,
    /// At most one for each group. Empty unless the peer needs a repair.
    lost_entries: Vec<LostEntries>,
    /// The peer's incarnation when it was last seen to lack entries.
    lost_in: Incarnation,
}

impl PeerRecords {
    /// Reads the records of the open store `store` in `dir`. Without a readable file the node starts with none, because
    /// its own votes and entries are intact.
    pub(crate) fn load(dir: &Path, store: u32) -> Self {
        let path = dir.join(RECORDS_FILE);
        let contents = match small_file::read::<Contents>(&path) {
            Ok(Some(contents)) if contents.store == Some(store) => contents,
            Ok(_) => Contents::default(),
            Err(error) => {
                tracing::warn!(file = %path.display(), %error, "cannot read the peer records; trusting each peer's next store");
                Contents::default()
            }
        };
        let state = State { contents: Contents { store: Some(store), ..contents }, ..State::default() };
        Self { path: Some(path), state: Mutex::new(state), file: Mutex::default() }
    }

    /// The ID of this node's store.
    pub(crate) fn store(&self) -> Option<u32> {
        lock(&self.state).contents.store
    }

    pub(crate) fn last_repair(&self) -> Option<Repair> {
        lock(&self.state).contents.last_repair.clone()
    }

    pub(crate) fn starts(&self) -> Vec<Start> {
        lock(&self.state).contents.starts.clone()
    }

    /// Records that this node has started. A start that cannot be saved only hides an old copy, so that is no error.
    pub(crate) fn save_start(&self, start: Start) {
        let mut state = lock(&self.state);
        let starts = &mut state.contents.starts;
        starts.retain(|earlier| earlier.incarnation < start.incarnation);
        starts.push(start);
        starts.drain(..starts.len().saturating_sub(MAX_STARTS));
        state.version += 1;
        drop(state);
        if let Err(error) = self.save() {
            tracing::warn!(%error, "cannot save the peer records");
        }
    }

    /// Durably records a repair of this node's store.
    pub(crate) fn save_repair(&self, repair: Repair) -> Result<(), StoreError> {
        let mut state = lock(&self.state);
        state.contents.last_repair = Some(repair);
        state.version += 1;
        drop(state);
        self.save()
    }

    /// Checks and records a peer's claim in one step, so that two processes cannot both pass. `starts` are the peer's
    /// latest. `repaired_in` is the incarnation of its last repair, if that covered this node's report.
    pub(crate) fn admit(
        &self,
        peer: NodeId,
        claim: StoreClaim,
        starts: &[Start],
        repaired_in: Option<Incarnation>,
    ) -> Result<(), Loss> {
        let state = &mut *lock(&self.state);
        let Some(record) = state.contents.peers.get_mut(&peer) else {
            state.contents.peers.insert(peer, Record { claim, lost_entries: Vec::new(), lost_in: Incarnation(0) });
            state.version += 1;
            state.first_contacts.insert(peer, state.version);
            return Ok(());
        };

        let known = record.claim;
        if known.store.zip(claim.store).is_some_and(|(known, claimed)| known != claimed) {
            return Err(Loss::OtherStore);
        }
        if claim.incarnation < known.incarnation {
            return Err(Loss::OldIncarnation { has: claim.incarnation, seen: known.incarnation });
        }
        let current_start = Start { incarnation: claim.incarnation, process: claim.process };
        let mut starts = starts.iter().chain([&current_start]);
        if starts.any(|start| start.incarnation == known.incarnation && start.process != known.process) {
            return Err(Loss::ClaimedTwice(known.incarnation));
        }
        if claim.incarnation > known.incarnation {
            record.claim = StoreClaim { store: known.store.or(claim.store), ..claim };
            state.version += 1;
        }

        if record.lost_entries.is_empty() {
            return Ok(());
        }
        if repaired_in <= Some(record.lost_in) {
            return Err(Loss::Entries(record.lost_entries.clone()));
        }
        record.lost_entries.clear();
        state.version += 1;
        Ok(())
    }

    /// Records that `peer` has lost entries. Returns all of its losses if this one is new.
    pub(crate) fn add_lost_entries(&self, peer: NodeId, lost: LostEntries) -> Option<Vec<LostEntries>> {
        let state = &mut *lock(&self.state);
        let record = state.contents.peers.get_mut(&peer)?;
        if record.lost_entries.iter().any(|known| known.group == lost.group) {
            return None;
        }
        record.lost_entries.push(lost);
        record.lost_in = record.claim.incarnation;
        state.version += 1;
        Some(record.lost_entries.clone())
    }

    /// The peers that have lost entries and have not been repaired since.
    pub(crate) fn unrepaired_peers(&self) -> Vec<(NodeId, Vec<LostEntries>)> {
        let state = lock(&self.state);
        let unrepaired = state.contents.peers.iter().filter(|(_, record)| !record.lost_entries.is_empty());
        unrepaired.map(|(peer, record)| (*peer, record.lost_entries.clone())).collect()
    }

    /// A number that rises with each change. [`Self::save`] covers the changes before its call.
    pub(crate) fn version(&self) -> u64 {
        lock(&self.state).version
    }

    /// The first version that has a record of `peer`. Zero if the record was loaded from the file.
    pub(crate) fn first_version_with(&self, peer: NodeId) -> u64 {
        lock(&self.state).first_contacts.get(&peer).copied().unwrap_or(0)
    }

    /// Makes the records durable, unless they already are.
    pub(crate) fn save(&self) -> Result<(), StoreError> {
        let Some(path) = &self.path else { return Ok(()) };
        let mut file = lock(&self.file);
        let state = lock(&self.state);
        let version = state.version;
        if version == file.saved_version {
            return Ok(());
        }
        if file.is_closed {
            return Err(StoreError::Io(format!("writing {RECORDS_FILE}: the node has stopped")));
        }
        let contents = state.contents.clone();
        drop(state);
        small_file::write(path, &contents)
            .map_err(|error| StoreError::Io(format!("writing {RECORDS_FILE}: {error}")))?;
        file.saved_version = version;
        Ok(())
    }

    /// Saves the records for the last time. On return, nothing writes to the file any more.
    pub(crate) fn close(&self) {
        if let Err(error) = self.save() {
            tracing::warn!(%error, "cannot save the peer records");
        }
        lock(&self.file).is_closed = true;
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::types::{LogIndex, Term};

    use super::*;

    const PEER: NodeId = NodeId(2);
    const OWN_STORE: u32 = 1;
    const LOST: LostEntries = LostEntries { group: None, term: Term(3), acknowledged: LogIndex(9), held: LogIndex(4) };

    fn claim(store: u32, incarnation: u32) -> StoreClaim {
        StoreClaim { store: Some(store), incarnation: Incarnation(incarnation), process: incarnation.into() }
    }

    /// Returns a directory whose records know `PEER` with store 7 in incarnation 5.
    fn directory_with_peer() -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        let records = PeerRecords::load(dir.path(), OWN_STORE);
        records.admit(PEER, claim(7, 5), &[], None).unwrap();
        records.save().unwrap();
        dir
    }

    #[test]
    fn rejected_store_does_not_replace_record() {
        let dir = directory_with_peer();
        let records = PeerRecords::load(dir.path(), OWN_STORE);
        assert_eq!(records.admit(PEER, claim(8, 9), &[], None), Err(Loss::OtherStore));
        assert_eq!(records.admit(PEER, claim(7, 6), &[], None), Ok(()));
    }

    #[test]
    fn only_later_repair_clears_lost_entries() {
        let dir = directory_with_peer();
        let records = PeerRecords::load(dir.path(), OWN_STORE);
        assert_eq!(records.add_lost_entries(PEER, LOST), Some(vec![LOST]));
        assert_eq!(records.add_lost_entries(PEER, LOST), None);
        records.close();

        let records = PeerRecords::load(dir.path(), OWN_STORE);
        assert_eq!(records.admit(PEER, claim(7, 6), &[], None), Err(Loss::Entries(vec![LOST])));
        assert_eq!(records.admit(PEER, claim(7, 7), &[], Some(Incarnation(5))), Err(Loss::Entries(vec![LOST])));
        assert_eq!(records.admit(PEER, claim(7, 8), &[], Some(Incarnation(8))), Ok(()));
        assert_eq!(records.unrepaired_peers(), []);
    }

    /// A damaged record must not make the node reject a healthy peer.
    #[test]
    fn damaged_file_rejects_no_peer() {
        let dir = directory_with_peer();
        let path = dir.path().join(RECORDS_FILE);
        let intact = std::fs::read(&path).unwrap();
        for position in 0..intact.len() {
            let mut flipped = intact.clone();
            flipped[position] ^= 2;
            for damaged in [&flipped[..], &intact[..position]] {
                std::fs::write(&path, damaged).unwrap();
                assert_eq!(PeerRecords::load(dir.path(), OWN_STORE).admit(PEER, claim(7, 6), &[], None), Ok(()));
            }
        }
    }

    #[test]
    fn records_of_earlier_store_are_void() {
        let dir = directory_with_peer();
        assert_eq!(PeerRecords::load(dir.path(), OWN_STORE + 1).admit(PEER, claim(8, 1), &[], None), Ok(()));
    }
}
