//! Adapts each protocol to the native node.

use std::sync::Arc;

use quorumscope_core::driver::{ProgressHint, ProtocolFamily};
use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::protocols::raft::{self, AllOn, Raft};
use quorumscope_core::protocols::{hotstuff, hybrid, paxos, pbft};
use quorumscope_core::record::{AnyMessage, Recordable};
use quorumscope_core::replica::epoch::{self, EpochProof, Epochs};
use quorumscope_core::snapshot::Spool;
use quorumscope_core::storage::Write;
use quorumscope_core::types::{LogIndex, NodeId};

/// A protocol that the native node can run.
pub trait NativeProtocol:
    Recordable<Message: Send, Hard: Send + Sync, Event: Send, Config: Send> + Send + 'static
{
    /// How the driver treats the protocol.
    const FAMILY: ProtocolFamily;

    /// Returns the writes if they are Raft's. Only Raft groups use a shared log.
    fn raft_writes(_writes: &mut Vec<Write<Self::Hard>>) -> Option<&mut Vec<Write<raft::HardState>>> {
        None
    }

    /// Sets the preferred leaders, best first. Only Raft has them.
    fn set_preferred_leaders(&mut self, _zones: Vec<Vec<NodeId>>) {}

    /// Sets where large snapshots are assembled while they are received. Only Raft and Paxos use it.
    fn spool_to(&mut self, _spool: Arc<dyn Spool>) {}

    /// Whether the log is retained for a peer that is catching up from a snapshot.
    fn is_peer_catching_up(&self) -> bool {
        false
    }

    /// Whether a peer could start from the state at this committed index.
    fn may_export(&self, _index: LogIndex) -> bool {
        true
    }

    /// Extracts what a message reveals about replication progress.
    fn progress_hint(_message: &Self::Message) -> Option<ProgressHint> {
        None
    }

    /// The latest known configuration. Under Paxos, it is the one that decides the next instance.
    fn latest_members(&self) -> &Membership;

    /// The voters of [`Self::latest_members`].
    fn latest_voters(&self) -> &[NodeId] {
        &self.latest_members().voters
    }

    /// The voters after `change`, or `None` if the change is invalid. The default suits protocols with epochs.
    fn voters_after(&self, change: &MembershipChange) -> Option<Vec<NodeId>> {
        let (proofs, members) = self.epochs()?;
        let request = epoch::ChangeRequest { epoch: proofs.len() as u64, change: change.clone() };
        Some(epoch::change::validate(&request, request.epoch, members).ok()?.voters)
    }

    /// The proofs of all epochs so far and the current epoch's membership. Only Byzantine protocols have epochs.
    fn epochs(&self) -> Option<(&[Arc<EpochProof>], &Membership)> {
        None
    }

    /// Unwraps a message received through the relay. Returns `None` if it belongs to another protocol.
    fn unwrap_message(message: AnyMessage) -> Option<Self::Message>;
}

impl NativeProtocol for Raft<AllOn> {
    const FAMILY: ProtocolFamily = ProtocolFamily::Raft;

    fn raft_writes(writes: &mut Vec<Write<Self::Hard>>) -> Option<&mut Vec<Write<raft::HardState>>> {
        Some(writes)
    }

    fn set_preferred_leaders(&mut self, zones: Vec<Vec<NodeId>>) {
        self.prefer_leaders(zones);
    }

    fn spool_to(&mut self, spool: Arc<dyn Spool>) {
        self.set_spool(spool);
    }

    fn is_peer_catching_up(&self) -> bool {
        !self.catch_up_positions().is_empty()
    }

    fn latest_members(&self) -> &Membership {
        self.membership()
    }

    fn voters_after(&self, change: &MembershipChange) -> Option<Vec<NodeId>> {
        Some(self.membership().with_change(change).ok()?.voters)
    }

    fn progress_hint(message: &raft::Message) -> Option<ProgressHint> {
        ProgressHint::from_raft(message)
    }

    fn unwrap_message(message: AnyMessage) -> Option<raft::Message> {
        if let AnyMessage::Raft(message) = message { Some(message) } else { None }
    }
}

impl NativeProtocol for paxos::Paxos<AllOn> {
    const FAMILY: ProtocolFamily = ProtocolFamily::Paxos;

    fn may_export(&self, index: LogIndex) -> bool {
        self.can_export(index)
    }

    fn spool_to(&mut self, spool: Arc<dyn Spool>) {
        self.set_spool(spool);
    }

    fn is_peer_catching_up(&self) -> bool {
        !self.catch_up_positions().is_empty()
    }

    fn latest_members(&self) -> &Membership {
        self.membership()
    }

    fn voters_after(&self, change: &MembershipChange) -> Option<Vec<NodeId>> {
        Some(self.membership().with_change(change).ok()?.voters)
    }

    fn progress_hint(message: &paxos::Message) -> Option<ProgressHint> {
        ProgressHint::from_paxos(message)
    }

    fn unwrap_message(message: AnyMessage) -> Option<Self::Message> {
        if let AnyMessage::Paxos(message) = message { Some(message) } else { None }
    }
}

impl NativeProtocol for Epochs<pbft::Pbft<AllOn>> {
    const FAMILY: ProtocolFamily = ProtocolFamily::Pbft;

    fn latest_members(&self) -> &Membership {
        self.members()
    }

    fn epochs(&self) -> Option<(&[Arc<EpochProof>], &Membership)> {
        Some((self.proofs(), self.members()))
    }

    fn unwrap_message(message: AnyMessage) -> Option<Self::Message> {
        if let AnyMessage::Pbft(message) = message { Some(message) } else { None }
    }
}

impl NativeProtocol for Epochs<hybrid::Hybrid<AllOn>> {
    const FAMILY: ProtocolFamily = ProtocolFamily::Pbft;

    fn latest_members(&self) -> &Membership {
        self.members()
    }

    fn epochs(&self) -> Option<(&[Arc<EpochProof>], &Membership)> {
        Some((self.proofs(), self.members()))
    }

    fn unwrap_message(message: AnyMessage) -> Option<Self::Message> {
        if let AnyMessage::Hybrid(message) = message { Some(message) } else { None }
    }
}

impl NativeProtocol for Epochs<hotstuff::HotStuff<AllOn>> {
    const FAMILY: ProtocolFamily = ProtocolFamily::HotStuff;

    fn latest_members(&self) -> &Membership {
        self.members()
    }

    fn epochs(&self) -> Option<(&[Arc<EpochProof>], &Membership)> {
        Some((self.proofs(), self.members()))
    }

    fn unwrap_message(message: AnyMessage) -> Option<Self::Message> {
        if let AnyMessage::HotStuff(message) = message { Some(message) } else { None }
    }
}
