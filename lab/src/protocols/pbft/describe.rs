//! Descriptions of PBFT's events.

use quorumscope_core::protocols::pbft::{Event, IgnoreReason, NewViewRejection, PrePrepareRejection, ViewChangeReason};
use quorumscope_core::replica::KernelEvent;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{LogIndex, NodeId, Sequence};

use super::present::PRESENTATION;
use crate::presentation::describe::{CommitProof, Description, Rationale, RoleCause, Succession, with};
use crate::presentation::lanes::Track;
use crate::presentation::timeline::MarkKind;
use crate::protocols::replica::describe::{CHECKPOINT, RETRY, bad_state, forged};
use crate::text::Count::{Bytes, Entries, Requests};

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
    Rationale("A primary that lies about the time could expire sessions and values early.", "PBFT §4.2");
const PREPARED: Rationale = Rationale(
    "With at most f faulty replicas, two [[quorums|quorum]] share an honest one, so no other batch is [[prepared]] at \
     that number in that view.",
    "PBFT §4.2",
);
pub(crate) const COMMITTED: Rationale = Rationale(
    "A [[quorum]] can prove that the batch is [[prepared]], so with at most f faulty replicas every later view keeps \
     its position.",
    "PBFT §4.2",
);
const EXECUTED: Rationale =
    Rationale("Every honest replica executes [[batches|batch]] in the order of their sequence numbers.", "PBFT §4.2");
const TIMER: Rationale = Rationale(
    "A [[primary]] that does not order a request in time is replaced; the timeout doubles with each attempt.",
    "PBFT §4.5.2",
);
const VIEW_CHANGE: Rationale =
    Rationale("A [[view change]] proves what its sender has [[prepared]], so no committed batch is lost.", "PBFT §4.4");
pub(crate) const SLOW: Rationale = Rationale(
    "A leader just below the timeout would slow down every request. Of f+1 complaints, at least one is honest.",
    PRIME_PAPER,
);
const COMPLAINT: Rationale = Rationale(
    "A replica keeps voting until a [[quorum]] has complained, so that all leave the view together.",
    PRIME_PAPER,
);
const JOIN: Rationale = Rationale("At least one of f+1 replicas is honest, so a timer really expired.", "PBFT §4.5.2");
const NEW_VIEW: Rationale = Rationale("Every replica can recompute a [[new view]] from its view changes.", "PBFT §4.4");
const TRANSFER: Rationale = Rationale(
    "A state that matches the [[checkpoint]]'s hash is correct, whichever peer sent it.",
    "PBFT §4.3, §5.3.2",
);

const BY_COMMITS: &str = "Entry {entry} is committed: {node} has commits for sequence number {sequence} in view {view} \
    from {have} of {of} replicas ({by}); a quorum is {needed}.";
const BY_PROOF: &str =
    "Entry {entry} is committed: {from} proved it to {node} with the signatures of {needed} of {of} replicas.";

const SLOT: Track = Track::new("s{number}", &["pre-prepare", "prepare", "commit"]);

pub(crate) fn describe(event: &Event, out: &mut Description) {
    match event {
        Event::Recovered { view, changing, stable, executed } => with!(out, view, stable, executed)
            .clause("state", if *changing { "during the change to view {view}" } else { "in view {view}" })
            .set_sentence(
                "{node} starts {state}, with sequence number {executed} as its last executed and \
                 {stable} as its stable checkpoint.",
            )
            .recovers(&PRESENTATION),
        Event::Kernel(KernelEvent::RequestsRelayed { leader: primary, bundles }) => {
            with!(out, primary, bundles = Requests(*bundles))
                .set_sentence("{node} forwarded {bundles} to {primary}, the primary.")
                .because(RELAY)
        }
        Event::Proposed { view, sequence, hash, requests } => {
            with!(out, view, sequence, requests = Requests(*requests))
                .set_sentence("{node}, the primary of view {view}, assigned sequence number {sequence} to {requests}.")
                .detail("{node} assigned sequence number {sequence} to {requests}")
                .because(ORDER)
                .shows("view", view)
                .shows("n", sequence)
                .shows("d", hash)
                .step(&SLOT, *view, sequence.0, 0)
        }
        Event::PrePrepareAccepted { view, sequence, hash } => with!(out, view, sequence)
            .set_sentence(
                "{node} accepted the pre-prepare for sequence number {sequence} in view {view} and sends a prepare.",
            )
            .because(ONE_DIGEST)
            .by(&[Rule::PbftOneDigestPerSlot])
            .shows("view", view)
            .shows("n", sequence)
            .shows("d", hash)
            .step(&SLOT, *view, sequence.0, 1),
        Event::PrePrepareRejected { view, sequence, reason } => {
            with!(out, view, sequence)
                .set_sentence(
                    "{node} rejected the pre-prepare for sequence number {sequence} in view {view}: {reason}.",
                )
                .headline("{node} rejected the pre-prepare for sequence number {sequence}");
            match reason {
                PrePrepareRejection::OtherDigest { accepted } => with!(out, accepted)
                    .reason("it has accepted another batch, {accepted}")
                    .because(ONE_DIGEST)
                    .by(&[Rule::PbftOneDigestPerSlot]),
                PrePrepareRejection::LogTime => out.reason("its log time is implausible").because(LOG_TIME),
                PrePrepareRejection::Malformed => out.reason("the batch is malformed").cites("PBFT §4.2"),
                PrePrepareRejection::Committed => out
                    .reason("another batch is committed there")
                    .because(COMMITTED)
                    .by(&[Rule::PbftQuorum, Rule::PbftCommitAfterPrepared]),
            }
        }
        Event::Prepared { view, sequence, hash, by, needed } => with!(out, view, sequence, by, needed)
            .set_sentence(
                "{node} prepared sequence number {sequence} in view {view}: {by} agree; a quorum is {needed}.",
            )
            .detail("{node} prepared sequence number {sequence}")
            .because(PREPARED)
            .by(&[Rule::PbftQuorum, Rule::PbftVotesMatchDigest])
            .shows("d", hash)
            .shows("needed", needed)
            .step(&SLOT, *view, sequence.0, 2),
        Event::Committed { view, sequence, hash, by } => with!(out, view, sequence, by, have = by.len())
            .set_sentence("Sequence number {sequence} is committed at {node} in view {view}: {by} have prepared it.")
            .detail("{node} committed sequence number {sequence}")
            .because(COMMITTED)
            .by(&[Rule::PbftQuorum, Rule::PbftCommitAfterPrepared])
            .shows("d", hash)
            .step(&SLOT, *view, sequence.0, 3)
            .proves(CommitProof::Batch(*sequence, BY_COMMITS))
            .signed(by, "commits from {have} of {of}"),
        Event::Executed { sequence, entries, last } => executed(*sequence, *entries, *last, out).because(EXECUTED),
        Event::CaughtUp { sequence, from } => {
            caught_up(*sequence, *from, out).because(COMMITTED).by(&[Rule::PbftQuorum, Rule::PbftCommitAfterPrepared])
        }
        Event::Kernel(KernelEvent::CheckpointTaken { sequence, index, snapshot }) => with!(out, sequence, index)
            .set_sentence("{node} signed its state after sequence number {sequence} (index {index} of its log).")
            .because(CHECKPOINT)
            .shows("snapshot", snapshot),
        Event::Kernel(KernelEvent::CheckpointStable { sequence, by, held }) => with!(out, sequence, by)
            .clause("lacks", if *held { "" } else { ", which does not have that state yet" })
            .set_sentence(
                "The checkpoint at sequence number {sequence} is stable at {node}{lacks}: {by} have signed it.",
            )
            .detail("{node}: checkpoint {sequence} is stable")
            .because(CHECKPOINT),
        Event::Kernel(KernelEvent::TransferBegan { sequence, from, bytes }) => {
            with!(out, sequence, from, bytes = Bytes(*bytes))
                .set_sentence(
                    "{node} learned of checkpoint {sequence} from {from}, and fetches what it lacks of that \
                     state's {bytes}.",
                )
                .headline("{node} fetches checkpoint {sequence}")
                .mark(MarkKind::SnapshotSent)
                .because(TRANSFER)
                .by(&[Rule::PbftSnapshotMatchesProof])
        }
        Event::Kernel(KernelEvent::InvalidChunk { sequence, by }) => {
            bad_state(*by, out).because(TRANSFER).by(&[Rule::PbftSnapshotMatchesProof]).shows("n", sequence)
        }
        Event::Kernel(KernelEvent::Transferred { sequence, index }) => with!(out, sequence, index)
            .set_sentence("{node} installed the checkpoint at sequence number {sequence} (index {index} of its log).")
            .headline("{node} installed checkpoint {sequence}")
            .mark(MarkKind::SnapshotInstalled)
            .because(TRANSFER)
            .by(&[Rule::PbftSnapshotMatchesProof]),
        Event::RequestTimerSet { timeout, attempts } => with!(out, timeout, attempts)
            .set_sentence(match attempts {
                0 => "{node} set a timeout of {timeout} for its oldest request.",
                _ => {
                    "{node} set a timeout of {timeout} for its oldest request, after {attempts} consecutive view \
                    changes."
                }
            })
            .because(TIMER)
            .by(&[Rule::PbftTimerGrows]),
        Event::Complained { view, primary, delay } => with!(out, view, primary, delay)
            .set_sentence("{node} complains that {primary}, the primary of view {view}, is slow: it takes {delay}.")
            .headline("{node} complains that {primary} is slow")
            .because(SLOW)
            .by(&[Rule::PbftReplaceSlowPrimary]),
        Event::TimedOut { view, waited } => with!(out, view, waited)
            .set_sentence("{node} complains about view {view}: its timer expired after {waited}.")
            .headline("{node} complains about view {view}")
            .because(COMPLAINT),
        Event::ViewChangeBegan { from, to, reason } => {
            with!(out, from, to)
                .set_sentence("{node} left view {from} for view {to}: {reason}.")
                .headline("{node} left view {from} and requests view {to}")
                .role(RoleCause::Change)
                .succession(Succession::GaveUp);
            match reason {
                ViewChangeReason::RequestWaited(span) => with!(out, span)
                    .reason("a request timed out after {span}")
                    .because(TIMER)
                    .by(&[Rule::PbftTimerGrows])
                    .cites("PBFT §4.4"),
                ViewChangeReason::NewViewMissing(span) => with!(out, span)
                    .reason("the new view did not start within {span}")
                    .because(TIMER)
                    .by(&[Rule::PbftTimerGrows]),
                ViewChangeReason::Complaints { complaints } => with!(out, complaints)
                    .reason("{complaints} replicas have complained about the primary")
                    .because(COMPLAINT)
                    .by(&[Rule::PbftReplaceSlowPrimary]),
                ViewChangeReason::OthersLeft { others } => with!(out, others)
                    .reason("{others} others had left it")
                    .because(JOIN)
                    .by(&[Rule::PbftJoinViewChange]),
            }
        }
        Event::ViewChangeCounted { view, from, count, needed } => with!(out, view, from, count, needed)
            .set_sentence(
                "{node} received {from}'s view change for view {view}; {count} of {needed} support its own target \
                view.",
            )
            .because(VIEW_CHANGE)
            .by(&[Rule::PbftViewChangeKeepsPrepared]),
        Event::NewViewMade { view, by, after, through } => with!(out, view, by, after, through)
            .clause(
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
            .headline("{node} became primary of view {view}")
            .because(NEW_VIEW)
            .by(&[Rule::PbftNewViewFollows]),
        Event::NewViewRejected { view, reason } => with!(out, view)
            .reason(match reason {
                NewViewRejection::ViewChanges => "its view changes do not form a quorum for this view",
                NewViewRejection::DoesNotFollow => "it does not follow from its view changes",
            })
            .set_sentence("{node} rejected the new view {view}: {reason}.")
            .headline("{node} rejected the new view {view}")
            .because(NEW_VIEW)
            .by(&[Rule::PbftNewViewFollows]),
        Event::ViewEntered { view, primary, reordered, missing } => with!(out, view, primary, reordered, missing)
            .clause("lacks", if *missing == 0 { "" } else { ", and {missing} of their batches are missing locally" })
            .set_sentence(
                "{node} entered view {view} with primary {primary}; {reordered} sequence numbers are \
                 re-proposed{lacks}.",
            )
            .detail("{node} entered view {view}")
            .because(NEW_VIEW)
            .by(&[Rule::PbftNewViewFollows])
            .role(RoleCause::Change)
            .succession(Succession::TurnOf(*primary)),
        Event::MissingRequested { executed } => with!(out, executed)
            .set_sentence("{node} has executed up to sequence number {executed} and requests the missing batches.")
            .because(RETRY),
        Event::Forged { from } => forged(*from, out),
        Event::Ignored { from, reason } => {
            with!(out, from).set_sentence("{node} ignored a message from {from}: {reason}.").reason(match reason {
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
pub(crate) fn executed(sequence: Sequence, entries: u64, last: LogIndex, out: &mut Description) -> &mut Description {
    with!(out, sequence, entries = Entries(entries), last)
        .set_sentence(match entries {
            0 => "{node} executes sequence number {sequence}, which is empty.",
            _ => "{node} executes sequence number {sequence}: {entries}; its log now ends at index {last}.",
        })
        .proves(CommitProof::Executed { sequence, entries, last })
}

/// Describes a replica learning of a commit from a peer's certificate.
pub(crate) fn caught_up(sequence: Sequence, from: NodeId, out: &mut Description) -> &mut Description {
    with!(out, sequence, from)
        .set_sentence("{from} proved to {node} that sequence number {sequence} is committed.")
        .proves(CommitProof::BatchesThrough(sequence, BY_PROOF))
}
