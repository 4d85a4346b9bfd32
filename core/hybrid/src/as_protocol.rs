//! The `Protocol` implementation for `Hybrid`.
//!
//! Each method delegates to an inherent method of `Hybrid`. The hybrid protocol uses no randomness.

use quorumscope_base::crypto::SignatureCheck;
use quorumscope_base::protocol::{self, Input, Priority, Protocol, TableExtent};
use quorumscope_base::rules::Rules;
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{LogIndex, MonoTime, NodeId, Now};
use quorumscope_base::usage::BufferUsage;
use quorumscope_bft::{Bundle, ReplicaEvent};
use quorumscope_pbft::Pbft;

use super::relay::InnerProtocol;
use super::{Config, Effects, HardState, Hybrid, InnerEvent, Message, ReplicaStatus};

impl<R: Rules> Protocol for Hybrid<R> {
    type Message = Message;
    type Hard = HardState;
    type Event = ReplicaEvent<InnerEvent>;
    type Detail = ReplicaStatus;
    type Config = Config<R>;

    fn recover(config: &Config<R>, node: NodeId, image: &DiskImage<HardState>, _seed: u64, now: Now) -> Self {
        Self::recover(config, node, image, now)
    }

    fn step(&mut self, now: Now, input: Input<Message>, out: &mut Effects) {
        self.step(now, input, out);
    }

    fn priority(message: &Message) -> Priority<Message> {
        Priority::urgent_if(message.is_urgent())
    }

    fn payload_bytes(message: &Message) -> u64 {
        match message {
            Message::Rounds(message) => message.payload_bytes(),
            Message::Opening(message) | Message::Bft(message) => Pbft::<R>::payload_bytes(message),
            Message::Opened(opened) => opened.value.batch().bytes(),
            Message::Later { message, .. } | Message::InEpoch { message, .. } => Self::payload_bytes(message),
            Message::Alarms(_)
            | Message::Stop(_)
            | Message::InPhase(_)
            | Message::Calm(_)
            | Message::Root(_)
            | Message::Evidence(_)
            | Message::Epoch(_) => 0,
        }
    }

    fn next_deadline(&self) -> Option<MonoTime> {
        self.next_deadline()
    }

    fn status(&self) -> protocol::Status<ReplicaStatus> {
        self.node_status(self.replica_status())
    }

    fn status_summary(&self) -> protocol::Status<ReplicaStatus> {
        self.node_status(self.summary())
    }

    fn take_status(&mut self) -> (protocol::Status<ReplicaStatus>, TableExtent) {
        let Some(bft) = &mut self.bft else { return (self.status(), TableExtent::Complete) };
        let (bft_status, extent) = quorumscope_pbft::internal::take_replica(bft);
        (self.node_status(ReplicaStatus { bft: Some(bft_status), ..self.summary() }), extent)
    }

    fn disputed_checkpoint(&self) -> Option<LogIndex> {
        match &self.bft {
            Some(bft) => bft.disputed_checkpoint().or_else(|| self.disputed_final_state()),
            None => self.rounds.disputed_checkpoint(),
        }
    }

    fn applies_unsynced(&self) -> bool {
        // The phase alone does not show this, because one step can apply PBFT's entries and then end PBFT.
        self.writes.has_pending_bft_write()
    }

    fn may_defer_last_write(&self) -> bool {
        self.writes.is_last_write_from(InnerProtocol::Bft)
            && self.bft.as_ref().is_some_and(Protocol::may_defer_last_write)
    }

    fn check_invariants(&self) -> Result<(), &'static str> {
        for instance in self.opening.iter().chain(&self.bft) {
            instance.check_invariants()?;
        }
        self.rounds.check_invariants()
    }

    fn buffers(&self, usage: &mut Vec<BufferUsage>) {
        self.rounds.buffers(usage);
        for instance in self.opening.iter().chain(&self.bft) {
            instance.buffers(usage);
        }
        usage.push(self.accuser.usage());
    }

    fn claims(&self, from: NodeId, message: &Message, claims: &mut Vec<SignatureCheck>) {
        self.claims(from, message, claims);
    }

    fn request_claims(&self, bundle: &Bundle, claims: &mut Vec<SignatureCheck>) {
        self.request_claims(bundle, claims);
    }
}
