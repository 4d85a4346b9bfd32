//! Descriptions of Multi-Paxos events. Sections are those of "Paxos Made Simple".

use quorumscope_core::protocol::ChangeRejection;
use quorumscope_core::protocols::paxos::{Ballot, ChangeStage, Event, StepDownReason, ValueOrigin};
use quorumscope_core::rules::Rule;

use crate::presentation::describe::{Description, Rationale, RoleCause, Succession, with};
use crate::presentation::lanes::Track;
use crate::presentation::operator::OperatorOutcome;
use crate::presentation::timeline::MarkKind;
use crate::text::{Count, Value};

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
const STABLE: Rationale = Rationale("One phase 1 covers all later [[instances|instance]].", "Paxos §3");
const ORDER: Rationale =
    Rationale("Replicas execute [[instances|instance]] in order, so each instance needs a value.", "Paxos §3");
const WINDOW: Rationale = Rationale("A membership change takes effect one window after its own instance.", "Paxos §3");
const READ: Rationale =
    Rationale("A leader serves a read only after ruling out values chosen in other ballots.", "Paxos §3");
pub(super) const SNAPSHOT: Rationale =
    Rationale("A snapshot replaces executed instances.", "Paxos Made Moderately Complex §4.2");

const BALLOT: Track = Track::new("ballot of n{number}", &["prepare"]);
const INSTANCE: Track = Track::new("instance {number}", &["accept"]);

impl Value for Ballot {
    fn text(&self) -> String {
        self.to_string()
    }
}

pub(crate) fn describe(event: &Event, out: &mut Description) {
    match event {
        Event::BallotStarted(ballot) => with!(out, ballot)
            .set_sentence("{node} started ballot {ballot} and asks for promises.")
            .headline("{node} started ballot {ballot}")
            .because(PREPARE)
            .by(&[Rule::PaxosPersistBeforePrepare])
            .step(&BALLOT, ballot.round, ballot.node.0.into(), 0)
            .role(RoleCause::Change)
            .succession(Succession::Campaigned),
        Event::Promised(ballot, votes) => with!(out, ballot, votes = Count::Votes(*votes as usize))
            .set_sentence("{node} promised ballot {ballot} and reports {votes}.")
            .detail("{node} promised ballot {ballot}")
            .because(PROMISE)
            .by(&[Rule::PaxosPersistPromise]),
        Event::Rejected(ballot, promised) => with!(out, ballot, promised)
            .set_sentence("{node} rejected ballot {ballot}: it has promised {promised}.")
            .detail("{node} rejected ballot {ballot}")
            .because(PROMISE),
        Event::RejectedNonVoter(ballot) => with!(out, ballot)
            .set_sentence("{node} rejected ballot {ballot}: its proposer is not a voter.")
            .because(LEADER),
        Event::BecameLeader(ballot, by) => with!(out, ballot, by)
            .set_sentence("{node} leads ballot {ballot} with the promises of {by}.")
            .headline("{node} leads ballot {ballot}")
            .because(STABLE)
            .by(&[Rule::PaxosTrimmedIsChosen])
            .step(&BALLOT, ballot.round, ballot.node.0.into(), 1)
            .role(RoleCause::Change)
            .succession(Succession::Elected("{by} promised ballot {ballot}.")),
        Event::Proposed(ballot, instance, origin) => {
            proposed(*origin, with!(out, ballot, instance)).step(&INSTANCE, ballot.round, instance.0, 0)
        }
        Event::Accepted(ballot, instance) => with!(out, ballot, instance)
            .set_sentence("{node} accepted the value of ballot {ballot} for instance {instance}.")
            .detail("{node} accepted instance {instance}")
            .because(CHOSEN)
            .by(&[Rule::PaxosPersistAccepted, Rule::PaxosAcceptPromises]),
        Event::Chosen(ballot, instance, by) => with!(out, ballot, instance, by)
            .set_sentence(
                "{node} learned that instance {instance} is chosen: {by} accepted the value of ballot {ballot}.",
            )
            .detail("{node} learned that instance {instance} is chosen")
            .because(CHOSEN)
            .by(&[Rule::PaxosCountOneBallot, Rule::PaxosExecuteInOrder])
            .step(&INSTANCE, ballot.round, instance.0, 1),
        Event::Learned(instance, from) => with!(out, instance, from)
            .set_sentence("{node} learned the values up to instance {instance} from {from}.")
            .because(LEARN)
            .by(&[Rule::PaxosChosenNamesBallot]),
        Event::Followed(ballot) => with!(out, ballot)
            .set_sentence("{node} follows the leader of ballot {ballot}.")
            .because(LEADER)
            .role(RoleCause::Change),
        Event::SteppedDown(ballot, reason) => stepped_down(*reason, with!(out, ballot)),
        Event::ReadConfirmed(instance) => with!(out, instance)
            .set_sentence("A majority confirmed {node}'s ballot, so it serves a read at instance {instance}.")
            .because(READ)
            .by(&[Rule::PaxosReadAfterRecovery]),
        Event::Compacted(instance) => with!(out, instance)
            .set_sentence("{node} took a snapshot up to instance {instance}.")
            .detail("{node} took a snapshot up to instance {instance}")
            .mark(MarkKind::SnapshotTaken)
            .because(SNAPSHOT),
        Event::SnapshotInstalled(instance, from) => with!(out, instance, from)
            .set_sentence("{node} received {from}'s snapshot up to instance {instance}.")
            .detail("{node} received {from}'s snapshot")
            .mark(MarkKind::SnapshotInstalled)
            .because(SNAPSHOT),
        Event::Change(change) => membership_change(change, out.because(WINDOW)),
    };
}

fn proposed(origin: ValueOrigin, out: &mut Description) -> &mut Description {
    match origin {
        ValueOrigin::Free => out
            .set_sentence("{node} proposed its own value for instance {instance}: no promise reported one.")
            .detail("{node} proposed a value for instance {instance}")
            .because(ADOPT)
            .by(&[Rule::PaxosOneValueABallot]),
        ValueOrigin::Adopted(earlier) => with!(out, earlier)
            .set_sentence(
                "{node} adopted the value of ballot {earlier} for instance {instance}: a promise reported it.",
            )
            .headline("{node} adopted the value of ballot {earlier} for instance {instance}")
            .because(ADOPT)
            .by(&[Rule::PaxosHighestBallotWins]),
        ValueOrigin::Filler => out.set_sentence("{node} proposed a no-op for instance {instance}.").because(ORDER),
    }
}

fn stepped_down(reason: StepDownReason, out: &mut Description) -> &mut Description {
    match reason {
        StepDownReason::Preempted(higher) => {
            with!(out, higher).reason("it saw ballot {higher}").by(&[Rule::PaxosRandomBackOff])
        }
        StepDownReason::Overtaken => out.reason("another ballot is ahead of it"),
        StepDownReason::NoQuorum => out.reason("no majority responds"),
        StepDownReason::DiskHangs => out.reason("its disk is stalled"),
        StepDownReason::Removed => out.reason("it is no longer a voter"),
    };
    out.set_sentence("{node} abandoned ballot {ballot}: {reason}.")
        .headline("{node} abandoned ballot {ballot}")
        .because(LEADER)
        .role(RoleCause::Change)
        .succession(Succession::SteppedDown("{before} abandoned its ballot"))
}

fn membership_change<'a>(change: &ChangeStage, out: &'a mut Description) -> &'a mut Description {
    match change {
        ChangeStage::Rejected(rejection) => {
            match rejection {
                ChangeRejection::NotLeader { .. } => out.reason("it is not the leader"),
                ChangeRejection::Pending { .. } | ChangeRejection::NothingCommittedInTerm => {
                    out.reason("earlier instances are still undecided")
                }
                ChangeRejection::NotCaughtUp(other) => with!(out, other).reason("{other} has not caught up"),
                ChangeRejection::Invalid(reason) => with!(out, reason = reason.to_string()),
            };
            out.set_sentence("{node} rejected the membership change: {reason}.")
                .headline("{node} rejected the membership change")
                .responds(OperatorOutcome::Rejected)
        }
        ChangeStage::Proposed(instance) => with!(out, instance)
            .set_sentence("{node} proposed the membership change for instance {instance}.")
            .headline("{node} proposed the membership change")
            .responds(OperatorOutcome::Accepted),
        ChangeStage::Learned(instance, members) => with!(out, instance, members = **members)
            .set_sentence("{node} learned the membership that applies from instance {instance}: {members}.")
            .by(&[Rule::PaxosPrepareNewMembers])
            .adopts(members),
        ChangeStage::Executed => {
            out.set_sentence("{node}'s membership change is chosen.").responds(OperatorOutcome::Committed)
        }
        ChangeStage::Abandoned => out
            .set_sentence("{node} cannot tell whether its membership change is chosen.")
            .responds(OperatorOutcome::Unknown),
    }
}
