//! How does the simulator run and observe Raft?

use quorumscope_core::log::Log;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::{HardState, Message, Raft};
use quorumscope_core::record::Role;
use quorumscope_core::rules::Switches;
use quorumscope_core::types::{LogIndex, NodeId, Term};

use crate::adversary::Deceive;
pub(crate) use crate::check::property::RAFT as PROPERTIES;
use crate::check::{Checks, RaftChecks};
use crate::sim::{AnyConfig, Coverage, Subject};

/// A simulated node.
pub(crate) type Node = Raft<Switches>;

impl Deceive for Node {}

impl Subject for Node {
    fn name(_config: &Self::Config) -> &'static str {
        "raft"
    }

    fn checks(config: &Self::Config) -> Box<dyn Checks> {
        Box::new(RaftChecks::new(&config.voters))
    }

    fn rules(config: &Self::Config) -> Switches {
        config.rules
    }

    fn voters(config: &Self::Config) -> &[NodeId] {
        &config.voters
    }

    fn role_and_term(&self) -> (Role, Term) {
        (self.role(), self.current_term())
    }

    fn commit(&self) -> LogIndex {
        self.commit_index()
    }

    fn log(&self) -> &Log {
        self.log()
    }

    fn members(&self) -> Option<&Membership> {
        Some(self.membership())
    }

    fn count_sent(&self, message: &Message, config: &Self::Config, coverage: &mut Coverage) {
        coverage.sent(message, self.log(), config);
    }

    fn own_config(config: AnyConfig) -> Option<Self::Config> {
        if let AnyConfig::Raft(config) = config { Some(config) } else { None }
    }

    fn given(current_term: Term, voted_for: Option<NodeId>) -> Option<HardState> {
        Some(HardState { current_term, voted_for })
    }
}
