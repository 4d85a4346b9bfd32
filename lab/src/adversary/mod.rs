//! Byzantine behaviour for simulated nodes.
//!
//! A Byzantine node runs the honest protocol and passes each outgoing message through its attacks ([`Attack`]), in
//! order. It does not wait for disk writes. It holds only its own key and those of colluding nodes, so it cannot sign
//! for an honest node. The run's seed determines its random choices.
//!
//! `generic` has the attacks that work in every protocol, and `protocols/<name>/lies` has the others. `aim` validates
//! an attack's targets, `epoch` carries attacks across membership changes, `frame` forges evidence, and `copy` runs a
//! twin's second copy. `sim::lie` delivers the resulting messages. Crash-tolerant protocols have no Byzantine nodes.

mod aim;
mod copy;
mod epoch;
pub(crate) mod frame;
mod generic;
#[cfg(test)]
mod tests;
mod trick;

use std::collections::VecDeque;
use std::sync::Arc;

use quorumscope_core::crypto::{Signature, Signer, Statement};
use quorumscope_core::few;
use quorumscope_core::protocol::Protocol;
use quorumscope_core::quorum::Byzantine;
use quorumscope_core::record::{Endpoint, Recordable};
use quorumscope_core::replica::Certificate;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{ClientId, NodeId, TimeDelta};

pub(crate) use aim::{is_idle, misses};
pub(crate) use copy::Copy;
pub use trick::Attack;

/// The maximum number of messages that a Byzantine node keeps for replay.
const REMEMBERED: usize = 32;

/// The attack plan that a group of colluding Byzantine nodes shares.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// The Byzantine nodes, sorted.
    pub(crate) liars: Vec<NodeId>,
    /// The attacks, in the order in which they apply.
    pub(crate) tricks: Vec<Attack>,
    /// The victims: nodes that talk to a twin's second copy, nodes from which messages are withheld, and censored
    /// clients.
    pub(crate) against: Vec<Endpoint>,
    /// The current voters and their quorum size.
    pub(crate) quorum: Byzantine,
    /// The keys of `liars`.
    pub(crate) signers: Vec<(NodeId, Arc<dyn Signer>)>,
}

impl Plan {
    pub(crate) fn has(&self, trick: Attack) -> bool {
        self.tricks.contains(&trick)
    }

    pub(crate) fn is_against(&self, node: NodeId) -> bool {
        self.against.contains(&Endpoint::Node(node))
    }

    fn censors(&self, client: ClientId) -> bool {
        self.has(Attack::Censor) && self.against.contains(&Endpoint::Client(client))
    }

    /// Picks random victims: some but not all of the other nodes, and one client.
    pub(crate) fn victims(others: &[NodeId], clients: &[ClientId], rng: &mut Rng) -> Vec<Endpoint> {
        let mut pool = others.to_vec();
        let most = (pool.len() as u64).saturating_sub(1).max(1);
        let mut against = Vec::new();
        for _ in 0..1 + rng.below(most) {
            if !pool.is_empty() {
                against.push(Endpoint::Node(pool.swap_remove(place(rng, pool.len()))));
            }
        }
        against.extend(pick(rng, clients).copied().map(Endpoint::Client));
        few::distinct(against)
    }
}

/// An outgoing message of a Byzantine node.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Outgoing<M> {
    pub(crate) to: NodeId,
    pub(crate) message: M,
    /// The delay added to the network latency.
    pub(crate) late: TimeDelta,
    /// Whether a twin's second copy sends it.
    pub(crate) second: bool,
}

/// The context that an attack uses to forge messages: configuration, keys, randomness and message history.
pub(crate) struct Attacker<'a, P: Protocol> {
    pub(crate) config: &'a P::Config,
    pub(crate) plan: &'a Plan,
    pub(crate) me: NodeId,
    pub(crate) rng: &'a mut Rng,
    /// Messages that the node sent, and proposals that it received.
    pub(crate) memory: &'a dyn Memory<P::Message>,
}

/// The messages that a Byzantine node has stored, oldest first.
pub(crate) trait Memory<M> {
    /// The message at this position, if any.
    fn at(&self, place: usize) -> Option<&M>;
}

impl<M> Memory<M> for VecDeque<M> {
    fn at(&self, place: usize) -> Option<&M> {
        self.get(place)
    }
}

impl<P: Protocol> Attacker<'_, P> {
    /// Signs `statement` as node `of` if a colluding node has that key. Otherwise returns random bytes.
    pub(crate) fn signature(&mut self, of: NodeId, statement: &Statement) -> Signature {
        match self.plan.signers.iter().find(|(node, _)| *node == of) {
            Some((_, signer)) => signer.sign(statement),
            None => made_up(self.rng),
        }
    }

    /// Signs `statement` with the node's own key.
    pub(crate) fn sign(&mut self, statement: &Statement) -> Signature {
        self.signature(self.me, statement)
    }

    /// Forges a quorum certificate. Only the colluding nodes' signatures in it are valid.
    pub(crate) fn certificate(&mut self, statement: impl Fn(NodeId) -> Statement) -> Certificate {
        let quorum = self.plan.quorum.clone();
        let mut signed = Vec::new();
        for node in quorum.voters() {
            signed.push((*node, self.signature(*node, &statement(*node))));
        }
        Certificate::of(signed.into_iter(), quorum.needed())
    }

    /// True with a probability of 1 in `many`.
    pub(crate) fn one_in(&mut self, many: u64) -> bool {
        self.rng.below(many) == 0
    }
}

fn made_up(rng: &mut Rng) -> Signature {
    let mut bytes = [0; 64];
    for chunk in bytes.chunks_mut(8) {
        chunk.copy_from_slice(&rng.bits().to_le_bytes());
    }
    Signature(bytes)
}

/// A random index into a list of this length.
fn place(rng: &mut Rng, length: usize) -> usize {
    usize::try_from(rng.below(length as u64)).unwrap_or_default()
}

pub(crate) fn pick<'a, T>(rng: &mut Rng, list: &'a [T]) -> Option<&'a T> {
    list.get(place(rng, list.len()))
}

/// The protocol-specific attacks. Crash-tolerant protocols keep the default methods, which do not attack.
pub(crate) trait Deceive: Recordable {
    /// Returns the messages to send instead of `message`, or `None` if the attack does not apply to it.
    fn lie(_trick: Attack, _message: &Self::Message, _means: &mut Attacker<'_, Self>) -> Option<Vec<Self::Message>> {
        None
    }

    /// Returns extra messages to send in response to a received one.
    fn retort(_trick: Attack, _heard: &Self::Message, _means: &mut Attacker<'_, Self>) -> Vec<(NodeId, Self::Message)> {
        Vec::new()
    }

    /// Removes the requests of censored clients from a message. Returns `None` if nothing remains.
    fn without(message: Self::Message, _censored: &dyn Fn(ClientId) -> bool) -> Option<Self::Message> {
        Some(message)
    }

    /// Returns whether to store a received message for later attacks.
    fn is_memorable(_heard: &Self::Message) -> bool {
        false
    }

    /// Flips random bits in a message. Returns `None` unless the result decodes to a different message.
    fn corrupted(message: &Self::Message, rng: &mut Rng) -> Option<Self::Message> {
        generic::corrupt(message, rng)
    }
}

/// The adversary that controls a Byzantine node.
#[derive(Clone, Debug)]
pub(crate) struct Liar<P: Protocol> {
    pub(crate) plan: Arc<Plan>,
    me: NodeId,
    rng: Rng,
    memory: VecDeque<P::Message>,
    /// A twin's second copy; `None` if the node is down or is not a twin.
    pub(crate) copy: Option<Copy<P>>,
    /// Whether the node violated one of its own invariants. It then sends nothing.
    pub(crate) broken: bool,
}

/// A received message after the adversary has filtered it.
pub(crate) struct Incoming<M> {
    /// The message for the protocol; `None` if it was censored.
    pub(crate) message: Option<M>,
    /// Whether the second copy receives it.
    pub(crate) second: bool,
    /// Messages that the adversary sends in immediate response.
    pub(crate) retorts: Vec<Outgoing<M>>,
}

impl<P: Deceive> Liar<P> {
    pub(crate) fn new(plan: Arc<Plan>, me: NodeId, rng: Rng) -> Self {
        Self { plan, me, rng, memory: VecDeque::new(), copy: None, broken: false }
    }

    /// Updates the voters used in forged certificates.
    pub(crate) fn learns_voters(&mut self, voters: &[NodeId]) {
        Arc::make_mut(&mut self.plan).quorum = Byzantine::of(voters, false);
    }

    /// Adopts `plan` if it has the same twins and attacks, so that only the partition changes. Returns whether it did.
    pub(crate) fn goes_on_with(&mut self, plan: &Arc<Plan>) -> bool {
        let same = self.plan.liars == plan.liars && self.plan.tricks == plan.tricks;
        let goes_on = same && self.plan.has(Attack::Twins);
        if goes_on {
            self.plan = Arc::clone(plan);
        }
        goes_on
    }

    /// Returns whether this node and `other` are colluding twins, which communicate regardless of the partition.
    fn is_twin_of(&self, other: NodeId) -> bool {
        self.copy.is_some() && self.plan.liars.contains(&other)
    }

    /// Applies the attacks to an outgoing message and returns the messages to send. Calls `done` for each attack used.
    pub(crate) fn says(
        &mut self,
        config: &P::Config,
        said: Outgoing<P::Message>,
        done: &mut dyn FnMut(Attack),
    ) -> Vec<Outgoing<P::Message>> {
        if self.copy.is_some() && !self.is_twin_of(said.to) && said.second != self.plan.is_against(said.to) {
            return Vec::new(); // The other copy talks to that node.
        }
        if said.second {
            done(Attack::Twins);
        }
        self.remember(&said.message);
        let plan = Arc::clone(&self.plan);
        let mut saying = vec![said];
        for trick in &plan.tricks {
            let mut next = Vec::new();
            for said in saying {
                generic::pass(self, config, *trick, said, &mut next, done);
            }
            saying = next;
        }
        saying
    }

    /// Filters a received message. `of_second` is true if a twin's second copy sent it.
    pub(crate) fn hears(
        &mut self,
        config: &P::Config,
        from: NodeId,
        message: P::Message,
        of_second: bool,
        done: &mut dyn FnMut(Attack),
    ) -> Incoming<P::Message> {
        let second = if self.is_twin_of(from) { of_second } else { self.copy.is_some() && self.plan.is_against(from) };
        if P::is_memorable(&message) {
            self.remember(&message);
        }
        let plan = Arc::clone(&self.plan);
        let mut retorts = Vec::new();
        for trick in &plan.tricks {
            for (to, message) in P::retort(*trick, &message, &mut self.attacker(config)) {
                done(*trick);
                retorts.push(Outgoing { to, message, late: TimeDelta(0), second });
            }
        }
        let message = if plan.has(Attack::Censor) {
            let left = P::without(message.clone(), &|client| plan.censors(client));
            if left.as_ref() != Some(&message) {
                done(Attack::Censor);
            }
            left
        } else {
            Some(message)
        };
        Incoming { message, second, retorts }
    }

    /// Returns whether the node accepts requests from `client`, rather than censoring them.
    pub(crate) fn takes(&self, client: ClientId) -> bool {
        !self.plan.censors(client)
    }

    fn attacker<'a>(&'a mut self, config: &'a P::Config) -> Attacker<'a, P> {
        Attacker { config, plan: &self.plan, me: self.me, rng: &mut self.rng, memory: &self.memory }
    }

    fn remember(&mut self, message: &P::Message) {
        if self.memory.len() >= REMEMBERED {
            // Evict at random, so that replayed messages can be of any age.
            self.memory.remove(place(&mut self.rng, REMEMBERED));
        }
        self.memory.push_back(message.clone());
    }
}
