//! Edits Raft's logs, terms and votes in place.
//!
//! The draft starts as the state at the cursor. Each valid edit replaces the scenario by one that begins in the drafted
//! state and has no steps. The scenario parser decides which states are possible. An impossible draft changes nothing
//! and stays editable, because the way from one valid state to another often leads through invalid ones.
//!
//! A valid draft has the answers of `log_judge`. Each answer that says that something can happen offers a run.

use quorumscope_core::entry::EntryKind;
use quorumscope_core::record::AnyHard;
use quorumscope_core::types::{LogIndex, NodeId, Term};
use quorumscope_lab::log_judge::{self, Answer, History, NodeLog, Verdict};
use quorumscope_lab::scenario::{ProtocolName, Scenario};
use quorumscope_lab::sim::NodeSetup;
use quorumscope_lab::state::NodeView;
use quorumscope_view::View;

use super::text;
use crate::document::Document;
use crate::model::selection::{Sheet, Views};
use crate::model::{Laboratory, Preferences};
use crate::scene::motion::Micros;

/// The longest log that can be edited in place. Each entry is a text field.
const MAX_ENTRIES: usize = 40;

/// A text field of a [`LogRow`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogField {
    /// The node's `currentTerm`.
    Term,
    /// The node's `votedFor`.
    Vote,
    /// The entry at this offset. The offset after the last entry appends one.
    Entry(usize),
}

/// An input from the log editor.
#[derive(Clone, Debug, PartialEq)]
pub enum LogEdit {
    /// Start a draft from the state at the cursor.
    Open,
    /// Drop the draft. Its valid edits are already part of the scenario.
    Close,
    /// A field has this new text.
    Type(NodeId, LogField, String),
    /// The focus has left a field of this node's row.
    Leave(NodeId),
    /// Append an entry with the term of the last one.
    Append(NodeId),
    /// Remove the last entry.
    Remove(NodeId),
    /// Replace the scenario by the run that shows the answer at this position in [`Judgement::answers`].
    ShowRun(usize),
}

/// One node's state, as typed.
pub struct LogRow {
    /// The node.
    pub node: NodeId,
    /// The `currentTerm`. Empty for [`LogDraft::default_term`].
    pub term: String,
    /// The `votedFor`. Empty for no vote.
    pub vote: String,
    /// The term of each entry. The field with the focus may hold several terms, or none.
    pub entries: Vec<String>,
}

/// The state of the log editor.
pub struct LogDraft {
    /// A row for each node.
    pub rows: Vec<LogRow>,
    /// Why the run does not follow the draft.
    pub error: Option<String>,
    /// The answers about the drafted logs, or why they are not decided. `None` if the draft is not a valid state.
    pub judgement: Option<Result<Judgement, &'static str>>,
    /// The scenario that the draft was read from, or that it last produced.
    base: Document,
    /// The cursor's time in that scenario.
    time: Micros,
}

/// The answers about logs that can occur.
pub struct Judgement {
    /// The voters' logs.
    pub logs: Vec<NodeLog>,
    /// A history that leads to `logs`.
    pub history: History,
    /// Who can win, and which entries can be lost.
    pub answers: Vec<Answer>,
    /// Whether the run that was last requested exceeds the limits of a scenario.
    pub is_run_too_long: bool,
}

/// Judges the initial logs of a scenario.
fn judge_logs(scenario: &Scenario) -> Option<Result<Judgement, &'static str>> {
    let logs = scenario.setup().voter_logs();
    match log_judge::judge(&logs, LogIndex::ZERO) {
        Verdict::Possible(history) => {
            let answers = log_judge::answers(&logs, &[]);
            Some(Ok(Judgement { logs, history, answers, is_run_too_long: false }))
        }
        Verdict::Undecided(limit) => Some(Err(limit)),
        Verdict::Impossible(_) => None,
    }
}

impl LogRow {
    fn terms(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().flat_map(|text| text.split([' ', ','])).filter(|term| !term.is_empty())
    }

    /// Gives each term its own field.
    fn split_entries(&mut self) {
        self.entries = self.terms().map(String::from).collect();
    }

    fn set_field(&mut self, field: LogField, text: &str) {
        match field {
            LogField::Term => self.term = text.trim().into(),
            LogField::Vote => self.vote = text.trim().into(),
            LogField::Entry(offset) => match self.entries.get_mut(offset) {
                Some(entry) => *entry = text.into(),
                None => self.entries.push(text.into()),
            },
        }
    }

    fn write_to(&self, setup: &mut NodeSetup) -> Result<(), String> {
        let parse_term = |text: &str| text.parse().map(Term).map_err(|_| text::not_a_term(self.node, text));
        setup.log.clear();
        for term in self.terms() {
            setup.log.push(parse_term(term)?);
        }
        if setup.log.len() > MAX_ENTRIES {
            return Err(text::log_too_long(self.node, MAX_ENTRIES));
        }

        setup.term = if self.term.is_empty() { None } else { Some(parse_term(&self.term)?) };
        setup.voted_for = self.vote.trim_start_matches('n').parse().ok().map(NodeId);
        if setup.voted_for.is_none() && !self.vote.is_empty() {
            return Err(text::not_a_node(self.node, &self.vote));
        }
        Ok(())
    }
}

impl LogDraft {
    /// The `currentTerm` of a row that has none: the highest term in any log, unless the logs need later elections.
    #[must_use]
    pub fn default_term(&self) -> u64 {
        if let Some(Ok(judgement)) = &self.judgement {
            return judgement.history.default_term.0;
        }
        self.rows.iter().flat_map(LogRow::terms).filter_map(|term| term.parse().ok()).max().unwrap_or_default()
    }

    /// Returns a scenario with the settings of `base` that begins in the drafted state.
    fn to_scenario(&self, base: &Scenario) -> Result<Scenario, String> {
        let mut scenario = base.clone();
        scenario.name = text::NAME.into();
        scenario.about = text::ABOUT.into();
        scenario.steps.clear();
        scenario.expect.clear();
        scenario.committed = LogIndex::ZERO;
        // Opening the sessions would add entries to the logs.
        scenario.machine.open_sessions = base.clients.iter().map(|client| client.id).max();

        scenario.node_overrides.clear();
        for row in &self.rows {
            let existing = base.node_overrides.iter().find(|setup| setup.node == row.node);
            let mut setup = existing.cloned().unwrap_or_else(|| NodeSetup::new(row.node));
            row.write_to(&mut setup)?;
            scenario.node_overrides.push(setup);
        }
        Scenario::from_toml(&scenario.to_toml()).map_err(|error| error.message)
    }
}

/// Reads the nodes' state. Returns `None` if a log is too long, or if its terms alone do not describe it.
fn read_rows(view: &View) -> Option<Vec<LogRow>> {
    let last_term = |node: &NodeView| node.log.last().map(|entry| entry.term);
    let highest_term = view.nodes.values().filter_map(last_term).max().unwrap_or_default();

    let mut rows = Vec::new();
    for (id, node) in &view.nodes {
        let has_configuration = node.log.iter().any(|entry| entry.kind == EntryKind::Configuration);
        if has_configuration || node.base.index > LogIndex::ZERO || node.log.len() > MAX_ENTRIES {
            return None;
        }
        // A crashed node has no status, but keeps its hard state.
        let (term, vote) = match &node.hard {
            Some(AnyHard::Raft(hard)) => (hard.current_term, hard.voted_for),
            Some(_) | None => (Term(0), None),
        };
        rows.push(LogRow {
            node: *id,
            term: if term == highest_term { String::new() } else { term.0.to_string() },
            vote: vote.map(|candidate| candidate.to_string()).unwrap_or_default(),
            entries: node.log.iter().map(|entry| entry.term.0.to_string()).collect(),
        });
    }
    Some(rows)
}

impl Laboratory {
    /// Whether the run's protocol can start from given logs, and the user may edit it.
    #[must_use]
    pub fn has_editable_logs(&self) -> bool {
        self.is_editable()
            && self.player.run().scenario.parsed().is_some_and(|scenario| scenario.protocol == ProtocolName::Raft)
    }

    pub(crate) fn edit_logs(&mut self, edit: LogEdit, preferences: &Preferences) {
        match edit {
            LogEdit::Open => self.open_log_editor(preferences),
            LogEdit::Close => self.editor.logs = None,
            LogEdit::Type(node, field, text) => self.edit_row(node, &|row| row.set_field(field, &text)),
            LogEdit::Leave(node) => {
                if let Some(row) = self.log_row(node) {
                    row.split_entries();
                }
            }
            LogEdit::Append(node) => self.edit_row(node, &|row| {
                row.split_entries();
                let last_term = row.entries.last().map_or("1", String::as_str).to_owned();
                row.entries.push(last_term);
            }),
            LogEdit::Remove(node) => self.edit_row(node, &|row| {
                row.split_entries();
                row.entries.pop();
            }),
            LogEdit::ShowRun(position) => self.show_run(position),
        }
    }

    /// Reads the draft again after a change from elsewhere, such as an undo. Closes it once the run moves on.
    pub(crate) fn sync_log_draft(&mut self, preferences: &Preferences) {
        let Some(draft) = &self.editor.logs else { return };
        let is_settled = self.player.run().pending_opens == 0
            && self.player.run().has_reached_seek_target()
            && !self.editor.has_unsent_edit();
        if self.player.playback.playing || !self.has_editable_logs() || !self.shows_logs(preferences) {
            self.editor.logs = None;
        } else if is_settled && draft.base != self.player.run().scenario {
            self.read_logs();
        } else if is_settled && draft.time != self.player.run().cursor.time {
            self.editor.logs = None;
        }
    }

    fn shows_logs(&self, preferences: &Preferences) -> bool {
        let views = self.shown_views(preferences);
        matches!(views, Views::Log | Views::Both) || (views == Views::Lanes && preferences.fits_two_views)
    }

    fn open_log_editor(&mut self, preferences: &Preferences) {
        if self.player.is_computing() {
            return;
        }
        self.player.playback.playing = false;
        self.read_logs();
        if !preferences.is_wide || self.player.sheet == Some(Sheet::Editor) {
            self.player.sheet = None;
        }

        if self.editor.logs.is_none() {
            self.player.report_error(text::not_editable(MAX_ENTRIES));
        } else if !preferences.fits_two_views || !preferences.is_wide || !self.shows_logs(preferences) {
            self.player.views = Views::Log;
        }
    }

    fn read_logs(&mut self) {
        let run = self.player.run();
        self.editor.logs = read_rows(&run.cursor.view).map(|rows| {
            let mut draft =
                LogDraft { rows, error: None, judgement: None, base: run.scenario.clone(), time: run.cursor.time };
            if let Some(base) = run.scenario.parsed()
                && let Ok(scenario) = draft.to_scenario(base)
            {
                draft.judgement = judge_logs(&scenario);
            }
            draft
        });
    }

    fn show_run(&mut self, position: usize) {
        let Some(LogDraft { judgement: Some(Ok(judgement)), .. }) = &mut self.editor.logs else { return };
        let Judgement { logs, history, answers, is_run_too_long } = judgement;
        let Some(answer) = answers.get(position) else { return };
        let nodes: Vec<NodeId> = logs.iter().map(|log| log.node).collect();
        let name = text::run_name(answer);
        let about = answer.text(logs, history);

        let Some(scenario) =
            answer.leaderships(logs, history).and_then(|leaderships| Scenario::from_leaderships(&nodes, &leaderships))
        else {
            *is_run_too_long = true;
            return;
        };
        if self.replace_scenario(Document::from(Scenario { name, about, ..scenario }).prolonged(), true) {
            self.player.seek_within_known(Micros::ZERO);
            self.player.selection = None;
            self.editor.logs = None;
        }
    }

    fn log_row(&mut self, node: NodeId) -> Option<&mut LogRow> {
        self.editor.logs.as_mut()?.rows.iter_mut().find(|row| row.node == node)
    }

    fn edit_row(&mut self, node: NodeId, edit: &dyn Fn(&mut LogRow)) {
        let Some(row) = self.log_row(node) else { return };
        edit(row);

        let Some(base) = self.player.run().scenario.parsed() else { return };
        let Some(mut draft) = self.editor.logs.take() else { return };
        match draft.to_scenario(base) {
            Ok(scenario) => {
                draft.judgement = judge_logs(&scenario);
                self.replace_scenario(Document::from(scenario).prolonged(), true);
                self.player.seek_within_known(Micros::ZERO);
                self.player.selection = None;
                draft = LogDraft { error: None, base: self.player.run().scenario.clone(), time: Micros::ZERO, ..draft };
            }
            Err(error) => draft = LogDraft { error: Some(error), judgement: None, ..draft },
        }
        self.editor.logs = Some(draft);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::editor::model::EditAction;
    use crate::model::Action;
    use crate::model::tests::Page;
    use crate::scenarios;

    fn dispatch_edit(page: &mut Page, edit: LogEdit) {
        page.dispatch(Action::Edit(EditAction::Logs(edit)));
    }

    fn type_and_leave(page: &mut Page, node: u32, field: LogField, text: &str) {
        dispatch_edit(page, LogEdit::Type(NodeId(node), field, text.into()));
        dispatch_edit(page, LogEdit::Leave(NodeId(node)));
    }

    fn open_in_log_editor(id: &str) -> Page {
        let mut page = Page::with_first_scenario();
        page.dispatch(Action::Open { scenario: scenarios::by_id(id).expect(id).toml.into(), at: None });
        dispatch_edit(&mut page, LogEdit::Open);
        page
    }

    fn draft(page: &Page) -> &LogDraft {
        page.model.laboratory.editor.logs.as_ref().expect("the editor is open")
    }

    fn log_terms(page: &Page, node: u32) -> Vec<u64> {
        page.model.run().cursor.view.nodes[&NodeId(node)].log.iter().map(|entry| entry.term.0).collect()
    }

    /// In Figure 8 (c), n5 has crashed in term 3, and the others are in terms 3 and 4.
    #[test]
    fn edit_restarts_from_the_shown_state() {
        let mut page = open_in_log_editor("raft-figure-8d");
        let before = (page.model.run().scenario.clone(), page.model.run().cursor.time);
        dispatch_edit(&mut page, LogEdit::Append(NodeId(5)));
        assert_eq!(draft(&page).error, None);
        assert_eq!((log_terms(&page, 1), log_terms(&page, 5)), (vec![1, 2, 4], vec![1, 3, 3]));
        let status = &page.model.run().cursor.view.nodes[&NodeId(5)].status;
        assert_eq!((status.term, status.voted_for), (Term(3), Some(NodeId(5))));
        assert!(page.model.run().scenario.steps().is_empty());

        page.dispatch(Action::Undo);
        assert_eq!((page.model.run().scenario.clone(), page.model.run().cursor.time), before);
        assert_eq!(draft(&page).rows[4].entries, ["1", "3"]);
    }

    #[test]
    fn field_takes_several_terms_or_none() {
        let mut page = open_in_log_editor("first-election");
        type_and_leave(&mut page, 2, LogField::Entry(0), "1 1, 2 3");
        type_and_leave(&mut page, 2, LogField::Entry(1), "");
        dispatch_edit(&mut page, LogEdit::Remove(NodeId(2)));
        type_and_leave(&mut page, 2, LogField::Term, "9");
        assert_eq!(log_terms(&page, 2), [1, 2]);
        assert_eq!(page.model.run().cursor.view.nodes[&NodeId(2)].status.term, Term(9));
        page.dispatch(Action::TogglePlay);
        assert!(page.model.laboratory.editor.logs.is_none());
    }

    #[test]
    fn impossible_draft_is_explained_and_kept() {
        let mut page = open_in_log_editor("raft-figure-7");
        let before = page.model.run().scenario.clone();
        for (field, text, reason) in [
            (LogField::Term, "2", "cannot be in term 2"),
            (LogField::Entry(0), "3", "terms must not decrease"),
            (LogField::Vote, "n9", "n9"),
            (LogField::Vote, "me", "is not a node"),
            (LogField::Entry(4), &"4 ".repeat(MAX_ENTRIES), "more than 40"),
            (LogField::Entry(0), "x", "is not a term"),
        ] {
            type_and_leave(&mut page, 3, field, text);
            assert!(
                draft(&page).error.as_ref().is_some_and(|error| error.contains(reason)),
                "{:?}",
                draft(&page).error
            );
            assert!(draft(&page).judgement.is_none());
            assert_eq!(page.model.run().scenario, before);
        }
    }

    /// In Figure 8 (c), n5 can still overwrite entry 2.
    #[test]
    fn answer_opens_its_run_from_empty_logs() {
        let mut page = open_in_log_editor("raft-figure-8d");
        let before = page.model.run().scenario.clone();
        let Some(Ok(judgement)) = &draft(&page).judgement else { panic!("the logs of a run can occur") };
        let is_overwrite = |answer: &Answer| matches!(answer, Answer::Loss(loss) if loss.term == Term(2));
        let position = judgement.answers.iter().position(is_overwrite).expect("entry 2 can be lost");

        dispatch_edit(&mut page, LogEdit::ShowRun(position));
        assert!(page.model.laboratory.editor.logs.is_none());
        let scenario = page.model.run().scenario.parsed().expect("the scenario is valid");
        assert_eq!(scenario.name, "Index 2 of term 2 is lost");
        assert_eq!(scenario.about, "Index 2 of term 2 can be lost: n5 lacks it, and can be elected.");
        assert!(scenario.node_overrides.is_empty() && !scenario.steps.is_empty());

        page.dispatch(Action::Undo);
        assert_eq!(page.model.run().scenario, before);
    }

    #[test]
    fn snapshots_and_configurations_are_not_editable() {
        for id in ["raft-figure-11", "raft-figure-12"] {
            let page = open_in_log_editor(id);
            assert!(page.model.laboratory.editor.logs.is_none() && page.model.player().notice.is_some(), "{id}");
        }
    }
}
