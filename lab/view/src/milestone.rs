//! The records that delimit leader changes and snapshot transfers, in terms that all protocols share.

use quorumscope_core::event::Event;
use quorumscope_core::protocols::{paxos, raft};
use quorumscope_core::record::{AnyMessage, Body, Record};
use quorumscope_core::types::LogIndex;

use crate::event_text::{Description, Succession};
use crate::timeline::MarkKind;

/// A step of the record's node in a leader change or a snapshot transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Milestone {
    /// The node began a campaign, or requested a view change.
    LeaderSuspected,
    /// The node sent a chunk of its snapshot through this index (Raft and Paxos).
    ChunkSent(LogIndex),
    /// The node began to fetch a checkpoint's state (Byzantine protocols).
    FetchBegan,
    /// The node installed another node's snapshot.
    SnapshotInstalled,
}

impl Milestone {
    /// Returns the milestone that `record` reports, if any.
    #[must_use]
    pub fn from_record(record: &Record) -> Option<Self> {
        if let Body::Sent { message, .. } = &record.body {
            return snapshot_index_of_chunk(message).map(Self::ChunkSent);
        }

        let facts = Description::facts(record)?;
        if matches!(facts.succession, Some(Succession::Campaigned | Succession::GaveUp)) {
            return Some(Self::LeaderSuspected);
        }

        // Raft's mark belongs to the sender, and appears even if the follower is unreachable.
        let is_raft = matches!(record.body, Body::Event(Event::Raft(_)));
        match facts.mark? {
            MarkKind::SnapshotSent if !is_raft => Some(Self::FetchBegan),
            MarkKind::SnapshotInstalled => Some(Self::SnapshotInstalled),
            _ => None,
        }
    }
}

fn snapshot_index_of_chunk(message: &AnyMessage) -> Option<LogIndex> {
    if let AnyMessage::Raft(raft::Message::InstallSnapshot(install)) = message {
        return Some(install.meta.index);
    }
    if let AnyMessage::Paxos(paxos::Message { body: paxos::Body::Chunk { meta, .. }, .. }) = message {
        return Some(meta.index);
    }
    None
}
