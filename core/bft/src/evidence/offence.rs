//! Determines which offence, if any, a set of attestations proves.
//!
//! The checks are pure functions of the attestations. Each offence violates a protocol rule that honest nodes keep even
//! across crashes, restarts and view changes.
//!
//! An honest node may sign the following pairs, so they are not offences:
//! - two different view changes for one view (the node learned of a checkpoint or restarted in between);
//! - two timeouts for one view with different certificates;
//! - a vote and a timeout for one view;
//! - a commit in one view and a prepare for another value in a later view.

use quorumscope_base::conviction::Offence;
use quorumscope_base::crypto::Hash256;
use quorumscope_base::types::{Sequence, Term};

use super::attestation::{Attestation, NewViewSummary, PreparedState};
use crate::signed::hotstuff::BlockId;
use crate::signed::hybrid::Mark;
use crate::signed::pbft::{Value, VoteTarget, plan_new_view};

/// Maximum number of sequence numbers after a checkpoint that an attestation may cover. Every valid window is smaller.
/// This bounds the cost of checking evidence.
pub const MAX_WINDOW: u64 = 1 << 16;

/// The offence that two attestations of one node in one domain prove, in either order.
#[must_use]
pub fn proven_by_pair(one: &Attestation, other: &Attestation) -> Option<Offence> {
    let hid = || hides(one, other) || hides(other, one);
    let kept_back = || understates_qc(one, other) || understates_qc(other, one);
    [
        two_values(one, other).then_some(Offence::TwoValues),
        two_new_views(one, other).then_some(Offence::TwoNewViews),
        two_blocks(one, other).then_some(Offence::TwoBlocks),
        hid().then_some(Offence::HidPrepared),
        kept_back().then_some(Offence::HidCertificate),
        two_histories(one, other).then_some(Offence::TwoHistories),
        two_stops(one, other).then_some(Offence::TwoStops),
        (forgets(one, other) || forgets(other, one)).then_some(Offence::HidHistory),
    ]
    .into_iter()
    .flatten()
    .next()
}

/// The offence that one attestation proves by itself.
#[must_use]
pub fn proven_by_one(attestation: &Attestation) -> Option<Offence> {
    match attestation {
        Attestation::NewView(begun) => {
            (is_possible(begun) && !is_justified(begun)).then_some(Offence::UnfoundedNewView)
        }
        Attestation::PrePrepare(_)
        | Attestation::Prepare(_)
        | Attestation::Commit(_)
        | Attestation::ViewChange(_)
        | Attestation::Began { .. }
        | Attestation::Proposal(_)
        | Attestation::Vote(_)
        | Attestation::VoteFor(_)
        | Attestation::Timeout { .. }
        | Attestation::Acknowledged { .. }
        | Attestation::VotedIn { .. }
        | Attestation::Stopped { .. } => None,
    }
}

/// The value that an attestation refers to.
pub(super) fn subject(attestation: &Attestation) -> Option<&VoteTarget> {
    let (Attestation::PrePrepare(subject) | Attestation::Prepare(subject) | Attestation::Commit(subject)) = attestation
    else {
        return None;
    };
    Some(subject)
}

/// The block that an attestation refers to. Only the short form of a vote counts, so evidence is canonical.
pub(super) fn block(attestation: &Attestation) -> Option<&BlockId> {
    if let Attestation::Proposal(block) | Attestation::Vote(block) = attestation { Some(block) } else { None }
}

/// The view and content hash of a new-view message. Only the short form, `Attestation::Began`, counts.
pub(super) fn began(attestation: &Attestation) -> Option<(Term, Hash256)> {
    if let Attestation::Began { view, content } = attestation { Some((*view, *content)) } else { None }
}

fn two_values(one: &Attestation, other: &Attestation) -> bool {
    let (Some(one), Some(other)) = (subject(one), subject(other)) else { return false };
    (one.view, one.sequence) == (other.view, other.sequence) && one.hash != other.hash
}

fn two_new_views(one: &Attestation, other: &Attestation) -> bool {
    let (Some((view, content)), Some((of, instead))) = (began(one), began(other)) else { return false };
    view == of && content != instead
}

fn two_blocks(one: &Attestation, other: &Attestation) -> bool {
    let (Some(one), Some(other)) = (block(one), block(other)) else { return false };
    one.view == other.view && one.block != other.block
}

/// Whether a view change omits a value that its sender signed a commit for in an earlier view. Only the signed numbers
/// count, because a forwarder could corrupt the proofs.
fn hides(commit: &Attestation, change: &Attestation) -> bool {
    let (Attestation::Commit(commit), Attestation::ViewChange(left)) = (commit, change) else { return false };
    left.view > commit.view && !covers(&left.known, commit)
}

/// Whether this state accounts for an earlier commit: by a checkpoint, a proof of the value, or a proof from a later
/// view.
fn covers(known: &PreparedState, commit: &VoteTarget) -> bool {
    let takes_its_place = |prepared: &VoteTarget| {
        let later = prepared.view > commit.view;
        prepared.sequence == commit.sequence && (later || prepared == commit)
    };
    known.low >= commit.sequence || known.prepared.iter().any(takes_its_place)
}

/// Whether a timeout reports a lower QC than the one in a block that its signer voted for earlier. A vote in a view
/// precedes the timeouts of that view and of all later ones.
fn understates_qc(vote: &Attestation, timeout: &Attestation) -> bool {
    let (Attestation::VoteFor(header), Attestation::Timeout { view, high }) = (vote, timeout) else { return false };
    *view >= header.view && *high < header.justify.view
}

/// The position in a history that an attestation acknowledges.
pub(super) fn acknowledged(attestation: &Attestation) -> Option<Mark> {
    if let Attestation::Acknowledged { mark, .. } = attestation { Some(*mark) } else { None }
}

fn two_histories(one: &Attestation, other: &Attestation) -> bool {
    let (Some(one), Some(other)) = (acknowledged(one), acknowledged(other)) else { return false };
    one.rank() == other.rank() && one.hash != other.hash
}

fn two_stops(one: &Attestation, other: &Attestation) -> bool {
    matches!((one, other), (Attestation::Stopped { .. }, Attestation::Stopped { .. })) && one != other
}

/// Whether a stop statement, or a vote in a later term, reports a lower certificate than the acknowledgement did.
fn forgets(ack: &Attestation, leave: &Attestation) -> bool {
    let Attestation::Acknowledged { mark, named: Some(named) } = ack else { return false };
    let shown = if let Attestation::Stopped { prepared, .. } = leave {
        prepared
    } else if let Attestation::VotedIn { term, prepared } = leave
        && mark.term < *term
    {
        prepared
    } else {
        return false;
    };
    shown.is_none_or(|shown| shown.rank() < named.rank())
}

/// Whether all sequence numbers are in range, so that recomputing the proposals is cheap.
fn is_possible(begun: &NewViewSummary) -> bool {
    begun.changes.iter().all(|(_, known)| {
        let high = Sequence(known.low.0.saturating_add(MAX_WINDOW));
        let fits = |prepared: &VoteTarget| known.low < prepared.sequence && prepared.sequence <= high;
        known.low < Sequence::MAX && known.prepared.iter().all(fits)
    })
}

/// Whether the proposals follow from the view changes (§4.4). Replicas use the same function.
fn is_justified(begun: &NewViewSummary) -> bool {
    let plan = plan_new_view(&begun.bare_changes(), Value::null().hash(), true);
    plan.values.iter().map(|(sequence, hash, _)| (*sequence, *hash)).eq(begun.assigned.iter().copied())
}
