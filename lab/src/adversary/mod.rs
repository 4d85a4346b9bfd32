//! Byzantine behaviour for simulated nodes.
//!
//! A liar runs the honest protocol and passes each outgoing message through its [`Trick`]s, in order. It does not wait
//! for its disk. It holds only its own key and those of colluding liars, so it cannot sign for an honest node. The
//! run's seed decides its random choices.
//!
//! `generic` has the tricks that work in every protocol; `protocols/<name>/lies` has the others. `aim` checks a trick's
//! targets, `epoch` carries tricks across reconfigurations, `frame` forges evidence, and `copy` runs a twin's second
//! half. The simulator delivers the lies (`sim::lie`). Crash-tolerant protocols have no liars.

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
use quorumscope_core::types::{ClientId, NodeId, Span};

pub(crate) use aim::{is_idle, misses};
pub(crate) use copy::Copy;
pub use trick::Trick;

/// How many messages a liar keeps for replay.
const REMEMBERED: usize = 32;

/// The shared plan of colluding liars.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// The liars, sorted.
    pub(crate) liars: Vec<NodeId>,
    /// The tricks, in the order in which they apply.
    pub(crate) tricks: Vec<Trick>,
    /// The victims: nodes on a twin's second side, nodes whose messages are withheld, and censored clients.
    pub(crate) against: Vec<Endpoint>,
    /// The voters.
    pub(crate) quorum: Byzantine,
    /// The keys of `liars`.
    pub(crate) signers: Vec<(NodeId, Arc<dyn Signer>)>,
}

impl Plan {
    /// Whether the plan has this trick.
    pub(crate) fn has(&self, trick: Trick) -> bool {
        self.tricks.contains(&trick)
    }

    pub(crate) fn is_against(&self, node: NodeId) -> bool {
        self.against.contains(&Endpoint::Node(node))
    }

    fn censors(&self, client: ClientId) -> bool {
        self.has(Trick::Censor) && self.against.contains(&Endpoint::Client(client))
    }

    /// Draws the victims: some but not all of the other nodes, and one client.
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

/// A message that leaves a liar.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Outgoing<M> {
    /// The receiver.
    pub(crate) to: NodeId,
    /// The message.
    pub(crate) message: M,
    /// The extra delay.
    pub(crate) late: Span,
    /// Whether a twin's second copy sends it.
    pub(crate) second: bool,
}

/// A liar's means to build a lie.
pub(crate) struct Attacker<'a, P: Protocol> {
    pub(crate) config: &'a P::Config,
    pub(crate) plan: &'a Plan,
    pub(crate) me: NodeId,
    pub(crate) rng: &'a mut Rng,
    /// Messages that it sent, and proposals that it received.
    pub(crate) memory: &'a dyn Memory<P::Message>,
}

/// The messages that a liar remembers, oldest first.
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
    /// The node's signature if a liar has its key, else random bytes.
    pub(crate) fn signature(&mut self, of: NodeId, statement: &Statement) -> Signature {
        match self.plan.signers.iter().find(|(node, _)| *node == of) {
            Some((_, signer)) => signer.sign(statement),
            None => made_up(self.rng),
        }
    }

    /// The liar's own signature.
    pub(crate) fn sign(&mut self, statement: &Statement) -> Signature {
        self.signature(self.me, statement)
    }

    /// A certificate that names a quorum. Only the liars' signatures in it are valid.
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

/// The lies of one protocol. A crash-tolerant protocol keeps the defaults, which never lie.
pub(crate) trait Deceive: Recordable {
    /// The messages that replace one of the liar's own; `None` if the trick does not change it.
    fn lie(_trick: Trick, _message: &Self::Message, _means: &mut Attacker<'_, Self>) -> Option<Vec<Self::Message>> {
        None
    }

    /// The messages that the liar sends in response to one that it received.
    fn retort(_trick: Trick, _heard: &Self::Message, _means: &mut Attacker<'_, Self>) -> Vec<(NodeId, Self::Message)> {
        Vec::new()
    }

    /// The message without the requests of censored clients; `None` if nothing remains.
    fn without(message: Self::Message, _censored: &dyn Fn(ClientId) -> bool) -> Option<Self::Message> {
        Some(message)
    }

    /// Whether the liar keeps a received message for later lies.
    fn is_memorable(_heard: &Self::Message) -> bool {
        false
    }

    /// The message with some bits flipped; `None` unless it still decodes, to a different message.
    fn corrupted(message: &Self::Message, rng: &mut Rng) -> Option<Self::Message> {
        generic::corrupt(message, rng)
    }
}

/// A node that lies.
#[derive(Clone, Debug)]
pub(crate) struct Liar<P: Protocol> {
    pub(crate) plan: Arc<Plan>,
    me: NodeId,
    rng: Rng,
    memory: VecDeque<P::Message>,
    /// The other half of a twin; `None` while the node is down.
    pub(crate) copy: Option<Copy<P>>,
    /// Whether the node broke one of its own invariants. It is then silent.
    pub(crate) broken: bool,
}

/// A received message after the liar has filtered it.
pub(crate) struct Incoming<M> {
    /// The message for the protocol; `None` if it was censored.
    pub(crate) message: Option<M>,
    /// Whether the second copy receives it.
    pub(crate) second: bool,
    /// The liar's immediate responses.
    pub(crate) retorts: Vec<Outgoing<M>>,
}

impl<P: Deceive> Liar<P> {
    pub(crate) fn new(plan: Arc<Plan>, me: NodeId, rng: Rng) -> Self {
        Self { plan, me, rng, memory: VecDeque::new(), copy: None, broken: false }
    }

    /// Sets the voters that its forgeries name.
    pub(crate) fn learns_voters(&mut self, voters: &[NodeId]) {
        Arc::make_mut(&mut self.plan).quorum = Byzantine::of(voters, false);
    }

    /// Adopts the new sides if `plan` names the same twins with the same tricks. Returns whether it did.
    pub(crate) fn goes_on_with(&mut self, plan: &Arc<Plan>) -> bool {
        let same = self.plan.liars == plan.liars && self.plan.tricks == plan.tricks;
        let goes_on = same && self.plan.has(Trick::Twins);
        if goes_on {
            self.plan = Arc::clone(plan);
        }
        goes_on
    }

    /// Whether this node and `other` are colluding twins. Their copies talk to each other, whatever the sides.
    fn is_twin_of(&self, other: NodeId) -> bool {
        self.copy.is_some() && self.plan.liars.contains(&other)
    }

    /// Passes a copy's message through the tricks and returns the messages to send. Calls `done` for each trick used.
    pub(crate) fn says(
        &mut self,
        config: &P::Config,
        said: Outgoing<P::Message>,
        done: &mut dyn FnMut(Trick),
    ) -> Vec<Outgoing<P::Message>> {
        if self.copy.is_some() && !self.is_twin_of(said.to) && said.second != self.plan.is_against(said.to) {
            return Vec::new(); // The other copy talks to that node.
        }
        if said.second {
            done(Trick::Twins);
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
        done: &mut dyn FnMut(Trick),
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
                retorts.push(Outgoing { to, message, late: Span(0), second });
            }
        }
        let message = if plan.has(Trick::Censor) {
            let left = P::without(message.clone(), &|client| plan.censors(client));
            if left.as_ref() != Some(&message) {
                done(Trick::Censor);
            }
            left
        } else {
            Some(message)
        };
        Incoming { message, second, retorts }
    }

    /// Whether the liar accepts this client's requests.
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
