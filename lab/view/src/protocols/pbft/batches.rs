//! Finds the requests behind a digest.
//!
//! Votes, certificates and the debugger's rules name a batch only by its digest. The batch itself is in the hard state
//! of the replicas that have accepted it.

use quorumscope_core::crypto::Hash256;
use quorumscope_core::protocol::Operand;
use quorumscope_core::protocols::pbft::HardState;
use quorumscope_core::record::AnyHard;
use quorumscope_lab::state::NodeView;

use crate::View;
use crate::protocols::replica::board::batch_label;

/// The hard state of a PBFT replica, or of the hybrid's PBFT instance.
pub(crate) fn hard_state(node: &NodeView) -> Option<&HardState> {
    match node.hard.as_ref()? {
        AnyHard::Pbft(hard) => Some(hard),
        AnyHard::Hybrid(hard) => hard.bft.as_deref(),
        AnyHard::Raft(_) | AnyHard::Paxos(_) | AnyHard::HotStuff(_) => None,
    }
}

/// The requests of the batch with this digest in short form, from any replica that stores the batch.
pub(super) fn label(view: &View, digest: Hash256) -> Option<String> {
    view.nodes.values().find_map(|node| label_at(view, node, &|hash| hash == digest))
}

/// Like [`label`], for the shortened digest in a rule's report.
pub(crate) fn operand_label(view: &View, digest: Operand) -> Option<String> {
    view.nodes.values().find_map(|node| label_at(view, node, &|hash| Operand::from(hash) == digest))
}

fn label_at(view: &View, node: &NodeView, is_wanted: &dyn Fn(Hash256) -> bool) -> Option<String> {
    let mut values = hard_state(node)?.slots.iter().rev().flat_map(|(_, slot)| &slot.values);
    Some(batch_label(view, values.find(|value| is_wanted(value.hash()))?.batch()))
}
