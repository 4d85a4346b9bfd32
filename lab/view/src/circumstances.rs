//! Facts about a step that its events do not hold.
//!
//! A node cannot tell a timer that was fired manually from one that expired. Raft's events count votes as if there were
//! one set of voters, and no event says whether an extension has caused it. These facts are in the record that began
//! the step.

use quorumscope_core::protocol::{Evaluation, Operand};
use quorumscope_core::record::{Body, ConditionKind, Record};
use quorumscope_core::types::{LogIndex, Term};

use crate::causes::Lookup;
use crate::text::text;

/// The rule that Raft reports after each count of votes or copies in a joint configuration.
const JOINT_RULE: &str = "joint.majorities";

/// Whether `record` begins a step by a timer that was fired manually. The node's clock has then skipped ahead, so the
/// durations that the node reports have not passed.
pub(crate) fn is_manual_timeout(record: &Record, lookup: Lookup<'_, '_>) -> bool {
    let is_command = |cause: &Record| matches!(cause.body, Body::ConditionChanged { kind: ConditionKind::Timeout, .. });
    matches!(record.body, Body::DeadlineReached) && record.cause.and_then(lookup).is_some_and(is_command)
}

/// Describes both halves of a count, if `evaluation` reports one in a joint configuration.
pub(crate) fn describe_joint_count(evaluation: &Evaluation) -> Option<String> {
    use Operand::Number;
    if evaluation.rule == JOINT_RULE
        && let [Number(old_count), Number(old_size), Number(new_count), Number(new_size)] = evaluation.operands[..]
    {
        let template =
            "{old_count} of {old_size} in C_old and {new_count} of {new_size} in C_new; each needs a majority";
        return Some(text!(template, old_count, old_size, new_count, new_size));
    }
    None
}

/// The last of the later entries that the oracle has committed in the same step as the entry of `record`.
pub(crate) fn last_decided_with(record: &Record, lookup: Lookup<'_, '_>) -> Option<(LogIndex, Term)> {
    let mut last = None;
    let mut id = record.id;
    loop {
        id.sequence = id.sequence.checked_add(1)?;
        let Some(next) = lookup(id).filter(|next| next.cause == record.cause) else { return last };
        if let Body::Decided { index, term } = next.body {
            last = Some((index, term));
        }
    }
}
