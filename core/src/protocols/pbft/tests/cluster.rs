//! What the tests of PBFT add to the shared test cluster.

use std::sync::Arc;

use crate::crypto::{Ed25519Ring, Ed25519Signer, Hash256, Identity, Signer};
use crate::event::Event as AnyEvent;
use crate::protocol::{Effect, Effects, Input, Protocol as _};
use crate::protocols::pbft::{Config, Event, Message, Pbft, Settings};
use crate::replica::Signers;
use crate::replica::testing::cluster::{self, Subject, test_config};
pub(super) use crate::replica::testing::cluster::{Network, ROUGH, n, settings};
use crate::rules::Switches;
use crate::types::{ClientId, Mono, NodeId, Now, Wall};

pub(super) type Cluster = cluster::Cluster<Pbft<Switches>>;
pub(super) type Tamper = cluster::Tamper<Message>;

impl Subject for Pbft<Switches> {
    fn config(settings: Settings, rules: Switches) -> Config<Switches> {
        test_config(settings, rules)
    }

    fn is_relayed(message: &Message, from: NodeId, voters: &[NodeId]) -> bool {
        matches!(message, Message::PrePrepare(said) if voters[(said.view.0 % voters.len() as u64) as usize] != from)
    }

    fn says(message: &Message) -> Option<(Vec<u64>, Hash256)> {
        let (kind, subject) = match message {
            Message::PrePrepare(said) => (1, said.subject()),
            Message::Prepare(vote) => (2, vote.subject),
            Message::Commit(vote) => (3, vote.subject),
            _ => return None,
        };
        Some((vec![kind, subject.view.0, subject.sequence.0], subject.hash))
    }
}

fn secret(identity: Identity) -> Ed25519Signer {
    Ed25519Signer::new(identity, Hash256::of(&identity.bytes()).0)
}

fn real_signer(identity: Identity) -> Arc<dyn Signer> {
    Arc::new(secret(identity))
}

#[derive(Debug)]
struct RealKeys;

impl Signers for RealKeys {
    fn signer(&self, node: NodeId) -> Option<Arc<dyn Signer>> {
        Some(real_signer(Identity::Node(node)))
    }
}

impl Cluster {
    /// With real keys.
    pub(super) fn real(nodes: u32, seed: u64) -> Self {
        let mut ring = Ed25519Ring::default();
        let nodes_of = (1..=nodes).map(|node| Identity::Node(NodeId(node)));
        for identity in nodes_of.chain((1..=4).map(|client| Identity::Client(ClientId(client)))) {
            ring.register(identity, secret(identity).public_key()).expect("a fresh key");
        }
        let config = Config::new(settings(nodes), Switches::all_on(), Arc::new(RealKeys)).expect("settings");
        let mut cluster = Self::of(config, settings(nodes), seed);
        cluster.verifier = Arc::new(ring);
        cluster.sign = real_signer;
        cluster
    }

    pub(super) fn view(&self, node: u32) -> u64 {
        self.node(node).replica.view().0
    }

    pub(super) fn executed(&self, node: u32) -> u64 {
        self.node(node).replica.executed().0
    }

    pub(super) fn noted(&self, node: u32, wanted: impl Fn(&Event) -> bool) -> bool {
        self.node(node).events.iter().any(|event| matches!(event, AnyEvent::Pbft(event) if wanted(event)))
    }

    /// Whether writes of a node are on their way.
    pub(super) fn has_unsynced(&self, node: u32) -> bool {
        !self.node(node).writes.is_empty()
    }

    /// Has a primary order a batch without requests.
    pub(super) fn tick_now(&mut self, node: u32) {
        let now = self.clock(self.node(node).skew);
        let mut out = Effects::listening();
        let replica = &mut self.nodes.get_mut(&n(node)).expect("a member").replica;
        replica.propose(now, Vec::new(), &mut out);
        self.take(n(node), out);
        self.step(n(node), Input::ExpiryAt(None));
    }

    /// One step whose effects go nowhere; messages are counted.
    pub(super) fn step_alone(&mut self, node: NodeId, input: Input<Message>) {
        let Some(member) = self.nodes.get_mut(&node).filter(|node| node.broken.is_none()) else { return };
        let now = Now { mono: Mono(self.now), wall: Wall(self.now + member.skew) };
        let mut out = Effects::listening();
        member.replica.step(now, input, &mut out);
        for effect in out.drain() {
            match effect {
                Effect::Send { .. } => self.sent += 1,
                Effect::Broken(fact) => member.broken = Some(fact),
                _ => {}
            }
        }
    }
}
