//! The persistent state of the epoch layer.
//!
//! A replica persists its epoch number, the chain of epoch proofs, and the sequence number at which the epoch ended.
//! The write that starts an epoch stores the first two, together with the protocol's initial state. The write that
//! executes the last batch stores the end. No other write changes this state.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use quorumscope_base::membership::Membership;
use quorumscope_base::types::Sequence;
use serde::{Deserialize, Serialize};

use super::proof::EpochProof;

/// The epoch part of a protocol's hard state. A write holds only the changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HardState {
    /// The epoch number, or 0 in a write that does not change it.
    pub number: u64,
    /// All epoch proofs, in order. A write holds only the new ones.
    pub proofs: Vec<Arc<EpochProof>>,
    /// The last sequence number and the next members, if the epoch has ended.
    pub ended: Option<Box<(Sequence, Membership)>>,
}

/// The default value adds nothing to the hash, so epochs do not affect the digest of a run with fixed voters.
impl Hash for HardState {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Self { number, proofs, ended } = self;
        if *self != Self::default() {
            (number, proofs, ended).hash(state);
        }
    }
}

impl HardState {
    /// Whether a later write starts another epoch. That discards the rest of the protocol's hard state.
    #[must_use]
    pub fn is_superseded_by(&self, later: &Self) -> bool {
        later.number > self.number
    }

    /// Merges a later write.
    pub fn merge(&mut self, later: Self) {
        let Self { number, proofs, ended } = later;
        if number > self.number {
            self.number = number;
            self.proofs.extend(proofs);
            self.ended = ended;
        } else if ended.is_some() {
            self.ended = ended;
        }
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_base::types::NodeId;

    use super::*;

    fn ended_at(sequence: u64) -> HardState {
        let next = Membership::from_voters(vec![NodeId(1)]);
        HardState { ended: Some(Box::new((Sequence(sequence), next))), ..HardState::default() }
    }

    #[test]
    fn merge_keeps_epoch_state_until_new_epoch() {
        let mut hard = HardState::default();
        hard.merge(ended_at(4));
        hard.merge(HardState::default());
        assert_eq!(hard, ended_at(4));

        let next_epoch = HardState { number: 1, ..HardState::default() };
        assert!(hard.is_superseded_by(&next_epoch) && !hard.is_superseded_by(&HardState::default()));
        hard.merge(next_epoch.clone());
        assert_eq!(hard, next_epoch);
        hard.merge(HardState::default());
        assert_eq!(hard, next_epoch);
    }
}
