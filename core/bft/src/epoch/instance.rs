//! The interface between [`Epochs`](super::Epochs) and a protocol with fixed voters per instance.
//!
//! The protocol must be able to start from an epoch's root, stop at a membership change, and carry epoch data in its
//! messages and hard state. The message and hard state types remain the protocol's own, so higher layers need not know
//! about epochs.

use std::sync::Arc;

use quorumscope_base::crypto::Domain;
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::Protocol;
use quorumscope_base::rules::Rule;
use quorumscope_base::snapshot::Snapshot;
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{LogIndex, NodeId, Sequence, TimeDelta, WriteId};

use super::envelope::{Classified, ClassifiedRef, Envelope, EpochStorage};
use super::message;
use super::proof::Root;
use crate::{Bundle, Checkpoint, Chunk, FetchChunk, Signers};

/// The cluster settings used by the epoch layer.
#[derive(Clone, Debug)]
pub struct EpochSettings {
    /// The signature domain of the first epoch.
    pub domain: Domain,
    /// The signing keys available to this process.
    pub signers: Arc<dyn Signers>,
    /// The initial interval between retransmissions.
    pub pause: TimeDelta,
    /// The interval between status reports of an idle replica. It also caps the retransmission backoff.
    pub idle: TimeDelta,
    /// Maximum size of a snapshot chunk, in bytes.
    pub chunk_bytes: u32,
    /// The bytes per second with which a retired replica responds to one peer.
    pub response_bytes: u32,
}

impl EpochSettings {
    /// The domain of an epoch. The epoch number is both its configuration and its instance.
    #[must_use]
    pub fn domain_of(&self, epoch: u64) -> Domain {
        Domain { configuration: epoch, instance: epoch, ..self.domain }
    }
}

/// A protocol that can be restarted with a different set of voters.
///
/// [`Protocol::recover`] starts an instance with the configuration from [`Instance::in_epoch`] and a disk image whose
/// format lists the epoch's members. The protocol's hard state embeds the epoch state, which marks the start of a new
/// epoch ([`HardState::is_superseded_by`](super::HardState::is_superseded_by)). The write that executes the last batch
/// records the end of the epoch there, unless other persisted data already implies it.
///
/// The instance ends at the first valid membership change ([`super::change::first_valid_change`]). It executes nothing
/// after that, and does not sign a checkpoint at that sequence number. It always takes a snapshot of the final state,
/// which includes the new members.
pub trait Instance: Protocol<Message: Envelope, Hard: EpochStorage, Event: From<super::Event>> {
    /// Extracts the settings used by the epoch layer.
    fn epoch_settings(config: &Self::Config) -> EpochSettings;

    /// Whether `rule` is enabled.
    fn on(config: &Self::Config, rule: Rule) -> bool;

    /// The voters of the first epoch, used if the store has no membership.
    fn initial_voters(config: &Self::Config) -> &[NodeId];

    /// Returns the configuration for another epoch of the same cluster. The epoch number becomes the domain's
    /// `configuration`, and also its `instance` if the protocol has one instance per epoch. `root` is `None` for the
    /// first epoch. An instance with this configuration ends at a membership change.
    fn in_epoch(config: &Self::Config, epoch: u64, voters: &[NodeId], root: Option<Arc<Root>>) -> Self::Config;

    /// Builds the initial disk image of the epoch that follows the instance `previous`, with `root` as its stable
    /// checkpoint.
    ///
    /// If `state` is given, the log starts after the root, and everything up to the root counts as executed. Otherwise
    /// the image keeps the log of `previous`, and execution is suspended until the state is fetched. The caller sets
    /// the format and the incarnation.
    fn begin(
        config: &Self::Config,
        root: &Root,
        state: Option<&Arc<Snapshot>>,
        previous: &Self,
    ) -> DiskImage<Self::Hard>;

    /// Takes over the disk and the state machine from the previous instance. Write numbering continues, and in-flight
    /// writes and applies are not reissued. Convictions and the next expiry carry over.
    fn take_over_from(&mut self, previous: &Self);

    /// Allocates the instance's next write ID for a write that `Epochs` issues itself.
    fn issue(&mut self) -> WriteId;

    /// The last sequence number and the next members, if the instance has ended.
    fn ended(&self) -> Option<(Sequence, &Membership)>;

    /// The final state, once its snapshot is taken.
    fn final_state(&self) -> Option<(Checkpoint, Arc<Snapshot>)>;

    /// The pending requests, oldest first.
    fn waiting(&self) -> Vec<Arc<Bundle>>;

    /// The index of the last log entry.
    fn last_index(&self) -> LogIndex;

    /// The newest stable snapshot of this replica.
    fn newest_state(&self) -> Option<&Arc<Snapshot>>;

    /// Wraps `message` in an envelope for `epoch`.
    fn in_later_epoch(epoch: u64, message: Self::Message) -> Self::Message {
        Envelope::in_later_epoch(epoch, message)
    }

    /// Wraps an epoch control message.
    fn epoch_control(message: message::Message) -> Self::Message {
        Envelope::epoch_control(message)
    }

    /// Classifies a message by its envelope.
    fn classify(message: Self::Message) -> Classified<Self::Message> {
        message.classify()
    }

    /// Like `classify`, but borrows the message.
    fn classify_ref(message: &Self::Message) -> ClassifiedRef<'_, Self::Message> {
        message.classify_ref()
    }

    /// The request for a snapshot chunk, if the message is one.
    fn as_fetch(message: &Self::Message) -> Option<&FetchChunk>;

    /// Wraps a snapshot chunk in a message of this instance.
    fn chunk(&self, chunk: Chunk) -> Self::Message;
}
