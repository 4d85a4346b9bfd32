//! Builds the table of a new view from the new-view message in the primary's hard state (§4.4).

use quorumscope_core::protocols::pbft::{Assigned, HardState, NewView, Prepared, ViewChange};
use quorumscope_core::types::{Sequence, Term};
use quorumscope_lab::state::NodeView;

use super::batches;
use crate::View;
use crate::view_model::{NewViewTable, Report, ReportColumn};

/// The number of new batches whose execution makes a new view an old one.
const RECENT_BATCHES: u64 = 2;

/// The most sequence numbers at the end of the table that get a column of their own.
const MAX_SINGLE_COLUMNS: usize = 2;

pub(crate) fn table(view: &View, primary: &NodeView) -> Option<NewViewTable> {
    // The hybrid keeps the hard state of a PBFT instance that has ended.
    primary.status.detail.as_deref()?.pbft()?;
    let new_view = recent_new_view(batches::hard_state(primary)?)?;
    let reports = Reports { view, new_view, instance: primary.status.term.instance() };

    let proposals = &new_view.pre_prepares[..];
    let (folded, single) = proposals.split_at(reports.folded_count());
    let mut columns = Vec::from_iter(reports.folded_column(folded));
    for proposal in single {
        columns.push(reports.single_column(proposal.sequence, Some(proposal)));
    }
    if proposals.is_empty() {
        columns.push(reports.single_column(last_sequence(new_view).next(), None));
    }

    let reporters = new_view.view_changes.iter().map(|change| change.replica).collect();
    let replica_count = view.members_at(primary).voters.len();
    Some(NewViewTable { term: primary.status.term, reporters, replica_count, columns })
}

/// The message that began the replica's view, during the first few batches of that view.
pub(super) fn recent_new_view(hard: &HardState) -> Option<&NewView> {
    let new_view = hard.new_view.as_deref().filter(|new_view| new_view.view == hard.view)?;
    if hard.executed.0 < last_sequence(new_view).0.saturating_add(RECENT_BATCHES) { Some(new_view) } else { None }
}

/// The last sequence number that a new view takes over from earlier views: the paper's max-s.
fn last_sequence(new_view: &NewView) -> Sequence {
    match new_view.pre_prepares.last() {
        Some(proposal) => proposal.sequence,
        None => new_view.view_changes.iter().map(|change| change.low()).max().unwrap_or_default(),
    }
}

/// The prepared certificate that `change` has for `sequence`.
fn prepared_at(change: &ViewChange, sequence: Sequence) -> Option<&Prepared> {
    let position = change.prepared.binary_search_by_key(&sequence, |prepared| prepared.subject.sequence).ok()?;
    Some(&change.prepared[position])
}

fn supports(change: &ViewChange, proposal: &Assigned) -> bool {
    prepared_at(change, proposal.sequence).is_some_and(|prepared| prepared.subject.hash == proposal.hash)
}

/// The view-change messages of a new view.
struct Reports<'a> {
    view: &'a View,
    new_view: &'a NewView,
    /// The protocol instance, which is part of a displayed term.
    instance: u64,
}

impl Reports<'_> {
    /// The number of proposals that share the first column. The last proposal never does, and neither do those from the
    /// first disagreement on, as far as columns are left.
    fn folded_count(&self) -> usize {
        let NewView { pre_prepares, view_changes, .. } = self.new_view;
        let is_unanimous = |proposal: &&Assigned| view_changes.iter().all(|change| supports(change, proposal));
        let unanimous_count = pre_prepares.iter().take_while(is_unanimous).count();
        let min_count = pre_prepares.len().saturating_sub(MAX_SINGLE_COLUMNS);
        let max_count = pre_prepares.len().saturating_sub(1);
        unanimous_count.max(min_count).min(max_count)
    }

    fn folded_column(&self, proposals: &[Assigned]) -> Option<ReportColumn> {
        if let [proposal] = proposals {
            return Some(self.single_column(proposal.sequence, Some(proposal)));
        }
        let first = proposals.first()?.sequence;
        let last = proposals.last()?.sequence;
        let changes = &self.new_view.view_changes;

        let mut reports = Vec::new();
        for change in changes {
            let certificates = proposals.iter().filter_map(|proposal| prepared_at(change, proposal.sequence));
            let count = proposals.iter().filter(|proposal| supports(change, proposal)).count() as u64;
            reports.push(match certificates.map(|prepared| prepared.subject.view).max() {
                Some(view) => Report::Matching { count, term: view.in_instance(self.instance) },
                None => Report::Nothing,
            });
        }

        let is_reported = |proposal: &&Assigned| changes.iter().any(|change| supports(change, proposal));
        let count = proposals.iter().filter(is_reported).count() as u64;
        let proposal = Report::Matching { count, term: self.new_view.view.in_instance(self.instance) };
        Some(ReportColumn { first, last, reports, proposal })
    }

    fn single_column(&self, sequence: Sequence, proposal: Option<&Assigned>) -> ReportColumn {
        let batch = |hash, view: Term, signers| Report::Batch {
            label: batches::label(self.view, hash).unwrap_or_else(|| sequence.to_string()),
            term: view.in_instance(self.instance),
            signers,
        };
        let mut reports = Vec::new();
        for change in &self.new_view.view_changes {
            reports.push(match prepared_at(change, sequence) {
                Some(Prepared { subject, certificate }) => {
                    batch(subject.hash, subject.view, certificate.voters().collect())
                }
                None => Report::Nothing,
            });
        }
        let proposal =
            proposal.map_or(Report::Nothing, |proposal| batch(proposal.hash, self.new_view.view, Vec::new()));
        ReportColumn { first: sequence, last: sequence, reports, proposal }
    }
}
