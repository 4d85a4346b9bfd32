//! The wording of a paper's rules, read from the protocol's `paper.toml`.
//!
//! A handler reports a rule by name, with its outcome and its operands. The file names those operands, and says what
//! the rule is for. It holds no logic. Read `step` next, which combines the two.

use std::sync::LazyLock;

use quorumscope_core::protocol::{Evaluation, Operand, RuleOutcome};
use quorumscope_core::rules::Rule;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::scenario::ScenarioError;
use quorumscope_lab::scenario::read_document;
use quorumscope_lab::scenario::value::{Result, Value};
use quorumscope_lab::state::NodeView;

use crate::View;
use crate::protocols::{pbft, raft};
use crate::text::substitute;
use crate::view_model::VotePhase;

/// Lists a node's variables under the paper's names, with their values.
type ListVariables = fn(&View, &NodeView) -> Vec<(String, String)>;

/// The rules of one paper.
pub struct Paper {
    /// The protocol whose crate has the handlers.
    pub protocol: ProtocolName,
    /// The handlers, in the paper's order.
    pub handlers: Vec<Handler>,
    pub(crate) variables: ListVariables,
}

/// The rules for one kind of input.
pub struct Handler {
    /// The prefix of its rules' names.
    pub name: String,
    /// The heading, such as `Receiving AppendEntries`.
    pub title: String,
    /// The figure or section of the paper.
    pub source: String,
    /// The rules, in the order of the code.
    pub rules: Vec<PaperRule>,
}

/// The meaning of a rule's outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PaperRuleKind {
    /// A failure rejects the input.
    Check,
    /// A failure means that the rule does not apply yet.
    Condition,
    /// A failure means that there was nothing to do.
    Action,
}

/// One rule of a handler.
pub struct PaperRule {
    /// The name under which the handler reports the rule.
    pub name: String,
    /// The rule's number in the paper; empty if it has none.
    pub number: String,
    /// The meaning of its outcome.
    pub kind: PaperRuleKind,
    /// Whether the implementation adds this rule to those of the paper.
    pub is_extension: bool,
    /// The rule as a question or an instruction.
    pub title: String,
    /// The rule's purpose, with glossary markup.
    pub why: String,
    /// The switch that makes a simulated node ignore the rule.
    pub switch: Option<Rule>,
    /// The names of the reported values.
    pub operands: Vec<String>,
    /// The name of the list of nodes that follows the operands; empty if there is none.
    pub nodes: String,
    passed_template: String,
    failed_template: String,
    /// The values after a timer was fired manually; empty if they hold no duration.
    manual_timeout_template: String,
    /// The values in a joint configuration, with the placeholder `{count}`; empty if the rule counts nothing.
    joint_template: String,
    /// A sentence about a node that ignores the rule, with the placeholders `{node}` and `{sender}`. May be empty.
    pub(crate) waived_template: String,
    pub(crate) highlights: Vec<Highlight>,
}

/// Log entries or votes that a rule reads. The fields other than `phase` name operands, and are empty if unused.
pub(crate) struct Highlight {
    pub log: String,
    pub index: String,
    pub through: String,
    pub votes: String,
    pub sequence: String,
    pub phase: Option<VotePhase>,
}

/// Implements [`ProtocolExt::paper`](crate::ProtocolExt::paper).
pub(crate) fn paper_of(protocol: ProtocolName) -> Option<&'static Paper> {
    // This is not a field of `Presentation`, which figures and tabs also link.
    static PAPERS: LazyLock<[Option<Paper>; 2]> = LazyLock::new(|| {
        [
            Paper::read(ProtocolName::Raft, raft::variables::PAPER, raft::variables::list_variables).ok(),
            Paper::read(ProtocolName::Pbft, pbft::variables::PAPER, pbft::variables::list_variables).ok(),
        ]
    });
    let protocol = if protocol == ProtocolName::Hybrid { ProtocolName::Pbft } else { protocol };
    PAPERS.iter().flatten().find(|paper| paper.protocol == protocol)
}

impl Paper {
    fn read(protocol: ProtocolName, text: &str, variables: ListVariables) -> core::result::Result<Self, ScenarioError> {
        read_document(text, |document| {
            let mut handlers = Vec::new();
            for table in document.table("a paper", &["handler"])?.tables("handler")? {
                handlers.push(read_handler(table)?);
            }
            Ok(Self { protocol, handlers, variables })
        })
    }

    /// All rules, in the paper's order.
    pub fn rules(&self) -> impl Iterator<Item = &PaperRule> {
        self.handlers.iter().flat_map(|handler| &handler.rules)
    }

    /// The rule with this name.
    #[must_use]
    pub fn rule(&self, name: &str) -> Option<&PaperRule> {
        self.rules().find(|rule| rule.name == name)
    }
}

impl PaperRule {
    /// Whether `evaluation` is a report of this rule with the right number of operands. A file may hold others.
    #[must_use]
    pub fn describes(&self, evaluation: &Evaluation) -> bool {
        let operand_count = evaluation.operands.len();
        let expected_count = self.operands.len();
        let has_node_list = operand_count > expected_count && !self.nodes.is_empty();
        evaluation.rule == self.name && (operand_count == expected_count || has_node_list)
    }

    /// Whether a breakpoint on this rule stops at `outcome`: a check does not hold, or another rule applies.
    #[must_use]
    pub fn stops_at(&self, outcome: RuleOutcome) -> bool {
        match outcome {
            RuleOutcome::Passed => self.kind != PaperRuleKind::Check,
            // Most conditions of extensions are reported only if they fail.
            RuleOutcome::Failed if self.kind == PaperRuleKind::Condition => self.is_extension,
            RuleOutcome::Failed => self.kind == PaperRuleKind::Check,
            RuleOutcome::Waived => true,
        }
    }

    /// The values of `evaluation` in the paper's notation, such as `log[4].term = 2, prevLogTerm = 3`. A digest is
    /// followed by its requests, if a replica in `view` stores them. `joint_count` describes the count that follows the
    /// evaluation in a joint configuration.
    pub(crate) fn format_values(
        &self,
        evaluation: &Evaluation,
        view: &View,
        is_manual_timeout: bool,
        joint_count: Option<String>,
    ) -> String {
        if let Some(count) = joint_count
            && !self.joint_template.is_empty()
        {
            return self.fill(&self.joint_template, evaluation, view, &[("count", count)]);
        }
        let template = if is_manual_timeout && !self.manual_timeout_template.is_empty() {
            &self.manual_timeout_template
        } else if evaluation.outcome != RuleOutcome::Passed && !self.failed_template.is_empty() {
            &self.failed_template
        } else {
            &self.passed_template
        };
        self.fill(template, evaluation, view, &[])
    }

    /// Fills the placeholders of `template` that name operands.
    pub(crate) fn fill(
        &self,
        template: &str,
        evaluation: &Evaluation,
        view: &View,
        others: &[(&str, String)],
    ) -> String {
        substitute(template, &|name| {
            let Some(operands) = self.operand(name, evaluation) else {
                return others.iter().find(|(key, _)| *key == name).map(|(_, value)| value.clone());
            };
            let values: Vec<String> = operands.iter().map(|operand| format_operand(*operand, view)).collect();
            Some(if values.is_empty() { "none".into() } else { values.join(", ") })
        })
    }

    /// The one operand with this name, or the list of nodes.
    pub(crate) fn operand<'a>(&self, name: &str, evaluation: &'a Evaluation) -> Option<&'a [Operand]> {
        if !name.is_empty() && name == self.nodes {
            return evaluation.operands.get(self.operands.len()..);
        }
        let position = self.operands.iter().position(|operand| operand == name)?;
        evaluation.operands.get(position..position + 1)
    }
}

/// Formats a value of a rule or a variable: `3`, `n1`, `#c1d1551a (x=1)`.
pub(crate) fn format_operand(operand: Operand, view: &View) -> String {
    if matches!(operand, Operand::Hash(_))
        && let Some(requests) = pbft::batches::operand_label(view, operand)
    {
        return format!("{operand} ({requests})");
    }
    if let Operand::Node(node) = operand { view.names.node(node) } else { operand.to_string() }
}

fn required_text(table: Value<'_>, key: &str) -> Result<String> {
    Ok(table.require(key)?.text()?.into())
}

fn optional_text(table: Value<'_>, key: &str) -> Result<String> {
    if table.get(key).is_some() { required_text(table, key) } else { Ok(String::new()) }
}

fn read_handler(table: Value<'_>) -> Result<Handler> {
    let table = table.table("a handler", &["name", "title", "source", "rule"])?;
    let mut rules = Vec::new();
    for rule in table.tables("rule")? {
        rules.push(read_rule(rule)?);
    }
    Ok(Handler {
        name: required_text(table, "name")?,
        title: required_text(table, "title")?,
        source: required_text(table, "source")?,
        rules,
    })
}

fn read_rule(table: Value<'_>) -> Result<PaperRule> {
    const KEYS: [&str; 15] = [
        "name",
        "number",
        "kind",
        "extension",
        "title",
        "operands",
        "nodes",
        "passed",
        "failed",
        "manual_timeout",
        "joint",
        "waived",
        "why",
        "switch",
        "highlight",
    ];
    const KINDS: [PaperRuleKind; 3] = [PaperRuleKind::Check, PaperRuleKind::Condition, PaperRuleKind::Action];

    let table = table.table("a rule", &KEYS)?;
    let mut operands = Vec::new();
    for operand in table.tables("operands")? {
        operands.push(operand.text()?.into());
    }
    let mut highlights = Vec::new();
    for highlight in table.tables("highlight")? {
        highlights.push(read_highlight(highlight)?);
    }

    let switch = match table.get("switch") {
        Some(name) => Some(Rule::named(name.text()?).ok_or_else(|| name.error("unknown rule"))?),
        None => None,
    };

    Ok(PaperRule {
        name: required_text(table, "name")?,
        number: optional_text(table, "number")?,
        kind: KINDS[table.require("kind")?.one_of("kind", vec!["check", "condition", "action"])?],
        is_extension: table.read("extension", Value::flag)?.unwrap_or(false),
        title: required_text(table, "title")?,
        why: required_text(table, "why")?,
        switch,
        operands,
        nodes: optional_text(table, "nodes")?,
        passed_template: required_text(table, "passed")?,
        failed_template: optional_text(table, "failed")?,
        manual_timeout_template: optional_text(table, "manual_timeout")?,
        joint_template: optional_text(table, "joint")?,
        waived_template: optional_text(table, "waived")?,
        highlights,
    })
}

fn read_highlight(table: Value<'_>) -> Result<Highlight> {
    let table = table.table("a highlight", &["log", "index", "through", "votes", "sequence", "phase"])?;
    let phase = match table.get("phase") {
        Some(name) => Some(name.text()?.parse().map_err(|_| name.error("unknown phase"))?),
        None => None,
    };
    Ok(Highlight {
        log: optional_text(table, "log")?,
        index: optional_text(table, "index")?,
        through: optional_text(table, "through")?,
        votes: optional_text(table, "votes")?,
        sequence: optional_text(table, "sequence")?,
        phase,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn papers_refer_only_to_their_operands() {
        for (protocol, text) in
            [(ProtocolName::Raft, raft::variables::PAPER), (ProtocolName::Pbft, pbft::variables::PAPER)]
        {
            let paper = Paper::read(protocol, text, |_, _| Vec::new()).unwrap();
            for rule in paper.rules() {
                let name = &rule.name;
                assert_eq!(paper.rules().filter(|other| other.name == *name).count(), 1, "{name}");
                assert!(rule.switch.is_none_or(|switch| protocol.has_rule(switch)), "{name}");

                let is_operand = |word: &str| rule.operands.iter().any(|operand| operand == word);
                let templates: [(&str, &[&str]); 5] = [
                    (&rule.passed_template, &[]),
                    (&rule.failed_template, &[]),
                    (&rule.manual_timeout_template, &[]),
                    (&rule.joint_template, &["count"]),
                    (&rule.waived_template, &["node", "sender"]),
                ];
                for (template, own_placeholders) in templates {
                    for part in template.split('{').skip(1) {
                        let placeholder = part.split('}').next().unwrap();
                        let is_known = placeholder == rule.nodes || own_placeholders.contains(&placeholder);
                        assert!(is_operand(placeholder) || is_known, "{name}: {placeholder}");
                    }
                }
                for Highlight { log, index, through, votes, sequence, .. } in &rule.highlights {
                    assert!(log.is_empty() == index.is_empty() && log.is_empty() != votes.is_empty(), "{name}");
                    let nodes = format!("{log}{votes}");
                    let is_known = ["receiver", "sender", "all", &rule.nodes].contains(&nodes.as_str());
                    assert!(is_known || is_operand(&nodes), "{name}: {nodes}");
                    for number in [index, through, sequence] {
                        assert!(number.is_empty() || is_operand(number), "{name}: {number}");
                    }
                }
            }
        }
    }

    #[test]
    fn misspelt_key_is_rejected() {
        let text = raft::variables::PAPER.replacen("\nfailed =", "\nfaild =", 1);
        let error = Paper::read(ProtocolName::Raft, &text, |_, _| Vec::new()).err().expect("an error");
        assert!(error.message.contains("faild"), "{error}");
    }
}
