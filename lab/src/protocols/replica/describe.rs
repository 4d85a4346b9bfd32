//! Descriptions of the events that all Byzantine protocols share: epochs, evidence, state transfer, forged messages.

use quorumscope_core::membership::Membership;
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::replica::evidence::{Conviction, Offence};
use quorumscope_core::replica::{epoch, evidence};
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{NodeId, Term};

use crate::presentation::describe::{Description, Rationale, RoleCause, with};
use crate::presentation::lanes::Track;
use crate::presentation::operator::OperatorOutcome;

pub(crate) const MANUAL: &str = "docs/reference/byzantine.md";
pub(crate) const CHECKPOINT_PRINCIPLE: &str =
    "A state that a [[quorum]] has signed is correct, so replicas can discard the log before it.";
pub(crate) const CHECKPOINT: Rationale = Rationale(CHECKPOINT_PRINCIPLE, "PBFT §4.3");
pub(crate) const RETRY: Rationale =
    Rationale("Messages can be lost, so a waiting replica requests the missing data.", "");
pub(crate) const OPERATOR: Rationale = Rationale(
    "Only the operator's key can change the voters: otherwise a Byzantine node could replace the honest ones.",
    MANUAL,
);
const ONE_EPOCH: Rationale = Rationale("A reconfiguration names its [[epoch]], so a late copy has no effect.", MANUAL);
const END: Rationale = Rationale(
    "The first ordered reconfiguration ends the [[epoch]]. All honest replicas stop there, in the same state.",
    MANUAL,
);
const CERTIFICATE: Rationale = Rationale(
    "A quorum of the old voters signs the final state and the new voters. That [[certificate]] links the [[epochs|epoch]].",
    MANUAL,
);
const ROOT: Rationale = Rationale(
    "An [[epoch]] starts from the certified state. A replica that lacks it fetches it from any peer.",
    MANUAL,
);
const BEHIND: Rationale = Rationale(
    "A lagging replica fetches the epoch certificates and verifies each with the previous epoch's voters.",
    MANUAL,
);
const EQUIVOCATION: &str = "Two [[conflicting statements|equivocation]] signed with one key prove misbehaviour. Every \
    receiver verifies them again.";
const CONVICTION: &str =
    "A conviction is ordered like a request, verified by each replica, and kept in the replicated state.";

const EPOCH: Track = Track { begun_by_all: true, ..Track::new("epoch {number}", &["end", "link"]) };

pub(crate) fn epoch(event: &epoch::Event, out: &mut Description) {
    use epoch::Event;
    match event {
        Event::ChangeVoid { reason } => with!(out, reason = reason.to_string())
            .set_sentence("A membership change has no effect at {node}: {reason}.")
            .detail("{node}: a membership change has no effect: {reason}")
            .because(ONE_EPOCH)
            .responds(OperatorOutcome::Invalid),
        Event::ChangeRejected => out
            .set_sentence("{node} dropped a membership change that the operator has not signed.")
            .headline("{node} dropped a change not signed by the operator")
            .because(OPERATOR)
            .by(&[Rule::EpochChangeByOperatorOnly])
            .responds(OperatorOutcome::Rejected),
        Event::ChangeIgnored { votes: is_voter } => out
            .reason(if *is_voter {
                "it lost its store and no longer participates"
            } else {
                "it is not a voter and does not forward requests"
            })
            .set_sentence("{node} ignores a membership change: {reason}. Send it to a voter.")
            .headline("{node} ignores a membership change")
            .because(OPERATOR)
            .responds(OperatorOutcome::Rejected),
        Event::Ended { epoch, sequence, voters } => with!(out, epoch, sequence, voters)
            .set_sentence(
                "At {node}, epoch {epoch} ends with sequence number {sequence}; the next voters are {voters}.",
            )
            .headline("{node}: epoch {epoch} ends with sequence number {sequence}")
            .because(END)
            .by(&[Rule::EpochEndsAtChange])
            .shows("epoch", epoch)
            .shows("n", sequence)
            .shows("voters", voters)
            .step(&EPOCH, Term(0), epoch.saturating_add(1), 0),
        Event::ProofSigned { epoch, sequence } => with!(out, epoch, sequence)
            .set_sentence(
                "{node} took a snapshot after sequence number {sequence} and signs the certificate for epoch {epoch}.",
            )
            .detail("{node} signs the certificate for epoch {epoch}")
            .because(CERTIFICATE)
            .step(&EPOCH, Term(0), *epoch, 1),
        Event::Begun { epoch, sequence, voters, by, with_state, votes: is_voter } => {
            let max_faulty = ByzantineQuorum::new(voters, false).max_faulty();
            let tolerance =
                if max_faulty == 0 { "no Byzantine fault is tolerated" } else { "up to {max_faulty} may be faulty" };
            with!(out, epoch, sequence, voters, max_faulty)
                .clause("tolerance", tolerance)
                .because(ROOT)
                .by(&[Rule::EpochLinkOfQuorum])
                .shows("epoch", epoch)
                .shows("n", sequence)
                .shows("signed by", by)
                .step(&EPOCH, Term(0), *epoch, 2)
                .role(RoleCause::Change)
                .adopts(&Membership { voters: voters.clone(), ..Membership::default() });
            if *is_voter {
                out.clause("state", if *with_state { "has the state" } else { "must fetch the state" })
                    .set_sentence(
                        "{node} begins epoch {epoch} after sequence number {sequence} and {state}. The voters are \
                        {voters}; {tolerance}.",
                    )
                    .headline("{node} begins epoch {epoch} with voters {voters}; {tolerance}")
            } else {
                out.set_sentence(
                    "{node} is not a voter in epoch {epoch}, which begins after sequence number {sequence}. The \
                     voters are {voters}; {tolerance}. It keeps its state for them to fetch.",
                )
                .headline("{node} is not a voter in epoch {epoch} (voters {voters}; {tolerance})")
            }
        }
        Event::ProofRejected { from } => with!(out, from)
            .set_sentence("{node} rejected an epoch certificate from {from}: it is out of order, or lacks a quorum.")
            .headline("{node} rejected an epoch certificate from {from}")
            .because(CERTIFICATE)
            .by(&[Rule::EpochLinkOfQuorum]),
        Event::Behind { from, epoch } => with!(out, from, epoch)
            .set_sentence("{node} learned of epoch {epoch} from {from}, and reports its own epoch.")
            .detail("{node} has not reached epoch {epoch}")
            .because(BEHIND),
    };
}

pub(crate) fn evidence(event: &evidence::Event, out: &mut Description) {
    use evidence::Event;
    match event {
        Event::Found(conviction) => conviction_details(conviction, EQUIVOCATION, out)
            .set_sentence("{node} detected that {culprit} is Byzantine: it {offence}.")
            .headline("{node} detected that {culprit} is Byzantine"),
        Event::Received { from, conviction } => conviction_details(conviction, EQUIVOCATION, with!(out, from))
            .set_sentence("{from} proves to {node} that {culprit} is Byzantine: it {offence}."),
        Event::Unfounded { from } => with!(out, from)
            .set_sentence("{from} sent {node} evidence that proves no misbehaviour.")
            .because(Rationale("Statements that an honest node could have signed are not evidence.", MANUAL)),
        Event::Convicted(conviction) => conviction_details(conviction, CONVICTION, out)
            .set_sentence("{node} applied the conviction of {culprit}: it {offence}.")
            .headline("{node}: {culprit} is convicted because it {offence}"),
    };
}

fn conviction_details<'a>(
    conviction: &Conviction,
    principle: &'static str,
    out: &'a mut Description,
) -> &'a mut Description {
    let (offence, section) = offence(conviction.offence);
    with!(out, culprit = conviction.culprit)
        .clause("offence", offence)
        .because(Rationale(principle, section))
        .shows("offence", &conviction.offence.name())
        .shows("instance", &conviction.instance)
        .shows("evidence", &conviction.name())
}

/// A clause for the offence that completes "it …", and the section that forbids it.
pub(crate) fn offence(offence: Offence) -> (&'static str, &'static str) {
    match offence {
        Offence::TwoValues => ("signed two batches for one sequence number of one view", "PBFT §4.2"),
        Offence::HidPrepared => ("hid a prepared batch in its view change", "PBFT §4.4"),
        Offence::UnfoundedNewView => ("sent a new view that does not follow from its view changes", "PBFT §4.4"),
        Offence::TwoNewViews => ("sent two different new-view messages for one view", "PBFT §4.4"),
        Offence::TwoBlocks => ("proposed or voted for two blocks in one view", "HotStuff §5"),
        Offence::HidCertificate => ("hid a quorum certificate in its timeout", "DiemBFT v4, “Pacemaker”"),
        Offence::TwoHistories => ("acknowledged two histories for one sequence number of one term", MANUAL),
        Offence::HidHistory => ("confirmed a prepare certificate and later hid it", MANUAL),
        Offence::TwoStops => ("signed two different stop statements for one instance", MANUAL),
    }
}

/// Describes a fetched state that does not match its checkpoint.
pub(crate) fn bad_state(by: NodeId, out: &mut Description) -> &mut Description {
    with!(out, by)
        .set_sentence("{node} discarded the part of the state that {by} sent: its hash does not match the checkpoint.")
        .headline("{node} discarded an invalid state")
}

/// Describes the receipt of a message with an invalid signature.
pub(crate) fn forged(from: NodeId, out: &mut Description) -> &mut Description {
    with!(out, from)
        .set_sentence("{node} discarded a message from {from}: a signature in it is invalid.")
        .headline("{node} rejected a forged message on the link from {from}")
        .because(Rationale("A message with an invalid signature proves nothing, not even who sent it.", ""))
}
