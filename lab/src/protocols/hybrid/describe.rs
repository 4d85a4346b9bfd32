//! Descriptions of the hybrid's events: the two-round mode, and the switch to PBFT and back.

use quorumscope_core::protocols::hybrid::threat::Level;
use quorumscope_core::protocols::hybrid::{Event, StopReason, rounds};
use quorumscope_core::protocols::pbft::Event as PbftEvent;
use quorumscope_core::replica::KernelEvent;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{Sequence, Term};

use super::present::PRESENTATION;
use crate::presentation::describe::{CommitProof, Description, Rationale, RoleCause, Succession, with};
use crate::presentation::lanes::Track;
use crate::presentation::timeline::MarkKind;
use crate::protocols::pbft::describe as pbft;
use crate::protocols::replica::describe::{self as shared, RETRY, bad_state, forged};
use crate::text::Count::Requests;
use crate::text::text;

const ONE_HISTORY: Rationale =
    Rationale("A follower accepts one history per term, whatever a Byzantine leader sends later.", "Hybrid, 1");
const PREPARED: Rationale = Rationale(
    "With at most f faulty replicas, two [[quorums|quorum]] share an honest replica, so only one history is prepared \
     per term.",
    "Hybrid, 1",
);
const COMMITTED: Rationale = Rationale(
    "A [[quorum]] holds the prepare [[certificate]], so every quorum of votes includes it, or a higher one that \
     extends it.",
    "Hybrid, 1",
);
const WISH: Rationale = Rationale(
    "Requesting a term is not a vote: the replica keeps working. Of f+1 requesters, at least one is honest.",
    "Hybrid, 2",
);
const VOTE: Rationale = Rationale(
    "After voting, a replica acknowledges nothing in older terms. Its vote reports what it prepared.",
    "Hybrid, 2",
);
const ENTERED: Rationale =
    Rationale("A term continues from the highest certificate among its votes, which covers every commit.", "Hybrid, 2");
const STOPPED: Rationale =
    Rationale("A stopped replica acknowledges nothing more, so its stop statement is final.", "Hybrid, 4; Abstract §4");
const THREAT: Rationale = Rationale(
    "Suspicious events are counted per peer and decay over time. They are a warning, not a proof.",
    "Hybrid, 4",
);
const ALARM: Rationale = Rationale(
    "f+1 alarms end two-round mode. At least one is honest, so Byzantine nodes can neither force nor block the switch.",
    "Hybrid, 4",
);
const OPENED: Rationale = Rationale(
    "A quorum confirmed every commit before it stopped, so any quorum of stop statements covers every commit.",
    "Hybrid, 4; Abstract §4",
);
const SWITCHED: Rationale = Rationale(
    "All replicas compute the same initial state from the decided statements; committed entries keep their indexes.",
    "Hybrid, 4; Abstract §4",
);
const RETURNED: Rationale = Rationale(
    "A quorum saw no [[threat]] for long enough, so PBFT ended. Two-round mode resumes from its signed final state.",
    "Hybrid, 5",
);
const CHECKPOINT: Rationale = Rationale(shared::CHECKPOINT_PRINCIPLE, "Hybrid, 6");
const CHANGE: Rationale =
    Rationale("A membership change that was ordered in two-round mode stays valid if that mode ends.", shared::MANUAL);

const BY_CONFIRMATIONS: &str = "Entry {entry} is committed: in term {term}, {have} of {of} replicas ({by}) confirmed \
    the prepare certificate up to sequence number {sequence}; a quorum is {needed}.";

const BATCH: Track = Track { cumulative: true, ..Track::new("s{number}", &["append", "acknowledge", "name"]) };

pub(crate) fn describe(event: &Event, out: &mut Description) {
    match event {
        Event::ThreatChanged { from, to, worst } => {
            let sentence = match worst {
                _ if to <= from => "{node}'s threat level fell from {before} to {level}.",
                Some(_) => "{node}'s threat level rose from {before} to {level}; the most suspicious peer is {worst}.",
                None => "{node}'s threat level rose from {before} to {level}.",
            };
            with!(out, before = <&str>::from(from), level = <&str>::from(to), worst)
                .because(THREAT)
                .set_sentence(sentence);
            let line = "{node}: threat level {level}";
            if *to >= Level::High { out.headline(line) } else { out.detail(line) }
        }
        Event::Alarmed { count, needed } => with!(out, count, needed)
            .set_sentence("{node} raised an alarm: {count} of the {needed} needed to end two-round mode.")
            .headline("{node} raised an alarm: {count} of {needed}")
            .because(ALARM)
            .by(&[Rule::HybridAlarmsOfSeveral]),
        Event::AlarmReceived { from, count, needed } => with!(out, from, count, needed)
            .set_sentence("{node} received an alarm from {from}: {count} of the {needed} needed to end two-round mode.")
            .because(ALARM)
            .by(&[Rule::HybridAlarmsOfSeveral]),
        Event::Stopped { reason } => {
            out.set_sentence("{node} left two-round mode: {reason}.")
                .headline("{node} left two-round mode")
                .because(STOPPED)
                .by(&[Rule::HybridStopEndsAcks])
                .role(RoleCause::Change);
            match reason {
                StopReason::Alarms(by) => with!(out, by).reason("{by} raised alarms"),
                StopReason::OthersStopped(by) => with!(out, by).reason("{by} already left it"),
                StopReason::Decided => out.reason("the switch to PBFT is already decided"),
            }
        }
        Event::StopReceived { from, shows, count, needed } => {
            with!(out, from, count, needed, shows = certificate_text(*shows))
                .set_sentence("{node} received {from}'s stop statement, which shows {shows}: {count} of {needed}.")
                .because(STOPPED)
                .by(&[Rule::HybridStopEndsAcks])
        }
        Event::Opened { by, goes_on } => with!(out, by, start = certificate_text(*goes_on))
            .set_sentence("{node} learned the decision: PBFT starts from the statements of {by}, which show {start}.")
            .headline("{node} learned PBFT's initial state")
            .because(OPENED)
            .by(&[Rule::HybridOpeningHoldsStatements]),
        Event::Switched { last, held } => with!(out, last)
            .clause("waits", if *held { "; no peer has that state, so it waits for a later one" } else { "" })
            .set_sentence("{node} continues with PBFT after index {last}{waits}.")
            .headline("{node} switched to PBFT after index {last}")
            .because(SWITCHED)
            .role(RoleCause::Change)
            .mark(MarkKind::Switch),
        Event::Returned { last, .. } => with!(out, last)
            .set_sentence("{node} switched from PBFT back to two-round mode, with a log that ends at index {last}.")
            .headline("{node} is back in two-round mode")
            .because(RETURNED)
            .by(&[Rule::HybridReturnFromProven])
            .role(RoleCause::Change)
            .mark(MarkKind::Return),
        Event::EndedByConclusion { sequence } => with!(out, sequence)
            .set_sentence(
                "{node} found a membership change at sequence number {sequence} of the stopped instance: the epoch \
                ends without PBFT.",
            )
            .headline("{node}: the epoch ends at sequence number {sequence}, without PBFT")
            .because(CHANGE),
    };
}

fn certificate_text(rank: Option<(Term, Sequence)>) -> String {
    match rank {
        Some((term, sequence)) => {
            text!("a prepare certificate of term {term} up to sequence number {sequence}", term, sequence)
        }
        None => "no certificate".into(),
    }
}

/// Describes an event of the PBFT instance that decides the switch.
pub(crate) fn opening(event: &PbftEvent, out: &mut Description) {
    pbft::describe(event, out);
    out.nest(
        "{sentence} This is part of the switch: a separate PBFT instance that decides PBFT's initial state.",
        "{line} (switch to PBFT)",
    );
}

/// Describes an event of the two-round mode.
pub(crate) fn rounds(event: &rounds::Event, out: &mut Description) {
    use rounds::Event;
    match event {
        Event::Recovered { term, committed } => with!(out, term, committed)
            .set_sentence("{node} starts in term {term}. It has committed up to sequence number {committed}.")
            .recovers(&PRESENTATION),
        Event::Kernel(KernelEvent::RequestsRelayed { leader, bundles }) => {
            with!(out, leader, bundles = Requests(*bundles))
                .set_sentence("{node} forwarded {bundles} to {leader}, the leader.")
                .because(RETRY)
        }
        Event::Proposed { term, sequence, requests, .. } => with!(out, term, sequence, requests = Requests(*requests))
            .set_sentence("{node}, the leader of term {term}, assigned sequence number {sequence} to {requests}.")
            .detail("{node} assigned sequence number {sequence} to {requests}")
            .because(ONE_HISTORY)
            .by(&[Rule::HybridOneHashPerIndex])
            .step(&BATCH, *term, sequence.0, 0),
        Event::LinkAccepted { term, sequence, .. } => with!(out, term, sequence)
            .set_sentence("{node} accepted the leader's batch for sequence number {sequence} in term {term}.")
            .because(ONE_HISTORY)
            .by(&[Rule::HybridOneHashPerIndex])
            .step(&BATCH, *term, sequence.0, 1),
        Event::LinkRejected { term, sequence, .. } => with!(out, term, sequence)
            .set_sentence("{node} rejected the leader's batch for sequence number {sequence} in term {term}.")
            .headline("{node} rejected the leader's batch for sequence number {sequence}")
            .because(ONE_HISTORY)
            .by(&[Rule::HybridOneHashPerIndex]),
        Event::Prepared { term, sequence, by, .. } => with!(out, term, sequence, by)
            .set_sentence(
                "{node} holds a prepare certificate of term {term} up to sequence number {sequence}: {by} have that \
                 history.",
            )
            .detail("{node} prepared sequence number {sequence}")
            .because(PREPARED)
            .by(&[Rule::HybridQuorum])
            .step(&BATCH, *term, sequence.0, 2),
        Event::Committed { term, sequence, by, .. } => with!(out, term, sequence, by, have = by.len())
            .set_sentence(
                "{node} committed all batches up to sequence number {sequence}: {by} confirmed the prepare \
                certificate in term {term}.",
            )
            .detail("{node} committed sequence number {sequence}")
            .because(COMMITTED)
            .by(&[Rule::HybridTwoRounds])
            .cites("Hybrid, 1; Revisiting Fast Practical BFT")
            .step(&BATCH, *term, sequence.0, 3)
            .proves(CommitProof::BatchesThrough(*sequence, BY_CONFIRMATIONS))
            .signed(by, "certificate confirmed by {have} of {of}"),
        Event::Executed { sequence, entries, last } => {
            pbft::executed(*sequence, *entries, *last, out).because(COMMITTED).by(&[Rule::HybridTwoRounds])
        }
        Event::CaughtUp { sequence, from } => {
            pbft::caught_up(*sequence, *from, out).because(COMMITTED).by(&[Rule::HybridTwoRounds])
        }
        Event::Wished { term, reason: rounds::event::WishReason::LeaderSlow(delay) } => with!(out, term, delay)
            .set_sentence("{node} requests term {term}, because the leader is slow: it takes {delay}.")
            .headline("{node} requests term {term}")
            .because(pbft::SLOW)
            .by(&[Rule::HybridReplaceSlowLeader, Rule::HybridWishesOfSeveral])
            .succession(Succession::GaveUp),
        Event::Wished { term, .. } => with!(out, term)
            .set_sentence("{node} requests term {term}.")
            .headline("{node} requests term {term}")
            .because(WISH)
            .by(&[Rule::HybridWishesOfSeveral])
            .succession(Succession::GaveUp),
        Event::TermAdopted { from, to } => with!(out, from, term = to)
            .set_sentence("{node} left term {from} for term {term}.")
            .because(VOTE)
            .by(&[Rule::HybridVoteShowsCertificate])
            .role(RoleCause::Change),
        Event::VoteCounted { term, from, count, needed } => with!(out, term, from, count, needed)
            .set_sentence("{node} received {from}'s vote for term {term}: {count} of {needed}.")
            .because(VOTE)
            .by(&[Rule::HybridVoteShowsCertificate]),
        Event::TermEntered { term, leader, .. } => {
            with!(out, term, leader)
                .set_sentence("{node} entered term {term}, led by {leader}.")
                .because(ENTERED)
                .by(&[Rule::HybridGoesOnFromHighest])
                .role(RoleCause::Change)
                .succession(Succession::TurnOf(*leader));
            if *leader == out.node {
                out.headline("{node} leads term {term}")
            } else {
                out.detail("{node} entered term {term}, led by {leader}")
            }
        }
        Event::Kernel(KernelEvent::CheckpointTaken { sequence, index, .. }) => with!(out, sequence, index)
            .set_sentence("{node} signed its state after sequence number {sequence} (index {index} of its log).")
            .because(CHECKPOINT),
        Event::Kernel(KernelEvent::CheckpointStable { sequence, by, .. }) => with!(out, sequence, by)
            .set_sentence("The checkpoint at sequence number {sequence} is stable at {node}: {by} have signed it.")
            .detail("{node}: checkpoint {sequence} is stable")
            .because(CHECKPOINT),
        Event::Kernel(KernelEvent::TransferBegan { sequence, from, .. }) => with!(out, sequence, from)
            .set_sentence(
                "{node} learned of checkpoint {sequence} from {from}, and fetches what it lacks of that \
                     state.",
            )
            .headline("{node} fetches checkpoint {sequence}")
            .mark(MarkKind::SnapshotSent)
            .because(CHECKPOINT),
        Event::Kernel(KernelEvent::InvalidChunk { sequence, by }) => {
            bad_state(*by, out).because(CHECKPOINT).shows("n", sequence)
        }
        Event::Kernel(KernelEvent::Transferred { sequence, index }) => with!(out, sequence, index)
            .set_sentence("{node} installed the state at sequence number {sequence} and continues after index {index}.")
            .headline("{node} installed checkpoint {sequence}")
            .mark(MarkKind::SnapshotInstalled)
            .because(CHECKPOINT),
        Event::MissingRequested { committed } => with!(out, sequence = committed)
            .set_sentence("{node} has committed up to sequence number {sequence} and requests the missing batches.")
            .because(RETRY),
        Event::Stopped { .. } => out
            .set_sentence("{node} has stopped: it acknowledges nothing more in this instance.")
            .because(STOPPED)
            .by(&[Rule::HybridStopEndsAcks]),
        Event::Forged { from } => forged(*from, out),
        Event::Ignored { from, .. } => {
            with!(out, from).set_sentence("{node} ignored a message from {from}.").because(RETRY)
        }
    };
}
