//! The attacks that a tab's holder can choose.
//!
//! As in the simulator, the replica runs the honest protocol, and the attack rewrites its outgoing messages. The
//! journal therefore stays honest, and a reload ends the attack. A tab signs only with its own key.
//!
//! The simulator equivocates with twins, whose proposals may differ only in their timestamps. Here a primary replaces a
//! client's write by its own write to the same key, so that the two values differ visibly.

use std::collections::VecDeque;
use std::sync::Arc;

use quorumscope_core::adversary::Forger;
use quorumscope_core::client::{Client, sign};
use quorumscope_core::crypto::{Domain, Hash256, Signer};
use quorumscope_core::executor::Clock;
use quorumscope_core::machine::kv::{CommandResult, Operation};
use quorumscope_core::machine::session::{Payload, SessionResponse};
use quorumscope_core::protocol::{Outcome, Role};
use quorumscope_core::protocols::pbft::{Message, PrePrepare, Value, Vote, VoteTarget};
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::record::DropReason;
use quorumscope_core::replica::{Batch, Bundle, Reply};
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{MonoTime, NodeId, Sequence, Term, TimeDelta};
use serde::{Deserialize, Serialize};

use super::{PbftNode, without_envelope};

/// The number of splits that an attacker remembers. It equals the window of sequence numbers.
const MAX_SPLITS: usize = 64;

/// The interval at which a colluder repeats its complaint.
const COMPLAINT_INTERVAL: TimeDelta = TimeDelta::from_secs(5);

/// The maximum length of an attacker's false value, in characters.
const MAX_VALUE_CHARS: usize = 32;

/// The Byzantine behaviour of a tab.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Attack {
    /// Sends no messages and no replies.
    Silent,
    /// Signs two values for one sequence number: two pre-prepares as the primary, and two votes as a backup.
    Equivocate,
    /// Sends commit certificates with forged votes of the other replicas.
    Forge,
    /// Signs false results for clients.
    FalseReply,
    /// Follows one plan with all tabs that chose this attack. They complain about the primary until it is one of them.
    /// It then equivocates, and all vote for both values.
    Collude,
}

impl Attack {
    /// All attacks.
    pub const ALL: [Self; 5] = [Self::Silent, Self::Equivocate, Self::Forge, Self::FalseReply, Self::Collude];

    /// The name in records and in the JavaScript interface.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Silent => "silent",
            Self::Equivocate => "equivocate",
            Self::Forge => "forge",
            Self::FalseReply => "false-reply",
            Self::Collude => "collude",
        }
    }
}

/// A second value for one sequence number, and the replicas that are shown only that value.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Split {
    epoch: u64,
    rival: VoteTarget,
    /// The hash of the request that the rival value replaces.
    replaced: Hash256,
    victims: Vec<NodeId>,
}

/// The state of one attack.
#[derive(Debug)]
pub(crate) struct Attacker {
    pub(crate) attack: Attack,
    /// The value in false replies and in rival writes.
    value: String,
    id: NodeId,
    cluster: u64,
    signer: Arc<dyn Signer>,
    rng: Rng,
    splits: VecDeque<Split>,
    /// The last unassigned sequence number that was attacked, with its view.
    attacked_slot: Option<(Term, Sequence)>,
    /// The view of the last complaint, and when to repeat it.
    complaint: Option<(Term, MonoTime)>,
    /// The last view that some replica was seen to have left.
    abandoned_view: Option<Term>,
    /// The messages to send at the end of the turn.
    forgeries: Vec<(NodeId, Message)>,
}

impl Attacker {
    pub(crate) fn new(attack: Attack, value: &str, id: NodeId, cluster: u64, signer: Arc<dyn Signer>) -> Self {
        Self {
            attack,
            value: value.chars().take(MAX_VALUE_CHARS).collect(),
            id,
            cluster,
            signer,
            rng: Rng::new(cluster, id.0.into()),
            splits: VecDeque::new(),
            attacked_slot: None,
            complaint: None,
            abandoned_view: None,
            forgeries: Vec::new(),
        }
    }

    /// Returns whether the attacker would propose rival writes now. They need an open client session.
    pub(crate) fn proposes_rivals<C>(&self, node: &PbftNode<C>) -> bool {
        matches!(self.attack, Attack::Equivocate | Attack::Collude) && node.protocol().instance().role() == Role::Leader
    }

    /// Rewrites the node's outbox. Returns the splits that the other members of `coalition` must receive first.
    pub(crate) fn rewrite_outbox<C: Clock>(
        &mut self,
        now: MonoTime,
        node: &mut PbftNode<C>,
        client: &mut Client<u64>,
        coalition: &[NodeId],
    ) -> Vec<Split> {
        let mut new_splits = Vec::new();
        match self.attack {
            Attack::Silent => withhold_everything(node),
            Attack::Forge => self.forge_commit_certificate(node),
            Attack::FalseReply => self.falsify_replies(node),
            Attack::Equivocate if self.proposes_rivals(node) => {
                self.split_proposals(node, client, &[]);
            }
            Attack::Equivocate => self.vote_twice(node),
            Attack::Collude => {
                self.complain(now, node, coalition);
                if self.proposes_rivals(node) {
                    new_splits = self.split_proposals(node, client, coalition);
                }
            }
        }

        let epoch = node.protocol().epoch();
        withhold_messages(node, |to, message| self.splits.iter().any(|split| split.must_withhold(epoch, to, message)));
        for (to, forgery) in self.forgeries.drain(..) {
            let message = if epoch == 0 { forgery } else { Message::Later { epoch, message: Box::new(forgery) } };
            node.inject_message(to, message);
        }
        new_splits
    }

    /// Watches a peer's message for a sign that the peer has left the current view.
    pub(crate) fn observe_message<C>(&mut self, node: &PbftNode<C>, message: &Message) {
        let replica = node.protocol().instance();
        if matches!(without_envelope(message), Message::ViewChange(change) if change.view > replica.view()) {
            self.abandoned_view = Some(replica.term());
        }
    }

    /// Votes for the rival value of the colluding primary `from`.
    pub(crate) fn on_split<C>(&mut self, node: &PbftNode<C>, from: NodeId, mut split: Split) {
        let quorum = current_quorum(node);
        let is_current = split.epoch == node.protocol().epoch() && quorum.primary_of(split.rival.view) == Some(from);
        if self.attack == Attack::Collude && is_current {
            split.victims = self.other_voters(node).into_iter().filter(|voter| split.victims.contains(voter)).collect();
            let prepare = self.signed_prepare(node, split.rival);
            self.vote_for_rival(node, &prepare, split);
        }
    }

    fn forge_commit_certificate<C>(&mut self, node: &PbftNode<C>) {
        let Some(slot) = self.take_next_slot(node) else { return };
        let domain = self.domain(node);
        let signers = [(self.id, Arc::clone(&self.signer))];
        let mut forger = Forger { quorum: &current_quorum(node), signers: &signers, rng: &mut self.rng };
        let forgery = forger.pbft_decision(&domain, slot);
        self.queue_forgery(&self.other_voters(node), &forgery);
    }

    fn falsify_replies<C: Clock>(&self, node: &mut PbftNode<C>) {
        let false_value = CommandResult::Value(Some(self.value.clone()));
        let result = SessionResponse::Result(false_value.encode()).encode();
        for response in core::mem::take(&mut node.outbox().responses) {
            match &response.outcome {
                Outcome::Replied(reply) if has_value(reply) => {
                    let forgery =
                        Reply { result: result.clone(), ..(**reply).clone() }.signed(self.cluster, &*self.signer);
                    node.on_undelivered(response.id, DropReason::Manual);
                    node.inject_response(response.client, response.number, Outcome::Replied(Box::new(forgery)));
                }
                _ => node.outbox().responses.push(response),
            }
        }
    }

    /// As a backup, sends half of the replicas its prepares for another digest. Nobody could prove that, so it also
    /// shows everyone two conflicting prepares until it is convicted.
    fn vote_twice<C: Clock>(&mut self, node: &mut PbftNode<C>) {
        let victims = self.choose_victims(node, &[]);
        let prepares =
            withhold_messages(node, |to, message| victims.contains(&to) && matches!(message, Message::Prepare(_)));
        for (to, message) in prepares {
            if let Message::Prepare(vote) = without_envelope(&message) {
                self.forgeries.push((to, self.signed_prepare(node, conflicting_target(vote.subject))));
            }
        }
        let is_convicted = node.machine().convictions().iter().any(|conviction| conviction.culprit == self.id);
        if !is_convicted && let Some(slot) = self.take_next_slot(node) {
            for subject in [slot, conflicting_target(slot)] {
                let prepare = self.signed_prepare(node, subject);
                self.queue_forgery(&self.other_voters(node), &prepare);
            }
        }
    }

    /// Complains about a primary outside the coalition, or about a view that a replica has left: two quorums need
    /// all honest votes. Honest replicas join in only after f+1 complaints.
    fn complain<C: Clock>(&mut self, now: MonoTime, node: &PbftNode<C>, coalition: &[NodeId]) {
        let replica = node.protocol().instance();
        let Some(primary) = node.status_summary().leader else { return };
        let is_primary_honest = primary != self.id && !coalition.contains(&primary);
        let is_view_abandoned = self.abandoned_view == Some(replica.term());
        let is_due = self.complaint.is_none_or(|(term, repeat_at)| term != replica.term() || now >= repeat_at);
        if (is_primary_honest || is_view_abandoned) && is_due {
            self.complaint = Some((replica.term(), now + COMPLAINT_INTERVAL));
            self.queue_forgery(&self.other_voters(node), &Message::Complaint(replica.view()));
        }
    }

    /// As the primary, proposes a rival for each outgoing pre-prepare that has a write. Returns the new splits.
    fn split_proposals<C: Clock>(
        &mut self,
        node: &mut PbftNode<C>,
        client: &mut Client<u64>,
        coalition: &[NodeId],
    ) -> Vec<Split> {
        let outgoing: Vec<Message> =
            node.outbox().messages.iter().map(|outgoing| without_envelope(&outgoing.message).clone()).collect();
        let mut splits = Vec::new();
        for message in outgoing {
            let Message::PrePrepare(proposal) = message else { continue };
            let Some((replaced, value)) = self.build_rival(&proposal, client) else { continue };
            let rival = VoteTarget { hash: value.hash(), ..proposal.target() };
            let signature = self.signer.sign(&rival.pre_prepare(&self.domain(node)));
            let forgery = Message::PrePrepare(PrePrepare { value: Arc::new(value), signature, ..proposal });
            let split = Split {
                epoch: node.protocol().epoch(),
                rival,
                replaced,
                victims: self.choose_victims(node, coalition),
            };
            splits.push(split.clone());
            self.vote_for_rival(node, &forgery, split);
        }
        splits
    }

    /// Replaces the first write of a proposal, unless it was replaced before. Also returns the hash of that write.
    fn build_rival(&self, proposal: &PrePrepare, client: &mut Client<u64>) -> Option<(Hash256, Value)> {
        let batch = proposal.value.batch();
        let mut bundles = batch.bundles().to_vec();
        let (key, write) = bundles.iter_mut().find_map(|bundle| Some((written_key(bundle)?, bundle)))?;
        let replaced = write.hash();
        if self.splits.iter().any(|split| split.replaced == replaced) {
            return None;
        }
        let rival = client.untracked_proposal(Operation::Set { key, value: self.value.clone() }.encode())?;
        *write = sign(rival, self.cluster, &*self.signer);
        Some((replaced, Value::new(proposal.view, Batch::new(batch.log_time(), bundles))))
    }

    /// Sends the victims `first_message`, which is a pre-prepare or a prepare for the rival value, and then a commit.
    fn vote_for_rival<C>(&mut self, node: &PbftNode<C>, first_message: &Message, split: Split) {
        let signature = self.signer.sign(&split.rival.commit(&self.domain(node)));
        self.queue_forgery(&split.victims, first_message);
        self.queue_forgery(&split.victims, &Message::Commit(Vote { subject: split.rival, signature }));
        self.splits.truncate(MAX_SPLITS - 1);
        self.splits.push_front(split);
    }

    /// Returns the next sequence number to execute, once. Faster replicas would ignore a lie about an earlier one
    /// without checking it.
    fn take_next_slot<C>(&mut self, node: &PbftNode<C>) -> Option<VoteTarget> {
        let replica = node.protocol().instance();
        let sequence = replica.executed().next();
        let slot = (replica.term(), sequence);
        if node.applied() != node.log().last_index() || self.attacked_slot == Some(slot) {
            return None;
        }
        self.attacked_slot = Some(slot);
        Some(VoteTarget { view: replica.view(), sequence, hash: Value::null().hash() })
    }

    fn signed_prepare<C>(&self, node: &PbftNode<C>, subject: VoteTarget) -> Message {
        let signature = self.signer.sign(&subject.prepare(&self.domain(node)));
        Message::Prepare(Vote { subject, signature })
    }

    fn queue_forgery(&mut self, receivers: &[NodeId], forgery: &Message) {
        self.forgeries.extend(receivers.iter().map(|to| (*to, forgery.clone())));
    }

    fn other_voters<C>(&self, node: &PbftNode<C>) -> Vec<NodeId> {
        node.protocol().members().voters.iter().copied().filter(|voter| *voter != self.id).collect()
    }

    /// Returns half of the other voters outside the coalition, rounded down.
    fn choose_victims<C>(&self, node: &PbftNode<C>, coalition: &[NodeId]) -> Vec<NodeId> {
        let mut honest = self.other_voters(node);
        honest.retain(|voter| !coalition.contains(voter));
        honest.split_off(honest.len().div_ceil(2))
    }

    fn domain<C>(&self, node: &PbftNode<C>) -> Domain {
        super::domain(self.cluster, node.protocol().epoch())
    }
}

impl Split {
    /// Returns whether `message` would reveal the first value to a victim.
    fn must_withhold(&self, epoch: u64, to: NodeId, message: &Message) -> bool {
        let subject = match message {
            Message::PrePrepare(proposal) => proposal.target(),
            Message::Prepare(vote) | Message::Commit(vote) => vote.subject,
            Message::Committed(committed) => committed.proof.subject,
            _ => return false,
        };
        let is_same_slot =
            epoch == self.epoch && subject.view == self.rival.view && subject.sequence == self.rival.sequence;
        is_same_slot && self.victims.contains(&to)
    }
}

fn withhold_everything<C: Clock>(node: &mut PbftNode<C>) {
    withhold_messages(node, |_, _| true);
    for response in core::mem::take(&mut node.outbox().responses) {
        node.on_undelivered(response.id, DropReason::Manual);
    }
}

/// Removes the matching messages from the outbox, records them as dropped, and returns them with their receivers.
fn withhold_messages<C: Clock>(
    node: &mut PbftNode<C>,
    matches: impl Fn(NodeId, &Message) -> bool,
) -> Vec<(NodeId, Message)> {
    let messages = &mut node.outbox().messages;
    let withheld: Vec<_> =
        messages.extract_if(.., |outgoing| matches(outgoing.to, without_envelope(&outgoing.message))).collect();
    for outgoing in &withheld {
        node.on_undelivered(outgoing.id, DropReason::Manual);
    }
    withheld.into_iter().map(|outgoing| (outgoing.to, outgoing.message)).collect()
}

fn current_quorum<C>(node: &PbftNode<C>) -> ByzantineQuorum {
    ByzantineQuorum::new(&node.protocol().members().voters, false)
}

fn conflicting_target(subject: VoteTarget) -> VoteTarget {
    VoteTarget { hash: Hash256::of(&subject.hash.0), ..subject }
}

fn has_value(reply: &Reply) -> bool {
    matches!(SessionResponse::decode(&reply.result), Some(SessionResponse::Result(result)) if !result.is_empty())
}

fn written_key(bundle: &Bundle) -> Option<String> {
    let proposal = bundle.proposals().first()?;
    let Payload::Command { command, .. } = Payload::decode(&proposal.payload)? else { return None };
    let Operation::Set { key, .. } = Operation::decode(&command)? else { return None };
    Some(key)
}
