//! Descriptions of the hybrid's events: the two-round mode, and the switch to PBFT and back.

use quorumscope_core::protocols::hybrid::threat::Level;
use quorumscope_core::protocols::hybrid::{Event, StopReason, rounds};
use quorumscope_core::protocols::pbft::Event as PbftEvent;
use quorumscope_core::replica::KernelEvent;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{Sequence, Term};

use super::presentation::PRESENTATION;
use crate::event_text::{CommitProof, Description, Rationale, RoleCause, Succession, bind};
use crate::lanes::Track;
use crate::protocols::pbft::event_text as pbft;
use crate::protocols::replica::event_text::{self as shared, RETRY, describe_forged_message, describe_invalid_state};
use crate::text::Count::Requests;
use crate::text::text;
use crate::timeline::MarkKind;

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
const TERM_START: Rationale =
    Rationale("A term continues from the highest certificate among its votes, which covers every commit.", "Hybrid, 2");
const STOPPED: Rationale = Rationale(
    "A stopped replica acknowledges nothing more, so its stop statement is final.",
    "Hybrid, 4; The Next 700 BFT Protocols",
);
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
    "Hybrid, 4; The Next 700 BFT Protocols",
);
const SWITCHED: Rationale = Rationale(
    "All replicas compute the same initial state from the decided statements; committed entries keep their indexes.",
    "Hybrid, 4; The Next 700 BFT Protocols",
);
const RETURNED: Rationale = Rationale(
    "A quorum saw no [[threat]] for long enough, so PBFT ended. Two-round mode resumes from its signed final state.",
    "Hybrid, 5",
);
const CHECKPOINT: Rationale = Rationale(shared::CHECKPOINT_PRINCIPLE, "Hybrid, 6");
const MEMBERSHIP_CHANGE: Rationale = Rationale(
    "A membership change that was ordered in two-round mode stays valid if that mode ends.",
    shared::BYZANTINE_REFERENCE,
);

const COMMITTED_BY_CONFIRMATIONS: &str = "Entry {entry} is committed: in term {term}, {have} of {of} replicas ({by}) \
    confirmed the prepare certificate up to sequence number {sequence}; a quorum is {needed}.";

const BATCH_TRACK: Track = Track { is_cumulative: true, ..Track::new("s{number}", &["append", "acknowledge", "name"]) };

// The indexes of the phases of `BATCH_TRACK`. The last one completes the batch.
const APPEND_PHASE: usize = 0;
const ACKNOWLEDGE_PHASE: usize = 1;
const CONFIRM_PHASE: usize = 2;
const BATCH_COMMITTED: usize = 3;

pub(crate) fn describe(event: &Event, out: &mut Description) {
    match event {
        Event::ThreatChanged { from, to, worst } => {
            let sentence = match worst {
                _ if to <= from => "{node}'s threat level fell from {before} to {level}.",
                Some(_) => "{node}'s threat level rose from {before} to {level}; the most suspicious peer is {worst}.",
                None => "{node}'s threat level rose from {before} to {level}.",
            };
            bind!(out, before = <&str>::from(from), level = <&str>::from(to), worst)
                .set_rationale(THREAT)
                .set_sentence(sentence);
            let line = "{node}: threat level {level}";
            if *to >= Level::High { out.set_headline(line) } else { out.set_detail_line(line) }
        }
        Event::Alarmed { count, needed } => bind!(out, count, needed)
            .set_sentence("{node} raised an alarm: {count} of the {needed} needed to end two-round mode.")
            .set_headline("{node} raised an alarm: {count} of {needed}")
            .set_rationale(ALARM)
            .add_rules(&[Rule::HybridAlarmsOfSeveral]),
        Event::AlarmReceived { from, count, needed } => bind!(out, from, count, needed)
            .set_sentence("{node} received an alarm from {from}: {count} of the {needed} needed to end two-round mode.")
            .set_rationale(ALARM)
            .add_rules(&[Rule::HybridAlarmsOfSeveral]),
        Event::Stopped { reason } => {
            out.set_sentence("{node} left two-round mode: {reason}.")
                .set_headline("{node} left two-round mode")
                .set_rationale(STOPPED)
                .add_rules(&[Rule::HybridStopEndsAcks])
                .set_role_cause(RoleCause::Change);
            match reason {
                StopReason::Alarms(by) => bind!(out, by).set_reason("{by} raised alarms"),
                StopReason::OthersStopped(by) => bind!(out, by).set_reason("{by} already left it"),
                StopReason::Decided => out.set_reason("the switch to PBFT is already decided"),
            }
        }
        Event::StopReceived { from, shows, count, needed } => {
            bind!(out, from, count, needed, shows = certificate_text(*shows))
                .set_sentence("{node} received {from}'s stop statement, which shows {shows}: {count} of {needed}.")
                .set_rationale(STOPPED)
                .add_rules(&[Rule::HybridStopEndsAcks])
        }
        Event::Opened { by, goes_on } => bind!(out, by, start = certificate_text(*goes_on))
            .set_sentence("{node} learned the decision: PBFT starts from the statements of {by}, which show {start}.")
            .set_headline("{node} learned PBFT's initial state")
            .set_rationale(OPENED)
            .add_rules(&[Rule::HybridOpeningHoldsStatements]),
        Event::Switched { last, held } => bind!(out, last)
            .bind_clause("waits", if *held { "; no peer has that state, so it waits for a later one" } else { "" })
            .set_sentence("{node} continues with PBFT after index {last}{waits}.")
            .set_headline("{node} switched to PBFT after index {last}")
            .set_rationale(SWITCHED)
            .set_role_cause(RoleCause::Change)
            .set_mark(MarkKind::Switch),
        Event::Returned { last, .. } => bind!(out, last)
            .set_sentence("{node} switched from PBFT back to two-round mode, with a log that ends at index {last}.")
            .set_headline("{node} is back in two-round mode")
            .set_rationale(RETURNED)
            .add_rules(&[Rule::HybridReturnFromProven])
            .set_role_cause(RoleCause::Change)
            .set_mark(MarkKind::Return),
        Event::EndedByConclusion { sequence } => bind!(out, sequence)
            .set_sentence(
                "{node} found a membership change at sequence number {sequence} of the stopped instance: the epoch \
                ends without PBFT.",
            )
            .set_headline("{node}: the epoch ends at sequence number {sequence}, without PBFT")
            .set_rationale(MEMBERSHIP_CHANGE),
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
pub(crate) fn describe_opening_event(event: &PbftEvent, out: &mut Description) {
    pbft::describe(event, out);
    out.wrap_inner_event(
        "{sentence} This is part of the switch: a separate PBFT instance that decides PBFT's initial state.",
        "{line} (switch to PBFT)",
    );
}

/// Describes an event of the two-round mode.
pub(crate) fn describe_two_round_event(event: &rounds::Event, out: &mut Description) {
    use rounds::Event;
    match event {
        Event::Recovered { term, committed } => bind!(out, term, committed)
            .set_sentence("{node} starts in term {term}. It has committed up to sequence number {committed}.")
            .mark_as_recovery(&PRESENTATION),
        Event::Kernel(KernelEvent::RequestsRelayed { leader, bundles }) => {
            bind!(out, leader, bundles = Requests(*bundles))
                .set_sentence("{node} forwarded {bundles} to {leader}, the leader.")
                .set_rationale(RETRY)
        }
        Event::Proposed { term, sequence, requests, .. } => bind!(out, term, sequence, requests = Requests(*requests))
            .set_sentence("{node}, the leader of term {term}, assigned sequence number {sequence} to {requests}.")
            .set_detail_line("{node} assigned sequence number {sequence} to {requests}")
            .set_rationale(ONE_HISTORY)
            .add_rules(&[Rule::HybridOneHashPerIndex])
            .enter_phase(&BATCH_TRACK, *term, sequence.0, APPEND_PHASE),
        Event::LinkAccepted { term, sequence, .. } => bind!(out, term, sequence)
            .set_sentence("{node} accepted the leader's batch for sequence number {sequence} in term {term}.")
            .set_rationale(ONE_HISTORY)
            .add_rules(&[Rule::HybridOneHashPerIndex])
            .enter_phase(&BATCH_TRACK, *term, sequence.0, ACKNOWLEDGE_PHASE),
        Event::LinkRejected { term, sequence, .. } => bind!(out, term, sequence)
            .set_sentence("{node} rejected the leader's batch for sequence number {sequence} in term {term}.")
            .set_headline("{node} rejected the leader's batch for sequence number {sequence}")
            .set_rationale(ONE_HISTORY)
            .add_rules(&[Rule::HybridOneHashPerIndex]),
        Event::Prepared { term, sequence, by, .. } => bind!(out, term, sequence, by)
            .set_sentence(
                "{node} holds a prepare certificate of term {term} up to sequence number {sequence}: {by} have that \
                 history.",
            )
            .set_detail_line("{node} prepared sequence number {sequence}")
            .set_rationale(PREPARED)
            .add_rules(&[Rule::HybridQuorum])
            .enter_phase(&BATCH_TRACK, *term, sequence.0, CONFIRM_PHASE),
        Event::Committed { term, sequence, by, .. } => bind!(out, term, sequence, by, have = by.len())
            .set_sentence(
                "{node} committed all batches up to sequence number {sequence}: {by} confirmed the prepare \
                certificate in term {term}.",
            )
            .set_detail_line("{node} committed sequence number {sequence}")
            .set_rationale(COMMITTED)
            .add_rules(&[Rule::HybridTwoRounds])
            .set_section("Hybrid, 1; Revisiting Fast Practical BFT")
            .enter_phase(&BATCH_TRACK, *term, sequence.0, BATCH_COMMITTED)
            .set_commit_proof(CommitProof::BatchesThrough(*sequence, COMMITTED_BY_CONFIRMATIONS))
            .set_signers(by, "certificate confirmed by {have} of {of}"),
        Event::Executed { sequence, entries, last } => pbft::describe_execution(*sequence, *entries, *last, out)
            .set_rationale(COMMITTED)
            .add_rules(&[Rule::HybridTwoRounds]),
        Event::CaughtUp { sequence, from } => {
            pbft::describe_catch_up(*sequence, *from, out).set_rationale(COMMITTED).add_rules(&[Rule::HybridTwoRounds])
        }
        Event::Wished { term, reason: rounds::event::WishReason::LeaderSlow(delay) } => bind!(out, term, delay)
            .set_sentence("{node} requests term {term}, because the leader is slow: it takes {delay}.")
            .set_headline("{node} requests term {term}")
            .set_rationale(pbft::SLOW_LEADER)
            .add_rules(&[Rule::HybridReplaceSlowLeader, Rule::HybridWishesOfSeveral])
            .set_succession(Succession::GaveUp),
        Event::Wished { term, .. } => bind!(out, term)
            .set_sentence("{node} requests term {term}.")
            .set_headline("{node} requests term {term}")
            .set_rationale(WISH)
            .add_rules(&[Rule::HybridWishesOfSeveral])
            .set_succession(Succession::GaveUp),
        Event::TermAdopted { from, to } => bind!(out, from, term = to)
            .set_sentence("{node} left term {from} for term {term}.")
            .set_rationale(VOTE)
            .add_rules(&[Rule::HybridVoteShowsCertificate])
            .set_role_cause(RoleCause::Change),
        Event::VoteCounted { term, from, count, needed } => bind!(out, term, from, count, needed)
            .set_sentence("{node} received {from}'s vote for term {term}: {count} of {needed}.")
            .set_rationale(VOTE)
            .add_rules(&[Rule::HybridVoteShowsCertificate]),
        Event::TermEntered { term, leader, .. } => {
            bind!(out, term, leader)
                .set_sentence("{node} entered term {term}, led by {leader}.")
                .set_rationale(TERM_START)
                .add_rules(&[Rule::HybridGoesOnFromHighest])
                .set_role_cause(RoleCause::Change)
                .set_succession(Succession::TurnOf(*leader));
            if *leader == out.node {
                out.set_headline("{node} leads term {term}")
            } else {
                out.set_detail_line("{node} entered term {term}, led by {leader}")
            }
        }
        Event::Kernel(KernelEvent::CheckpointTaken { sequence, index, .. }) => bind!(out, sequence, index)
            .set_sentence("{node} signed its state after sequence number {sequence} (index {index} of its log).")
            .set_rationale(CHECKPOINT),
        Event::Kernel(KernelEvent::CheckpointStable { sequence, by, .. }) => bind!(out, sequence, by)
            .set_sentence("The checkpoint at sequence number {sequence} is stable at {node}: {by} have signed it.")
            .set_detail_line("{node}: checkpoint {sequence} is stable")
            .set_rationale(CHECKPOINT),
        Event::Kernel(KernelEvent::TransferBegan { sequence, from, .. }) => bind!(out, sequence, from)
            .set_sentence(
                "{node} learned of checkpoint {sequence} from {from}, and fetches what it lacks of that \
                     state.",
            )
            .set_headline("{node} fetches checkpoint {sequence}")
            .set_mark(MarkKind::SnapshotSent)
            .set_rationale(CHECKPOINT),
        Event::Kernel(KernelEvent::InvalidChunk { sequence, by }) => {
            describe_invalid_state(*by, out).set_rationale(CHECKPOINT).show_value("n", sequence)
        }
        Event::Kernel(KernelEvent::Transferred { sequence, index }) => bind!(out, sequence, index)
            .set_sentence("{node} installed the state at sequence number {sequence} and continues after index {index}.")
            .set_headline("{node} installed checkpoint {sequence}")
            .set_mark(MarkKind::SnapshotInstalled)
            .set_rationale(CHECKPOINT),
        Event::MissingRequested { committed } => bind!(out, sequence = committed)
            .set_sentence("{node} has committed up to sequence number {sequence} and requests the missing batches.")
            .set_rationale(RETRY),
        Event::Stopped { .. } => out
            .set_sentence("{node} has stopped: it acknowledges nothing more in this instance.")
            .set_rationale(STOPPED)
            .add_rules(&[Rule::HybridStopEndsAcks]),
        Event::Forged { from } => describe_forged_message(*from, out),
        Event::Ignored { from, .. } => {
            bind!(out, from).set_sentence("{node} ignored a message from {from}.").set_rationale(RETRY)
        }
    };
}
