//! Durable state.
//!
//! A replica persists its current phase and the hard state of each inner protocol. A write from a later era discards
//! the state of the earlier era. That era's final state is either in the write's snapshot or fetched from a peer.

use std::sync::Arc;

use quorumscope_base::crypto::Signature;
use quorumscope_base::storage::{Hard, PayloadVisitor};
use quorumscope_base::types::{NodeId, Sequence};
use quorumscope_bft::epoch;
use quorumscope_bft::evidence::Evidence;
use quorumscope_pbft as pbft;
use serde::{Deserialize, Serialize};

use super::rounds;

/// A replica's durable state, excluding the log. A write contains only the changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HardState {
    /// The era number, which increases with each return to the two-round protocol.
    pub era: u64,
    /// The hard state of the two-round protocol.
    pub rounds: Option<Box<rounds::HardState>>,
    /// The alarms that the replica had when it stopped the two-round protocol. It may be the only replica that still
    /// has them, and it cannot vote until the others stop too.
    pub alarms: Vec<(NodeId, Signature)>,
    /// The evidence that made the replica stop, if any. Stored for the same reason as `alarms`.
    pub evidence: Option<Arc<Evidence>>,
    /// The hard state of the opening, the instance that decides PBFT's start history.
    pub opening: Option<Box<pbft::HardState>>,
    /// The opening's decision, with its commit certificate.
    pub opened: Option<Arc<pbft::Committed>>,
    /// Whether this replica has started PBFT in this era.
    pub begun: bool,
    /// Whether PBFT started without its full start history and waits for a state transfer.
    pub held: bool,
    /// The hard state of PBFT.
    pub bft: Option<Box<pbft::HardState>>,
    /// The sequence number at which PBFT ended. Persisted in the same write as that batch's entries.
    pub ended: Option<Sequence>,
    /// The convicted nodes, each with the era of its conviction.
    pub convicted: Vec<(u64, NodeId)>,
    /// The current epoch. All other fields belong to it, except the era number, which continues across epochs.
    pub epoch: epoch::HardState,
}

/// Merges a later write into the hard state of an inner protocol.
fn merge_inner<H: Hard>(stored: &mut Option<Box<H>>, later: Option<Box<H>>) {
    if let Some(later) = later {
        stored.get_or_insert_default().merge(*later);
    }
}

impl Hard for HardState {
    fn merge(&mut self, later: Self) {
        if later.era > self.era || self.epoch.is_superseded_by(&later.epoch) {
            *self = Self { epoch: std::mem::take(&mut self.epoch), ..Self::default() };
        }
        let Self { era, rounds, alarms, evidence, opening, opened, begun, held, bft, ended, convicted, epoch } = later;
        self.epoch.merge(epoch);
        self.era = era;
        self.ended = ended;
        self.convicted = convicted;
        merge_inner(&mut self.rounds, rounds);

        if !alarms.is_empty() {
            self.alarms = alarms;
        }
        self.evidence = evidence.or(self.evidence.take());
        merge_inner(&mut self.opening, opening);
        merge_inner(&mut self.bft, bft);
        self.opened = opened.or(self.opened.take());
        self.begun = begun;
        self.held = held;
    }

    fn visit_payloads(&self, visit: PayloadVisitor<'_>) {
        if let Some(rounds) = &self.rounds {
            rounds.visit_payloads(visit);
        }
        for instance in self.opening.iter().chain(&self.bft) {
            instance.visit_payloads(visit);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_of_later_era_replaces_previous_state() {
        let in_pbft = HardState { begun: true, held: true, bft: Some(Box::default()), ..HardState::default() };
        let next_era = HardState { era: 1, rounds: Some(Box::default()), ..HardState::default() };
        let mut hard = in_pbft.clone();
        hard.merge(next_era.clone());
        assert_eq!(hard, next_era);

        // A write of a later epoch replaces the state too, even within the same era.
        let epoch = epoch::HardState { number: 1, ..epoch::HardState::default() };
        let next_epoch = HardState { epoch, ..next_era };
        hard.merge(HardState { era: 1, opening: Some(Box::default()), ..HardState::default() });
        hard.merge(next_epoch.clone());
        assert_eq!(hard, next_epoch, "a later epoch changes nothing either");
        hard.merge(HardState { era: 2, ..HardState::default() });
        assert_eq!(
            hard,
            HardState { era: 2, epoch: next_epoch.epoch, ..HardState::default() },
            "eras do not end an epoch"
        );

        // A write of the same era keeps the state of the inner protocols.
        let mut same_era = in_pbft;
        same_era.merge(HardState { ended: Some(Sequence(3)), begun: true, ..HardState::default() });
        assert_eq!((same_era.bft, same_era.ended, same_era.held), (Some(Box::default()), Some(Sequence(3)), false));
    }
}
