//! The interface between [`Epochs`](super::Epochs) and a protocol with fixed voters per instance.
//!
//! The protocol must start from an epoch's root, end at a membership change, and classify its messages and hard state.
//! The message and hard-state types remain the protocol's own, so higher layers need not know about epochs.

use std::sync::Arc;

use super::envelope::{Envelope, Kept, Seen, Sorted};
use super::message;
use super::proof::Root;
use crate::crypto::{Domain, Hash256};
use crate::membership::Membership;
use crate::protocol::Protocol;
use crate::replica::{Bundle, Checkpoint, Chunk, FetchChunk, Signers};
use crate::rules::Rule;
use crate::snapshot::Snapshot;
use crate::storage::DiskImage;
use crate::types::{LogIndex, NodeId, Sequence, Span, Ticket};

/// The cluster settings that epochs need.
#[derive(Clone, Debug)]
pub struct Setting {
    /// The signature domain of the first epoch.
    pub domain: Domain,
    /// The signing keys that this process has.
    pub signers: Arc<dyn Signers>,
    /// A waiting replica repeats its request at this interval.
    pub pause: Span,
    /// An idle replica reports its progress at this interval.
    pub idle: Span,
    /// At most this many bytes of a snapshot in one message.
    pub chunk_bytes: u32,
}

impl Setting {
    /// The domain of an epoch. The epoch number is both its configuration and its instance.
    #[must_use]
    pub fn domain_of(&self, epoch: u64) -> Domain {
        Domain { configuration: epoch, instance: epoch, ..self.domain }
    }
}

/// A protocol that can restart with other voters.
///
/// [`Protocol::recover`] starts it with the settings of [`Instance::in_epoch`] and an image whose format names the
/// epoch's members. One part of its hard state is for epochs, and marks the start of a new one
/// ([`HardState::ends_with`](super::HardState::ends_with)). The write that executes the last batch records the end
/// there, unless other stored data already shows it.
///
/// The instance ends at the first valid change ([`super::change::first`]). It executes nothing after that and signs no
/// checkpoint there. It always snapshots the final state, with the new members.
pub trait Instance: Protocol<Message: Envelope, Hard: Kept, Event: From<super::Event>> {
    /// Extracts the settings that epochs need.
    fn setting(config: &Self::Config) -> Setting;

    /// Whether a rule is on.
    fn on(config: &Self::Config, rule: Rule) -> bool;

    /// The voters of the first epoch, if the store does not name them.
    fn first_voters(config: &Self::Config) -> &[NodeId];

    /// The settings for another epoch of the same cluster. The epoch number is the domain's configuration, and also its
    /// instance if the protocol has one instance per epoch. The first epoch has no root. An instance with these
    /// settings watches for membership changes.
    fn in_epoch(config: &Self::Config, epoch: u64, voters: &[NodeId], root: Option<Arc<Root>>) -> Self::Config;

    /// The store with which an epoch starts after `before`. The root is its stable checkpoint. With `state`, the log
    /// starts after the root, and everything up to it counts as executed. Without it, the store keeps what `before`
    /// executed, and nothing more executes until the state arrives. The caller sets format and incarnation.
    fn begin(config: &Self::Config, root: &Root, state: Option<&Arc<Snapshot>>, before: &Self)
    -> DiskImage<Self::Hard>;

    /// Takes over the disk and the state machine of the previous instance. Tickets continue, and pending writes and
    /// applications are not requested again. Convictions and the next expiry carry over.
    fn succeed(&mut self, before: &Self);

    /// Issues the instance's next ticket for a write of `Epochs` itself. `is_done`: the executor completes everything
    /// at once.
    fn issue(&mut self, is_done: bool) -> Ticket;

    /// The last sequence number and the next members, if the instance has ended.
    fn ended(&self) -> Option<(Sequence, &Membership)>;

    /// The final state, once its snapshot is taken.
    fn final_state(&self) -> Option<(Checkpoint, Arc<Snapshot>)>;

    /// The pending requests that this replica does not know to be executed.
    fn waiting(&self) -> Vec<Arc<Bundle>>;

    /// The last entry of its log.
    fn last_index(&self) -> LogIndex;

    /// The newest stable snapshot of this replica, and the hash of its bytes.
    fn newest_state(&self) -> Option<(Hash256, &Arc<Snapshot>)>;

    /// A message of a later epoch.
    fn later(epoch: u64, message: Self::Message) -> Self::Message {
        Envelope::later(epoch, message)
    }

    /// A message about epochs.
    fn about_epochs(message: message::Message) -> Self::Message {
        Envelope::about_epochs(message)
    }

    /// Classifies a message by its envelope.
    fn sort(message: Self::Message) -> Sorted<Self::Message> {
        message.sort()
    }

    /// Like `sort`, but borrows the message.
    fn see(message: &Self::Message) -> Seen<'_, Self::Message> {
        message.see()
    }

    /// The request for a snapshot chunk, if the message is one.
    fn as_fetch(message: &Self::Message) -> Option<&FetchChunk>;

    /// Wraps a snapshot chunk in a message of this instance.
    fn chunk(&self, chunk: Chunk) -> Self::Message;
}
