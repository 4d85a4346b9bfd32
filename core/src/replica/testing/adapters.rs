//! Adapters that let the test cluster configure each protocol and check its messages for equivocation.

use std::sync::Arc;

use super::{CLUSTER, TestKeys};
use crate::crypto::Hash256;
use crate::event::Event;
use crate::protocol::Protocol;
use crate::protocols::hotstuff::{self, HotStuff};
use crate::protocols::hybrid::rounds::{self, Rounds};
use crate::protocols::hybrid::{self, Hybrid, threat};
use crate::protocols::pbft::{self, Pbft, Settings};
use crate::rules::Switches;
use crate::types::{NodeId, TimeDelta};

/// A key (such as message kind, view and sequence number) and the hash of a statement. An honest replica makes at most
/// one statement per key.
pub(crate) type Promise = (Vec<u64>, Hash256);

/// A protocol that the test cluster can run.
pub(crate) trait TestProtocol: Protocol<Event: Into<Event>> {
    fn config(settings: Settings, rules: Switches) -> Self::Config;

    /// The statement to which `message` commits its sender, if any.
    fn promise(message: &Self::Message) -> Option<Promise>;

    /// Like `promise`, for a message that commits `from` only if it is the leader. Other replicas may relay such a
    /// message.
    fn leaders_promise(_message: &Self::Message, _from: NodeId, _voters: &[NodeId]) -> Option<Promise> {
        None
    }

    /// The replica's epoch and its voters, if voters can change.
    fn epoch_and_voters(&self) -> Option<(u64, &[NodeId])> {
        None
    }
}

/// Returns test settings with a small window and short timeouts.
pub(crate) fn settings(nodes: u32) -> Settings {
    Settings {
        checkpoint_interval: 4,
        window: 16,
        pipeline: 4,
        chunk_bytes: 64,
        retransmit: TimeDelta::from_millis(60),
        idle_status: TimeDelta::from_millis(500),
        request_timeout: (TimeDelta::from_millis(300), TimeDelta::from_millis(2_400)),
        ..Settings::new(CLUSTER, (1..=nodes).map(NodeId).collect())
    }
}

/// Threat settings with which the hybrid protocol switches back to two rounds within about two seconds.
pub(crate) const FORGETFUL: threat::Settings = threat::Settings {
    window: TimeDelta::from_millis(500),
    dwell: TimeDelta::from_millis(700),
    longest_dwell: TimeDelta::from_millis(2_800),
};

pub(crate) fn hybrid_config(bft: Settings, threat: threat::Settings, rules: Switches) -> hybrid::Config<Switches> {
    hybrid::Config::new(hybrid::Settings { bft, threat }, rules, Arc::new(TestKeys)).expect("valid settings")
}

/// Scopes a promise to one phase, era or epoch by appending `scope` to its key.
pub(super) fn within(scope: u64, (mut topic, statement): Promise) -> Promise {
    topic.push(scope);
    (topic, statement)
}

pub(super) fn hash_of(statement: &impl serde::Serialize) -> Hash256 {
    Hash256::of(&postcard::to_allocvec(statement).expect("the value can be encoded"))
}

impl TestProtocol for Pbft<Switches> {
    fn config(settings: Settings, rules: Switches) -> Self::Config {
        pbft::Config::new(settings, rules, Arc::new(TestKeys)).expect("valid settings")
    }

    fn promise(message: &pbft::Message) -> Option<Promise> {
        let (kind, subject) = match message {
            pbft::Message::Prepare(vote) => (4, vote.subject),
            pbft::Message::Commit(vote) => (5, vote.subject),
            _ => return None,
        };
        Some((vec![kind, subject.view.0, subject.sequence.0], subject.hash))
    }

    fn leaders_promise(message: &pbft::Message, from: NodeId, voters: &[NodeId]) -> Option<Promise> {
        let pbft::Message::PrePrepare(said) = message else { return None };
        let primary = voters[(said.view.0 % voters.len() as u64) as usize];
        (from == primary).then(|| (vec![3, said.view.0, said.sequence.0], said.value.hash()))
    }
}

impl TestProtocol for HotStuff<Switches> {
    fn config(settings: Settings, rules: Switches) -> Self::Config {
        let mut config = hotstuff::Config::new(settings.cluster, settings.voters, Arc::new(TestKeys), rules);
        config.settings.checkpoint_interval = settings.checkpoint_interval;
        config.settings.chunk_bytes = settings.chunk_bytes;
        config.settings.snapshot_log_bytes = settings.snapshot_log_bytes;
        config.settings.fetch_retry = settings.retransmit;
        // Small blocks keep more of them in flight.
        config.settings.max_batch_requests = 1;
        (config.settings.view_timeout, config.settings.max_view_timeout) = settings.request_timeout;
        config
    }

    fn promise(message: &hotstuff::Message) -> Option<Promise> {
        match message {
            hotstuff::Message::Vote(vote) => Some((vec![1, vote.view.0], vote.block)),
            hotstuff::Message::Proposal(proposal) => Some((vec![2, proposal.block.view().0], proposal.block.hash())),
            _ => None,
        }
    }
}

impl TestProtocol for Rounds<Switches> {
    fn config(settings: Settings, rules: Switches) -> Self::Config {
        Pbft::config(settings, rules)
    }

    fn promise(message: &rounds::Message) -> Option<Promise> {
        let acknowledged = |mark: rounds::Mark| (vec![1, mark.term.0, mark.sequence.0], mark.hash);
        match message {
            rounds::Message::Append(append) => Some(acknowledged(append.ack.mark)),
            rounds::Message::Ack(ack) => Some(acknowledged(ack.mark)),
            rounds::Message::Vote(vote) => {
                Some((vec![2, vote.term.0], vote.prepared.as_ref().map_or(Hash256::ZERO, |shown| shown.mark.hash)))
            }
            _ => None,
        }
    }
}

impl TestProtocol for Hybrid<Switches> {
    fn config(settings: Settings, rules: Switches) -> Self::Config {
        hybrid_config(settings, threat::Settings::default(), rules)
    }

    fn promise(message: &hybrid::Message) -> Option<Promise> {
        match message {
            hybrid::Message::Rounds(message) => Rounds::promise(message),
            hybrid::Message::Opening(message) => Some(within(1, Pbft::promise(message)?)),
            hybrid::Message::Bft(message) => Some(within(2, Pbft::promise(message)?)),
            hybrid::Message::Root(said) => Some((vec![6], said.0.chain)),
            hybrid::Message::Stop(stop) => Some((vec![7, u64::from(stop.replica.0)], hash_of(&**stop))),
            hybrid::Message::Later { era, message } => Some(within(1_000 + era, Self::promise(message)?)),
            _ => None,
        }
    }
}
