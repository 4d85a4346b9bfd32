//! Attacks that work in every protocol.
//!
//! They drop, delay, replay, repeat and corrupt messages, and falsify replies to clients.

use quorumscope_core::crypto::Signer;
use quorumscope_core::replica::Reply;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::TimeDelta;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::mutate::mutate;
use super::{Attack, Attackable, ByzantineNode, MessageInspector, Outgoing, random_index};

/// The range of the delay that `Attack::Delay` adds.
const DELAY_RANGE: (TimeDelta, TimeDelta) = (TimeDelta::from_millis(1), TimeDelta::from_millis(800));

/// The extra copies of a repeated message: the minimum, and the range of a random addition.
const REPEATS: (u64, u64) = (2, 8);

/// The maximum number of attempts to corrupt a message so that it still decodes. Most flips hit a signature.
const MAX_CORRUPT_ATTEMPTS: u32 = 8;

/// Applies one attack to one message and appends the resulting messages to `next`.
pub(super) fn apply_attack<P: Attackable>(
    liar: &mut ByzantineNode<P>,
    config: &P::Config,
    (attack, delay): (Attack, TimeDelta),
    said: Outgoing<P::Message>,
    inspector: &MessageInspector<'_, P::Message>,
    next: &mut Vec<Outgoing<P::Message>>,
    done: &mut dyn FnMut(Attack),
) {
    match attack {
        Attack::Twins | Attack::Censor | Attack::FalseReply => next.push(said),
        Attack::Silent => done(attack),
        Attack::Withhold if liar.plan.is_against(said.to) => done(attack),
        Attack::Withhold => next.push(said),
        Attack::Delay if liar.rng.below(2) == 0 => {
            done(attack);
            let late = TimeDelta(said.delay.0 + liar.rng.duration(DELAY_RANGE).0);
            next.push(Outgoing { delay: late, ..said });
        }
        Attack::Replay if liar.rng.below(4) == 0 => {
            let again = liar.memory.get(random_index(&mut liar.rng, liar.memory.len())).cloned();
            let again = again.map(|(_, message)| Outgoing { message, ..said.clone() });
            next.push(said);
            if let Some(again) = again {
                done(attack);
                next.push(again);
            }
        }
        Attack::Corrupt if liar.rng.below(4) == 0 => {
            if let Some(message) = P::corrupted(&said.message, &mut liar.rng) {
                done(attack);
                next.push(Outgoing { message, ..said });
            }
        }
        Attack::Repeat if liar.rng.below(8) == 0 => {
            done(attack);
            for _ in 0..=REPEATS.0 + liar.rng.below(REPEATS.1) {
                next.push(said.clone());
            }
        }
        Attack::Mutate if liar.rng.below(4) == 0 => {
            let Some(message) = mutate(&said.message, inspector.claims, &liar.plan.signers, &mut liar.rng) else {
                return next.push(said);
            };
            done(attack);
            next.push(Outgoing { message, ..said });
        }
        Attack::SlowState if !(inspector.serves_state)(&said.message) => next.push(said),
        Attack::FixedDelay | Attack::SlowState => {
            done(attack);
            next.push(Outgoing { delay: TimeDelta(said.delay.0 + delay.0), ..said });
        }
        Attack::Delay | Attack::Replay | Attack::Corrupt | Attack::Repeat | Attack::Mutate => next.push(said),
        Attack::OtherCluster
        | Attack::Inflate
        | Attack::Forge
        | Attack::HidePrepared
        | Attack::FalseNewView
        | Attack::FalseAlarm
        | Attack::BadParent
        | Attack::VoteTwice
        | Attack::VoteAll
        | Attack::ForgeRival
        | Attack::SignThrice
        | Attack::Rename
        | Attack::FalseTime
        | Attack::FalseOpening
        | Attack::FalseEnd
        | Attack::OmitBlock => {
            let lies = if applies_always(attack) || liar.rng.below(2) == 0 {
                P::attack(attack, &said.message, &mut liar.attacker(config))
            } else {
                None
            };
            let Some(lies) = lies else { return next.push(said) };
            done(attack);
            next.extend(lies.into_iter().map(|message| Outgoing { message, ..said.clone() }));
        }
    }
}

/// Returns whether the attack only works if it is applied to every message.
fn applies_always(attack: Attack) -> bool {
    matches!(
        attack,
        Attack::ForgeRival
            | Attack::SignThrice
            | Attack::Rename
            | Attack::FalseTime
            | Attack::FalseOpening
            | Attack::FalseEnd
            | Attack::OmitBlock
    )
}

/// Flips random bits in a message. Returns `None` unless the result decodes to a different message.
pub(super) fn corrupt<M: Serialize + DeserializeOwned + PartialEq>(message: &M, rng: &mut Rng) -> Option<M> {
    let bytes = postcard::to_allocvec(message).ok()?;
    (0..MAX_CORRUPT_ATTEMPTS).find_map(|_| {
        let mut flipped = bytes.clone();
        for _ in 0..=rng.below(3) {
            let at = random_index(rng, flipped.len());
            if let Some(byte) = flipped.get_mut(at) {
                *byte ^= 1 << rng.below(8);
            }
        }
        postcard::from_bytes(&flipped).ok().filter(|read| read != message)
    })
}

/// Falsifies a reply's result, index or view, and signs it again.
pub(crate) fn false_reply(cluster: u64, reply: &Reply, signer: &dyn Signer, rng: &mut Rng) -> Reply {
    let mut lie = reply.clone();
    match rng.below(3) {
        0 => lie.view.0 = lie.view.0.saturating_add(1 + rng.below(1_000)),
        1 => lie.index = lie.index.next(),
        _ => {
            let mut result = lie.result.to_vec();
            if let Some(byte) = result.last_mut() {
                *byte ^= 1;
            }
            lie.result = result.into();
        }
    }
    lie.signed(cluster, signer)
}

impl<P: Attackable> ByzantineNode<P> {
    /// Returns a falsified reply for the client, or `None` to send the correct one.
    pub(crate) fn replies(&mut self, cluster: u64, reply: &Reply) -> Option<Reply> {
        if !self.plan.has(Attack::FalseReply) || self.rng.below(2) == 0 {
            return None;
        }
        let (_, signer) = self.plan.signers.iter().find(|(node, _)| *node == self.me)?;
        Some(false_reply(cluster, reply, signer.as_ref(), &mut self.rng))
    }
}
