//! The adapter for the test cluster. Requires the feature `testing`.

use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::rules::Switches;
use quorumscope_base::types::TimeDelta;
use quorumscope_bft::testing::{EpochProtocol, Promise, TestKeys, TestProtocol, TestSettings, hash_of, scoped_promise};
use quorumscope_pbft::Pbft;
use quorumscope_pbft::testing::pbft_settings;

use super::{Config, Hybrid, InnerEvent, Message, Settings, rounds, threat};

// The first element of a promise's key gives the kind of promise.
pub(crate) const ACK_PROMISE: u64 = 1;
pub(crate) const VOTE_PROMISE: u64 = 2;
const FINAL_STATE_PROMISE: u64 = 6;
pub(crate) const STOP_PROMISE: u64 = 7;

// Scopes keep the promises of different instances apart.
const OPENING_SCOPE: u64 = 1;
const PBFT_SCOPE: u64 = 2;
const ERA_SCOPE_BASE: u64 = 1_000;

/// Threat settings with which the hybrid protocol switches back to two rounds within about two seconds.
pub const SHORT_DWELL: threat::Settings = threat::Settings {
    window: TimeDelta::from_millis(500),
    dwell: TimeDelta::from_millis(700),
    longest_dwell: TimeDelta::from_millis(2_800),
};

/// Returns a configuration with test keys and the given threat settings.
pub fn hybrid_config(bft: TestSettings, threat: threat::Settings, rules: Switches) -> Config<Switches> {
    Config::new(Settings { bft: pbft_settings(bft), threat }, rules, Arc::new(TestKeys)).expect("valid settings")
}

impl TestProtocol for Hybrid<Switches> {
    type OwnEvent = InnerEvent;

    fn config(settings: TestSettings, rules: Switches) -> Self::Config {
        hybrid_config(settings, threat::Settings::default(), rules)
    }

    fn promise(message: &Message) -> Option<Promise> {
        match message {
            Message::Rounds(message) => rounds_promise(message),
            Message::Opening(message) => Some(scoped_promise(OPENING_SCOPE, Pbft::promise(message)?)),
            Message::Bft(message) => Some(scoped_promise(PBFT_SCOPE, Pbft::promise(message)?)),
            Message::Root(vote) => {
                let (state, _) = &**vote;
                Some((vec![FINAL_STATE_PROMISE], state.chain))
            }
            Message::Stop(stop) => Some((vec![STOP_PROMISE, u64::from(stop.replica.0)], hash_of(&**stop))),
            Message::Later { era, message } => Some(scoped_promise(ERA_SCOPE_BASE + era, Self::promise(message)?)),
            _ => None,
        }
    }
}

impl EpochProtocol for Hybrid<Switches> {
    /// A follower that starts an epoch later than its leader may forward requests that the leader has already ordered.
    const ORDERED_AT_MOST: usize = 2;

    fn config_in_epochs(settings: TestSettings, rules: Switches) -> Self::Config {
        hybrid_config(settings, SHORT_DWELL, rules)
    }
}

/// [`TestProtocol::promise`] for a message of the two-round protocol.
pub(crate) fn rounds_promise(message: &rounds::Message) -> Option<Promise> {
    let ack_promise = |mark: rounds::Mark| (vec![ACK_PROMISE, mark.term.0, mark.sequence.0], mark.hash);
    match message {
        rounds::Message::Append(append) => Some(ack_promise(append.ack.mark)),
        rounds::Message::Ack(ack) => Some(ack_promise(ack.mark)),
        rounds::Message::Vote(vote) => {
            let prepared_hash = vote.prepared.as_ref().map_or(Hash256::ZERO, |prepared| prepared.mark.hash);
            Some((vec![VOTE_PROMISE, vote.term.0], prepared_hash))
        }
        _ => None,
    }
}
