//! The interface through which a protocol is displayed.
//!
//! A protocol's directory has three modules for this: `event_text` for events, `messages` for messages, and
//! `presentation` with its [`Presentation`]. The registry generates the dispatch, so no other code names the protocol.

use quorumscope_core::membership::Membership;
use quorumscope_core::record::{AnyMessage, Names, Record, Role};
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{LogIndex, NodeId, Term};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::state::NodeView;

use crate::causes::committed::{self, CommitSupport};
use crate::causes::{LeaderRounds, Lookup, Records, role};
use crate::event_text::{Description, Rationale};
use crate::paper::{Paper, paper_of};
use crate::view_model::{
    AcceptedEntry, Board, MessageContext, MessageDisplay, MessageLabel, NewViewTable, NodeSet, Tally, TallyContext,
    ThreatDisplay, VoteTag,
};
use crate::{View, protocols};

/// Builds a vote board with at most the given number of columns.
type BuildBoard = fn(&View, usize) -> Board;

/// A protocol's vocabulary and display functions.
pub struct Presentation {
    /// The protocol's display name.
    pub title: &'static str,
    /// The protocol's name for one leader's period: term, view or ballot.
    pub term_noun: &'static str,
    /// A phrase that says where clients send their requests.
    pub request_routing: &'static str,
    /// Whether leaders rotate during normal operation.
    pub rotates_leaders: bool,
    /// Whether scenarios open with the phase diagram, because that is how the protocol is usually drawn.
    pub opens_with_phase_chart: bool,
    /// Returns a protocol-specific explanation of why there is no leader.
    pub explain_no_leader: fn(&View) -> Option<&'static str>,
    /// The name of an inner protocol, if the term belongs to one.
    pub(crate) inner_protocol_name: fn(Term) -> Option<&'static str>,
    pub(crate) role_label: fn(Role) -> &'static str,
    /// The label for the leader of a past view.
    pub(crate) old_leader_label: &'static str,
    /// The label for a node that won an election but has no followers; `None` for an effective leader.
    pub(crate) ineffective_leader_label: fn(&NodeView) -> Option<&'static str>,
    /// The state shown next to a node, in a fixed number of lines.
    pub(crate) node_notes: fn(&NodeView, &Names) -> Vec<String>,
    /// A candidate's action: completes "n1 …".
    pub(crate) campaign_phrase: &'static str,
    /// The contents of its hard state: completes "n1 began to write …".
    pub(crate) hard_state_phrase: &'static str,
    /// The principle behind its persistent state, and the rules that enforce it.
    pub(crate) persistence: (Rationale, &'static [Rule]),
    /// The principle behind the role that a voter has when it starts.
    pub(crate) initial_role: Rationale,
    /// The rules that prevent a node with a new disk from voting.
    pub(crate) new_disk_rules: &'static [Rule],
    pub(crate) sections: Sections,
    /// The principle behind a commit.
    pub(crate) commit_rationale: Rationale,
    /// The switchable rules that govern commits.
    pub(crate) commit_rules: &'static [Rule],
    /// The principle by which an entry is superseded by another at the same index.
    pub(crate) conflict_rationale: Rationale,
    /// The sentence template for a commit, with `{index}` or `{entry}`.
    pub(crate) commit_sentence: &'static str,
    /// The template for an entry that is committed only through the entry `{with}` of a later term, if that can happen.
    pub(crate) indirect_commit_sentence: Option<&'static str>,
    /// The event-list template for a commit, with `{index}`.
    pub(crate) commit_line: &'static str,
    /// A protocol-specific caption for a commit in the animation. `None` falls back to `commit_line`.
    pub(crate) commit_caption: fn(&View, LogIndex) -> Option<String>,
    /// The name of the vote board, and the function that builds it.
    pub(crate) board: Option<(&'static str, BuildBoard)>,
    /// The votes that a node has counted.
    pub(crate) tally: fn(TallyContext<'_>) -> Option<Tally>,
    /// The reports from which a primary has begun its view, while that is recent.
    pub(crate) new_view_table: fn(&View, &NodeView) -> Option<NewViewTable>,
    /// The configuration that a node uses.
    pub(crate) members_at: fn(&View, &NodeView) -> Membership,
    /// Whether a voter (first argument) rejects a candidate (second argument) because of the candidate's log.
    pub(crate) rejects_log: fn(&NodeView, &NodeView) -> bool,
    /// The proposals that a node has accepted, if proposals for one position can conflict.
    pub(crate) vote_tags: fn(&NodeView) -> Vec<VoteTag>,
    pub(crate) threat: fn(&NodeView, &Names) -> Option<ThreatDisplay>,
    /// The text of a message in the cluster picture. `None` falls back to the message's display name.
    pub(crate) message_label: fn(&AnyMessage, MessageContext<'_>) -> Option<MessageLabel>,
    /// The values that a node has accepted but keeps outside its log until they commit.
    pub(crate) accepted_entries: fn(&NodeView) -> Vec<AcceptedEntry>,
    /// The sets of nodes that back a value or a leader, oldest first.
    pub(crate) node_sets: fn(&View) -> Vec<NodeSet>,
    /// The nodes whose copies or votes committed an entry.
    pub(crate) commit_support: fn(Records<'_, '_>, &View, LogIndex, Term) -> CommitSupport,
    /// Explains why an entry is committed. The description has the placeholders `{node}` and `{entry}`.
    pub(crate) explain_committed: fn(Records<'_, '_>, &View, LogIndex, Term, &mut Description),
    /// Explains why an entry is not committed yet, with the same placeholders.
    pub(crate) explain_uncommitted: fn(&View, LogIndex, Term, &mut Description),
    /// Finds the record that gave a voter its role, among that voter's own records.
    pub(crate) role_cause: for<'a> fn(Records<'_, 'a>, &NodeView) -> Option<&'a Record>,
    /// The heartbeat rounds of a node, if it is the leader.
    pub leader_rounds: for<'a> fn(Records<'_, 'a>, Lookup<'_, 'a>, &View, NodeId) -> Option<LeaderRounds>,
}

/// The paper's sections on topics that all protocols share.
pub(crate) struct Sections {
    pub(crate) network: &'static str,
    pub(crate) clients: &'static str,
    pub(crate) retries: &'static str,
    pub(crate) snapshots: &'static str,
}

impl Presentation {
    /// Defaults that fit any protocol with an elected leader and a log.
    pub(crate) const BASE: Self = Self {
        title: "",
        term_noun: "term",
        request_routing: "to the client's last known leader",
        rotates_leaders: false,
        opens_with_phase_chart: false,
        explain_no_leader: |_| None,
        inner_protocol_name: |_| None,
        role_label: Role::name,
        old_leader_label: "old leader",
        ineffective_leader_label: |_| None,
        node_notes: |_, _| Vec::new(),
        campaign_phrase: "asked for votes",
        hard_state_phrase: "its persistent state",
        persistence: (Rationale("", ""), &[]),
        initial_role: Rationale("", ""),
        new_disk_rules: &[],
        sections: Sections { network: "", clients: "", retries: "", snapshots: "" },
        commit_rationale: Rationale("", ""),
        commit_rules: &[],
        conflict_rationale: Rationale("", ""),
        commit_sentence: "Entry {index} is committed.",
        indirect_commit_sentence: None,
        commit_line: "entry {index} is committed",
        commit_caption: |_, _| None,
        board: None,
        tally: |_| None,
        new_view_table: |_, _| None,
        members_at: View::members_in_log,
        rejects_log: |_, _| false,
        vote_tags: |_| Vec::new(),
        threat: |_, _| None,
        message_label: |_, _| None,
        accepted_entries: |_| Vec::new(),
        node_sets: |_| Vec::new(),
        commit_support: |_, view, index, _| committed::support_from_commit_indexes(view, index),
        explain_committed: |_, _, _, _, out| _ = out.set_sentence("Entry {entry} is committed."),
        explain_uncommitted: |_, _, _, out| _ = out.set_sentence("Entry {entry} is not committed yet."),
        role_cause: |records, _| role::latest_role_change(records),
        leader_rounds: |_, _, _, _| None,
    };
}

impl View {
    /// The presentation of the run's protocol.
    #[must_use]
    pub fn presentation(&self) -> &'static Presentation {
        self.protocol_name().presentation()
    }

    /// The caption for a commit, for example `entry 3 is committed`.
    #[must_use]
    pub fn commit_caption(&self, index: LogIndex) -> String {
        let presentation = self.presentation();
        (presentation.commit_caption)(self, index)
            .unwrap_or_else(|| crate::text::text!(presentation.commit_line, index = index.0))
    }

    /// The lines of state to show next to a node.
    #[must_use]
    pub fn notes(&self, node: &NodeView) -> Vec<String> {
        (self.presentation().node_notes)(node, &self.names)
    }
}

/// Finds a protocol's display data from its [`ProtocolName`].
pub trait ProtocolExt {
    /// This protocol's presentation.
    #[must_use]
    fn presentation(self) -> &'static Presentation;

    /// The paper whose rules the protocol's handlers report. The hybrid reports those of its PBFT instances.
    #[must_use]
    fn paper(self) -> Option<&'static Paper>;
}

macro_rules! dispatch {
    ($($variant:ident $module:ident,)+) => {
        impl ProtocolExt for ProtocolName {
            fn presentation(self) -> &'static Presentation {
                match self {
                    $(Self::$variant => &protocols::$module::presentation::PRESENTATION,)+
                }
            }

            fn paper(self) -> Option<&'static Paper> {
                paper_of(self)
            }
        }

        /// The display data of a message between nodes.
        #[must_use]
        pub fn peer_message_display(message: &AnyMessage, names: &Names) -> MessageDisplay {
            match message {
                $(AnyMessage::$variant(message) => protocols::$module::messages::display(message, names),)+
            }
        }
    };
}
quorumscope_core::with_protocols!(dispatch);

#[cfg(test)]
mod tests {
    use quorumscope_lab::scenario::{Run, Scenario};

    use super::*;
    use crate::{causes, event_list};

    #[test]
    fn texts_have_no_unfilled_placeholders() {
        for protocol in ProtocolName::ALL {
            let toml = format!(
                r#"name = "texts"
                protocol = "{}"
                nodes = 4
                seed = 1
                until = "6s"
                [[client]]
                id = "c1"
                operations = 12
                [[step]]
                at = "500ms"
                crash = "n1"
                [[step]]
                at = "4s"
                restart = "n1""#,
                protocol.name()
            );
            let mut run = Run::new(&Scenario::from_toml(&toml).expect("it is a scenario")).expect("it can run");
            run.run_to_end();
            let records = run.take_records();
            let view = View::of(run.simulation());
            let lookup =
                |id| records.binary_search_by_key(&id, |record| record.id).ok().map(|position| &records[position]);

            let sentences =
                records.iter().map(|record| causes::explain(record, protocol, lookup, Names::NONE).sentence);
            let lines = records
                .iter()
                .filter_map(|record| Some(event_list::event_line(record, protocol, lookup, Names::NONE)?.text));
            let explain_index =
                |index: &LogIndex| committed::explain_commit(records.iter().rev(), &view, NodeId(1), *index);
            let commits = view.decided.keys().filter_map(explain_index).map(|explanation| explanation.sentence);
            for text in sentences.chain(lines).chain(commits) {
                assert!(!text.is_empty() && !text.contains(['{', '}']), "{protocol:?}: {text}");
            }
        }
    }
}
