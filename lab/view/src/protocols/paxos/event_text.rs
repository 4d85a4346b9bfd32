//! Descriptions of Multi-Paxos events. Sections are those of "Paxos Made Simple".

use quorumscope_core::protocol::ChangeRejection;
use quorumscope_core::protocols::paxos::{Ballot, ChangeStage, Event, StepDownReason, ValueOrigin};
use quorumscope_core::record::Names;
use quorumscope_core::rules::Rule;
use quorumscope_lab::text::format_ballot;

use crate::event_text::{Description, Rationale, RoleCause, Succession, bind};
use crate::lanes::Track;
use crate::operator::OperatorOutcome;
use crate::text::{Count, TemplateValue};
use crate::timeline::MarkKind;

const PREPARE: Rationale =
    Rationale("A [[proposer]] first asks a [[majority]] which values may already be [[chosen]].", "Paxos §2.2");
const PROMISE: Rationale = Rationale("An [[acceptor]] accepts no [[ballot]] below its [[promise]].", "Paxos §2.2");
pub(super) const ADOPT: Rationale =
    Rationale("If a value is [[chosen]], the highest [[ballot]] that a majority reports has that value.", "Paxos §2.2");
pub(super) const CHOSEN: Rationale =
    Rationale("A value is [[chosen]] once a [[majority]] has [[accepted]] it in one ballot.", "Paxos §2.2");
const LEARN: Rationale =
    Rationale("An [[acceptor]] cannot tell from its own vote that a value is chosen.", "Paxos §2.3");
const LEADER: Rationale = Rationale("Progress needs a single [[proposer]]. [[Safety]] does not.", "Paxos §2.4");
const STABLE_LEADER: Rationale = Rationale("One phase 1 covers all later [[instances|instance]].", "Paxos §3");
const EXECUTION_ORDER: Rationale =
    Rationale("Replicas execute [[instances|instance]] in order, so each instance needs a value.", "Paxos §3");
const WINDOW: Rationale = Rationale("A membership change takes effect one window after its own instance.", "Paxos §3");
const READ: Rationale = Rationale("A leader serves a read only after ruling out values chosen in other ballots.", "");
pub(super) const SNAPSHOT: Rationale =
    Rationale("A snapshot replaces executed instances.", "Paxos Made Moderately Complex §4.2");

const BALLOT_TRACK: Track = Track::new("ballot of n{number}", &["prepare"]);
const INSTANCE_TRACK: Track = Track::new("instance {number}", &["accept"]);

// Each track has a single phase. The index after it completes the ballot or instance.
const PHASE_BEGUN: usize = 0;
const PHASE_COMPLETED: usize = 1;

impl TemplateValue for Ballot {
    fn format(&self, names: &Names) -> String {
        format_ballot(*self, names)
    }
}

pub(crate) fn describe(event: &Event, out: &mut Description) {
    match event {
        Event::BallotStarted(ballot) => bind!(out, ballot)
            .set_sentence("{node} started ballot {ballot} and asks for promises.")
            .set_headline("{node} started ballot {ballot}")
            .set_rationale(PREPARE)
            .add_rules(&[Rule::PaxosPersistBeforePrepare])
            .enter_phase(&BALLOT_TRACK, ballot.round, ballot.node.0.into(), PHASE_BEGUN)
            .set_role_cause(RoleCause::Change)
            .set_succession(Succession::Campaigned),
        Event::Promised(ballot, votes) => bind!(out, ballot, votes = Count::Votes(*votes as usize))
            .set_sentence("{node} promised ballot {ballot} and reports {votes}.")
            .set_detail_line("{node} promised ballot {ballot}")
            .set_rationale(PROMISE)
            .add_rules(&[Rule::PaxosPersistPromise]),
        Event::Rejected(ballot, promised) => bind!(out, ballot, promised)
            .set_sentence("{node} rejected ballot {ballot}: it has promised {promised}.")
            .set_detail_line("{node} rejected ballot {ballot}")
            .set_rationale(PROMISE),
        Event::RejectedNonVoter(ballot) => bind!(out, ballot)
            .set_sentence("{node} rejected ballot {ballot}: its proposer is not a voter.")
            .set_rationale(LEADER),
        Event::BecameLeader(ballot, by) => bind!(out, ballot, by)
            .set_sentence("{node} leads ballot {ballot} with the promises of {by}.")
            .set_headline("{node} leads ballot {ballot}")
            .set_rationale(STABLE_LEADER)
            .add_rules(&[Rule::PaxosTrimmedIsChosen])
            .enter_phase(&BALLOT_TRACK, ballot.round, ballot.node.0.into(), PHASE_COMPLETED)
            .set_role_cause(RoleCause::Change)
            .set_succession(Succession::Elected("{by} promised ballot {ballot}.")),
        Event::Proposed(ballot, instance, origin) => describe_proposal(*origin, bind!(out, ballot, instance))
            .enter_phase(&INSTANCE_TRACK, ballot.round, instance.0, PHASE_BEGUN),
        Event::Accepted(ballot, instance) => bind!(out, ballot, instance)
            .set_sentence("{node} accepted the value of ballot {ballot} for instance {instance}.")
            .set_detail_line("{node} accepted instance {instance}")
            .set_rationale(CHOSEN)
            .add_rules(&[Rule::PaxosPersistAccepted, Rule::PaxosAcceptPromises]),
        Event::Chosen(ballot, instance, by) => bind!(out, ballot, instance, by)
            .set_sentence(
                "{node} learned that instance {instance} is chosen: {by} accepted the value of ballot {ballot}.",
            )
            .set_detail_line("{node} learned that instance {instance} is chosen")
            .set_rationale(CHOSEN)
            .add_rules(&[Rule::PaxosCountOneBallot, Rule::PaxosExecuteInOrder])
            .enter_phase(&INSTANCE_TRACK, ballot.round, instance.0, PHASE_COMPLETED),
        Event::Learned(instance, from) => bind!(out, instance, from)
            .set_sentence("{node} learned the values up to instance {instance} from {from}.")
            .set_rationale(LEARN)
            .add_rules(&[Rule::PaxosChosenNamesBallot]),
        Event::Followed(ballot) => bind!(out, ballot)
            .set_sentence("{node} follows the leader of ballot {ballot}.")
            .set_rationale(LEADER)
            .set_role_cause(RoleCause::Change),
        Event::SteppedDown(ballot, reason) => describe_step_down(*reason, bind!(out, ballot)),
        Event::ReadConfirmed(instance) => bind!(out, instance)
            .set_sentence("A majority confirmed {node}'s ballot, so it serves a read at instance {instance}.")
            .set_rationale(READ)
            .add_rules(&[Rule::PaxosReadAfterRecovery]),
        Event::Compacted(instance) => bind!(out, instance)
            .set_sentence("{node} took a snapshot up to instance {instance}.")
            .set_detail_line("{node} took a snapshot up to instance {instance}")
            .set_mark(MarkKind::SnapshotTaken)
            .set_rationale(SNAPSHOT),
        Event::SnapshotInstalled(instance, from) => bind!(out, instance, from)
            .set_sentence("{node} received {from}'s snapshot up to instance {instance}.")
            .set_detail_line("{node} received {from}'s snapshot")
            .set_mark(MarkKind::SnapshotInstalled)
            .set_rationale(SNAPSHOT),
        Event::Change(change) => describe_membership_change(change, out.set_rationale(WINDOW)),
    };
}

fn describe_proposal(origin: ValueOrigin, out: &mut Description) -> &mut Description {
    match origin {
        ValueOrigin::Free => out
            .set_sentence("{node} proposed its own value for instance {instance}: no promise reported one.")
            .set_detail_line("{node} proposed a value for instance {instance}")
            .set_rationale(ADOPT)
            .add_rules(&[Rule::PaxosOneValueABallot]),
        ValueOrigin::Adopted(earlier) => bind!(out, earlier)
            .set_sentence(
                "{node} adopted the value of ballot {earlier} for instance {instance}: a promise reported it.",
            )
            .set_headline("{node} adopted the value of ballot {earlier} for instance {instance}")
            .set_rationale(ADOPT)
            .add_rules(&[Rule::PaxosHighestBallotWins]),
        ValueOrigin::Filler => {
            out.set_sentence("{node} proposed a no-op for instance {instance}.").set_rationale(EXECUTION_ORDER)
        }
    }
}

fn describe_step_down(reason: StepDownReason, out: &mut Description) -> &mut Description {
    match reason {
        StepDownReason::Preempted(higher) => {
            bind!(out, higher).set_reason("it saw ballot {higher}").add_rules(&[Rule::PaxosRandomBackOff])
        }
        StepDownReason::Overtaken => out.set_reason("another ballot is ahead of it"),
        StepDownReason::NoQuorum | StepDownReason::DiskHangs if out.is_manual_timeout => {
            out.set_reason("its timer was fired manually")
        }
        StepDownReason::NoQuorum => out.set_reason("no majority responds"),
        StepDownReason::DiskHangs => out.set_reason("its disk is stalled"),
        StepDownReason::Removed => out.set_reason("it is no longer a voter"),
    };
    out.set_sentence("{node} abandoned ballot {ballot}: {reason}.")
        .set_headline("{node} abandoned ballot {ballot}")
        .set_rationale(LEADER)
        .set_role_cause(RoleCause::Change)
        .set_succession(Succession::SteppedDown("{before} abandoned its ballot"))
}

fn describe_membership_change<'a>(change: &ChangeStage, out: &'a mut Description) -> &'a mut Description {
    match change {
        ChangeStage::Rejected(rejection) => {
            match rejection {
                ChangeRejection::NotLeader { .. } => out.set_reason("it is not the leader"),
                ChangeRejection::Pending { .. } | ChangeRejection::NothingCommittedInTerm => {
                    out.set_reason("earlier instances are still undecided")
                }
                ChangeRejection::NotCaughtUp(other) => bind!(out, other).set_reason("{other} has not caught up"),
                ChangeRejection::Invalid(reason) => bind!(out, reason),
            };
            out.set_sentence("{node} rejected the membership change: {reason}.")
                .set_headline("{node} rejected the membership change")
                .set_operator_outcome(OperatorOutcome::Rejected)
        }
        ChangeStage::Proposed(instance) => bind!(out, instance)
            .set_sentence("{node} proposed the membership change for instance {instance}.")
            .set_headline("{node} proposed the membership change")
            .set_operator_outcome(OperatorOutcome::Accepted),
        ChangeStage::Learned(instance, members) => bind!(out, instance, members = **members)
            .set_sentence("{node} learned the membership that applies from instance {instance}: {members}.")
            .add_rules(&[Rule::PaxosPrepareNewMembers])
            .set_membership(members),
        ChangeStage::Executed => {
            out.set_sentence("{node}'s membership change is chosen.").set_operator_outcome(OperatorOutcome::Committed)
        }
        ChangeStage::Abandoned => out
            .set_sentence("{node} cannot tell whether its membership change is chosen.")
            .set_operator_outcome(OperatorOutcome::Unknown),
    }
}
