//! The adapter for the test cluster. Requires the feature `testing`.

use std::sync::Arc;

use quorumscope_base::rules::Switches;
use quorumscope_base::testing::CLUSTER;
use quorumscope_base::types::{NodeId, TimeDelta};
use quorumscope_bft::testing::{EpochProtocol, Promise, TestKeys, TestProtocol, TestSettings};

use super::{Config, Event, Message, Pbft, Settings};

/// Returns PBFT's settings for the test cluster, with a small window.
pub fn pbft_settings(test: TestSettings) -> Settings {
    Settings {
        checkpoint_interval: test.checkpoint_interval,
        checkpoint_bytes: test.checkpoint_bytes,
        limits: test.limits,
        window: 16,
        pipeline: 4,
        chunk_bytes: test.chunk_bytes,
        snapshot_log_bytes: test.snapshot_log_bytes,
        retransmit: test.retransmit,
        idle_status: TimeDelta::from_millis(500),
        request_timeout: test.request_timeout,
        ..Settings::new(CLUSTER, test.voters)
    }
}

impl TestProtocol for Pbft<Switches> {
    type OwnEvent = Event;

    fn config(settings: TestSettings, rules: Switches) -> Self::Config {
        Config::new(pbft_settings(settings), rules, Arc::new(TestKeys)).expect("valid settings")
    }

    fn promise(message: &Message) -> Option<Promise> {
        let (kind, subject) = match message {
            Message::Prepare(vote) => (4, vote.subject),
            Message::Commit(vote) => (5, vote.subject),
            _ => return None,
        };
        Some((vec![kind, subject.view.0, subject.sequence.0], subject.hash))
    }

    fn leaders_promise(message: &Message, from: NodeId, voters: &[NodeId]) -> Option<Promise> {
        let Message::PrePrepare(said) = message else { return None };
        let primary = voters[(said.view.0 % voters.len() as u64) as usize];
        (from == primary).then(|| (vec![3, said.view.0, said.sequence.0], said.value.hash()))
    }
}

impl EpochProtocol for Pbft<Switches> {}
