//! Descriptions of the events that all Byzantine protocols share: epochs, evidence, state transfer, forged messages.

use quorumscope_core::membership::Membership;
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::record::Names;
use quorumscope_core::replica::epoch::change::InvalidChange;
use quorumscope_core::replica::evidence::{Conviction, Offence};
use quorumscope_core::replica::{epoch, evidence};
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{NodeId, Term};
use quorumscope_lab::text::format_error_about;

use crate::event_text::{Description, Rationale, RoleCause, bind};
use crate::lanes::Track;
use crate::operator::OperatorOutcome;
use crate::text::TemplateValue;

pub(crate) const BYZANTINE_REFERENCE: &str = "docs/reference/byzantine.md";
pub(crate) const CHECKPOINT_PRINCIPLE: &str =
    "A state that a [[quorum]] has signed is correct, so replicas can discard the log before it.";
pub(crate) const CHECKPOINT: Rationale = Rationale(CHECKPOINT_PRINCIPLE, "PBFT §4.3");
pub(crate) const RETRY: Rationale =
    Rationale("Messages can be lost, so a waiting replica requests the missing data.", "");
pub(crate) const OPERATOR: Rationale = Rationale(
    "Only the operator's key can change the voters: otherwise a Byzantine node could replace the honest ones.",
    BYZANTINE_REFERENCE,
);
const ONE_EPOCH: Rationale =
    Rationale("A reconfiguration names its [[epoch]], so a late copy has no effect.", BYZANTINE_REFERENCE);
const EPOCH_END: Rationale = Rationale(
    "The first ordered reconfiguration ends the [[epoch]]. All honest replicas stop there, in the same state.",
    BYZANTINE_REFERENCE,
);
const CERTIFICATE: Rationale = Rationale(
    "A quorum of the old voters signs the final state and the new voters. That [[certificate]] links the [[epochs|epoch]].",
    BYZANTINE_REFERENCE,
);
const EPOCH_START: Rationale = Rationale(
    "An [[epoch]] starts from the certified state. A replica that lacks it fetches it from any peer.",
    BYZANTINE_REFERENCE,
);
const EPOCH_CATCH_UP: Rationale = Rationale(
    "A lagging replica fetches the epoch certificates and verifies each with the previous epoch's voters.",
    BYZANTINE_REFERENCE,
);
const EQUIVOCATION: &str = "Two [[conflicting statements|equivocation]] signed with one key prove misbehaviour. Every \
    receiver verifies them again.";
const CONVICTION: &str =
    "A conviction is ordered like a request, verified by each replica, and kept in the replicated state.";

const EPOCH_TRACK: Track = Track { is_begun_by_all: true, ..Track::new("epoch {number}", &["end", "link"]) };

// The indexes of the phases of `EPOCH_TRACK`. The last one completes the epoch change.
const END_PHASE: usize = 0;
const LINK_PHASE: usize = 1;
const EPOCH_BEGUN: usize = 2;

impl TemplateValue for InvalidChange {
    fn format(&self, names: &Names) -> String {
        match *self {
            Self::IsVoter(node) | Self::IsNoVoter(node) => format_error_about(node, self, names),
            _ => self.to_string(),
        }
    }
}

pub(crate) fn describe_epoch_event(event: &epoch::Event, out: &mut Description) {
    use epoch::Event;
    match event {
        Event::ChangeVoid { reason } => bind!(out, reason)
            .set_sentence("A membership change has no effect at {node}: {reason}.")
            .set_detail_line("{node}: a membership change has no effect: {reason}")
            .set_rationale(ONE_EPOCH)
            .set_operator_outcome(OperatorOutcome::Invalid),
        Event::ChangeRejected => out
            .set_sentence("{node} dropped a membership change that the operator has not signed.")
            .set_headline("{node} dropped a change not signed by the operator")
            .set_rationale(OPERATOR)
            .add_rules(&[Rule::EpochChangeByOperatorOnly])
            .set_operator_outcome(OperatorOutcome::Rejected),
        Event::ChangeIgnored { votes: is_voter } => out
            .set_reason(if *is_voter {
                "it lost its store and no longer participates"
            } else {
                "it is not a voter and does not forward requests"
            })
            .set_sentence("{node} ignores a membership change: {reason}. Send it to a voter.")
            .set_headline("{node} ignores a membership change")
            .set_rationale(OPERATOR)
            .set_operator_outcome(OperatorOutcome::Rejected),
        Event::Ended { epoch, sequence, voters } => bind!(out, epoch, sequence, voters)
            .set_sentence(
                "At {node}, epoch {epoch} ends with sequence number {sequence}; the next voters are {voters}.",
            )
            .set_headline("{node}: epoch {epoch} ends with sequence number {sequence}")
            .set_rationale(EPOCH_END)
            .add_rules(&[Rule::EpochEndsAtChange])
            .show_value("epoch", epoch)
            .show_value("n", sequence)
            .show_value("voters", voters)
            .enter_phase(&EPOCH_TRACK, Term(0), epoch.saturating_add(1), END_PHASE),
        Event::ProofSigned { epoch, sequence } => bind!(out, epoch, sequence)
            .set_sentence(
                "{node} took a snapshot after sequence number {sequence} and signs the certificate for epoch {epoch}.",
            )
            .set_detail_line("{node} signs the certificate for epoch {epoch}")
            .set_rationale(CERTIFICATE)
            .enter_phase(&EPOCH_TRACK, Term(0), *epoch, LINK_PHASE),
        Event::Begun { epoch, sequence, voters, by, with_state, votes: is_voter } => {
            let max_faulty = ByzantineQuorum::new(voters, false).max_faulty();
            let tolerance =
                if max_faulty == 0 { "no Byzantine fault is tolerated" } else { "up to {max_faulty} may be faulty" };
            bind!(out, epoch, sequence, voters, max_faulty)
                .bind_clause("tolerance", tolerance)
                .set_rationale(EPOCH_START)
                .add_rules(&[Rule::EpochLinkOfQuorum])
                .show_value("epoch", epoch)
                .show_value("n", sequence)
                .show_value("signed by", by)
                .enter_phase(&EPOCH_TRACK, Term(0), *epoch, EPOCH_BEGUN)
                .set_role_cause(RoleCause::Change)
                .set_membership(&Membership { voters: voters.clone(), ..Membership::default() });
            if *is_voter {
                out.bind_clause("state", if *with_state { "has the state" } else { "must fetch the state" })
                    .set_sentence(
                        "{node} begins epoch {epoch} after sequence number {sequence} and {state}. The voters are \
                        {voters}; {tolerance}.",
                    )
                    .set_headline("{node} begins epoch {epoch} with voters {voters}; {tolerance}")
            } else {
                out.set_sentence(
                    "{node} is not a voter in epoch {epoch}, which begins after sequence number {sequence}. The \
                     voters are {voters}; {tolerance}. It keeps its state for them to fetch.",
                )
                .set_headline("{node} is not a voter in epoch {epoch} (voters {voters}; {tolerance})")
            }
        }
        Event::ProofRejected { from } => bind!(out, from)
            .set_sentence("{node} rejected an epoch certificate from {from}: it is out of order, or lacks a quorum.")
            .set_headline("{node} rejected an epoch certificate from {from}")
            .set_rationale(CERTIFICATE)
            .add_rules(&[Rule::EpochLinkOfQuorum]),
        Event::Behind { from, epoch } => bind!(out, from, epoch)
            .set_sentence("{node} learned of epoch {epoch} from {from}, and reports its own epoch.")
            .set_detail_line("{node} has not reached epoch {epoch}")
            .set_rationale(EPOCH_CATCH_UP),
    };
}

pub(crate) fn describe_evidence_event(event: &evidence::Event, out: &mut Description) {
    use evidence::Event;
    match event {
        Event::Found(conviction) => describe_conviction(conviction, EQUIVOCATION, out)
            .set_sentence("{node} detected that {culprit} is Byzantine: it {offence}.")
            .set_headline("{node} detected that {culprit} is Byzantine"),
        Event::Received { from, conviction } => describe_conviction(conviction, EQUIVOCATION, bind!(out, from))
            .set_sentence("{from} proves to {node} that {culprit} is Byzantine: it {offence}."),
        Event::Unfounded { from } => {
            bind!(out, from).set_sentence("{from} sent {node} evidence that proves no misbehaviour.").set_rationale(
                Rationale("Statements that an honest node could have signed are not evidence.", BYZANTINE_REFERENCE),
            )
        }
        Event::Convicted(conviction) => describe_conviction(conviction, CONVICTION, out)
            .set_sentence("{node} applied the conviction of {culprit}: it {offence}.")
            .set_headline("{node}: {culprit} is convicted because it {offence}"),
    };
}

fn describe_conviction<'a>(
    conviction: &Conviction,
    principle: &'static str,
    out: &'a mut Description,
) -> &'a mut Description {
    let (offence, section) = describe_offence(conviction.offence);
    bind!(out, culprit = conviction.culprit)
        .bind_clause("offence", offence)
        .set_rationale(Rationale(principle, section))
        .show_value("offence", &conviction.offence.name())
        .show_value("instance", &conviction.instance)
        .show_value("evidence", &conviction.name())
}

/// A clause for the offence that completes "it …", and the section that forbids it.
pub(crate) fn describe_offence(offence: Offence) -> (&'static str, &'static str) {
    match offence {
        Offence::TwoValues => ("signed two batches for one sequence number of one view", "PBFT §4.2"),
        Offence::HidPrepared => ("hid a prepared batch in its view change", "PBFT §4.4"),
        Offence::UnfoundedNewView => ("sent a new view that does not follow from its view changes", "PBFT §4.4"),
        Offence::TwoNewViews => ("sent two different new-view messages for one view", "PBFT §4.4"),
        Offence::TwoBlocks => ("proposed or voted for two blocks in one view", "HotStuff §5"),
        Offence::HidCertificate => ("hid a quorum certificate in its timeout", "DiemBFT v4, “Pacemaker”"),
        Offence::TwoHistories => {
            ("acknowledged two histories for one sequence number of one term", BYZANTINE_REFERENCE)
        }
        Offence::HidHistory => ("confirmed a prepare certificate and later hid it", BYZANTINE_REFERENCE),
        Offence::TwoStops => ("signed two different stop statements for one instance", BYZANTINE_REFERENCE),
    }
}

/// Describes a fetched state that does not match its checkpoint.
pub(crate) fn describe_invalid_state(by: NodeId, out: &mut Description) -> &mut Description {
    bind!(out, by)
        .set_sentence("{node} discarded the part of the state that {by} sent: its hash does not match the checkpoint.")
        .set_headline("{node} discarded an invalid state")
}

/// Describes the receipt of a message with an invalid signature.
pub(crate) fn describe_forged_message(from: NodeId, out: &mut Description) -> &mut Description {
    bind!(out, from)
        .set_sentence("{node} discarded a message from {from}: a signature in it is invalid.")
        .set_headline("{node} rejected a forged message on the link from {from}")
        .set_rationale(Rationale("A message with an invalid signature proves nothing, not even who sent it.", ""))
}
