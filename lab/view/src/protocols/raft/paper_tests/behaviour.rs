//! Compares a step's verdicts with what the node has sent and stored. Each comparison is an equivalence, so an action
//! without its verdicts fails, and so does a verdict without its action.

use quorumscope_core::entry::EntryKind;
use quorumscope_core::protocol::{Outcome, RuleOutcome};
use quorumscope_core::protocols::raft::{
    AppendOutcome, Event, FollowerReason, IgnoreReason, InstallOutcome, Message, TimerReason,
};
use quorumscope_core::record::{Body, Role};

use super::facts::{RaftStep, SentMessage, any_matches, append_in, find_match, follower_progress};

/// Returns an error unless the behaviour and the verdicts have the same value.
macro_rules! ensure_eq {
    ($behaviour:expr, $verdicts:expr) => {
        let behaviour = $behaviour;
        let verdicts = $verdicts;
        if behaviour != verdicts {
            return Err(format!(
                "`{}` is {behaviour:?}, but `{}` is not",
                stringify!($behaviour),
                stringify!($verdicts)
            ));
        }
    };
}

pub(super) fn check(raft_step: &RaftStep<'_>) -> Result<(), String> {
    let step = raft_step.step;
    if raft_step.has_halted
        || matches!(step.first.body, Body::Started { .. } | Body::Crashed { .. } | Body::NodeState(_))
    {
        return Ok(());
    }
    ensure_eq!(raft_step.has_halted, step.has_failed("append.committed") || step.has_failed("message.one-leader"));
    raft_step.check_append()?;
    raft_step.check_vote()?;
    raft_step.check_snapshot()?;
    raft_step.check_server()?;
    raft_step.check_leader()?;
    raft_step.check_dropped_inputs()
}

impl RaftStep<'_> {
    fn check_append(&self) -> Result<(), String> {
        let step = self.step;
        if self.message.and_then(append_in).is_none() || any_matches!(self.message, Message::Relay(_)) {
            return Ok(());
        }
        let reply =
            find_match!(self.sent, SentMessage { message: Message::AppendEntriesReply(reply), .. } => &reply.outcome);
        let accepts_entries = any_matches!(reply, AppendOutcome::Matched(_));
        let waits_for_write =
            any_matches!(self.sent, SentMessage { message: Message::AppendEntriesReply(_), waits_for_write: true, .. });
        ensure_eq!(
            accepts_entries,
            self.all_allowed(&["append.term", "append.previous-entry"]) && !step.has_failed("append.gap")
        );
        ensure_eq!(any_matches!(reply, AppendOutcome::StaleTerm), step.has_failed("append.term"));
        ensure_eq!(
            any_matches!(reply, AppendOutcome::Conflict { .. }),
            self.any_failed(&["append.previous-entry", "append.gap"])
        );
        ensure_eq!(any_matches!(reply, AppendOutcome::OtherSubscription), step.has_failed("message.subscription"));
        for rule in ["append.conflict", "append.store", "append.commit", "append.persist"] {
            ensure_eq!(usize::from(accepts_entries), step.evaluations_of(rule).count());
        }

        let resets_timer =
            any_matches!(self.events, Event::ElectionTimerSet { reason: TimerReason::LeaderContact, .. });
        ensure_eq!(resets_timer, step.is_allowed("append.follow") || step.has_failed("message.subscription"));
        ensure_eq!(step.writes().any(|write| write.truncate.is_some()), step.is_allowed("append.conflict"));
        ensure_eq!(step.writes().any(|write| !write.append.is_empty()), step.is_allowed("append.store"));
        ensure_eq!(step.after.status.commit > step.before.status.commit, step.is_allowed("append.commit"));
        ensure_eq!(accepts_entries && waits_for_write, self.has_passed("append.persist"));
        Ok(())
    }

    fn check_vote(&self) -> Result<(), String> {
        if !any_matches!(self.message, Message::RequestVote(_) | Message::PreVote(_)) {
            return Ok(());
        }
        let is_vetoed = self.any_failed(&["vote.rival", "lease.leader", "lease.restart"]);
        let grants_vote = any_matches!(
            self.sent,
            SentMessage { message: Message::RequestVoteReply(reply), .. } if reply.vote_granted
        );
        ensure_eq!(grants_vote, self.all_allowed(&["vote.term", "vote.free", "vote.log"]) && !is_vetoed);
        ensure_eq!(grants_vote, self.has_passed("vote.grant"));
        ensure_eq!(
            any_matches!(self.sent, SentMessage { message: Message::RequestVoteReply(_), waits_for_write: true, .. }),
            self.has_passed("vote.persist")
        );

        let would_grant =
            any_matches!(self.sent, SentMessage { message: Message::PreVoteReply(reply), .. } if reply.vote_granted);
        ensure_eq!(would_grant, self.all_allowed(&["pre-vote.leader", "pre-vote.term", "pre-vote.log"]));

        let has_objection = self.step.first.evaluations.iter().any(|evaluation| match &*evaluation.rule {
            "vote.persist" => false,
            "term.adopt" => evaluation.outcome == RuleOutcome::Waived,
            _ => evaluation.outcome == RuleOutcome::Failed,
        });
        ensure_eq!(grants_vote || would_grant, !has_objection);
        Ok(())
    }

    fn check_snapshot(&self) -> Result<(), String> {
        if !any_matches!(self.message, Message::InstallSnapshot(_)) {
            return Ok(());
        }
        let reply =
            find_match!(self.sent, SentMessage { message: Message::InstallSnapshotReply(reply), .. } => &reply.outcome);
        let stores_snapshot = self.step.writes().any(|write| write.snapshot.is_some());
        ensure_eq!(
            stores_snapshot,
            self.all_allowed(&["snapshot.term", "snapshot.follow", "snapshot.missing", "snapshot.done"])
        );
        ensure_eq!(stores_snapshot, self.all_allowed(&["snapshot.discard", "snapshot.save"]));
        ensure_eq!(any_matches!(reply, InstallOutcome::StaleTerm), self.step.has_failed("snapshot.term"));
        ensure_eq!(any_matches!(reply, InstallOutcome::Received { .. }), self.step.has_failed("snapshot.done"));
        ensure_eq!(
            any_matches!(reply, InstallOutcome::Installed) && !stores_snapshot,
            self.any_failed(&["snapshot.newer", "snapshot.missing"])
        );
        Ok(())
    }

    fn check_server(&self) -> Result<(), String> {
        let step = self.step;
        let before = &step.before.status;
        let after = &step.after.status;
        ensure_eq!(
            after.applied > before.applied,
            self.has_passed("apply.entries") || self.has_passed("restore.state")
        );
        ensure_eq!(after.term > before.term, self.has_passed("term.adopt") || self.has_passed("election.term"));

        let starts_election = after.term > before.term && after.voted_for == Some(step.node);
        ensure_eq!(
            starts_election,
            self.all_allowed(&[
                "election.term",
                "election.vote",
                "election.timer",
                "election.persist",
                "election.request"
            ])
        );
        let timed_out = self.has_passed("follower.timeout") || self.has_passed("candidate.timeout");
        let is_deferred = timed_out
            && (self.has_passed("campaign.pre-vote") || self.any_failed(&["campaign.voter", "campaign.disk"]));
        ensure_eq!(
            starts_election,
            (timed_out && !is_deferred) || step.is_allowed("campaign.majority") || self.has_passed("campaign.transfer")
        );
        let request_waits = find_match!(
            self.sent,
            SentMessage { message: Message::RequestVote(_), waits_for_write, .. } => *waits_for_write
        );
        if let Some(waits_for_write) = request_waits {
            ensure_eq!(waits_for_write, self.has_passed("election.persist"));
        }

        let wins_election = any_matches!(self.events, Event::BecameLeader { .. });
        ensure_eq!(wins_election, step.is_allowed("tally.majority"));
        ensure_eq!(wins_election, self.all_allowed(&["elected.indexes", "elected.announce"]));
        let concedes_election =
            before.role == Role::Candidate && after.term == before.term && after.leader.is_some() && !wins_election;
        ensure_eq!(concedes_election, step.is_allowed("defeat.follow"));
        let forgets_vote = after.term == before.term && before.voted_for.is_some() && after.voted_for.is_none();
        ensure_eq!(forgets_vote, self.is_waived("follow.vote") || self.is_waived("defeat.follow"));
        ensure_eq!(
            any_matches!(self.events, Event::MembershipActivated { .. }),
            self.has_passed("configuration.adopt")
        );
        Ok(())
    }

    fn check_leader(&self) -> Result<(), String> {
        let step = self.step;
        let before = &step.before.status;
        let is_from_leader =
            self.message.and_then(append_in).is_some() || any_matches!(self.message, Message::InstallSnapshot(_));
        if is_from_leader {
            return Ok(());
        }
        let appends_entry_of = |kind| step.writes().any(|write| write.append.iter().any(|entry| entry.kind == kind));
        ensure_eq!(appends_entry_of(EntryKind::Command), self.all_allowed(&["command.leader", "command.append"]));
        ensure_eq!(appends_entry_of(EntryKind::NoOp), self.has_passed("elected.no-op"));
        let starts_change =
            self.all_allowed(&["change.leader", "change.previous", "change.own-term", "change.caught-up"]);
        ensure_eq!(appends_entry_of(EntryKind::Configuration), starts_change || self.has_passed("transition.final"));

        let advances_commit = step.after.status.commit > before.commit;
        ensure_eq!(advances_commit, self.all_allowed(&["commit.majority", "commit.own-term"]));
        ensure_eq!(advances_commit, self.has_passed("commit.advance"));
        let responses = step
            .effects
            .iter()
            .filter(|record| matches!(record.body, Body::ResponseSent { outcome: Outcome::Applied { .. }, .. }));
        ensure_eq!(responses.count(), step.evaluations_of("response.result").count());

        let batches =
            step.evaluations_of("replicate.entries").filter(|evaluation| evaluation.outcome == RuleOutcome::Passed);
        ensure_eq!(self.sent.iter().filter(|sent| sent.entry_count() > 0).count(), batches.count());
        if let Some(follower) = self.sender
            && let Some(old_progress) = follower_progress(step.before, follower)
            && let Some(new_progress) = follower_progress(step.after, follower)
        {
            ensure_eq!(new_progress.matched > old_progress.matched, self.has_passed("match.update"));
        }
        ensure_eq!(any_matches!(self.events, Event::NextIndexMoved { .. }), self.has_passed("mismatch.back-up"));
        let starts_transfer =
            any_matches!(self.events, Event::SnapshotTransferStarted { .. } | Event::ProjectionSent { .. });
        ensure_eq!(starts_transfer, self.has_passed("catch-up.snapshot"));

        let is_removed = any_matches!(self.events, Event::BecameFollower { reason: FollowerReason::Removed, .. });
        ensure_eq!(is_removed, self.has_passed("removal.step-down"));
        if before.role == Role::Leader && step.first.body == Body::DeadlineReached {
            let steps_down = step.after.status.role != Role::Leader;
            ensure_eq!(steps_down, self.any_failed(&["heartbeat.quorum", "heartbeat.disk"]));
            let is_heartbeat_due = !steps_down && step.after.status.timer != before.timer;
            ensure_eq!(is_heartbeat_due, self.has_passed("heartbeat.send") || self.any_failed(&["heartbeat.pause"]));
        }
        Ok(())
    }

    /// Checks that each dropped input has a failed rule.
    fn check_dropped_inputs(&self) -> Result<(), String> {
        let evaluations = &self.step.first.evaluations;
        let mut failed_rules = evaluations.iter().filter(|evaluation| evaluation.outcome == RuleOutcome::Failed);
        let expected_reason = failed_rules.find_map(|evaluation| match &*evaluation.rule {
            "append.term" | "snapshot.term" | "vote-reply.term" | "append-reply.term" | "message.term" => {
                Some(IgnoreReason::StaleTerm)
            }
            "vote-reply.candidate" | "message.role" => Some(IgnoreReason::WrongRole),
            "message.outdated" => Some(IgnoreReason::Outdated),
            "message.member" => Some(IgnoreReason::NotAMember),
            "message.well-formed" => Some(IgnoreReason::Malformed),
            "message.size" => Some(IgnoreReason::TooLarge),
            "message.partial-store" => Some(IgnoreReason::PartialStore),
            _ => None,
        });
        ensure_eq!(find_match!(self.events, Event::MessageIgnored { reason, .. } => *reason), expected_reason);

        let rejects_command = any_matches!(
            self.events,
            Event::ProposalRejected { .. } | Event::ProposalTooLarge { .. } | Event::ProposalRejectedInTransfer { .. }
        );
        ensure_eq!(
            rejects_command,
            self.any_failed(&["command.leader", "command.transfer", "command.size", "command.capacity"])
        );
        if any_matches!(self.message, Message::ReadIndex(_)) {
            let rejects = any_matches!(
                self.sent,
                SentMessage { message: Message::ReadIndexReply(reply), .. } if reply.index.is_none()
            );
            ensure_eq!(rejects, self.step.has_failed("message.read-index"));
        }
        Ok(())
    }

    fn has_passed(&self, rule: &str) -> bool {
        self.step.evaluations_of(rule).any(|evaluation| evaluation.outcome == RuleOutcome::Passed)
    }

    fn is_waived(&self, rule: &str) -> bool {
        self.step.evaluations_of(rule).any(|evaluation| evaluation.outcome == RuleOutcome::Waived)
    }

    fn all_allowed(&self, rules: &[&str]) -> bool {
        rules.iter().all(|rule| self.step.is_allowed(rule))
    }

    fn any_failed(&self, rules: &[&str]) -> bool {
        rules.iter().any(|rule| self.step.has_failed(rule))
    }
}
