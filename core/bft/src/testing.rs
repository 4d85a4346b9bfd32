//! Adapters that let the test cluster configure each protocol and check its messages for equivocation.
//!
//! Requires the feature `testing`. The adapters are here so that a protocol can implement them without depending on
//! `quorumscope-machine`. Tests import them through `quorumscope-testing`.

#![allow(missing_docs, reason = "test code")]

use std::fmt::Debug;
use std::sync::Arc;

use quorumscope_base::crypto::{Hash256, Identity, Signer};
use quorumscope_base::protocol::Protocol;
use quorumscope_base::rules::Switches;
use quorumscope_base::testing::TestSigner;
use quorumscope_base::types::{NodeId, TimeDelta};

use crate::epoch::{ClassifiedRef, Epochs, Instance, Message};
use crate::pool::Limits;
use crate::{ReplicaEvent, Signers};

/// A key (such as message kind, view and sequence number) and the hash of a statement. An honest replica makes at most
/// one statement per key.
pub type Promise = (Vec<u64>, Hash256);

/// The first element of the key of a vote to end an epoch.
const END_VOTE_KEY: u64 = 8;

/// The scope of epoch 0. Lower scopes are left to the protocols.
const FIRST_EPOCH_SCOPE: u64 = 2_000;

/// A protocol that the test cluster can run.
pub trait TestProtocol: Protocol<Event = ReplicaEvent<Self::OwnEvent>> {
    /// The events of the protocol itself, without those about evidence and epochs.
    type OwnEvent: Clone + Debug;

    fn config(settings: TestSettings, rules: Switches) -> Self::Config;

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

/// The settings that all protocols take from the test cluster.
#[derive(Clone, Debug)]
pub struct TestSettings {
    pub voters: Vec<NodeId>,
    pub checkpoint_interval: u32,
    pub checkpoint_bytes: u32,
    pub limits: Limits,
    pub chunk_bytes: u32,
    pub snapshot_log_bytes: u32,
    pub retransmit: TimeDelta,
    /// The initial and the maximum request timeout.
    pub request_timeout: (TimeDelta, TimeDelta),
}

/// Returns test settings with frequent checkpoints and short timeouts.
pub fn settings(nodes: u32) -> TestSettings {
    TestSettings {
        voters: (1..=nodes).map(NodeId).collect(),
        checkpoint_interval: 4,
        checkpoint_bytes: 16 << 20,
        limits: Limits::default(),
        chunk_bytes: 64,
        snapshot_log_bytes: 0,
        retransmit: TimeDelta::from_millis(60),
        request_timeout: (TimeDelta::from_millis(300), TimeDelta::from_millis(2_400)),
    }
}

/// Scopes a promise to one phase, era or epoch by appending `scope` to its key.
pub fn scoped_promise(scope: u64, (mut key, statement): Promise) -> Promise {
    key.push(scope);
    (key, statement)
}

pub fn hash_of(statement: &impl serde::Serialize) -> Hash256 {
    Hash256::of(&postcard::to_allocvec(statement).expect("the value can be encoded"))
}

/// A protocol that the test cluster can run in epochs.
pub trait EpochProtocol: Instance + TestProtocol {
    /// The maximum number of times that a request may be ordered during a membership change. Sessions execute it only
    /// once.
    const ORDERED_AT_MOST: usize = 1;

    fn config_in_epochs(settings: TestSettings, rules: Switches) -> Self::Config {
        Self::config(settings, rules)
    }
}

impl<P: EpochProtocol> TestProtocol for Epochs<P> {
    type OwnEvent = P::OwnEvent;

    fn config(settings: TestSettings, rules: Switches) -> P::Config {
        P::config_in_epochs(settings, rules)
    }

    fn promise(message: &P::Message) -> Option<Promise> {
        match P::classify_ref(message) {
            ClassifiedRef::Unwrapped(message) => P::promise(message),
            ClassifiedRef::Later(epoch, message) => {
                Some(scoped_promise(FIRST_EPOCH_SCOPE + epoch, P::promise(message)?))
            }
            ClassifiedRef::Epoch(Message::EndVote(vote)) => {
                Some((vec![END_VOTE_KEY, vote.epoch], hash_of(&vote.checkpoint)))
            }
            ClassifiedRef::Epoch(_) => None,
        }
    }

    fn epoch_and_voters(&self) -> Option<(u64, &[NodeId])> {
        Some((self.epoch(), &self.members().voters))
    }
}

/// Provides a `TestSigner` for every node.
#[derive(Debug)]
pub struct TestKeys;

impl Signers for TestKeys {
    fn signer(&self, node: NodeId) -> Option<Arc<dyn Signer>> {
        Some(Arc::new(TestSigner(Identity::Node(node))))
    }
}
