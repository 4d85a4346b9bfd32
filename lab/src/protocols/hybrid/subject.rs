//! How does the simulator run and observe the hybrid?

use quorumscope_core::log::Log;
use quorumscope_core::protocols::hybrid::{Hybrid, Message, rounds};
use quorumscope_core::protocols::pbft;
use quorumscope_core::record::Role;
use quorumscope_core::replica::epoch::Epochs;
use quorumscope_core::rules::Switches;
use quorumscope_core::types::Term;

pub(crate) use crate::check::property::BYZANTINE as PROPERTIES;
use crate::sim::{Asks, Replica};

/// A simulated node.
pub(crate) type Node = Epochs<Hybrid<Switches>>;

impl Replica for Hybrid<Switches> {
    const NAME: &str = "hybrid";
    const ASKS: Asks = Asks::Primary;

    fn rules(config: &Self::Config) -> Switches {
        config.rules
    }

    fn turn(view: Term) -> Term {
        view.within_instance()
    }

    fn observe(&self) -> ((Role, Term), &Log) {
        ((self.role(), self.term()), self.log())
    }

    fn is_chunk(message: &Message) -> bool {
        let message = if let Message::Later { message, .. } = message { message } else { message };
        matches!(message, Message::Rounds(rounds::Message::Chunk(_)) | Message::Bft(pbft::Message::Chunk(_)))
    }
}
