//! The tally of a PBFT replica.
//!
//! A replica counts prepares and commits for each sequence number (§4.2), signatures of a checkpoint (§4.3), and
//! view-change messages (§4.4). The primary sends no prepare: its pre-prepare takes its seat among the prepares, so
//! every phase needs the same quorum.
//!
//! The status has only the votes of the current view. Certificates of earlier views come from the hard state.

use quorumscope_core::crypto::Hash256;
use quorumscope_core::protocols::pbft::{CommitCertificate, HardState, Phase, ReplicaStatus, SlotStatus};
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::record::Names;
use quorumscope_core::replica::Certificate;
use quorumscope_core::types::{NodeId, Sequence, Term};
use quorumscope_lab::state::NodeView;

use super::batches;
use super::new_view::recent_new_view;
use crate::View;
use crate::protocols::replica::board::{current_quorum, tally_board};
use crate::text::{named_text, text};
use crate::view_model::{Board, Seat, SeatRow, Standing, Tally, TallyContext, Topic, VotePhase, signed_hash_label};

pub(super) fn board(view: &View, _: usize) -> Board {
    tally_board(view, |node, names| Some(describe_activity(node.status.detail.as_deref()?.pbft()?, names)))
}

/// Describes the replica's current activity.
pub(crate) fn describe_activity(replica: &ReplicaStatus, names: &Names) -> String {
    match replica.phase {
        Phase::Normal => {
            named_text!(names, "view {view}, primary {primary}", view = replica.view, primary = replica.primary)
        }
        Phase::ViewChange => text!("changing to view {view}", view = replica.view),
        Phase::StateTransfer => "fetching a checkpoint".into(),
    }
}

pub(crate) fn replica_tally(context: TallyContext<'_>) -> Option<Tally> {
    let TallyContext { view, node, focus, .. } = context;
    let replica = Replica {
        status: node.status.detail.as_deref()?.pbft()?,
        hard: batches::hard_state(node),
        quorum: &current_quorum(context)?,
        term: node.status.term,
        batch_label: &|hash| batches::label(view, hash),
    };

    if let Some(proof) = conflicting_commit(view, node)
        && focus.is_none_or(|topic| topic == Topic::Batch(proof.subject.sequence))
    {
        return Some(Tally { standing: Standing::Conflict, ..replica.committed_tally(proof) });
    }
    match focus {
        None => replica.current_tally(),
        Some(Topic::Batch(sequence)) => replica.tally_at(sequence),
        Some(Topic::Leader) => replica.view_change_tally().or_else(|| replica.new_view_tally()),
        Some(Topic::Checkpoint) => replica.checkpoint_tally(),
        Some(Topic::Block | Topic::ModeSwitch) => None,
    }
}

/// The tally of a replica of which only the status is known. It names a batch by its sequence number.
#[must_use]
pub fn status_tally(status: &ReplicaStatus, voters: &[NodeId]) -> Option<Tally> {
    let quorum = &ByzantineQuorum::new(voters, false);
    Replica { status, hard: None, quorum, term: status.view, batch_label: &|_| None }.current_tally()
}

/// The node's first commit certificate that contradicts the one of another honest replica.
fn conflicting_commit<'a>(view: &View, node: &'a NodeView) -> Option<&'a CommitCertificate> {
    // The search compares all slots, and finds nothing in a run without a violation.
    if view.violations.is_empty() {
        return None;
    }
    let is_peer =
        |other: &&NodeView| !other.is_byzantine && other.status.term.instance() == node.status.term.instance();
    let is_contradicted = |own: &&CommitCertificate| {
        let peers = view.nodes.values().filter(is_peer).filter_map(batches::hard_state);
        let mut proofs = peers.filter_map(|hard| commit_certificate(hard, own.subject.sequence));
        proofs.any(|proof| proof.subject.hash != own.subject.hash)
    };
    batches::hard_state(node)?.slots.iter().filter_map(|(_, slot)| slot.committed.as_deref()).find(is_contradicted)
}

fn commit_certificate(hard: &HardState, sequence: Sequence) -> Option<&CommitCertificate> {
    let position = hard.slots.binary_search_by_key(&sequence, |(sequence, _)| *sequence).ok()?;
    let (_, slot) = &hard.slots[position];
    slot.committed.as_deref()
}

/// The state from which a replica's tallies are built.
struct Replica<'a> {
    status: &'a ReplicaStatus,
    hard: Option<&'a HardState>,
    quorum: &'a ByzantineQuorum,
    /// The replica's view as a displayed term.
    term: Term,
    /// Returns the requests behind a digest in short form, if they are known.
    batch_label: &'a dyn Fn(Hash256) -> Option<String>,
}

impl Replica<'_> {
    /// The tally that the replica is waiting for, or else the one that it has completed last.
    fn current_tally(&self) -> Option<Tally> {
        let ReplicaStatus { slots, executed, stable, checkpoint, .. } = self.status;
        if let Some(tally) = self.view_change_tally() {
            return Some(tally);
        }
        // The signatures are the reason why a lagging replica can trust the state that it fetches.
        if executed < stable {
            return self.checkpoint_tally();
        }

        // Votes without a pre-prepare matter only if the replica needs their batch next.
        let is_awaited = |slot: &&SlotStatus| {
            let has_votes = !slot.prepares.is_empty() || !slot.commits.is_empty();
            !slot.committed && (slot.hash.is_some() || (has_votes && slot.sequence == executed.next()))
        };
        if let Some(slot) = slots.iter().find(is_awaited) {
            return Some(self.vote_tally(slot));
        }
        if checkpoint > stable || (checkpoint == executed && *checkpoint > Sequence(0)) {
            return self.checkpoint_tally();
        }

        let newest = slots.iter().rfind(|slot| slot.committed);
        if let Some(slot) = newest
            && self.has_commit_quorum(slot)
        {
            return Some(self.vote_tally(slot));
        }
        self.new_view_tally().or_else(|| Some(self.certified_tally(newest?)))
    }

    /// The tally of a sequence number, unless a stable checkpoint has replaced its votes.
    fn tally_at(&self, sequence: Sequence) -> Option<Tally> {
        if sequence <= self.status.stable {
            return None;
        }
        let Some(slot) = self.status.slots.iter().find(|slot| slot.sequence == sequence) else {
            return Some(self.vote_tally(&SlotStatus { sequence, ..SlotStatus::default() }));
        };
        // A new view votes again on a batch that is already committed.
        let has_voted_for_committed =
            !slot.prepares.is_empty() && self.proof_of(slot).is_some_and(|proof| Some(proof.subject.hash) == slot.hash);
        if !slot.committed || self.has_commit_quorum(slot) || has_voted_for_committed {
            return Some(self.vote_tally(slot));
        }
        Some(self.certified_tally(slot))
    }

    /// The prepares and commits of the current view.
    fn vote_tally(&self, slot: &SlotStatus) -> Tally {
        let mut prepares = self.row("prepare", VotePhase::Prepare, &slot.prepares, &slot.other_prepares);
        if let Some(primary) = self.status.primary
            && slot.hash.is_some()
        {
            prepares.change_seat(primary, Seat::Vote, Seat::Proposal);
        }
        let commits = self.row("commit", VotePhase::Commit, &slot.commits, &slot.other_commits);

        let standing = if slot.committed {
            Standing::Reached("committed")
        } else if slot.prepared {
            Standing::Reached("prepared")
        } else if slot.hash.is_none() {
            Standing::Waiting("no pre-prepare")
        } else {
            prepares.standing(Standing::Waiting("request missing"))
        };
        let subject = self.subject(slot.sequence, slot.hash);
        Tally { topic: Topic::Batch(slot.sequence), subject, term: self.term, rows: vec![prepares, commits], standing }
    }

    /// The tally of a slot that was committed in an earlier view, or with a certificate from a peer.
    fn certified_tally(&self, slot: &SlotStatus) -> Tally {
        match self.proof_of(slot) {
            Some(proof) => self.committed_tally(proof),
            // The accepted batch need not be the committed one.
            None => Tally { subject: slot.sequence.to_string(), ..self.vote_tally(slot) },
        }
    }

    fn committed_tally(&self, proof: &CommitCertificate) -> Tally {
        let sequence = proof.subject.sequence;
        Tally {
            topic: Topic::Batch(sequence),
            subject: self.subject(sequence, Some(proof.subject.hash)),
            term: proof.subject.view.in_instance(self.term.instance()),
            rows: vec![self.signer_row("commit", Some(VotePhase::Commit), &proof.certificate)],
            standing: Standing::Reached("committed"),
        }
    }

    /// The view-change messages that the replica has while it waits for the new view. A second row shows the newest
    /// prepared certificate of a batch that it has not executed.
    fn view_change_tally(&self) -> Option<Tally> {
        if self.status.phase != Phase::ViewChange {
            return None;
        }
        let mut tally = self.view_tally(&self.status.view_changes);

        let slots = self.hard.map_or(&[][..], |hard| &hard.slots);
        let unexecuted = slots.iter().rev().take_while(|(sequence, _)| *sequence > self.status.executed);
        if let Some(prepared) = unexecuted.filter_map(|(_, slot)| slot.prepared.as_ref()).next() {
            let batch = self.subject(prepared.subject.sequence, Some(prepared.subject.hash));
            let mut row = self.signer_row(&format!("prepared {batch}"), None, &prepared.certificate);
            if let Some(primary) = self.quorum.primary_of(prepared.subject.view) {
                row.change_seat(primary, Seat::Vote, Seat::Proposal);
            }
            tally.rows.push(row);
        }
        Some(tally)
    }

    /// The view-change messages with which the current view has recently begun.
    fn new_view_tally(&self) -> Option<Tally> {
        let new_view = recent_new_view(self.hard?)?;
        let senders: Vec<NodeId> = new_view.view_changes.iter().map(|change| change.replica).collect();
        Some(self.view_tally(&senders))
    }

    fn view_tally(&self, senders: &[NodeId]) -> Tally {
        let row = self.row("asked by", VotePhase::ViewChange, senders, &[]);
        Tally::with_row(Topic::Leader, format!("view {}", self.status.view.0), self.term, row, "a quorum")
    }

    /// The signatures of the replica's latest checkpoint.
    fn checkpoint_tally(&self) -> Option<Tally> {
        let ReplicaStatus { checkpoint, checkpoint_signers, executed, phase, .. } = self.status;
        // The checkpoint with which an instance begins has no signatures.
        if checkpoint_signers.is_empty() {
            return None;
        }
        // A replica that lacks the state shows the hash with which it will compare that state.
        let lacks_state = executed < checkpoint || *phase == Phase::StateTransfer;
        let label = match self.hard.and_then(|hard| hard.stable.as_ref()) {
            Some(stable) if lacks_state && stable.checkpoint.sequence == *checkpoint => {
                signed_hash_label(stable.checkpoint.digest)
            }
            Some(_) | None => "signed by".into(),
        };
        let outcome = if lacks_state { "signed" } else { "stable" };
        let row = self.row(&label, VotePhase::Checkpoint, checkpoint_signers, &[]);
        Some(Tally::with_row(Topic::Checkpoint, format!("checkpoint {}", checkpoint.0), self.term, row, outcome))
    }

    fn has_commit_quorum(&self, slot: &SlotStatus) -> bool {
        self.quorum.is_quorum(slot.commits.iter().copied())
    }

    fn proof_of(&self, slot: &SlotStatus) -> Option<&CommitCertificate> {
        commit_certificate(self.hard?, slot.sequence)
    }

    /// The requests of a batch, or its sequence number if they are not known.
    fn subject(&self, sequence: Sequence, hash: Option<Hash256>) -> String {
        hash.and_then(self.batch_label).unwrap_or_else(|| sequence.to_string())
    }

    fn row(&self, label: &str, phase: VotePhase, senders: &[NodeId], dissenters: &[NodeId]) -> SeatRow {
        let mut row = SeatRow::new(label, self.quorum.voters(), senders, self.quorum.needed());
        row.phase = Some(phase);
        for dissenter in dissenters {
            row.change_seat(*dissenter, Seat::Empty, Seat::OtherVote);
        }
        row
    }

    fn signer_row(&self, label: &str, phase: Option<VotePhase>, certificate: &Certificate) -> SeatRow {
        let signers: Vec<NodeId> = certificate.voters().collect();
        SeatRow { phase, ..SeatRow::new(label, self.quorum.voters(), &signers, self.quorum.needed()) }
    }
}
