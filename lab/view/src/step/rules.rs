//! Lists the rules of a step, each with its verdict, its values, and the entries or votes that it read.

use quorumscope_core::protocol::{Evaluation, Operand, RuleOutcome};
use quorumscope_core::record::Endpoint;
use quorumscope_core::types::{LogIndex, NodeId, Sequence, Term};

use super::Step;
use crate::View;
use crate::circumstances::describe_joint_count;
use crate::paper::{Handler, Paper, PaperRule, PaperRuleKind};
use crate::view_model::{SeatRow, Topic, VotePhase};

/// The most rows of one rule with the same outcome. A new view evaluates some rules for every sequence number.
const MAX_REPEATS: usize = 8;

/// One evaluation of a rule, or a rule that its handler did not reach.
pub struct RuleRow {
    /// The rule's handler.
    pub handler: &'static Handler,
    /// The rule.
    pub rule: &'static PaperRule,
    /// The reported outcome; `None` if the rule was not reached.
    pub outcome: Option<RuleOutcome>,
    /// The reported values in the paper's notation.
    pub values: String,
    /// The parts of the picture that the rule read.
    pub compared: Compared,
}

/// The log entries and votes that a rule has read.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Compared {
    /// The node that evaluated the rule.
    pub node: NodeId,
    /// Whether the rule is a check that does not hold, or was broken.
    pub is_violated: bool,
    /// The entries.
    pub entries: Vec<ComparedEntries>,
    /// The nodes whose votes were counted.
    pub voters: Vec<NodeId>,
    /// The phase of the votes, if a tally has a row for it.
    pub phase: Option<VotePhase>,
    /// The sequence number that the votes are for.
    pub sequence: Option<u64>,
}

/// A range of one node's log. The node need not hold these entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ComparedEntries {
    /// The log's node.
    pub node: NodeId,
    /// The first index.
    pub first: LogIndex,
    /// The last index.
    pub last: LogIndex,
    /// The term of the entry at `first` before the step.
    pub term: Option<Term>,
}

impl Compared {
    /// The topic of the tally that holds the votes.
    #[must_use]
    pub fn topic(&self) -> Option<Topic> {
        Some(match self.phase? {
            VotePhase::Prepare | VotePhase::Commit => Topic::Batch(Sequence(self.sequence?)),
            VotePhase::ViewChange => Topic::Leader,
            VotePhase::Checkpoint => Topic::Checkpoint,
        })
    }

    /// The voters whose seats the rule has read in `row`, which belongs to the evaluating node's tally on `topic`.
    #[must_use]
    pub fn voters_in(&self, topic: Topic, row: &SeatRow) -> &[NodeId] {
        if self.topic() == Some(topic) && self.phase == row.phase { &self.voters } else { &[] }
    }
}

impl RuleRow {
    /// The row of a rule without an evaluation.
    #[must_use]
    pub fn unreached(handler: &'static Handler, rule: &'static PaperRule) -> Self {
        Self { handler, rule, outcome: None, values: String::new(), compared: Compared::default() }
    }

    /// Whether a breakpoint on the rule stops here.
    #[must_use]
    pub fn is_hit(&self) -> bool {
        self.outcome.is_some_and(|outcome| self.rule.stops_at(outcome))
    }
}

impl Step {
    /// The index of the row that best explains the step. In order of priority, that is a row of the rule `preferred`,
    /// one that was violated, one that counts votes, one with something to highlight, and one that applied.
    #[must_use]
    pub fn decisive_row(&self, preferred: &str) -> Option<usize> {
        let rank = |row: &RuleRow| {
            let Compared { is_violated, entries, voters, .. } = &row.compared;
            let has_highlights = !entries.is_empty() || !voters.is_empty();
            let is_tally = !voters.is_empty() && !row.rule.nodes.is_empty();
            [row.rule.name == preferred, *is_violated, is_tally, has_highlights, row.is_hit(), row.outcome.is_some()]
        };
        (0..self.rules.len()).rev().max_by_key(|index| rank(&self.rules[*index]))
    }

    /// Lists the handlers in the order of their first reports. `view` is the state before the step, and `after` the state
    /// after it.
    pub(super) fn add_rules(&mut self, paper: &'static Paper, evaluations: &[Evaluation], view: &View, after: &View) {
        for evaluation in evaluations {
            let has_rule = |handler: &&Handler| handler.rules.iter().any(|rule| rule.describes(evaluation));
            let Some(handler) = paper.handlers.iter().find(has_rule) else {
                self.unknown += 1;
                continue;
            };
            if self.rules.iter().any(|row| row.handler.name == handler.name) {
                continue;
            }
            for rule in &handler.rules {
                self.add_rule(handler, rule, evaluations, view, after);
            }
        }
    }

    fn add_rule(
        &mut self,
        handler: &'static Handler,
        rule: &'static PaperRule,
        evaluations: &[Evaluation],
        view: &View,
        after: &View,
    ) {
        if !rule.is_extension && !evaluations.iter().any(|evaluation| evaluation.rule == rule.name) {
            self.rules.push(RuleRow::unreached(handler, rule));
        }
        let first_row = self.rules.len();
        for (position, evaluation) in evaluations.iter().enumerate() {
            if !rule.describes(evaluation) {
                continue;
            }
            let outcome = Some(evaluation.outcome);
            let joint_count = evaluations.get(position + 1).and_then(describe_joint_count);
            // A replica stores a batch in the step that accepts it.
            let values = rule.format_values(evaluation, after, self.is_manual_timeout, joint_count);
            let same_outcome_rows = || self.rules.iter().skip(first_row).filter(|row| row.outcome == outcome);
            if same_outcome_rows().any(|row| row.values == values) {
                continue;
            }
            if same_outcome_rows().count() == MAX_REPEATS {
                self.repeated += 1;
                continue;
            }
            let compared = self.compared_items(rule, evaluation, view);
            self.rules.push(RuleRow { handler, rule, outcome, values, compared });
        }
    }

    fn compared_items(&self, rule: &'static PaperRule, evaluation: &Evaluation, view: &View) -> Compared {
        let numeric_operand = |name: &str| match rule.operand(name, evaluation) {
            Some([Operand::Number(number)]) => Some(*number),
            Some(_) | None => None,
        };
        let includes_node = |name: &str, node: NodeId| match (rule.operand(name, evaluation), name) {
            (Some(operands), _) => operands.contains(&Operand::Node(node)),
            (None, "receiver") => node == self.node,
            (None, "sender") => self.input.sender == Some(Endpoint::Node(node)),
            (None, name) => name == "all",
        };

        let is_rejected = rule.kind == PaperRuleKind::Check && evaluation.outcome == RuleOutcome::Failed;
        let is_violated = is_rejected || evaluation.outcome == RuleOutcome::Waived;
        let mut compared = Compared { node: self.node, is_violated, ..Compared::default() };
        // An action that had nothing to do has touched no entry.
        if rule.kind == PaperRuleKind::Action && evaluation.outcome == RuleOutcome::Failed {
            return compared;
        }

        for highlight in &rule.highlights {
            let first = LogIndex(numeric_operand(&highlight.index).unwrap_or(0));
            let last = numeric_operand(&highlight.through).map_or(first, LogIndex);
            for (node, node_view) in view.nodes.iter() {
                if includes_node(&highlight.log, *node) && LogIndex::ZERO < first && first <= last {
                    compared.entries.push(ComparedEntries { node: *node, first, last, term: node_view.term_at(first) });
                }
                if includes_node(&highlight.votes, *node) && !compared.voters.contains(node) {
                    compared.voters.push(*node);
                    compared.phase = highlight.phase;
                    compared.sequence = numeric_operand(&highlight.sequence);
                }
            }
        }
        compared
    }
}
