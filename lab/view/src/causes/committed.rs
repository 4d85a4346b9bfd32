//! Explains why an entry is committed, or why not.
//!
//! This module finds the entry's status. The protocol's `Presentation` gives the reason: copies, votes or certificates.

use quorumscope_core::record::Record;
use quorumscope_core::types::{LogIndex, NodeId, Term};

use super::Explanation;
use crate::event_text::{Description, Rationale, bind};
use crate::text::text;
use crate::{View, record_text, view_model};

/// The nodes whose copies or votes committed an entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommitSupport {
    /// The nodes whose copies or votes count.
    pub nodes: Vec<NodeId>,
    /// The count as text: `on 3 of 5 disks`.
    pub text: String,
}

/// The support of the entry at `index`. `newest_first` are the records up to the view.
#[must_use]
pub fn commit_support<'a>(
    mut newest_first: impl Iterator<Item = &'a Record>,
    view: &View,
    index: LogIndex,
    term: Term,
) -> CommitSupport {
    (view.presentation().commit_support)(&mut newest_first, view, index, term)
}

/// The voters whose commit index covers `index`.
pub(crate) fn support_from_commit_indexes(view: &View, index: LogIndex) -> CommitSupport {
    let voters = view.members().voters;
    let knows_commit = |node: &NodeId| view.nodes.get(node).is_some_and(|node| node.known_commit() >= index);
    let nodes: Vec<NodeId> = voters.iter().copied().filter(knows_commit).collect();
    let template = if nodes.is_empty() { "no node knows yet" } else { "known to {have} of {of}" };
    CommitSupport { text: text!(template, have = nodes.len(), of = voters.len()), nodes }
}

/// Why the entry that `node` holds at `index` is committed, or why not. `None` if the view does not know the node.
#[must_use]
pub fn explain_commit<'a>(
    mut newest_first: impl Iterator<Item = &'a Record>,
    view: &View,
    node: NodeId,
    index: LogIndex,
) -> Option<Explanation> {
    let holder = view.nodes.get(&node)?;
    let protocol = view.presentation();
    let out = &mut Description::with_text(node, &view.names);
    bind!(out, index, base = holder.base.index, last = holder.last_index(), commit = holder.known_commit());

    if index <= holder.base.index && index > LogIndex::ZERO {
        out.set_sentence(
            "Entry {index} is committed: {node} has applied it, and a snapshot has replaced its log up to index \
             {base}.",
        );
        return Some(out.set_rationale(Rationale(record_text::SNAPSHOT, protocol.sections.snapshots)).to_explanation());
    }

    let Some(term) = holder.term_at(index) else {
        return Some(
            out.set_sentence("{node} holds no entry at index {index}: its log ends at {last}.").to_explanation(),
        );
    };

    let term_label = view_model::term_label(view.protocol_name(), view.epoch_of(term), term);
    let template = if view.protocol_name().has_epochs() { "{index} ({era})" } else { "{index} of {era}" };
    bind!(out, entry = text!(template, index, era = term_label));

    // A checker reports a premature commit, so a run without violations has none.
    let is_premature = !view.violations.is_empty() && index <= holder.known_commit();
    match committed_term(view, index) {
        Some(committed) if committed == term => {
            (protocol.explain_committed)(
                &mut newest_first,
                view,
                index,
                term,
                out.set_rationale(protocol.commit_rationale),
            );
            if holder.known_commit() < index {
                out.add_sentence("{node} has not learned it yet: its commit index is {commit}.");
            }
        }
        Some(other_term) => {
            bind!(out, era = protocol.term_noun, other = other_term.within_instance())
                .set_sentence(if is_premature {
                    "{node} treats entry {entry} as committed, but an entry of {era} {other} is committed at this \
                     index."
                } else {
                    "Entry {entry} of {node} can no longer be committed: an entry of {era} {other} is committed at \
                     this index."
                })
                .set_rationale(protocol.conflict_rationale);
        }
        None if is_premature => {
            out.set_sentence("{node} treats entry {entry} as committed, but a later leader can still replace it.")
                .set_rationale(protocol.commit_rationale);
        }
        None => (protocol.explain_uncommitted)(view, index, term, out.set_rationale(protocol.commit_rationale)),
    }

    let mut explanation = out.to_explanation();
    if explanation.rules.is_empty() && explanation.principle == protocol.commit_rationale.principle() {
        explanation.rules = protocol.commit_rules.iter().map(|rule| rule.name()).collect();
    }
    Some(explanation)
}

/// The term of the entry committed at `index`, from the oracle or else from a node's commit index. After a
/// violation only the oracle is trusted.
fn committed_term(view: &View, index: LogIndex) -> Option<Term> {
    let decided_term = view.decided.get(&index).copied();
    if decided_term.is_some() || !view.violations.is_empty() {
        return decided_term;
    }
    view.nodes.values().find(|node| node.known_commit() >= index)?.term_at(index)
}

#[cfg(test)]
#[path = "committed_tests.rs"]
mod tests;
