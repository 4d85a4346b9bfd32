//! Descriptions of protocol events.
//!
//! Each protocol has one function, `protocols::NAME::describe::describe`, with one match arm per event. The arm fills
//! in a [`Description`]: the sentence, the event-list line, the principle, the paper section, the rules, and structured
//! facts. Other code relies only on the facts, never on the text. See `presentation` for the rest of a protocol's display
//! interface.

use quorumscope_core::event::Event;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::{Evaluation, Operand, RuleOutcome};
use quorumscope_core::record::{Body, Names, Record};
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{LogIndex, NodeId, Sequence, Term};

use crate::causes::Explanation;
use crate::event_list::{EventLine, Importance};
use crate::lanes::{PhaseStep, Track};
use crate::operator::OperatorOutcome;
use crate::presentation::Presentation;
use crate::protocols::{self, hybrid, replica};
use crate::text::{TemplateValue, Values, fill_texts};
use crate::timeline::MarkKind;

/// A rule's purpose in one sentence, and the section of the paper that states it. Either may be empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rationale(pub(crate) &'static str, pub(crate) &'static str);

impl Rationale {
    pub(crate) const fn principle(self) -> &'static str {
        self.0
    }

    pub(crate) const fn section(self) -> &'static str {
        self.1
    }
}

/// The way in which an event determines its node's role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RoleCause {
    /// The node took a new role.
    Change,
    /// The node recovered its state after a start.
    Recovery,
}

/// The role of an event in a leader change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Succession {
    /// The node heard from its leader.
    LeaderContact,
    /// The leader stepped down. The template gives the reason and refers to that leader as `{before}`.
    SteppedDown(&'static str),
    /// The leader transferred leadership to the node.
    Transferred,
    /// The node began to campaign.
    Campaigned,
    /// The node won the election. The template describes how, using the event's values.
    Elected(&'static str),
    /// The node abandoned a view.
    GaveUp,
    /// The node entered a view that this leader leads by rotation.
    TurnOf(NodeId),
}

/// An event's evidence for a commit by certificate. A template explains the commit with the event's values, `{entry}`,
/// and the quorum as `{needed}` of `{of}`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommitProof {
    /// This batch produced `entries` log entries, up to `last`.
    Executed { sequence: Sequence, entries: u64, last: LogIndex },
    /// This batch is committed.
    Batch(Sequence, &'static str),
    /// All batches up to this one are committed.
    BatchesThrough(Sequence, &'static str),
    /// All entries up to this one are committed.
    EntriesThrough(LogIndex, &'static str),
}

/// The texts and facts of one record. Every template can use the placeholder `{node}`.
#[derive(Default)]
pub(crate) struct Description {
    /// The node that emitted the record.
    pub(crate) node: NodeId,
    /// Whether to format text. Scans over many records need only the facts and skip formatting.
    pub(crate) wants_text: bool,
    /// Whether the event follows from a timer that was fired manually, so that its durations have not passed.
    pub(crate) is_manual_timeout: bool,
    /// The debugger's rules that the event's step has evaluated. Empty if the trace has none.
    pub(crate) step_evaluations: Vec<Evaluation>,
    /// The count in both halves of a joint configuration, if the event's step has made one.
    pub(crate) joint_count: Option<String>,
    /// The names of the run. Empty unless `wants_text` is set.
    pub(crate) names: Names,
    values: Vec<(&'static str, String)>,
    sentence: &'static str,
    pub(crate) line: Option<(Importance, &'static str)>,
    /// Identifies the kind of a headline: its unfilled template, or that of the inner event if it is nested.
    pub(crate) headline_kind: &'static str,
    explanation: Explanation,
    /// The protocol phase that the event begins.
    pub(crate) phase_step: Option<PhaseStep>,
    pub(crate) role_cause: Option<RoleCause>,
    pub(crate) succession: Option<Succession>,
    pub(crate) operator_outcome: Option<OperatorOutcome>,
    pub(crate) mark: Option<MarkKind>,
    /// The configuration that the node uses from this event on.
    pub(crate) members: Option<Membership>,
    pub(crate) commit_proof: Option<CommitProof>,
    /// A template that counts the signers of a commit certificate, and those signers.
    pub(crate) signers: Option<(&'static str, Vec<NodeId>)>,
}

/// Binds values to the placeholders in the templates of a [`Description`]: `bind!(out, term, index = last)`.
macro_rules! bind {
    ($out:expr, $($values:tt)*) => { $out.bind_values($crate::text::placeholders![TemplateValue; $($values)*]) };
}
pub(crate) use bind;

impl Description {
    pub(crate) fn new(node: NodeId, wants_text: bool, names: &Names) -> Self {
        let names = if wants_text { names.clone() } else { Names::default() };
        let mut out = Self { node, wants_text, names, ..Self::default() };
        bind!(out, node);
        out
    }

    /// Starts a description that formats its texts.
    pub(crate) fn with_text(node: NodeId, names: &Names) -> Self {
        let wants_text = true;
        Self::new(node, wants_text, names)
    }

    /// Extracts the facts of a protocol event, without text. Returns `None` for other records.
    pub(crate) fn facts(record: &Record) -> Option<Self> {
        let Body::Event(event) = &record.body else { return None };
        let wants_text = false;
        let mut out = Self::new(record.node.unwrap_or_default(), wants_text, Names::NONE);
        describe(event, &mut out);
        Some(out)
    }

    /// Defines placeholders for the templates.
    pub(crate) fn bind_values(&mut self, values: Values<'_>) -> &mut Self {
        if self.wants_text {
            self.values.extend(values.iter().map(|(name, value)| (*name, value.format(&self.names))));
        }
        self
    }

    /// Gives the placeholder `name` another value, if it has one.
    pub(crate) fn rebind(&mut self, name: &str, new_value: &str) {
        for (_, value) in self.values.iter_mut().filter(|(bound_name, _)| *bound_name == name) {
            *value = new_value.into();
        }
    }

    /// Defines the placeholder `name` by expanding `template` with the values set so far.
    pub(crate) fn bind_clause(&mut self, name: &'static str, template: &str) -> &mut Self {
        if self.wants_text {
            self.values.push((name, self.fill(template)));
        }
        self
    }

    /// Sets the clause for the placeholder `{reason}`.
    pub(crate) fn set_reason(&mut self, template: &str) -> &mut Self {
        self.bind_clause("reason", template)
    }

    /// Sets the sentence. It states only the record's facts, which may contradict the principle if a rule is off.
    pub(crate) fn set_sentence(&mut self, template: &'static str) -> &mut Self {
        self.sentence = template;
        self
    }

    /// Appends another sentence, expanded with the values set so far.
    pub(crate) fn add_sentence(&mut self, template: &str) -> &mut Self {
        self.add_filled_sentence(&self.fill(template))
    }

    /// Appends another sentence as it is. A name in it may look like a placeholder.
    pub(crate) fn add_filled_sentence(&mut self, sentence: &str) -> &mut Self {
        self.explanation.sentence.extend([" ", sentence]);
        self
    }

    /// Sets the event-list line of a notable event.
    pub(crate) fn set_headline(&mut self, template: &'static str) -> &mut Self {
        self.line = Some((Importance::Headline, template));
        self.headline_kind = template;
        self
    }

    /// Sets the event-list line of a routine event.
    pub(crate) fn set_detail_line(&mut self, template: &'static str) -> &mut Self {
        self.line = Some((Importance::Detail, template));
        self
    }

    /// Sets the principle and its paper section.
    pub(crate) fn set_rationale(&mut self, Rationale(principle, section): Rationale) -> &mut Self {
        self.explanation.principle = principle;
        self.set_section(section)
    }

    /// Sets only the paper section.
    pub(crate) fn set_section(&mut self, section: &'static str) -> &mut Self {
        self.explanation.paper = section;
        self
    }

    /// The operands of the debugger's rule with this name, if it has passed in the event's step.
    pub(crate) fn passed_rule(&self, rule: &str) -> Option<&[Operand]> {
        let has_passed =
            |evaluation: &&Evaluation| evaluation.rule == rule && evaluation.outcome == RuleOutcome::Passed;
        self.step_evaluations.iter().find(has_passed).map(|evaluation| evaluation.operands.as_slice())
    }

    /// Adds the switchable rules that apply.
    pub(crate) fn add_rules(&mut self, rules: &[Rule]) -> &mut Self {
        if self.wants_text {
            self.explanation.rules.extend(rules.iter().map(|rule| rule.name()));
        }
        self
    }

    /// Adds a value that determined the outcome to the table below the sentence.
    pub(crate) fn show_value(&mut self, label: &'static str, value: &dyn TemplateValue) -> &mut Self {
        if self.wants_text {
            self.explanation.values.push((label, value.format(&self.names)));
        }
        self
    }

    /// Records that item `number` of `track` enters `phase` in `term`. An index past the last phase completes the item.
    pub(crate) fn enter_phase(&mut self, track: &'static Track, term: Term, number: u64, phase: usize) -> &mut Self {
        self.phase_step = Some(PhaseStep { track, term, number, phase });
        self
    }

    pub(crate) fn set_role_cause(&mut self, cause: RoleCause) -> &mut Self {
        self.role_cause = Some(cause);
        self
    }

    /// Marks the event as the recovery of this protocol's persistent state.
    pub(crate) fn mark_as_recovery(&mut self, protocol: &Presentation) -> &mut Self {
        let (rationale, rules) = protocol.persistence;
        self.set_rationale(rationale).add_rules(rules).set_role_cause(RoleCause::Recovery)
    }

    pub(crate) fn set_succession(&mut self, succession: Succession) -> &mut Self {
        self.succession = Some(succession);
        self
    }

    pub(crate) fn set_commit_proof(&mut self, proof: CommitProof) -> &mut Self {
        self.commit_proof = Some(proof);
        self
    }

    /// Sets the signers of a commit certificate, and a template that counts them as `{have}` of `{of}`.
    pub(crate) fn set_signers(&mut self, signers: &[NodeId], template: &'static str) -> &mut Self {
        self.signers = Some((template, signers.to_vec()));
        self
    }

    /// Marks the event as a response to an operator request.
    pub(crate) fn set_operator_outcome(&mut self, response: OperatorOutcome) -> &mut Self {
        self.operator_outcome = Some(response);
        self
    }

    /// Gives the event a mark on the timeline.
    pub(crate) fn set_mark(&mut self, kind: MarkKind) -> &mut Self {
        self.mark = Some(kind);
        self
    }

    /// Records that the node uses this configuration from now on.
    pub(crate) fn set_membership(&mut self, members: &Membership) -> &mut Self {
        self.members = Some(members.clone());
        self
    }

    /// Wraps the event of an inner protocol. Its texts become the placeholders `{sentence}` and `{line}` of the new
    /// templates, and its role and phase facts are cleared, because they do not apply to the outer protocol.
    pub(crate) fn wrap_inner_event(&mut self, sentence: &'static str, line: &'static str) -> &mut Self {
        if let Some((importance, inner_line)) = self.line {
            self.bind_clause("line", inner_line);
            self.line = Some((importance, line));
        }
        self.phase_step = None;
        self.role_cause = None;
        self.succession = None;
        self.commit_proof = None;
        self.bind_clause("sentence", self.sentence).set_sentence(sentence)
    }

    pub(crate) fn fill(&self, template: &str) -> String {
        fill_texts(template, &self.values)
    }

    /// Fills `template`, and takes the placeholders that this description lacks from `fallback`.
    pub(crate) fn fill_with_fallback(&self, template: &str, fallback: &Self) -> String {
        fill_texts(template, &[&self.values[..], &fallback.values].concat())
    }

    pub(crate) fn to_line(&self) -> Option<EventLine> {
        self.line.map(|(importance, template)| EventLine { text: self.fill(template), importance })
    }

    pub(crate) fn to_explanation(&self) -> Explanation {
        let added_sentences = &self.explanation.sentence;
        let sentence = self.fill(self.sentence) + added_sentences;
        Explanation { sentence, ..self.explanation.clone() }
    }
}

macro_rules! dispatch {
    ($($variant:ident $module:ident,)+) => {
        /// Describes an event of any protocol.
        pub(crate) fn describe(event: &Event, out: &mut Description) {
            match event {
                $(Event::$variant(event) => protocols::$module::event_text::describe(event, out),)+
                Event::Rounds(event) => hybrid::event_text::describe_two_round_event(event, out),
                Event::Opening(event) => hybrid::event_text::describe_opening_event(event, out),
                Event::Evidence(event) => replica::event_text::describe_evidence_event(event, out),
                Event::Epoch(event) => replica::event_text::describe_epoch_event(event, out),
            }
        }
    };
}
quorumscope_core::with_protocols!(dispatch);
