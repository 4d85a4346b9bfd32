//! Explains a rule of a paper for the run at hand: what the rule is for, and what a node did without it.

use quorumscope_core::protocol::RuleOutcome;
use quorumscope_core::quorum::{byzantine_quorum, max_faulty};
use quorumscope_core::record::Record;
use quorumscope_core::rules::Rule;

use super::{Step, StepInput};
use crate::causes::premises::qualify;
use crate::paper::PaperRule;
use crate::text::{TemplateValue as _, text};
use crate::timeline::Timeline;
use crate::{ProtocolExt as _, View};

/// The operand of the rules that count Byzantine replicas.
const THRESHOLD_OPERAND: &str = "needed";

/// The purpose of `rule` in a run without `rules_off`, with glossary markup. If the rule counts replicas in `step`, the
/// cluster's thresholds follow.
#[must_use]
pub fn rule_reason(rule: &PaperRule, step: Option<&Step>, view: &View, rules_off: &[Rule]) -> String {
    let mut reason = rule.why.clone();
    if let Some(voters) = step.and_then(|step| step.byzantine_voter_count)
        && rule.operands.iter().any(|operand| operand == THRESHOLD_OPERAND)
    {
        reason += &text!(
            " For a cluster of {voters}, f = {max_faulty} and a quorum is {quorum}.",
            voters,
            max_faulty = max_faulty(voters),
            quorum = byzantine_quorum(voters)
        );
    }
    qualify(&reason, rule.switch.map(Rule::name).as_slice(), view, rules_off)
}

/// Describes how the step that `first_record` began ignores `switch`. Returns `None` if it does not, or if the paper
/// has no sentence for that.
#[must_use]
pub fn describe_waived_rule(timeline: &Timeline, first_record: &Record, switch: Rule) -> Option<String> {
    let node = first_record.node?;
    for evaluation in first_record.evaluations.iter().filter(|evaluation| evaluation.outcome == RuleOutcome::Waived) {
        if let Some(rule) = timeline.protocol().paper()?.rule(&evaluation.rule)
            && rule.switch == Some(switch)
            && !rule.waived_template.is_empty()
        {
            let sender = StepInput::from_first_record(timeline, first_record).sender;
            let ends = [("node", node.format(timeline.names())), ("sender", sender.format(timeline.names()))];
            return Some(rule.fill(&rule.waived_template, evaluation, timeline.end_view(), &ends));
        }
    }
    None
}
