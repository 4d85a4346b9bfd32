//! How does the simulator run and observe PBFT?

use quorumscope_core::log::Log;
use quorumscope_core::protocols::pbft::{Message, Pbft};
use quorumscope_core::record::Role;
use quorumscope_core::replica::epoch::Epochs;
use quorumscope_core::rules::Switches;
use quorumscope_core::types::Term;

pub(crate) use crate::check::property::BYZANTINE as PROPERTIES;
use crate::sim::{Asks, Replica};

/// A simulated node.
pub(crate) type Node = Epochs<Pbft<Switches>>;

impl Replica for Pbft<Switches> {
    const NAME: &str = "pbft";
    const ASKS: Asks = Asks::Primary;

    fn rules(config: &Self::Config) -> Switches {
        config.rules
    }

    fn observe(&self) -> ((Role, Term), &Log) {
        ((self.role(), self.term()), self.log())
    }

    fn is_chunk(message: &Message) -> bool {
        matches!(message, Message::Chunk(_))
    }
}
