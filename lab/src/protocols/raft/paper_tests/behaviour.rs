//! Compares a step's verdicts with what the node has sent and stored. Each comparison is an equivalence, so an action
//! without its verdicts fails, and so does a verdict without its action.

use quorumscope_core::entry::EntryKind;
use quorumscope_core::protocol::{Outcome, RuleOutcome};
use quorumscope_core::protocols::raft::{
    AppendOutcome, Event, FollowerReason, IgnoreReason, InstallOutcome, Message, TimerReason,
};
use quorumscope_core::record::{Body, Role};

use super::facts::{Facts, Sent, append_in, find, has, progress};

/// Returns an error unless the behaviour and the verdicts have the same value.
macro_rules! agree {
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

pub(super) fn check(facts: &Facts<'_>) -> Result<(), String> {
    let step = facts.step;
    if facts.has_halted || matches!(step.first.body, Body::Started { .. } | Body::Crashed { .. } | Body::NodeState(_)) {
        return Ok(());
    }
    agree!(facts.has_halted, step.failed("append.committed") || step.failed("message.one-leader"));
    facts.check_append()?;
    facts.check_vote()?;
    facts.check_snapshot()?;
    facts.check_server()?;
    facts.check_leader()?;
    facts.check_exits()
}

impl Facts<'_> {
    fn check_append(&self) -> Result<(), String> {
        let step = self.step;
        if self.message.and_then(append_in).is_none() || has!(self.message, Message::Relay(_)) {
            return Ok(());
        }
        let reply = find!(self.sent, Sent { message: Message::AppendEntriesReply(reply), .. } => &reply.outcome);
        let accepts = has!(reply, AppendOutcome::Matched(_));
        let waits = has!(self.sent, Sent { message: Message::AppendEntriesReply(_), waits: true, .. });
        agree!(accepts, self.all_allowed(&["append.term", "append.previous-entry"]) && !step.failed("append.gap"));
        agree!(has!(reply, AppendOutcome::StaleTerm), step.failed("append.term"));
        agree!(has!(reply, AppendOutcome::Conflict { .. }), self.any_failed(&["append.previous-entry", "append.gap"]));
        agree!(has!(reply, AppendOutcome::OtherSubscription), step.failed("message.subscription"));
        for rule in ["append.conflict", "append.store", "append.commit", "append.persist"] {
            agree!(usize::from(accepts), step.all(rule).count());
        }
        let resets_timer = has!(self.events, Event::ElectionTimerSet { reason: TimerReason::LeaderContact, .. });
        agree!(resets_timer, step.allowed("append.follow") || step.failed("message.subscription"));
        agree!(step.writes().any(|write| write.truncate.is_some()), step.allowed("append.conflict"));
        agree!(step.writes().any(|write| !write.append.is_empty()), step.allowed("append.store"));
        agree!(step.after.status.commit > step.before.status.commit, step.allowed("append.commit"));
        agree!(accepts && waits, self.passed("append.persist"));
        Ok(())
    }

    fn check_vote(&self) -> Result<(), String> {
        if !has!(self.message, Message::RequestVote(_) | Message::PreVote(_)) {
            return Ok(());
        }
        let is_vetoed = self.any_failed(&["vote.rival", "lease.leader", "lease.restart"]);
        let grants = has!(self.sent, Sent { message: Message::RequestVoteReply(reply), .. } if reply.vote_granted);
        agree!(grants, self.all_allowed(&["vote.term", "vote.free", "vote.log"]) && !is_vetoed);
        agree!(grants, self.passed("vote.grant"));
        agree!(
            has!(self.sent, Sent { message: Message::RequestVoteReply(_), waits: true, .. }),
            self.passed("vote.persist")
        );
        let would_grant = has!(self.sent, Sent { message: Message::PreVoteReply(reply), .. } if reply.vote_granted);
        agree!(would_grant, self.all_allowed(&["pre-vote.leader", "pre-vote.term", "pre-vote.log"]));

        let has_objection = self.step.first.evaluations.iter().any(|evaluation| match &*evaluation.rule {
            "vote.persist" => false,
            "term.adopt" => evaluation.outcome == RuleOutcome::Waived,
            _ => evaluation.outcome == RuleOutcome::Failed,
        });
        agree!(grants || would_grant, !has_objection);
        Ok(())
    }

    fn check_snapshot(&self) -> Result<(), String> {
        if !has!(self.message, Message::InstallSnapshot(_)) {
            return Ok(());
        }
        let reply = find!(self.sent, Sent { message: Message::InstallSnapshotReply(reply), .. } => &reply.outcome);
        let stores = self.step.writes().any(|write| write.snapshot.is_some());
        agree!(stores, self.all_allowed(&["snapshot.term", "snapshot.follow", "snapshot.missing", "snapshot.done"]));
        agree!(stores, self.all_allowed(&["snapshot.discard", "snapshot.save"]));
        agree!(has!(reply, InstallOutcome::StaleTerm), self.step.failed("snapshot.term"));
        agree!(has!(reply, InstallOutcome::Received { .. }), self.step.failed("snapshot.done"));
        agree!(
            has!(reply, InstallOutcome::Installed) && !stores,
            self.any_failed(&["snapshot.newer", "snapshot.missing"])
        );
        Ok(())
    }

    fn check_server(&self) -> Result<(), String> {
        let step = self.step;
        let before = &step.before.status;
        let after = &step.after.status;
        agree!(after.applied > before.applied, self.passed("apply.entries") || self.passed("restore.state"));
        agree!(after.term > before.term, self.passed("term.adopt") || self.passed("election.term"));

        let campaigns = after.term > before.term && after.voted_for == Some(step.node);
        agree!(
            campaigns,
            self.all_allowed(&[
                "election.term",
                "election.vote",
                "election.timer",
                "election.persist",
                "election.request"
            ])
        );
        let timed_out = self.passed("follower.timeout") || self.passed("candidate.timeout");
        let is_deferred =
            timed_out && (self.passed("campaign.pre-vote") || self.any_failed(&["campaign.voter", "campaign.disk"]));
        agree!(
            campaigns,
            (timed_out && !is_deferred) || step.allowed("campaign.majority") || self.passed("campaign.transfer")
        );
        if let Some(waits) = find!(self.sent, Sent { message: Message::RequestVote(_), waits, .. } => *waits) {
            agree!(waits, self.passed("election.persist"));
        }

        let wins = has!(self.events, Event::BecameLeader { .. });
        agree!(wins, step.allowed("tally.majority"));
        agree!(wins, self.all_allowed(&["elected.indexes", "elected.announce"]));
        let yields = before.role == Role::Candidate && after.term == before.term && after.leader.is_some() && !wins;
        agree!(yields, step.allowed("defeat.follow"));
        agree!(has!(self.events, Event::MembershipActivated { .. }), self.passed("configuration.adopt"));
        Ok(())
    }

    fn check_leader(&self) -> Result<(), String> {
        let step = self.step;
        let before = &step.before.status;
        let is_from_leader =
            self.message.and_then(append_in).is_some() || has!(self.message, Message::InstallSnapshot(_));
        if is_from_leader {
            return Ok(());
        }
        let appends = |kind| step.writes().any(|write| write.append.iter().any(|entry| entry.kind == kind));
        agree!(appends(EntryKind::Command), self.all_allowed(&["command.leader", "command.append"]));
        agree!(appends(EntryKind::NoOp), self.passed("elected.no-op"));
        let starts_change =
            self.all_allowed(&["change.leader", "change.previous", "change.own-term", "change.caught-up"]);
        agree!(appends(EntryKind::Configuration), starts_change || self.passed("transition.final"));

        let commits = step.after.status.commit > before.commit;
        agree!(commits, self.all_allowed(&["commit.majority", "commit.own-term"]));
        agree!(commits, self.passed("commit.advance"));
        let results = step
            .effects
            .iter()
            .filter(|record| matches!(record.body, Body::ResponseSent { outcome: Outcome::Applied { .. }, .. }));
        agree!(results.count(), step.all("response.result").count());

        let batches = step.all("replicate.entries").filter(|evaluation| evaluation.outcome == RuleOutcome::Passed);
        agree!(self.sent.iter().filter(|sent| sent.entry_count() > 0).count(), batches.count());
        if let Some(follower) = self.sender
            && let Some(old) = progress(step.before, follower)
            && let Some(new) = progress(step.after, follower)
        {
            agree!(new.matched > old.matched, self.passed("match.update"));
        }
        agree!(has!(self.events, Event::NextIndexMoved { .. }), self.passed("mismatch.back-up"));
        let starts_transfer = has!(self.events, Event::SnapshotTransferStarted { .. } | Event::ProjectionSent { .. });
        agree!(starts_transfer, self.passed("catch-up.snapshot"));
        let is_removed = has!(self.events, Event::BecameFollower { reason: FollowerReason::Removed, .. });
        agree!(is_removed, self.passed("removal.step-down"));
        if before.role == Role::Leader && step.first.body == Body::DeadlineReached {
            let steps_down = step.after.status.role != Role::Leader;
            agree!(steps_down, self.any_failed(&["heartbeat.quorum", "heartbeat.disk"]));
            let is_due = !steps_down && step.after.status.timer != before.timer;
            agree!(is_due, self.passed("heartbeat.send") || self.any_failed(&["heartbeat.pause"]));
        }
        Ok(())
    }

    /// Checks that each dropped input has a failed rule.
    fn check_exits(&self) -> Result<(), String> {
        let evaluations = &self.step.first.evaluations;
        let mut failed = evaluations.iter().filter(|evaluation| evaluation.outcome == RuleOutcome::Failed);
        let reported = failed.find_map(|evaluation| match &*evaluation.rule {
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
        agree!(find!(self.events, Event::MessageIgnored { reason, .. } => *reason), reported);

        let rejects_command = has!(
            self.events,
            Event::ProposalRejected { .. } | Event::ProposalTooLarge { .. } | Event::ProposalRejectedInTransfer { .. }
        );
        agree!(
            rejects_command,
            self.any_failed(&["command.leader", "command.transfer", "command.size", "command.capacity"])
        );
        if has!(self.message, Message::ReadIndex(_)) {
            let rejects =
                has!(self.sent, Sent { message: Message::ReadIndexReply(reply), .. } if reply.index.is_none());
            agree!(rejects, self.step.failed("message.read-index"));
        }
        Ok(())
    }

    fn passed(&self, rule: &str) -> bool {
        self.step.all(rule).any(|evaluation| evaluation.outcome == RuleOutcome::Passed)
    }

    fn all_allowed(&self, rules: &[&str]) -> bool {
        rules.iter().all(|rule| self.step.allowed(rule))
    }

    fn any_failed(&self, rules: &[&str]) -> bool {
        rules.iter().any(|rule| self.step.failed(rule))
    }
}
