//! Explains a rule of a paper for the run at hand: what the rule is for, and what a node did without it.

use quorumscope_core::protocol::{Evaluation, RuleOutcome};
use quorumscope_core::quorum::{byzantine_quorum, max_faulty};
use quorumscope_core::record::Record;
use quorumscope_core::rules::Rule;

use super::{Step, StepInput};
use crate::causes::premises::qualify;
use crate::paper::{PaperRule, PaperRuleKind};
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
    let paper = timeline.protocol().paper()?;
    let rejects_input = |evaluation: &Evaluation| {
        evaluation.outcome == RuleOutcome::Failed
            && paper.rule(&evaluation.rule).is_some_and(|rule| rule.kind == PaperRuleKind::Check)
    };
    for (position, evaluation) in first_record.evaluations.iter().enumerate() {
        if evaluation.outcome == RuleOutcome::Waived
            && let Some(rule) = paper.rule(&evaluation.rule)
            && rule.switch == Some(switch)
            && !rule.waived_template.is_empty()
        {
            // Ignoring a check changes nothing if a later check rejects the input.
            if rule.kind == PaperRuleKind::Check && first_record.evaluations[position..].iter().any(rejects_input) {
                continue;
            }
            let sender = StepInput::from_first_record(timeline, first_record).sender;
            let ends = [("node", node.format(timeline.names())), ("sender", sender.format(timeline.names()))];
            return Some(rule.fill(&rule.waived_template, evaluation, timeline.end_view(), &ends));
        }
    }
    None
}
