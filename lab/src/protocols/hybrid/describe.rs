//! Descriptions of the hybrid's events: the two-round mode, and the switch to PBFT and back.

use quorumscope_core::protocols::hybrid::threat::Level;
use quorumscope_core::protocols::hybrid::{Event, StopReason, Until, rounds};
use quorumscope_core::protocols::pbft::Event as PbftEvent;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{Sequence, Term};

use super::present::PRESENTATION;
use crate::protocols::pbft::describe as pbft;
use crate::protocols::replica::describe::{self as shared, RETRY, bad_state, forged};
use crate::text::Count::Requests;
use crate::text::text;
use crate::trace::describe::{Basis, Description, Proof, RoleCause, Succession, with};
use crate::trace::lanes::Track;
use crate::trace::timeline::MarkKind;

const ONE_HISTORY: Basis =
    Basis("A follower accepts one history in a term, whatever a lying leader sends later.", "Hybrid, 1");
const PREPARED: Basis = Basis(
    "While at most f lie, two [[quorums|quorum]] share an honest replica: no other history is prepared in that term.",
    "Hybrid, 1",
);
const COMMITTED: Basis = Basis(
    "A [[quorum]] holds the prepare [[certificate]], so every quorum of votes shows it, or a higher one that continues it.",
    "Hybrid, 1",
);
const WISH: Basis =
    Basis("Asking for a term is not a vote: the replica keeps working. One of f+1 that ask is honest.", "Hybrid, 2");
const VOTE: Basis = Basis("A vote ends all acknowledgements in older terms and shows what was prepared.", "Hybrid, 2");
const ENTERED: Basis =
    Basis("A term continues from the highest certificate among its votes, which covers every commit.", "Hybrid, 2");
const STOPPED: Basis =
    Basis("A stopped replica acknowledges nothing more, so its stop statement is final.", "Hybrid, 4; Abstract §4");
const THREAT: Basis =
    Basis("Signs of lies are counted for each peer and fade with time. They warn, but prove nothing.", "Hybrid, 4");
const ALARM: Basis = Basis(
    "f+1 alarms end the two rounds. One of them is honest, so liars can neither force nor block the switch.",
    "Hybrid, 4",
);
const OPENED: Basis = Basis(
    "A quorum named every commit before it stopped, so any quorum of stop statements covers every commit.",
    "Hybrid, 4; Abstract §4",
);
const SWITCHED: Basis = Basis(
    "All replicas compute the same start from the decided statements; commits keep their indexes.",
    "Hybrid, 4; Abstract §4",
);
const RETURNED: Basis = Basis(
    "A quorum saw no [[threat]] for long enough, so PBFT ended. The two rounds restart from its signed final state.",
    "Hybrid, 5",
);
const CHECKPOINT: Basis = Basis(shared::CHECKPOINT.0, "Hybrid, 6");
const CHANGE: Basis = Basis(
    "Only the two rounds order a reconfiguration, and only at a low threat. It stays valid if they stop.",
    shared::MANUAL,
);

const BY_NAMES: &str = "Entry {entry} is committed: in term {term}, {have} of {of} replicas ({by}) named the prepare \
                        certificate up to sequence number {sequence}, and {needed} are a quorum.";

const BATCH: Track = Track { cumulative: true, ..Track::new("s{number}", &["append", "acknowledge", "name"]) };

pub(crate) fn describe(event: &Event, out: &mut Description) {
    match event {
        Event::ThreatChanged { from, to, worst } => {
            with!(out, before = <&str>::from(from), level = <&str>::from(to), worst).because(THREAT).says(match worst {
                _ if to <= from => "{node}'s threat level fell from {before} to {level}.",
                Some(_) => "{node}'s threat level rose from {before} to {level}; the worst signs came from {worst}.",
                None => "{node}'s threat level rose from {before} to {level}.",
            });
            let line = "{node}: threat level {level}";
            if *to >= Level::High { out.headline(line) } else { out.detail(line) }
        }
        Event::Alarmed { count, needed } => with!(out, count, needed)
            .says("{node} raised an alarm: that makes {count}, and {needed} end the two rounds.")
            .headline("{node} raised an alarm: {count} of {needed}")
            .because(ALARM)
            .by(&[Rule::HybridAlarmsOfSeveral]),
        Event::AlarmHeard { from, count, needed } => with!(out, from, count, needed)
            .says("{node} received the alarm of {from}: that makes {count}, and {needed} end the two rounds.")
            .because(ALARM)
            .by(&[Rule::HybridAlarmsOfSeveral]),
        Event::Stopped { reason } => {
            out.says("{node} ends its part in the two rounds: {reason}.")
                .headline("{node} ended its part in the two rounds")
                .because(STOPPED)
                .by(&[Rule::HybridStopEndsAcks])
                .role(RoleCause::Change);
            match reason {
                StopReason::Alarms(by) => with!(out, by).reason("{by} raised alarms"),
                StopReason::OthersStopped(by) => with!(out, by).reason("{by} have ended theirs"),
                StopReason::Decided => out.reason("the start of PBFT is decided already"),
            }
        }
        Event::StopHeard { from, shows, count, needed } => with!(out, from, count, needed, shows = certificate(*shows))
            .says("{node} has the stop statement of {from}, which shows {shows}: {count} of {needed}.")
            .because(STOPPED)
            .by(&[Rule::HybridStopEndsAcks]),
        Event::Opened { by, goes_on } => with!(out, by, start = certificate(*goes_on))
            .says("{node} learned the decision: PBFT starts from the statements of {by}, which show {start}.")
            .headline("{node} knows what PBFT begins with")
            .because(OPENED)
            .by(&[Rule::HybridOpeningHoldsStatements]),
        Event::Switched { last, held } => with!(out, last)
            .clause("waits", if *held { "; no peer has that state, so it waits for a later one" } else { "" })
            .says("{node} goes on with PBFT after index {last}{waits}.")
            .headline("{node} went over to PBFT after index {last}")
            .because(SWITCHED)
            .role(RoleCause::Change)
            .mark(MarkKind::Switch),
        Event::Returned { last, .. } => with!(out, last)
            .says("{node} went back from PBFT to the two rounds, and goes on after index {last}.")
            .headline("{node} is back in two rounds after index {last}")
            .because(RETURNED)
            .by(&[Rule::HybridReturnFromProven])
            .role(RoleCause::Change)
            .mark(MarkKind::Return),
        Event::ChangeWaits { until: Until::Calm } => out
            .says("{node}, the leader, delays a change of voters until its threat level is below medium.")
            .headline("{node}: a change of voters waits until the threat is below medium")
            .because(CHANGE),
        Event::ChangeWaits { until: Until::Rounds } => out
            .says("{node} delays a change of voters until the two rounds are back: PBFT orders none.")
            .headline("{node}: a change of voters waits until the two rounds are back")
            .because(CHANGE),
        Event::ChangeFree => out
            .says("The change of voters waits at {node} no longer: the two rounds may order it.")
            .headline("{node}: the change of voters waits no longer")
            .because(CHANGE),
        Event::EndedByConclusion { sequence } => with!(out, sequence)
            .says("{node} found a change of voters at sequence number {sequence} of the stopped rounds: the epoch ends without PBFT.")
            .headline("{node}: the epoch ends with sequence number {sequence}, and PBFT does not begin")
            .because(CHANGE),
    };
}

fn certificate(rank: Option<(Term, Sequence)>) -> String {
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
        "{sentence} This is in the opening: a separate instance of PBFT, which decides what PBFT begins with.",
        "{line} (opening of PBFT)",
    );
}

/// Describes an event of the two-round mode.
pub(crate) fn rounds(event: &rounds::Event, out: &mut Description) {
    use rounds::Event;
    match event {
        Event::Recovered { term, committed } => with!(out, term, committed)
            .says("{node} starts in term {term}. It has committed up to sequence number {committed}.")
            .recovers(&PRESENTATION),
        Event::RequestsRelayed { leader, bundles } => with!(out, leader, bundles = Requests(*bundles))
            .says("{node} passed {bundles} on to {leader}, the leader.")
            .because(RETRY),
        Event::Proposed { term, sequence, requests, .. } => with!(out, term, sequence, requests = Requests(*requests))
            .says("{node}, the leader of term {term}, put {requests} at sequence number {sequence}.")
            .detail("{node} gave {requests} the sequence number {sequence}")
            .because(ONE_HISTORY)
            .by(&[Rule::HybridOneHashPerIndex])
            .step(&BATCH, *term, sequence.0, 0),
        Event::LinkAccepted { term, sequence, .. } => with!(out, term, sequence)
            .says("{node} accepted the leader's batch for sequence number {sequence} in term {term}.")
            .because(ONE_HISTORY)
            .by(&[Rule::HybridOneHashPerIndex])
            .step(&BATCH, *term, sequence.0, 1),
        Event::LinkRefused { term, sequence, .. } => with!(out, term, sequence)
            .says("{node} refused the leader's batch for sequence number {sequence} in term {term}.")
            .headline("{node} refused the leader's batch for sequence number {sequence}")
            .because(ONE_HISTORY)
            .by(&[Rule::HybridOneHashPerIndex]),
        Event::Prepared { term, sequence, by, .. } => with!(out, term, sequence, by)
            .says("{node} holds a prepare certificate of term {term} up to sequence number {sequence}: {by} have that history.")
            .detail("{node} prepared sequence number {sequence}")
            .because(PREPARED)
            .by(&[Rule::HybridQuorum])
            .step(&BATCH, *term, sequence.0, 2),
        Event::Committed { term, sequence, by, .. } => with!(out, term, sequence, by, have = by.len())
            .says("{node} committed all batches up to sequence number {sequence}: {by} named the prepare certificate in term {term}.")
            .detail("{node} committed sequence number {sequence}")
            .because(COMMITTED)
            .by(&[Rule::HybridTwoRounds])
            .cites("Hybrid, 1; Revisiting Fast Practical BFT")
            .step(&BATCH, *term, sequence.0, 3)
            .proves(Proof::BatchesThrough(*sequence, BY_NAMES))
            .signed(by, "certificate named by {have} of {of}"),
        Event::Executed { sequence, entries, last } => {
            pbft::executed(*sequence, *entries, *last, out).because(COMMITTED).by(&[Rule::HybridTwoRounds])
        }
        Event::CaughtUp { sequence, from } => {
            pbft::caught_up(*sequence, *from, out).because(COMMITTED).by(&[Rule::HybridTwoRounds])
        }
        Event::Wished { term, .. } => with!(out, term)
            .says("{node} asks for term {term}.")
            .headline("{node} asks for term {term}")
            .because(WISH)
            .by(&[Rule::HybridWishesOfSeveral])
            .succession(Succession::GaveUp),
        Event::TermAdopted { from, to } => with!(out, from, term = to)
            .says("{node} left term {from} for term {term}.")
            .because(VOTE)
            .by(&[Rule::HybridVoteShowsCertificate])
            .role(RoleCause::Change),
        Event::VoteCounted { term, from, count, needed } => with!(out, term, from, count, needed)
            .says("{node} counts the vote of {from} for term {term}: {count} of {needed}.")
            .because(VOTE)
            .by(&[Rule::HybridVoteShowsCertificate]),
        Event::TermEntered { term, leader, .. } => {
            with!(out, term, leader)
                .says("{node} takes part in term {term}, which {leader} leads.")
                .because(ENTERED)
                .by(&[Rule::HybridGoesOnFromHighest])
                .role(RoleCause::Change)
                .succession(Succession::TurnOf(*leader));
            match *leader == out.node {
                true => out.headline("{node} leads term {term}"),
                false => out.detail("{node} takes part in term {term}, which {leader} leads"),
            }
        }
        Event::CheckpointTaken { sequence, index, .. } => with!(out, sequence, index)
            .says("{node} signed its state after sequence number {sequence} (index {index} of its log).")
            .because(CHECKPOINT),
        Event::CheckpointStable { sequence, by, .. } => with!(out, sequence, by)
            .says("The checkpoint at sequence number {sequence} is stable at {node}: {by} have signed it.")
            .detail("{node}: checkpoint {sequence} is stable")
            .because(CHECKPOINT),
        Event::TransferBegan { sequence, from, .. } => with!(out, sequence, from)
            .says("{node} fetches the state after sequence number {sequence} from {from}.")
            .headline("{node} fetches checkpoint {sequence} from {from}")
            .because(CHECKPOINT),
        Event::TransferSpoilt { sequence, .. } => bad_state(None, out).because(CHECKPOINT).shows("n", sequence),
        Event::Transferred { sequence, index } => with!(out, sequence, index)
            .says("{node} has the state after sequence number {sequence} and goes on after index {index}.")
            .headline("{node} installed checkpoint {sequence}")
            .because(CHECKPOINT),
        Event::AskedForMissing { committed } => with!(out, sequence = committed)
            .says("{node} has committed up to sequence number {sequence} and asks for what it lacks.")
            .because(RETRY),
        Event::Stopped { .. } => out
            .says("{node} has stopped: it acknowledges nothing more in this instance.")
            .because(STOPPED)
            .by(&[Rule::HybridStopEndsAcks]),
        Event::Forged { from } => forged(*from, out),
        Event::Ignored { from, .. } => with!(out, from).says("{node} ignored a message of {from}.").because(RETRY),
    };
}
