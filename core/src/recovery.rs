//! Decides what one survivor contributes to a cluster that replaces one without a quorum.
//!
//! A survivor may hold entries that were committed, and acknowledged to a client, without its knowledge. Raft keeps
//! them in its log, and the other protocols in their hard state. [`Salvage`] includes all of them up to the first gap.
//! Some may never have committed, but no client was told that they were rejected.
//!
//! Except under Raft, no single survivor need have the whole history: one may have the longest log, and another a later
//! vote. A PBFT replica may even have acknowledged that batch. So a salvage can also use the hard states of the other
//! survivors, none of which may have a higher rank.
//!
//! A salvage stops after a batch that ends an epoch, or the hybrid's PBFT phase. No replica executes the batches after
//! it, and the next instance puts other entries at their indexes.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::entry::{Entry, EntryKind};
use crate::membership::Membership;
use crate::protocols::{hotstuff, hybrid, paxos, pbft, raft};
use crate::quorum::{ByzantineQuorum, Majority, QuorumSystem as _};
use crate::replica::{Batch, epoch};
use crate::snapshot::{LogBase, Snapshot};
use crate::storage::{DiskImage, Hard};
use crate::types::{LogIndex, NodeId, WallTime};

/// The history in a survivor's store.
#[derive(Clone, Debug)]
pub struct Salvage {
    /// The stored snapshot.
    pub snapshot: Option<Arc<Snapshot>>,
    /// The entries after the snapshot, whether committed or not.
    pub entries: Vec<Arc<Entry>>,
    /// The position of the last entry, or else of the snapshot.
    pub last: LogBase,
    /// The log time at `last`.
    pub log_time: WallTime,
    /// The latest membership.
    pub members: Membership,
    /// Of several survivors, the one with the highest rank has the most recent log. Under Raft this is the last
    /// term and index (§5.4.1). Otherwise it is the commit index and the last index.
    pub rank: (u64, u64),
    is_byzantine: bool,
}

/// The reason why a node must not be retired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RetireError {
    /// A lost node is the survivor itself, or is not a member.
    #[error("{0} is not another member of this cluster; check the lost nodes")]
    NotAMember(NodeId),
    /// The cluster can still change its membership.
    #[error("a quorum survives without these nodes; replace them instead of retiring this node")]
    QuorumSurvives,
    /// The survivor has neither a snapshot nor an entry.
    #[error("this node has never received the cluster's state; retire another survivor, or restore a backup")]
    Empty,
}

impl Salvage {
    /// Salvages a Raft store.
    #[must_use]
    pub fn from_raft(image: &DiskImage<raft::HardState>) -> Self {
        let salvage = Self::from_log(image);
        Self { rank: (salvage.last.term.0, salvage.last.index.0), ..salvage }
    }

    /// Salvages a Paxos store, including its votes and those of the `other_survivors`. In each instance the highest
    /// ballot wins, because every ballot after a value is chosen proposes that value ("Paxos Made Simple" §2.2, P2b).
    #[must_use]
    pub fn from_paxos(image: &DiskImage<paxos::HardState>, other_survivors: &[paxos::HardState]) -> Self {
        let highest_vote = |instance| {
            let votes = other_survivors.iter().chain([&image.hard]).filter_map(|hard| hard.vote(instance));
            votes.max_by_key(|vote| vote.ballot)
        };
        let mut salvage = Self::from_log(image);
        while let Some(vote) = highest_vote(salvage.last.index.next()) {
            let previous_time = if salvage.last.index > LogIndex::ZERO { Some(salvage.log_time) } else { None };
            let log_time = paxos::log_time_after(previous_time, &vote.value);
            salvage.push(Arc::new(Entry { log_time, ..Entry::clone(&vote.value) }));
        }
        salvage
    }

    /// Salvages a PBFT store, including the batches that it or the `other_survivors` have accepted.
    #[must_use]
    pub fn from_pbft(image: &DiskImage<pbft::HardState>, other_survivors: &[pbft::HardState]) -> Self {
        let hard = &image.hard;
        let peers: Vec<_> = other_survivors.iter().filter(|other| other.epoch.number == hard.epoch.number).collect();
        Self::from_epoch(image, &hard.epoch, &pbft_batches(hard, &peers, image.last_index()))
    }

    /// Salvages a HotStuff store, including the branch with the highest QC among its blocks and those of the
    /// `other_survivors`.
    #[must_use]
    pub fn from_hotstuff(image: &DiskImage<hotstuff::HardState>, other_survivors: &[hotstuff::HardState]) -> Self {
        let hard = &image.hard;
        let peers: Vec<_> = other_survivors.iter().filter(|other| other.epoch.number == hard.epoch.number).collect();
        Self::from_epoch(image, &hard.epoch, &hotstuff_batches(hard, &peers, image.last_index()))
    }

    /// Salvages a store of the hybrid, including the batches that it or the `other_survivors` have accepted in its
    /// current protocol.
    #[must_use]
    pub fn from_hybrid(image: &DiskImage<hybrid::HardState>, other_survivors: &[hybrid::HardState]) -> Self {
        let hard = &image.hard;
        Self::from_epoch(image, &hard.epoch, &hybrid_batches(image, other_survivors))
    }

    /// Checks that `survivor` may be retired, and returns the other surviving voters. Lost nodes are indistinguishable
    /// from partitioned ones, so the operator must name them.
    ///
    /// # Errors
    /// Fails if `lost` is invalid or leaves a quorum, or if the store is empty.
    pub fn check_lost(&self, survivor: NodeId, lost: &[NodeId]) -> Result<Vec<NodeId>, RetireError> {
        let members = &self.members;
        if let Some(non_member) = lost.iter().find(|node| **node == survivor || !members.contains(**node)) {
            return Err(RetireError::NotAMember(*non_member));
        }
        let survivors = || members.members().filter(|node| members.is_voter(*node) && !lost.contains(node));
        let has_quorum = if self.is_byzantine {
            ByzantineQuorum::new(&members.voters, false).is_quorum(survivors())
        } else {
            Majority::new(members, false).is_quorum(|voter| !lost.contains(&voter))
        };
        if has_quorum {
            return Err(RetireError::QuorumSurvives);
        }
        if self.last.index == LogIndex::ZERO {
            return Err(RetireError::Empty);
        }
        Ok(survivors().filter(|node| *node != survivor).collect())
    }

    fn from_log<H: Hard>(image: &DiskImage<H>) -> Self {
        let meta = image.snapshot.as_ref().map(|snapshot| &snapshot.meta);
        let mut salvage = Self {
            snapshot: image.snapshot.clone(),
            entries: Vec::new(),
            last: meta.map_or(LogBase::NONE, |meta| meta.base()),
            log_time: meta.map_or(WallTime(0), |meta| meta.log_time),
            members: last_members(image).unwrap_or_default(),
            rank: (image.last_index().0, image.last_index().0),
            is_byzantine: false,
        };
        for entry in image.entries(salvage.last.index.next(), image.last_index()) {
            salvage.push(Arc::clone(entry));
        }
        salvage
    }

    fn from_epoch<H: Hard>(image: &DiskImage<H>, epoch: &epoch::HardState, batches: &[&Batch]) -> Self {
        let members = epoch_members(image, epoch);
        let mut salvage = Self { is_byzantine: true, members: members.clone(), ..Self::from_log(image) };
        let epoch_start = epoch.proofs.last().map_or(LogIndex::ZERO, |proof| proof.checkpoint.index);
        if epoch_start > image.last_index() {
            return salvage;
        }

        let ends_epoch =
            |entry: &Arc<Entry>| entry.index > epoch_start && epoch::change::ends_epoch(entry, epoch.number, &members);
        // Only PBFT records the end in its hard state.
        let mut has_ended = epoch.ended.is_some() || image.log.iter().any(ends_epoch);
        for batch in batches {
            if has_ended {
                break;
            }
            let entries = batch.entries_after(salvage.last.index, salvage.last.term, salvage.log_time);
            for entry in entries.shared() {
                has_ended |= ends_epoch(&entry);
                salvage.push(entry);
            }
        }
        salvage
    }

    fn push(&mut self, entry: Arc<Entry>) {
        self.last = LogBase { index: entry.index, term: entry.term };
        self.log_time = entry.log_time;
        self.rank.1 = entry.index.0;
        self.entries.push(entry);
    }
}

/// The latest membership in a Raft or Paxos store, whether or not it is committed.
#[must_use]
pub fn last_members<H>(image: &DiskImage<H>) -> Option<Membership> {
    let changes = image.log.iter().filter(|entry| entry.kind == EntryKind::Configuration);
    let latest_in_log = changes.rev().find_map(|entry| Membership::decode(&entry.payload));
    let before_log = || image.snapshot.as_ref().map(|snapshot| &snapshot.meta.membership).or(image.initial_members());
    latest_in_log.or_else(|| before_log().cloned())
}

fn epoch_members<H>(image: &DiskImage<H>, epoch: &epoch::HardState) -> Membership {
    let members = epoch.proofs.last().map(|proof| &proof.members).or(image.initial_members());
    members.cloned().or_else(|| last_members(image)).unwrap_or_default()
}

// The following functions return the batches that continue a log that ends at `last_index`. There are none if the hard
// state has already advanced to a checkpoint whose snapshot is missing.

fn pbft_batches<'a>(hard: &'a pbft::HardState, peers: &[&'a pbft::HardState], last_index: LogIndex) -> Vec<&'a Batch> {
    let mut batches = Vec::new();
    let lacks_snapshot = hard.stable.as_ref().is_some_and(|stable| stable.checkpoint.index > last_index);
    if lacks_snapshot && hard.executed >= hard.low_watermark() {
        return batches;
    }

    let mut slots = BTreeMap::<_, Vec<_>>::new();
    for state in peers.iter().chain([&hard]) {
        for (sequence, slot) in &state.slots {
            slots.entry(*sequence).or_default().push(slot);
        }
    }

    let mut sequence = hard.executed.next();
    while let Some(batch) = slots.get(&sequence).and_then(|copies| select_pbft_batch(copies)) {
        batches.push(batch);
        sequence = sequence.next();
    }
    batches
}

/// Selects a batch from the survivors' copies of one slot. If a value has committed, every later view proposes it again
/// (PBFT §4.4). Within a view, a prepared value wins over an accepted one, because the primary may have equivocated.
fn select_pbft_batch<'a>(copies: &[&'a pbft::HardSlot]) -> Option<&'a Batch> {
    let committed = copies.iter().find_map(|slot| Some(slot.committed.as_ref()?.subject));
    let prepared = copies.iter().filter_map(|slot| Some(slot.prepared.as_ref()?.subject));
    let accepted = copies.iter().filter_map(|slot| Some(slot.accepted?.0));
    let subject = committed.or(accepted.chain(prepared).max_by_key(|subject| subject.view))?;
    copies.iter().find_map(|slot| Some(slot.value(subject.hash)?.batch()))
}

fn hotstuff_batches<'a>(
    hard: &'a hotstuff::HardState,
    peers: &[&'a hotstuff::HardState],
    last_index: LogIndex,
) -> Vec<&'a Batch> {
    if hard.committed.index != last_index {
        return Vec::new();
    }
    let mut blocks: Vec<_> = peers.iter().chain([&hard]).flat_map(|state| &state.blocks).collect();
    blocks.sort_by_key(|block| block.view());

    // At most one block is certified in a view, so the QC's view identifies the committed block.
    let mut descendants = BTreeMap::new();
    for block in blocks {
        if block.justify().view == hard.committed.view || descendants.contains_key(&block.parent()) {
            descendants.insert(block.hash(), block);
        }
    }

    let tip = descendants.values().copied().max_by_key(|block| (block.justify().view, block.view()));
    let branch = core::iter::successors(tip, |block| descendants.get(&block.parent()).copied());
    let mut batches: Vec<_> = branch.map(|block| block.batch()).collect();
    batches.reverse();
    batches
}

fn hybrid_batches<'a>(
    image: &'a DiskImage<hybrid::HardState>,
    other_survivors: &'a [hybrid::HardState],
) -> Vec<&'a Batch> {
    let hard = &image.hard;
    if hard.held || hard.ended.is_some() {
        return Vec::new();
    }
    let same_era =
        other_survivors.iter().filter(|other| other.epoch.number == hard.epoch.number && other.era == hard.era);

    // If only another survivor has switched to PBFT, both logs end at the switch, and later links were abandoned.
    let pbft_survivor = if hard.begun { Some(hard) } else { same_era.clone().find(|other| other.begun && !other.held) };
    let Some(pbft_survivor) = pbft_survivor else {
        let Some(rounds) = &hard.rounds else { return Vec::new() };
        let peers: Vec<_> = same_era.filter_map(|other| other.rounds.as_deref()).collect();
        return rounds_batches(rounds, &peers, image.last_index());
    };

    let Some(bft) = &pbft_survivor.bft else { return Vec::new() };
    let peers: Vec<_> = same_era.filter_map(|other| other.bft.as_deref()).collect();
    let mut batches = pbft_batches(bft, &peers, image.last_index());
    let quorum = ByzantineQuorum::new(&epoch_members(image, &hard.epoch).voters, false);
    if let Some(final_batch) = batches.iter().position(|batch| quorumscope_hybrid::ends_pbft(batch, &quorum)) {
        batches.truncate(final_batch + 1);
    }
    batches
}

fn rounds_batches<'a>(
    hard: &'a hybrid::rounds::HardState,
    peers: &[&'a hybrid::rounds::HardState],
    last_index: LogIndex,
) -> Vec<&'a Batch> {
    let mut batches = Vec::new();
    let lacks_snapshot = hard.stable.as_ref().is_some_and(|stable| stable.proof.checkpoint.index > last_index);
    if lacks_snapshot && hard.committed >= hard.stable_sequence() {
        return batches;
    }

    // If two links follow the same one, prefer the survivor with the latest certificate, and then with the latest vote.
    let mut states = [&[hard], peers].concat();
    states.sort_by_key(|state| {
        let prepared = state.prepared.as_ref().map(|prepared| prepared.mark);
        Reverse([prepared, state.accepted].map(|mark| mark.map(|mark| (mark.term, mark.sequence))))
    });

    let links = || states.iter().flat_map(|state| state.links.iter().chain(state.kept.iter().rev()));
    let mut previous = hard.committed_hash;
    while let Some(link) = links().find(|link| link.previous() == previous) {
        batches.push(link.batch());
        previous = link.hash();
    }
    batches
}
