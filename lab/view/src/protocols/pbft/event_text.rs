//! Descriptions of PBFT's events.

use quorumscope_core::protocols::pbft::{Event, IgnoreReason, NewViewRejection, PrePrepareRejection, ViewChangeReason};
use quorumscope_core::replica::KernelEvent;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{LogIndex, NodeId, Sequence};

use super::presentation::PRESENTATION;
use crate::event_text::{CommitProof, Description, Rationale, RoleCause, Succession, bind};
use crate::lanes::Track;
use crate::protocols::replica::event_text::{CHECKPOINT, describe_forged_message, describe_invalid_state};
use crate::text::Count::{Bytes, Entries, Requests};
use crate::timeline::MarkKind;

const PRIME_PAPER: &str = "Prime (Amir et al., 2011)";

const RELAY: Rationale =
    Rationale("A replica that holds a request makes the [[primary]] order it, or replaces the primary.", "PBFT §4.1");
const ORDER: Rationale = Rationale(
    "The [[primary]] orders requests; the [[backups|backup]] check that each [[sequence number]] gets only one [[batch]].",
    "PBFT §4.2",
);
const ONE_DIGEST: Rationale = Rationale(
    "A replica accepts one [[digest]] per [[sequence number]] in a [[view]], whatever a Byzantine primary sends later.",
    "PBFT §4.2",
);
const LOG_TIME: Rationale =
    Rationale("A primary that lies about the time could expire sessions and values early.", "PBFT §4.6");
const PREPARED: Rationale = Rationale(
    "With at most f faulty replicas, two [[quorums|quorum]] share an honest one, so no other batch is [[prepared]] at \
     that number in that view.",
    "PBFT §4.2",
);
pub(crate) const COMMITTED: Rationale = Rationale(
    "The honest senders of a [[quorum]] of commits are [[prepared]], so with at most f faulty replicas every later \
     view keeps the batch's position.",
    "PBFT §4.2, §4.5.1",
);
const EXECUTED: Rationale =
    Rationale("Every honest replica executes [[batches|batch]] in the order of their sequence numbers.", "PBFT §4.2");
const TIMER: Rationale = Rationale(
    "If a request is not executed in time, the [[primary]] is replaced. The timeout doubles with each attempt.",
    "PBFT §4.4, §4.5.2",
);
const PRIMARY_TIMER: Rationale = Rationale(
    "This is an extension: the [[primary]] times its requests too. In the paper, only the [[backups|backup]] do.",
    "",
);
const RETRANSMISSION: Rationale =
    Rationale("This is an extension: the paper leaves out how a waiting replica recovers from lost messages.", "");
const VIEW_CHANGE: Rationale =
    Rationale("A [[view change]] proves what its sender has [[prepared]], so no committed batch is lost.", "PBFT §4.4");
pub(crate) const SLOW_LEADER: Rationale = Rationale(
    "A leader just below the timeout would slow down every request. Of f+1 complaints, at least one is honest.",
    PRIME_PAPER,
);
const COMPLAINT: Rationale = Rationale(
    "A replica keeps voting until a [[quorum]] has complained, so that all leave the view together.",
    PRIME_PAPER,
);
const JOIN_VIEW_CHANGE: Rationale =
    Rationale("At least one of f+1 replicas is honest, so a timer really expired.", "PBFT §4.5.2");
const NEW_VIEW: Rationale = Rationale("Every replica can recompute a [[new view]] from its view changes.", "PBFT §4.4");
const TRANSFER: Rationale =
    Rationale("A state that matches the [[checkpoint]]'s hash is correct, whichever peer sent it.", "PBFT §4.3, §4.4");

const FIRED_MANUALLY: &str = "its timer was fired manually";

const COMMITTED_BY_QUORUM: &str = "Entry {entry} is committed: {node} has commits for sequence number {sequence} in \
    view {view} from {have} of {of} replicas ({by}); a quorum is {needed}.";
const COMMITTED_BY_PROOF: &str =
    "Entry {entry} is committed: {from} proved it to {node} with the signatures of a quorum.";

const SLOT_TRACK: Track = Track::new("s{number}", &["pre-prepare", "prepare", "commit"]);

// The indexes of the phases of `SLOT_TRACK`. The last one completes the slot.
const PRE_PREPARE_PHASE: usize = 0;
const PREPARE_PHASE: usize = 1;
const COMMIT_PHASE: usize = 2;
const SLOT_COMMITTED: usize = 3;

pub(crate) fn describe(event: &Event, out: &mut Description) {
    let is_manual_timeout = out.is_manual_timeout;
    let timer_start = if out.passed_rule("timer.primary").is_some() { PRIMARY_TIMER } else { TIMER };
    let request_timeout = if out.passed_rule("timeout.primary").is_some() { PRIMARY_TIMER } else { TIMER };
    match event {
        Event::Recovered { view, changing, stable, executed } => bind!(out, view, stable, executed)
            .bind_clause("state", if *changing { "during the change to view {view}" } else { "in view {view}" })
            .set_sentence(
                "{node} starts {state}, with sequence number {executed} as its last executed and \
                 {stable} as its stable checkpoint.",
            )
            .mark_as_recovery(&PRESENTATION),
        Event::Kernel(KernelEvent::RequestsRelayed { leader: primary, bundles }) => {
            bind!(out, primary, bundles = Requests(*bundles))
                .set_sentence("{node} forwarded {bundles} to {primary}, the primary.")
                .set_rationale(RELAY)
        }
        Event::Proposed { view, sequence, hash, requests } => {
            bind!(out, view, sequence, requests = Requests(*requests))
                .set_sentence("{node}, the primary of view {view}, assigned sequence number {sequence} to {requests}.")
                .set_detail_line("{node} assigned sequence number {sequence} to {requests}")
                .set_rationale(ORDER)
                .show_value("view", view)
                .show_value("n", sequence)
                .show_value("d", hash)
                .enter_phase(&SLOT_TRACK, *view, sequence.0, PRE_PREPARE_PHASE)
        }
        Event::PrePrepareAccepted { view, sequence, hash } => bind!(out, view, sequence)
            .set_sentence(
                "{node} accepted the pre-prepare for sequence number {sequence} in view {view} and sends a prepare.",
            )
            .set_rationale(ONE_DIGEST)
            .add_rules(&[Rule::PbftOneDigestPerSlot])
            .show_value("view", view)
            .show_value("n", sequence)
            .show_value("d", hash)
            .enter_phase(&SLOT_TRACK, *view, sequence.0, PREPARE_PHASE),
        Event::PrePrepareRejected { view, sequence, reason } => {
            bind!(out, view, sequence)
                .set_sentence(
                    "{node} rejected the pre-prepare for sequence number {sequence} in view {view}: {reason}.",
                )
                .set_headline("{node} rejected the pre-prepare for sequence number {sequence}");
            match reason {
                PrePrepareRejection::OtherDigest { accepted } => bind!(out, accepted)
                    .set_reason("it has accepted another batch, {accepted}")
                    .set_rationale(ONE_DIGEST)
                    .add_rules(&[Rule::PbftOneDigestPerSlot]),
                PrePrepareRejection::LogTime => out.set_reason("its log time is implausible").set_rationale(LOG_TIME),
                PrePrepareRejection::Malformed => out.set_reason("the batch is malformed").set_section("PBFT §4.2"),
                PrePrepareRejection::Committed => out
                    .set_reason("another batch is committed there")
                    .set_rationale(COMMITTED)
                    .add_rules(&[Rule::PbftQuorum, Rule::PbftCommitAfterPrepared]),
            }
        }
        Event::Prepared { view, sequence, hash, by, needed } => bind!(out, view, sequence, by, needed)
            .set_sentence(
                "{node} prepared sequence number {sequence} in view {view}: {by} agree; a quorum is {needed}.",
            )
            .set_detail_line("{node} prepared sequence number {sequence}")
            .set_rationale(PREPARED)
            .add_rules(&[Rule::PbftQuorum, Rule::PbftVotesMatchDigest])
            .show_value("d", hash)
            .show_value("needed", needed)
            .enter_phase(&SLOT_TRACK, *view, sequence.0, COMMIT_PHASE),
        Event::Committed { view, sequence, hash, by } => bind!(out, view, sequence, by, have = by.len())
            .set_sentence("Sequence number {sequence} is committed at {node} in view {view}: {by} have sent commits.")
            .set_detail_line("{node} committed sequence number {sequence}")
            .set_rationale(COMMITTED)
            .add_rules(&[Rule::PbftQuorum, Rule::PbftCommitAfterPrepared])
            .show_value("d", hash)
            .enter_phase(&SLOT_TRACK, *view, sequence.0, SLOT_COMMITTED)
            .set_commit_proof(CommitProof::Batch(*sequence, COMMITTED_BY_QUORUM))
            .set_signers(by, "commits from {have} of {of}"),
        Event::Executed { sequence, entries, last } => {
            describe_execution(*sequence, *entries, *last, out).set_rationale(EXECUTED)
        }
        Event::CaughtUp { sequence, from } => describe_catch_up(*sequence, *from, out)
            .set_rationale(COMMITTED)
            .add_rules(&[Rule::PbftQuorum, Rule::PbftCommitAfterPrepared]),
        Event::Kernel(KernelEvent::CheckpointTaken { sequence, index, snapshot }) => bind!(out, sequence, index)
            .set_sentence("{node} signed its state after sequence number {sequence} (index {index} of its log).")
            .set_rationale(CHECKPOINT)
            .show_value("snapshot", snapshot),
        Event::Kernel(KernelEvent::CheckpointStable { sequence, by, held }) => bind!(out, sequence, by)
            .bind_clause("lacks", if *held { "" } else { ", which does not have that state yet" })
            .set_sentence(
                "The checkpoint at sequence number {sequence} is stable at {node}{lacks}: {by} have signed it.",
            )
            .set_detail_line("{node}: checkpoint {sequence} is stable")
            .set_rationale(CHECKPOINT),
        Event::Kernel(KernelEvent::TransferBegan { sequence, from, bytes }) => {
            bind!(out, sequence, from, bytes = Bytes(*bytes))
                .set_sentence(
                    "{node} learned of checkpoint {sequence} from {from}, and fetches what it lacks of that \
                     state's {bytes}.",
                )
                .set_headline("{node} fetches checkpoint {sequence}")
                .set_mark(MarkKind::SnapshotSent)
                .set_rationale(TRANSFER)
                .add_rules(&[Rule::PbftSnapshotMatchesProof])
        }
        Event::Kernel(KernelEvent::InvalidChunk { sequence, by }) => describe_invalid_state(*by, out)
            .set_rationale(TRANSFER)
            .add_rules(&[Rule::PbftSnapshotMatchesProof])
            .show_value("n", sequence),
        Event::Kernel(KernelEvent::Transferred { sequence, index }) => bind!(out, sequence, index)
            .set_sentence("{node} installed the checkpoint at sequence number {sequence} (index {index} of its log).")
            .set_headline("{node} installed checkpoint {sequence}")
            .set_mark(MarkKind::SnapshotInstalled)
            .set_rationale(TRANSFER)
            .add_rules(&[Rule::PbftSnapshotMatchesProof]),
        Event::RequestTimerSet { timeout, attempts } => bind!(out, timeout, attempts)
            .set_sentence(match attempts {
                0 => "{node} set a timeout of {timeout} for its oldest request.",
                1 => "{node} set a timeout of {timeout} for its oldest request, after a view change.",
                _ => {
                    "{node} set a timeout of {timeout} for its oldest request, after {attempts} consecutive view \
                    changes."
                }
            })
            .set_rationale(timer_start)
            .add_rules(&[Rule::PbftTimerGrows]),
        Event::Complained { view, primary, delay } => bind!(out, view, primary, delay)
            .set_sentence("{node} complains that {primary}, the primary of view {view}, is slow: it takes {delay}.")
            .set_headline("{node} complains that {primary} is slow")
            .set_rationale(SLOW_LEADER)
            .add_rules(&[Rule::PbftReplaceSlowPrimary]),
        Event::TimedOut { view, waited } => bind!(out, view, waited)
            .set_reason(if is_manual_timeout { FIRED_MANUALLY } else { "its timer expired after {waited}" })
            .set_sentence("{node} complains about view {view}: {reason}.")
            .set_headline("{node} complains about view {view}")
            .set_rationale(COMPLAINT),
        Event::ViewChangeBegan { from, to, reason } => {
            bind!(out, from, to)
                .set_sentence("{node} left view {from} for view {to}: {reason}.")
                .set_headline("{node} left view {from} and requests view {to}")
                .set_role_cause(RoleCause::Change)
                .set_succession(Succession::GaveUp);
            match reason {
                ViewChangeReason::RequestWaited(span) => bind!(out, span)
                    .set_reason(if is_manual_timeout { FIRED_MANUALLY } else { "a request timed out after {span}" })
                    .set_rationale(request_timeout)
                    .add_rules(&[Rule::PbftTimerGrows]),
                ViewChangeReason::NewViewMissing(span) => bind!(out, span)
                    .set_reason(if is_manual_timeout {
                        FIRED_MANUALLY
                    } else {
                        "the new view did not start within {span}"
                    })
                    .set_rationale(TIMER)
                    .add_rules(&[Rule::PbftTimerGrows]),
                ViewChangeReason::Complaints { complaints } => bind!(out, complaints)
                    .set_reason("{complaints} replicas have complained about the primary")
                    .set_rationale(COMPLAINT)
                    .add_rules(&[Rule::PbftReplaceSlowPrimary]),
                ViewChangeReason::OthersLeft { others } => bind!(out, others)
                    .set_reason("{others} others had left it")
                    .set_rationale(JOIN_VIEW_CHANGE)
                    .add_rules(&[Rule::PbftJoinViewChange]),
            }
        }
        Event::ViewChangeCounted { view, from, count, needed } => bind!(out, view, from, count, needed)
            .set_sentence(
                "{node} received {from}'s view change for view {view}. It has {count} for its own target view; a \
                 quorum is {needed}.",
            )
            .set_rationale(VIEW_CHANGE)
            .add_rules(&[Rule::PbftViewChangeKeepsPrepared]),
        Event::NewViewMade { view, by, after, through } => bind!(out, view, by, after, through)
            .bind_clause(
                "reproposal",
                if through > after {
                    "re-proposes the batches up to sequence number {through}"
                } else {
                    "re-proposes nothing"
                },
            )
            .set_sentence(
                "{node} built view {view} from the view changes of {by}: after checkpoint {after}, it {reproposal}.",
            )
            .set_headline("{node} became primary of view {view}")
            .set_rationale(NEW_VIEW)
            .add_rules(&[Rule::PbftNewViewFollows]),
        Event::NewViewRejected { view, reason } => bind!(out, view)
            .set_reason(match reason {
                NewViewRejection::ViewChanges => "its view changes do not form a quorum for this view",
                NewViewRejection::DoesNotFollow => "it does not follow from its view changes",
            })
            .set_sentence("{node} rejected the new view {view}: {reason}.")
            .set_headline("{node} rejected the new view {view}")
            .set_rationale(NEW_VIEW)
            .add_rules(&[Rule::PbftNewViewFollows]),
        Event::ViewEntered { view, primary, reordered, missing } => bind!(out, view, primary, reordered, missing)
            .bind_clause("lacks", if *missing == 0 { "" } else { " Batches that it lacks: {missing}." })
            .set_sentence(
                "{node} entered view {view} with primary {primary}. Sequence numbers that are re-proposed: \
                 {reordered}.{lacks}",
            )
            .set_detail_line("{node} entered view {view}")
            .set_rationale(NEW_VIEW)
            .add_rules(&[Rule::PbftNewViewFollows])
            .set_role_cause(RoleCause::Change)
            .set_succession(Succession::TurnOf(*primary)),
        Event::MissingRequested { executed } => bind!(out, executed)
            .set_sentence("{node} has executed up to sequence number {executed} and requests the missing batches.")
            .set_rationale(RETRANSMISSION),
        Event::Forged { from } => describe_forged_message(*from, out),
        Event::Ignored { from, reason } => {
            bind!(out, from).set_sentence("{node} ignored a message from {from}: {reason}.").set_reason(match reason {
                IgnoreReason::NotAVoter => "the sender is not a voter",
                IgnoreReason::Malformed => "it is malformed",
                IgnoreReason::OldView => "it is for an earlier view",
                IgnoreReason::OutsideWindow => "its sequence number is outside the window",
                IgnoreReason::NotNeeded => "it was not requested, or is a duplicate",
            })
        }
    };
}

/// Describes the execution of a batch.
pub(crate) fn describe_execution(
    sequence: Sequence,
    entries: u64,
    last: LogIndex,
    out: &mut Description,
) -> &mut Description {
    bind!(out, sequence, entries = Entries(entries), last)
        .set_sentence(match entries {
            0 => "{node} executes sequence number {sequence}, which is empty.",
            _ => "{node} executes sequence number {sequence}: {entries}; its log now ends at index {last}.",
        })
        .set_commit_proof(CommitProof::Executed { sequence, entries, last })
}

/// Describes a replica learning of a commit from a peer's certificate.
pub(crate) fn describe_catch_up(sequence: Sequence, from: NodeId, out: &mut Description) -> &mut Description {
    bind!(out, sequence, from)
        .set_sentence("{from} proved to {node} that sequence number {sequence} is committed.")
        .set_commit_proof(CommitProof::BatchesThrough(sequence, COMMITTED_BY_PROOF))
}
