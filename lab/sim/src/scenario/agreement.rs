//! Expectations that compare all members.
//!
//! Only live, honest members count. In Byzantine protocols these are the voters in the clients' directory: those of the
//! newest epoch that an honest node has begun. In Raft they are the voters (both halves of a joint configuration),
//! learners and observers of the leader's active configuration. Without a leader, the node with the most up-to-date log
//! supplies the configuration. Spare, retired and removed nodes do not count.

use quorumscope_core::internal::small_sort;
use quorumscope_core::membership::Membership;
use quorumscope_core::types::{LogIndex, NodeId};

use super::document::Selector;
use super::facts::{FactContext, UnmetReason, with_lost_disk_note};
use super::select;
use crate::sim::NodeRef;
use crate::text;

impl FactContext<'_> {
    /// The live, honest members.
    fn live_honest_members(&self) -> Result<Vec<(NodeId, NodeRef<'_>)>, UnmetReason> {
        let members = self.current_members();
        let honest: Vec<_> = select::live_nodes(self.simulation)
            .filter(|(node, state)| !state.is_byzantine && members.contains(node))
            .collect();
        if honest.is_empty() {
            return Err(UnmetReason::Contradiction("no honest member is up".to_owned()));
        }
        Ok(honest)
    }

    fn current_members(&self) -> Vec<NodeId> {
        if let Some(voters) = self.simulation.published_voters() {
            return voters.to_vec();
        }
        let reference_node = select::leader(self.simulation).or_else(|| self.most_up_to_date_node());
        let members = reference_node.and_then(|node| self.simulation.node(node)?.members.cloned());
        members.as_ref().map(full_replicas).unwrap_or_default()
    }

    fn most_up_to_date_node(&self) -> Option<NodeId> {
        let logs = select::live_nodes(self.simulation).filter_map(|(node, state)| Some((node, state.log?)));
        let (node, _) = logs.max_by_key(|(_, log)| (log.last_term(), log.last_index()))?;
        Some(node)
    }

    pub(super) fn check_convicted(&self, culprits: &[Selector]) -> Result<(), UnmetReason> {
        let culprits = small_sort::distinct(self.resolve_nodes(culprits)?);
        for (node, state) in self.live_honest_members()? {
            let convicted =
                small_sort::distinct(state.machine.convictions().iter().map(|conviction| conviction.culprit));
            if convicted != culprits {
                let names =
                    if convicted.is_empty() { "nobody".into() } else { text::format_nodes(&convicted, self.names()) };
                return Err(format!("{node} has convicted {names}", node = self.names().node(node)).into());
            }
        }
        Ok(())
    }

    pub(super) fn check_logs_agree(&self, targets: &[Selector]) -> Result<(), UnmetReason> {
        let states: Vec<_> = match targets {
            [] => self.live_honest_members()?,
            _ => self
                .resolve_nodes(targets)?
                .into_iter()
                .filter_map(|node| Some((node, self.simulation.node(node)?)))
                .collect(),
        };
        let Some((first_node, reference)) = states.first() else {
            return Err("no node is left to compare".to_owned().into());
        };
        for (node, state) in states.iter().skip(1) {
            let (Some(reference_log), Some(log)) = (reference.log, state.log) else {
                let down_node = if reference.log.is_none() { first_node } else { node };
                return Err(format!("{down_node} is down", down_node = self.names().node(*down_node)).into());
            };

            // Entries that a snapshot replaced were committed; the checkers compare those states.
            let first_index = reference_log.base().index.max(log.base().index);
            let last_index = reference_log.last_index().max(log.last_index());
            let is_equal = |index| {
                reference_log.term_at(index) == log.term_at(index)
                    && (index == first_index || reference_log.get(index) == log.get(index))
            };
            let divergence = (first_index.0..=last_index.0).map(LogIndex).find(|index| !is_equal(*index));
            if let Some(index) = divergence {
                let detail = format!(
                    "the logs of {first_node} and {node} diverge at index {index}",
                    node = self.names().node(*node),
                    first_node = self.names().node(*first_node)
                );
                let detail = with_lost_disk_note(detail, *first_node, reference, self.names());
                return Err(with_lost_disk_note(detail, *node, state, self.names()).into());
            }
        }
        self.check_running(targets)
    }

    pub(super) fn check_applied_equal(&self) -> Result<(), UnmetReason> {
        let mut reference = None;
        for (node, state) in self.live_honest_members()? {
            let applied = state.applied;
            let digest = state.machine.digest();
            let (first_node, first_applied, first_digest) = *reference.get_or_insert((node, applied, digest));
            if applied != first_applied {
                return Err(format!(
                    "{first_node} has applied up to {first_applied}, but {node} up to {applied}",
                    node = self.names().node(node),
                    first_node = self.names().node(first_node)
                )
                .into());
            }
            if digest != first_digest {
                return Err(format!(
                    "the states of {first_node} and {node} differ at index {applied}",
                    node = self.names().node(node),
                    first_node = self.names().node(first_node)
                )
                .into());
            }
        }
        Ok(())
    }
}

/// The members that replicate the whole log. Edges hold only a part.
fn full_replicas(members: &Membership) -> Vec<NodeId> {
    members.members().filter(|node| members.edge(*node).is_none()).collect()
}

#[cfg(test)]
#[path = "agreement_tests.rs"]
mod tests;
