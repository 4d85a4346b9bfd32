//! The adapter for the test cluster. Requires the feature `testing`.

use std::sync::Arc;

use quorumscope_base::rules::Switches;
use quorumscope_base::testing::CLUSTER;
use quorumscope_bft::testing::{EpochProtocol, Promise, TestKeys, TestProtocol, TestSettings};

use super::{Config, Event, HotStuff, Message};

// The first element of a promise's key gives the kind of promise.
const VOTE_PROMISE: u64 = 1;
const PROPOSAL_PROMISE: u64 = 2;

impl TestProtocol for HotStuff<Switches> {
    type OwnEvent = Event;

    fn config(settings: TestSettings, rules: Switches) -> Self::Config {
        let mut config = Config::new(CLUSTER, settings.voters, Arc::new(TestKeys), rules);
        config.settings.checkpoint_interval = settings.checkpoint_interval;
        config.settings.checkpoint_bytes = settings.checkpoint_bytes;
        config.settings.pool = settings.limits;
        config.settings.chunk_bytes = settings.chunk_bytes;
        config.settings.snapshot_log_bytes = settings.snapshot_log_bytes;
        config.settings.fetch_retry = settings.retransmit;
        // Small blocks keep more of them in flight.
        config.settings.max_batch_requests = 1;
        (config.settings.view_timeout, config.settings.max_view_timeout) = settings.request_timeout;
        config
    }

    fn promise(message: &Message) -> Option<Promise> {
        match message {
            Message::Vote(vote) => Some((vec![VOTE_PROMISE, vote.view.0], vote.block)),
            Message::Proposal(proposal) => {
                Some((vec![PROPOSAL_PROMISE, proposal.block.view().0], proposal.block.hash()))
            }
            _ => None,
        }
    }
}

impl EpochProtocol for HotStuff<Switches> {}
