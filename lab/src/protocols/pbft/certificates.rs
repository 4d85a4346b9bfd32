//! The batches and certificates on PBFT's vote board.
//!
//! A replica's status only counts the votes of its current view. The contents of a batch, the prepared certificates
//! (§4.2) and the new-view message (§4.4) come from its hard state.

use quorumscope_core::crypto::Hash256;
use quorumscope_core::protocols::pbft::{HardState, NewView, Prepared, ViewChange};
use quorumscope_core::record::AnyHard;
use quorumscope_core::types::{LogIndex, Term};

use crate::presentation::view_model::{self, Grid, NewViewDisplay, PreparedCertificate};
use crate::view::{NodeView, View};

/// The number of new batches for which a new-view message stays on the board.
const NEW_VIEW_BATCHES: u64 = 2;

/// Adds the contents of the batches and the certificates to a replica's grid.
pub(super) fn annotate(grid: &mut Grid, view: &View) {
    let is_current = |node: &&NodeView| grid.up && grid.is_voter && node.epoch() == view.epoch;
    let Some(hard) = view.nodes.get(&grid.node).filter(is_current).and_then(hard_state) else { return };
    for group in &mut grid.groups {
        group.value = group.hash.map(|hash| batch_label(view, hash)).unwrap_or_default();
    }

    let instance = grid.term.instance();
    let certificate_display = |prepared: &Prepared| PreparedCertificate {
        label: prepared.subject.sequence.to_string(),
        value: batch_label(view, prepared.subject.hash),
        term: prepared.subject.view.in_instance(instance),
        signers: prepared.certificate.voters().collect(),
    };
    let mut unexecuted_slots = hard.slots.iter().filter(|(sequence, _)| *sequence > hard.executed);
    grid.certificate = unexecuted_slots.find_map(|(_, slot)| slot.prepared.as_deref()).map(certificate_display);

    grid.new_view = match hard.new_view.as_deref() {
        Some(new_view) if is_recent(new_view, hard) => {
            let sender_and_certificate = |change: &ViewChange| {
                (change.replica, change.prepared.last().map(|prepared| certificate_display(prepared)))
            };
            Some(NewViewDisplay {
                term: new_view.view.in_instance(instance),
                view_changes: new_view.view_changes.iter().map(|change| sender_and_certificate(change)).collect(),
            })
        }
        _ => None,
    };
}

fn is_recent(new_view: &NewView, hard: &HardState) -> bool {
    let last_sequence = new_view.pre_prepares.last().map(|assigned| assigned.sequence);
    let last_sequence =
        last_sequence.or_else(|| new_view.view_changes.iter().map(|change| change.low()).max()).unwrap_or_default();
    new_view.view == hard.view && hard.executed.0 <= last_sequence.0.saturating_add(NEW_VIEW_BATCHES)
}

fn hard_state(node: &NodeView) -> Option<&HardState> {
    if let Some(AnyHard::Pbft(hard)) = &node.hard { Some(hard) } else { None }
}

/// The label of a batch's first request and the number of further ones, from any replica that stores the batch.
fn batch_label(view: &View, hash: Hash256) -> String {
    let mut slots = view.nodes.values().filter_map(hard_state).flat_map(|hard| hard.slots.iter().rev());
    let Some(value) = slots.find_map(|(_, slot)| slot.value(hash)) else { return String::new() };
    let entries = value.batch().entries(LogIndex::ZERO, Term(0));
    let mut entries = entries.iter();
    let first_label = entries.next().map_or_else(|| "null".into(), |entry| view_model::entry_display(entry).label);
    match entries.count() {
        0 => first_label,
        more => format!("{first_label} +{more}"),
    }
}
