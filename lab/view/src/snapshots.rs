//! The contents of the nodes' snapshots.
//!
//! Records carry a snapshot's digest, but not its data. When a node writes a snapshot, the fold replays the entries
//! since an earlier one, and keeps the result only if the digests match. The contents stay unknown if entries were not
//! recorded, if the state is large, or if the state machine is an application's.

use std::sync::Arc;

use quorumscope_core::entry::{Entry, EntryKind};
use quorumscope_core::machine::any::{AnyMachine, MachineKind};
use quorumscope_core::machine::kv::{KeyValue, ListRequest, Operation};
use quorumscope_core::machine::session::{Payload, Sessions};
use quorumscope_core::record::AnyHard;
use quorumscope_core::snapshot::SnapshotMeta;
use quorumscope_core::types::{Digest, LogIndex, NodeId, Time, TimeDelta};
use quorumscope_lab::sim::MachineSetup;
use quorumscope_lab::state::NodeView;

use crate::View;
use crate::machine_state::{MAX_REPLAYED_INDEX, first_command, replay};
use crate::text::text;
use crate::view_model::abbreviate_to;

/// The maximum size in bytes of the commands between two snapshots. A replay must fit into a frame.
const MAX_REPLAYED_BYTES: usize = 512 << 10;
/// The maximum size of a state in bytes. A timeline's keyframes keep the states of all its snapshots alive.
const MAX_STATE_BYTES: usize = 128 << 10;
/// The number of recent snapshots that are kept even if no node stores them, because they may be in flight.
const RECENT_SNAPSHOTS: usize = 8;
/// The maximum number of sessions that are assumed to be open from the start.
const MAX_OPEN_SESSIONS: u64 = 256;
/// The maximum number of values that are listed for a snapshot.
const MAX_VALUES: usize = 12;
/// The maximum length of a listed value with its name, in characters.
const MAX_LABEL_CHARS: usize = 24;
/// The time for which a fetched state counts as recent. The first screen plays it in three seconds.
const RECENT_FETCH: TimeDelta = TimeDelta::from_millis(30);

/// The state that a snapshot contains, without the sessions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotContents {
    /// The first values with their names: `x=3`.
    pub values: Vec<String>,
    /// The number of further values.
    pub more: usize,
}

/// The contents and the origins of snapshots. All caches compare equal, because they are not part of the cluster's
/// state: the digests in a view already determine the contents.
#[derive(Clone, Debug, Default)]
pub struct SnapshotCache {
    /// The snapshots that the view has rebuilt, oldest first.
    rebuilt: Vec<Arc<RebuiltSnapshot>>,
    /// The latest snapshot that each node has received from its peers.
    fetched: Vec<FetchedSnapshot>,
}

#[derive(Clone, Copy, Debug)]
struct FetchedSnapshot {
    node: NodeId,
    index: LogIndex,
    digest: Digest,
    /// The time at which the node has restored the state, if that state is known to have `digest`.
    matched_at: Option<Time>,
}

#[derive(Debug)]
struct RebuiltSnapshot {
    index: LogIndex,
    digest: Digest,
    /// The full state, even if the snapshot is an edge's.
    state: Sessions<AnyMachine>,
    contents: SnapshotContents,
}

impl RebuiltSnapshot {
    fn matches(&self, meta: &SnapshotMeta) -> bool {
        self.index == meta.index && self.digest == meta.digest
    }
}

impl PartialEq for SnapshotCache {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl SnapshotCache {
    /// The contents of the snapshot with this digest, if they are known.
    #[must_use]
    pub fn contents(&self, digest: Digest) -> Option<&SnapshotContents> {
        self.rebuilt.iter().find(|cached| cached.digest == digest).map(|cached| &cached.contents)
    }

    /// The contents of the node's newest snapshot, if they are known.
    #[must_use]
    pub fn contents_at_node(&self, node: &NodeView) -> Option<&SnapshotContents> {
        self.contents(node.snapshot.as_ref()?.digest)
    }

    /// Whether the node's newest snapshot has the value that `entry` sets. `None` if its contents are unknown.
    #[must_use]
    pub fn has_value_of(&self, node: &NodeView, entry: &Entry) -> Option<bool> {
        let digest = node.snapshot.as_ref()?.digest;
        let cached = self.rebuilt.iter().find(|cached| cached.digest == digest)?;
        let AnyMachine::Kv(store) = cached.state.machine() else { return Some(false) };
        let Some(Payload::Command { command, .. }) = Payload::decode(&entry.payload) else { return Some(false) };
        let Some(operation) = Operation::decode(&command) else { return Some(false) };
        let stored = store.get(operation.key()).map(str::as_bytes);
        Some(entry.kind == EntryKind::Command && stored.is_some() && stored == operation.value())
    }
}

impl View {
    /// The replicas that have signed the checkpoint whose state has this digest, according to the certificate of
    /// `receiver` or else of any honest node. Empty if there is none, or if the protocol does not sign its snapshots.
    #[must_use]
    pub fn checkpoint_signers(&self, receiver: NodeId, digest: Digest) -> Vec<NodeId> {
        // A HotStuff replica stores the certificate only together with the state.
        let honest_nodes = self.nodes.values().filter(|node| !node.is_byzantine);
        let mut nodes = self.nodes.get(&receiver).into_iter().chain(honest_nodes);
        nodes.find_map(|node| checkpoint_signers_at(node, digest)).unwrap_or_default()
    }

    /// The digest of the state that node `id` has fetched and restored a moment ago, if the state has that digest.
    pub(crate) fn recently_fetched_state(&self, id: NodeId) -> Option<Digest> {
        let fetched = self.snapshots.fetched.iter().find(|fetched| fetched.node == id)?;
        if self.at - fetched.matched_at? <= RECENT_FETCH { Some(fetched.digest) } else { None }
    }

    /// Notes a snapshot that node `id` begins to write. One that reaches past its log has come from its peers.
    pub(crate) fn note_snapshot_write(&mut self, id: NodeId, meta: &SnapshotMeta) {
        if self.nodes.get(&id).is_some_and(|node| meta.index > node.last_index()) {
            // Only a Byzantine peer could have sent another state, which the node's applied state would reveal.
            let may_be_forged = self.nodes.values().any(|node| node.is_byzantine);
            let matched_at = if may_be_forged { None } else { Some(self.at) };
            let fetched = &mut self.snapshots.fetched;
            fetched.retain(|earlier| earlier.node != id);
            fetched.push(FetchedSnapshot { node: id, index: meta.index, digest: meta.digest, matched_at });
        }
    }

    /// Notes that node `id` has the state with the digest `state` after entry `through`.
    pub(crate) fn note_applied_state(&mut self, id: NodeId, through: LogIndex, state: Digest) {
        let SnapshotCache { rebuilt, fetched } = &mut self.snapshots;
        let Some(fetched) = fetched.iter_mut().find(|fetched| fetched.node == id) else { return };
        if fetched.index != through || fetched.matched_at.is_some() {
            return;
        }
        // A Byzantine peer can forge the state if the receiver's check is off, and the records do not tell whether it is.
        let may_be_forged = self.nodes.values().any(|node| node.is_byzantine);
        let is_restored =
            |cached: &Arc<RebuiltSnapshot>| cached.digest == fetched.digest && cached.state.digest() == state;
        if !may_be_forged || rebuilt.iter().any(is_restored) {
            fetched.matched_at = Some(self.at);
        }
    }

    /// Caches the contents of a snapshot of node `id`. Must be called before the node's log is compacted.
    pub(crate) fn cache_snapshot(&mut self, id: NodeId, meta: &SnapshotMeta) {
        if self.snapshots.rebuilt.iter().any(|cached| cached.matches(meta)) {
            return;
        }
        let Some(rebuilt) = self.rebuild_snapshot(id, meta) else { return };
        let cache = &mut self.snapshots.rebuilt;
        cache.push(Arc::new(rebuilt));

        // Evict the oldest snapshot that is not recent and that no node stores.
        let stored_snapshots =
            || self.nodes.values().flat_map(|node| node.snapshot.iter().chain(&node.stored_snapshot));
        let mut evictable = cache.iter().take(cache.len().saturating_sub(RECENT_SNAPSHOTS));
        if let Some(unused_position) = evictable.position(|cached| !stored_snapshots().any(|meta| cached.matches(meta)))
        {
            cache.remove(unused_position);
        }
    }

    fn rebuild_snapshot(&self, id: NodeId, meta: &SnapshotMeta) -> Option<RebuiltSnapshot> {
        let node = self.nodes.get(&id)?;
        let base_snapshot =
            self.snapshots.rebuilt.iter().filter(|cached| cached.index <= meta.index).max_by_key(|cached| cached.index);
        let base_index = base_snapshot.map_or(0, |base_snapshot| base_snapshot.index.0);
        if meta.index.0 - base_index > MAX_REPLAYED_INDEX.0 {
            return None;
        }

        let mut entries = Vec::new();
        for previous_index in base_index..meta.index.0 {
            entries.push(self.applied_entry(node, LogIndex(previous_index + 1))?);
        }
        if entries.iter().map(|entry| entry.payload.len()).sum::<usize>() > MAX_REPLAYED_BYTES {
            return None;
        }

        let members = self.members_at(node);
        let edge = meta.membership.edge(id).or(members.edge(id));
        let replay_and_verify = |mut state: Sessions<AnyMachine>| {
            replay(&mut state, &entries);
            let mut visible_state = match edge {
                Some(edge) => state.project(&edge.ranges),
                None => state.clone(),
            };
            let digest_matches = visible_state.digest() == meta.digest
                || visible_state.checkpoint().is_some_and(|tree| tree.digest() == meta.digest);
            if !digest_matches || state.snapshot().len() > MAX_STATE_BYTES {
                return None;
            }
            Some(RebuiltSnapshot {
                index: meta.index,
                digest: meta.digest,
                contents: list_contents(visible_state.machine()),
                state,
            })
        };
        if let Some(base_snapshot) = base_snapshot {
            return replay_and_verify(base_snapshot.state.clone());
        }

        // Records do not describe the initial state, so the digest decides between the candidates.
        let command = first_command(&entries);
        for kind in MachineKind::ALL {
            if command.as_ref().is_some_and(|(command, _)| command.kind() != Some(kind)) {
                continue;
            }
            // Only simulated clients start with a session, and their ids are small.
            let last_client = self.clients.keys().copied().filter(|client| client.0 <= MAX_OPEN_SESSIONS).max();
            for open_sessions in [None, last_client] {
                if let Some(rebuilt) =
                    replay_and_verify(MachineSetup { kind, open_sessions, ..MachineSetup::default() }.initial_machine())
                {
                    return Some(rebuilt);
                }
            }
        }

        // The checkpoint of a native replica also covers the history for watchers.
        replay_and_verify(Sessions::new(AnyMachine::Kv(KeyValue::default())))
    }

    /// The entry that `node` has applied at `index`. An edge lacks some commands, which the other logs provide.
    fn applied_entry(&self, node: &NodeView, index: LogIndex) -> Option<Arc<Entry>> {
        let committed_nodes = self.nodes.values().filter(|other| index <= other.status.commit);
        let mut entries = core::iter::once(node).chain(committed_nodes).filter_map(|holder| holder.entry(index));
        entries.find(|entry| entry.kind != EntryKind::Elided).cloned()
    }
}

/// The signers of the node's stable checkpoint, if its state has this digest.
pub(crate) fn checkpoint_signers_at(node: &NodeView, digest: Digest) -> Option<Vec<NodeId>> {
    let stable = match node.hard.as_ref()? {
        AnyHard::Pbft(hard) => hard.stable.as_deref()?,
        AnyHard::HotStuff(hard) => hard.stable.as_deref()?,
        AnyHard::Hybrid(hard) => match &hard.bft {
            Some(pbft) => pbft.stable.as_deref()?,
            None => &hard.rounds.as_ref()?.stable.as_ref()?.proof,
        },
        AnyHard::Raft(_) | AnyHard::Paxos(_) => return None,
    };
    if stable.checkpoint.digest == digest { Some(stable.certificate.voters().collect()) } else { None }
}

/// The first two bytes of the root hash of a checkpoint's state: `#c1d1`. The digest is the start of that hash.
#[must_use]
pub fn short_hash(digest: Digest) -> String {
    let [first, second, ..] = digest.0.to_le_bytes();
    format!("#{:04x}", u32::from_be_bytes([0, 0, first, second]))
}

fn list_contents(machine: &AnyMachine) -> SnapshotContents {
    let rows = machine.rows();
    // The rows omit values that are not text.
    let count = if let AnyMachine::Kv(store) = machine { key_count(store) } else { rows.len() };
    let label = |(name, value): (String, String)| abbreviate_to(&text!("{name}={value}", name, value), MAX_LABEL_CHARS);
    let values: Vec<String> = rows.into_iter().take(MAX_VALUES).map(label).collect();
    SnapshotContents { more: count - values.len(), values }
}

fn key_count(store: &KeyValue) -> usize {
    let mut request = ListRequest { prefix: String::new(), after: None, limit: u32::MAX };
    let mut count = 0;
    loop {
        let mut page = store.list(&request);
        count += page.items.len();
        if !page.more {
            return count;
        }
        request.after = page.items.pop().map(|(key, _)| key);
    }
}
