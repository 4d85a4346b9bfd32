//! The adapter for the test cluster. Requires the feature `testing`.

use std::sync::Arc;

use quorumscope_base::rules::Switches;
use quorumscope_base::testing::CLUSTER;
use quorumscope_base::types::{NodeId, TimeDelta};
use quorumscope_bft::testing::{EpochProtocol, Promise, TestKeys, TestProtocol, TestSettings};

use super::{Config, Event, Message, Pbft, Settings};

/// The first element of a promise's key, which distinguishes the three phases.
const PRE_PREPARE_TAG: u64 = 3;
const PREPARE_TAG: u64 = 4;
const COMMIT_TAG: u64 = 5;

/// Returns PBFT's settings for the test cluster, with a small window.
pub fn pbft_settings(test_settings: TestSettings) -> Settings {
    Settings {
        checkpoint_interval: test_settings.checkpoint_interval,
        checkpoint_bytes: test_settings.checkpoint_bytes,
        limits: test_settings.limits,
        window: 16,
        pipeline: 4,
        chunk_bytes: test_settings.chunk_bytes,
        snapshot_log_bytes: test_settings.snapshot_log_bytes,
        retransmit: test_settings.retransmit,
        idle_status: TimeDelta::from_millis(500),
        request_timeout: test_settings.request_timeout,
        ..Settings::new(CLUSTER, test_settings.voters)
    }
}

impl TestProtocol for Pbft<Switches> {
    type OwnEvent = Event;

    fn config(settings: TestSettings, rules: Switches) -> Self::Config {
        Config::new(pbft_settings(settings), rules, Arc::new(TestKeys)).expect("valid settings")
    }

    fn promise(message: &Message) -> Option<Promise> {
        let (kind, subject) = match message {
            Message::Prepare(vote) => (PREPARE_TAG, vote.subject),
            Message::Commit(vote) => (COMMIT_TAG, vote.subject),
            _ => return None,
        };
        Some((vec![kind, subject.view.0, subject.sequence.0], subject.hash))
    }

    fn leaders_promise(message: &Message, from: NodeId, voters: &[NodeId]) -> Option<Promise> {
        let Message::PrePrepare(pre_prepare) = message else { return None };
        let primary = voters[(pre_prepare.view.0 % voters.len() as u64) as usize];
        if from != primary {
            return None;
        }
        Some((vec![PRE_PREPARE_TAG, pre_prepare.view.0, pre_prepare.sequence.0], pre_prepare.value.hash()))
    }
}

impl EpochProtocol for Pbft<Switches> {}
