//! Recomputes each evaluation from the delivered message, the node's views and the step's records.
//!
//! A function returns `None` if the step lacks what the rule needs, such as a message of the right type.

use std::collections::BTreeSet;

use quorumscope_core::entry::EntryKind;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::{ChangeRejection, Evaluation, Operand, Outcome, RuleOutcome};
use quorumscope_core::protocols::raft::{AppendOutcome, Event, InstallOutcome, Message, VoteRejection};
use quorumscope_core::record::{Body, Role};
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_lab::state::NodeView;

use super::facts::{RaftStep, SentMessage, any_matches, append_in, find_match, follower_progress, term_at};

/// The outcome and the operands that an evaluation should have.
type Expected = Option<(RuleOutcome, Vec<Operand>)>;

/// Builds an `Expected` from an outcome, operands, and an optional list of nodes.
macro_rules! expect {
    ($outcome:expr, [$($operand:expr),*] $(, $nodes:expr)?) => {{
        let operands: Vec<Operand> = vec![$($operand.into()),*];
        $(let operands = [operands, $nodes.into_iter().map(Operand::Node).collect()].concat();)?
        Some(($outcome.into(), operands))
    }};
}

pub(super) fn check(raft_step: &RaftStep<'_>) -> Result<(), String> {
    for evaluation in &raft_step.step.first.evaluations {
        let expected = raft_step.expected_evaluation(evaluation);
        let agrees = match &expected {
            // After a halt, the view lacks the values that the step has assigned.
            Some((outcome, operands)) => {
                *outcome == evaluation.outcome && (raft_step.has_halted || *operands == evaluation.operands)
            }
            None => raft_step.has_halted,
        };
        if !agrees {
            return Err(format!("`{evaluation}` should be {expected:?}"));
        }
    }
    Ok(())
}

impl RaftStep<'_> {
    fn expected_evaluation(&self, evaluation: &Evaluation) -> Expected {
        let rule = &*evaluation.rule;
        let operands = &evaluation.operands;
        let (handler, _) = rule.split_once('.')?;
        match handler {
            "append" => self.expected_for_append(rule),
            "vote" | "pre-vote" | "lease" => self.expected_for_vote(rule, operands),
            "snapshot" => self.expected_for_snapshot(rule),
            "tally" | "commit" | "joint" => self.expected_for_quorum(rule),
            "change" | "configuration" | "transition" | "removal" => self.expected_for_membership(rule, operands),
            "vote-reply" | "append-reply" | "snapshot-reply" | "match" | "mismatch" => {
                self.expected_for_reply(rule, operands)
            }
            "elected" | "heartbeat" | "command" | "response" | "replicate" | "catch-up" => {
                self.expected_for_leader(rule, operands)
            }
            _ => self.expected_for_server(rule),
        }
    }

    fn expected_for_append(&self, rule: &str) -> Expected {
        let before = self.step.before;
        let after = self.step.after;
        let append = append_in(self.message?)?;
        let previous_index = append.prev_log_index.max(before.base.index);
        let previous_term =
            if previous_index == append.prev_log_index { append.prev_log_term } else { before.base.term };
        let local_term = term_at(before, previous_index);
        let last_new_index = previous_index.max(LogIndex(append.prev_log_index.0 + append.entries.len() as u64));
        let first_new_entry = append
            .entries
            .iter()
            .find(|entry| entry.index > previous_index && before.term_at(entry.index) != Some(entry.term));
        let first_new_index = first_new_entry.map_or(last_new_index.next(), |entry| entry.index);

        match rule {
            "append.term" => self.expected_for_term_check(Some(Rule::RejectStaleLeader)),
            "append.follow" => expect!(true, [self.sender, timer_duration_ms(after)?]),
            "append.compacted" => {
                expect!(previous_index > append.prev_log_index, [append.prev_log_index, previous_index])
            }
            "append.previous-entry" => {
                expect!(
                    self.check_outcome(local_term == Some(previous_term), Rule::ConsistencyCheck),
                    [previous_index, previous_term, local_term]
                )
            }
            "append.gap" => expect!(local_term.is_some(), [previous_index, before.last_index()]),
            "append.conflict" => {
                let existing_term = before.term_at(first_new_index);
                let has_conflict = first_new_entry.is_some() && existing_term.is_some();
                let outcome =
                    RuleOutcome::of(has_conflict, existing_term.is_none() || self.is_on(Rule::KeepMatchingSuffix));
                expect!(
                    outcome,
                    [
                        has_conflict.then_some(first_new_index),
                        existing_term,
                        first_new_entry.map(|entry| entry.term),
                        before.last_index()
                    ]
                )
            }
            "append.committed" => {
                expect!(first_new_index > before.status.commit, [first_new_index, before.status.commit])
            }
            "append.store" => {
                expect!(
                    first_new_entry.is_some(),
                    [
                        first_new_entry.map(|entry| entry.index),
                        last_new_index,
                        last_new_index.next().0 - first_new_index.0
                    ]
                )
            }
            "append.commit" => {
                let old_commit = before.status.commit;
                let is_unverified = after.status.commit > old_commit.max(last_new_index);
                let advances = append.leader_commit.min(last_new_index) > old_commit;
                let outcome = if is_unverified { RuleOutcome::Waived } else { advances.into() };
                expect!(outcome, [append.leader_commit, last_new_index, old_commit, after.status.commit])
            }
            "append.persist" => {
                let is_pending =
                    self.is_vote_pending() || (last_new_index > after.status.durable && !after.writing.is_empty());
                expect!(
                    self.action_outcome(is_pending, Rule::PersistAppendBeforeReply),
                    [last_new_index, after.status.durable]
                )
            }
            _ => None,
        }
    }

    fn expected_for_vote(&self, rule: &str, operands: &[Operand]) -> Expected {
        let before = self.step.before;
        let after = self.step.after;
        let (Message::RequestVote(request) | Message::PreVote(request)) = self.message? else { return None };
        let voted_for = if request.term > before.status.term { None } else { before.status.voted_for };
        let is_free = self.check_outcome(voted_for.is_none() || voted_for == self.sender, Rule::OneVotePerTerm);
        let rejection = find_match!(self.events, Event::VoteDecided { rejection, .. } => *rejection)?;

        match rule {
            "vote.term" => self.expected_for_term_check(None),
            "pre-vote.term" => expect!(request.term >= before.status.term, [request.term, before.status.term]),
            "vote.free" => expect!(is_free, [voted_for, self.sender]),
            "pre-vote.free" => expect!(is_free, [voted_for]),
            "vote.log" | "pre-vote.log" => {
                let own_term = term_at(before, before.last_index())?;
                let is_behind = request.last_log_term < own_term
                    || (request.last_log_term == own_term && request.last_log_index < before.last_index());
                let outcome = self.check_outcome(!is_behind, Rule::UpToDateCheck);
                expect!(outcome, [request.last_log_term, request.last_log_index, own_term, before.last_index()])
            }
            "vote.rival" => expect!(!matches!(after.status.role, Role::Candidate | Role::Leader), []),
            "vote.grant" => expect!(after.status.voted_for == self.sender, [self.sender, self.new_timeout_ms()]),
            "vote.persist" => {
                let outcome = self.action_outcome(self.is_vote_pending(), Rule::PersistVoteBeforeReply);
                expect!(outcome, [after.status.term, after.status.voted_for])
            }
            "pre-vote.leader" => {
                let is_alive = rejection.is_some() && rejection == before.status.leader.map(VoteRejection::LeaderAlive);
                expect!(!is_alive, [if is_alive { before.status.leader } else { None }])
            }
            "pre-vote.disk" => expect!(rejection != Some(VoteRejection::DiskHangs), []),
            "lease.leader" | "lease.restart" if !self.is_on(Rule::VoteLease) => {
                Some((RuleOutcome::Waived, operands.to_vec()))
            }
            "lease.leader" => expect!(false, [find_match!(rejection, VoteRejection::LeaderAlive(leader) => *leader)?]),
            "lease.restart" => expect!(rejection != Some(VoteRejection::JustRestarted), []),
            _ => None,
        }
    }

    fn expected_for_server(&self, rule: &str) -> Expected {
        let before = self.step.before;
        let after = self.step.after;
        let term = before.status.term;
        let was_candidate = before.status.role == Role::Candidate;

        match rule {
            "apply.entries" => {
                let restored_index = find_match!(self.events, Event::SnapshotRestored { index } => *index);
                let first = restored_index.unwrap_or(before.status.applied).next();
                expect!(true, [before.status.applied, after.status.commit, first, after.status.applied])
            }
            "term.adopt" => {
                let message_term = self.message?.term();
                expect!(self.action_outcome(message_term > term, Rule::AdoptHigherTerm), [message_term, term])
            }
            "follower.timeout" => expect!(!was_candidate, [timer_duration_ms(before)?]),
            "candidate.timeout" => expect!(was_candidate, [term, timer_duration_ms(before)?]),
            "election.term" => expect!(after.status.term > term, [after.status.term.0 - 1, after.status.term]),
            "election.vote" => expect!(true, [after.status.voted_for]),
            "election.timer" => expect!(self.action_outcome(true, Rule::RandomizedTimeout), [self.new_timeout_ms()]),
            "election.persist" => expect!(self.action_outcome(true, Rule::PersistBeforeCampaign), []),
            "election.request" => {
                let requests = self.sent.iter().filter(|sent| matches!(sent.message, Message::RequestVote(_)));
                expect!(true, [before.last_index(), term_at(before, before.last_index())], requests.map(|sent| sent.to))
            }
            "defeat.follow" => {
                expect!(self.action_outcome(was_candidate, Rule::VoteKeptWithinTerm), [after.status.leader, term])
            }
            "follow.vote" => {
                let has_voted = before.status.voted_for.is_some();
                expect!(self.action_outcome(has_voted, Rule::VoteKeptWithinTerm), [before.status.voted_for, term])
            }
            "restore.state" => expect!(true, [after.stored_snapshot.as_ref()?.index]),
            "campaign.voter" => expect!(self.members(before).is_voter(self.step.node), []),
            "campaign.disk" => expect!(before.writing.is_empty(), []),
            "campaign.pre-vote" => expect!(true, [term.next(), term]),
            "campaign.majority" => self.expected_for_quorum(rule),
            "campaign.transfer" => expect!(matches!(self.message?, Message::TimeoutNow(_)), [self.sender]),
            "message.store" => expect!(!before.new_disk, []),
            "message.term" => expect!(self.message?.term() >= term, []),
            "message.one-leader" => expect!(before.status.leader == self.sender, [before.status.leader]),
            // `behaviour` compares the other exits with their events and replies.
            _ if rule.starts_with("message.") => expect!(false, []),
            _ => None,
        }
    }

    fn expected_for_reply(&self, rule: &str, operands: &[Operand]) -> Expected {
        let before = self.step.before;
        let sender = self.sender?;

        match rule {
            "vote-reply.term" | "append-reply.term" => self.expected_for_term_check(Some(Rule::IgnoreStaleReplies)),
            "vote-reply.candidate" => {
                expect!(before.status.role == Role::Candidate && self.message?.term() <= before.status.term, [])
            }
            "vote-reply.granted" => {
                expect!(find_match!(self.message, Message::RequestVoteReply(reply) => reply.vote_granted)?, [sender])
            }
            "append-reply.success" => expect!(self.acknowledged_index().is_some(), [sender]),
            "snapshot-reply.done" => {
                let index = find_match!(self.message, Message::InstallSnapshotReply(reply) => reply.index);
                expect!(self.acknowledged_index().is_some(), [sender, index])
            }
            "match.update" => {
                let old_progress = follower_progress(before, sender)?;
                let matched = old_progress.matched.max(self.acknowledged_index()?);
                // Flow control chooses between these two.
                let candidates = [matched.next(), old_progress.next.max(matched.next())];
                let next = candidates.into_iter().find(|next| operands[2] == (*next).into());
                expect!(matched > old_progress.matched, [sender, matched, next])
            }
            "mismatch.back-up" => {
                let old_next_index = follower_progress(before, sender)?.next;
                expect!(
                    self.action_outcome(true, Rule::BackUpOnConflict),
                    [sender, old_next_index, follower_progress(self.step.after, sender)?.next]
                )
            }
            _ => None,
        }
    }

    fn expected_for_leader(&self, rule: &str, operands: &[Operand]) -> Expected {
        let before = self.step.before;
        let after = self.step.after;
        let next = before.last_index().next();
        let mut nodes = operands.iter().filter_map(|operand| find_match!([operand], Operand::Node(node) => *node));

        match rule {
            "elected.indexes" => {
                expect!(after.status.progress.iter().all(|progress| progress.matched == LogIndex::ZERO), [next])
            }
            "elected.no-op" => {
                expect!(after.entry(next).is_some_and(|entry| entry.kind == EntryKind::NoOp), [next, after.status.term])
            }
            "elected.announce" => expect!(true, [], self.contacted_nodes(nodes)),
            "heartbeat.send" => expect!(true, [before.status.commit], self.contacted_nodes(nodes)),
            "heartbeat.quorum" => {
                expect!(false, [find_match!(self.events, Event::CheckQuorumFailed { within, .. } => within.0 / 1_000)])
            }
            "heartbeat.disk" => expect!(after.status.role == Role::Leader, []),
            "heartbeat.pause" => {
                expect!(self.sent.iter().any(|sent| matches!(sent.message, Message::AppendEntries(_))), [])
            }
            "command.leader" => expect!(before.status.role == Role::Leader, [before.status.leader]),
            "command.transfer" => {
                expect!(false, [find_match!(self.events, Event::ProposalRejectedInTransfer { to } => *to)])
            }
            "command.size" => {
                find_match!(self.events, Event::ProposalTooLarge { bytes, limit } => expect!(false, [*bytes, *limit]))?
            }
            "command.capacity" => expect!(after.last_index() >= next, []),
            "command.append" => expect!(true, [next, after.last_index(), after.term_at(next)]),
            "response.result" => {
                let is_sent = self.step.effects.iter().any(|record| {
                    let Body::ResponseSent { outcome: Outcome::Applied { index, .. }, .. } = record.body else {
                        return false;
                    };
                    operands[0] == index.into()
                });
                expect!(is_sent, [operands[0]])
            }
            "replicate.window" => {
                let follower = nodes.next()?;
                let has_all =
                    follower_progress(after, follower).is_some_and(|progress| progress.matched >= after.last_index());
                expect!(has_all, [follower])
            }
            "replicate.entries" => {
                let follower = nodes.next()?;
                let next_index = operand_as_index(operands[1])?;
                let last_index = operand_as_index(operands[2])?.clamp(before.last_index(), after.last_index());
                // Without pipelining, several requests of one step can start at the same index.
                let count = self.sent.iter().find_map(|sent| {
                    let is_request = sent.to == follower
                        && append_in(sent.message)?.prev_log_index.next() == next_index
                        && operands[3] == sent.entry_count().into();
                    if is_request { Some(sent.entry_count()) } else { None }
                })?;
                expect!(count > 0, [follower, next_index, last_index, count])
            }
            "catch-up.snapshot" => {
                let follower = nodes.next()?;
                let next_index = follower_progress(after, follower).or(follower_progress(before, follower))?.next;
                let last = self.sent.iter().rfind(|sent| sent.to == follower)?;
                let Message::InstallSnapshot(install) = last.message else { return None };
                expect!(true, [follower, next_index, install.meta.index])
            }
            _ => None,
        }
    }

    /// The rules that count votes or copies.
    fn expected_for_quorum(&self, rule: &str) -> Expected {
        let before = self.step.before;
        let members = self.members(before);
        let is_enforced = self.is_on(Rule::MajorityQuorum);
        let is_commit = before.status.role == Role::Leader;
        let supporters = |index| -> Vec<NodeId> {
            let supports = |voter: &NodeId| {
                if is_commit { self.match_index(*voter) >= index } else { self.has_voted(rule, *voter) }
            };
            all_voters(&members).into_iter().filter(supports).collect()
        };
        let uncommitted = (before.status.commit.next().0..=before.last_index().0).map(LogIndex);
        let highest_replicated = uncommitted.rev().find(|index| is_quorum(&members, &supporters(*index), is_enforced));
        let commit_index = highest_replicated.unwrap_or(before.status.commit.next());
        let nodes = supporters(commit_index);
        let outcome = RuleOutcome::of(is_quorum(&members, &nodes, true), !is_quorum(&members, &nodes, is_enforced));

        match rule {
            "tally.majority" | "campaign.majority" => expect!(outcome, [all_voters(&members).len()], nodes),
            "commit.majority" => expect!(outcome, [commit_index, all_voters(&members).len()], nodes),
            "joint.majorities" => {
                let old_voters = &members.outgoing;
                let new_voters = &members.voters;
                expect!(
                    outcome,
                    [
                        count_supporters(old_voters, &nodes),
                        old_voters.len(),
                        count_supporters(new_voters, &nodes),
                        new_voters.len()
                    ]
                )
            }
            "commit.own-term" => {
                let term = before.term_at(highest_replicated?)?;
                expect!(
                    self.check_outcome(term == before.status.term, Rule::CommitOwnTermOnly),
                    [commit_index, term, before.status.term]
                )
            }
            "commit.advance" => {
                expect!(highest_replicated == Some(self.step.after.status.commit), [before.status.commit, commit_index])
            }
            _ => None,
        }
    }

    fn expected_for_membership(&self, rule: &str, operands: &[Operand]) -> Expected {
        let before = self.step.before;
        let after = self.step.after;
        let old_members = self.members(before);
        let new_members = self.members(after);
        let rejection = find_match!(self.events, Event::ChangeRejected { reason } => *reason);
        // A compacted configuration has no index in the view.
        let entry = before.log.iter().rfind(|entry| entry.kind == EntryKind::Configuration);
        let is_committed = |node: &NodeView| entry.is_none_or(|entry| entry.index <= node.status.commit);

        match rule {
            "change.leader" => expect!(before.status.role == Role::Leader, [before.status.leader]),
            "change.previous" => {
                expect!(
                    self.check_outcome(!old_members.is_joint() && is_committed(before), Rule::OneChangeAtATime),
                    [operands[0]]
                )
            }
            "change.own-term" => {
                let term = term_at(before, before.status.commit)?;
                expect!(
                    self.check_outcome(term == before.status.term, Rule::ChangeAfterOwnCommit),
                    [term, before.status.term]
                )
            }
            "change.valid" => expect!(!any_matches!(rejection, ChangeRejection::Invalid(_)), []),
            "change.caught-up" if !self.is_on(Rule::PromoteCaughtUp) => {
                expect!(RuleOutcome::of(operands[0] == Operand::Absent, false), [operands[0]])
            }
            "change.caught-up" => {
                expect!(
                    rejection.is_none(),
                    [find_match!(rejection, ChangeRejection::NotCaughtUp(learner) => *learner)]
                )
            }
            "change.joint" => expect!(
                RuleOutcome::of(new_members.is_joint(), new_members.voters == old_members.voters),
                [after.last_index()]
            ),
            "configuration.adopt" => self.events.iter().find_map(|event| {
                let Event::MembershipActivated { index, members } = event else { return None };
                if operands[0] == (*index).into() { expect!(true, [*index], all_voters(members)) } else { None }
            }),
            "transition.final" => {
                expect!(
                    old_members.is_joint() && is_committed(after) && new_members == old_members.leave_joint(),
                    [operands[0], after.last_index()]
                )
            }
            "removal.step-down" => expect!(is_committed(after) && !new_members.is_voter(self.step.node), [operands[0]]),
            _ => None,
        }
    }

    fn expected_for_snapshot(&self, rule: &str) -> Expected {
        let before = self.step.before;
        let Message::InstallSnapshot(install) = self.message? else { return None };
        let index = install.meta.index;
        let term = install.meta.term;
        let commit = before.status.commit;
        let local_term = term_at(before, index);

        match rule {
            "snapshot.term" => self.expected_for_term_check(None),
            "snapshot.follow" => expect!(true, [self.sender, timer_duration_ms(self.step.after)?]),
            "snapshot.newer" => {
                expect!(self.check_outcome(index > commit, Rule::StaleSnapshotIgnored), [index, commit])
            }
            "snapshot.missing" => {
                expect!(
                    self.check_outcome(local_term != Some(term), Rule::SnapshotKeepsNewerLog),
                    [index, term, local_term]
                )
            }
            "snapshot.create" => expect!(!self.continues_transfer, [install.total]),
            "snapshot.write" => expect!(!install.data.is_empty(), [install.offset, install.data.len()]),
            "snapshot.done" => {
                let reply = find_match!(
                    self.sent,
                    SentMessage { message: Message::InstallSnapshotReply(reply), .. } => reply
                )?;
                match &reply.outcome {
                    InstallOutcome::Received { offset } => expect!(false, [*offset, install.total]),
                    InstallOutcome::Installed => expect!(true, [install.total, install.total]),
                    InstallOutcome::StaleTerm => None,
                }
            }
            "snapshot.discard" => expect!(self.step.after.log.is_empty(), [before.last_index()]),
            "snapshot.save" => expect!(self.step.after.snapshot.as_ref() == Some(&install.meta), [index, term]),
            _ => None,
        }
    }

    /// The check of a message's term, after a higher one has been adopted.
    fn expected_for_term_check(&self, switch: Option<Rule>) -> Expected {
        let term = self.message?.term();
        let current = self.step.before.status.term.max(term);
        expect!(RuleOutcome::of(term == current, switch.is_none_or(|rule| self.is_on(rule))), [term, current])
    }

    fn is_on(&self, rule: Rule) -> bool {
        !self.step.scenario.rules_off.contains(&rule)
    }

    fn check_outcome(&self, holds: bool, switch: Rule) -> RuleOutcome {
        RuleOutcome::of(holds, self.is_on(switch))
    }

    fn action_outcome(&self, applies: bool, switch: Rule) -> RuleOutcome {
        if applies { RuleOutcome::of(self.is_on(switch), false) } else { RuleOutcome::Failed }
    }

    /// The last election timeout that the step has drawn. The status of a leader or a learner may not show it.
    fn new_timeout_ms(&self) -> Option<u64> {
        self.events.iter().rev().find_map(|event| {
            let Event::ElectionTimerSet { timeout, .. } = event else { return None };
            Some(timeout.0 / 1_000)
        })
    }

    fn is_vote_pending(&self) -> bool {
        self.step.after.writing.iter().any(|write| write.hard.is_some())
    }

    /// The voters and `reported` nodes to which the step has sent a message.
    fn contacted_nodes(&self, reported: impl Iterator<Item = NodeId>) -> BTreeSet<NodeId> {
        let mut nodes = all_voters(&self.members(self.step.before));
        nodes.extend(reported);
        nodes.retain(|node| self.sent.iter().any(|sent| sent.to == *node));
        nodes
    }

    /// The index up to which the delivered reply confirms the log.
    fn acknowledged_index(&self) -> Option<LogIndex> {
        match self.message? {
            Message::InstallSnapshotReply(reply) if reply.outcome == InstallOutcome::Installed => Some(reply.index),
            Message::AppendEntriesReply(reply) => {
                let AppendOutcome::Matched(index) = reply.outcome else { return None };
                Some(index)
            }
            _ => None,
        }
    }

    fn match_index(&self, voter: NodeId) -> LogIndex {
        if voter == self.step.node {
            return self.step.after.durable;
        }
        let previous_match = follower_progress(self.step.before, voter).map(|progress| progress.matched);
        let new_match = if self.sender == Some(voter) { self.acknowledged_index() } else { None };
        previous_match.max(new_match).unwrap_or_default()
    }

    fn has_voted(&self, rule: &str, voter: NodeId) -> bool {
        let is_new_election = rule == "tally.majority" && self.step.after.status.term > self.step.before.status.term;
        if is_new_election || self.step.first.body == Body::DeadlineReached {
            return voter == self.step.node;
        }
        match self.step.before.status.votes.iter().find(|(node, _)| *node == voter) {
            Some((_, granted)) => *granted,
            None => any_matches!(self.events, Event::VoteCounted { voter: node, granted: true, .. } if *node == voter),
        }
    }
}

fn timer_duration_ms(node: &NodeView) -> Option<u64> {
    node.status.timer.map(|timer| (timer.deadline - timer.armed).0 / 1_000)
}

fn operand_as_index(operand: Operand) -> Option<LogIndex> {
    let Operand::Number(number) = operand else { return None };
    Some(LogIndex(number))
}

fn all_voters(members: &Membership) -> BTreeSet<NodeId> {
    members.voters.iter().chain(&members.outgoing).copied().collect()
}

fn count_supporters(voters: &[NodeId], nodes: &[NodeId]) -> usize {
    voters.iter().filter(|voter| nodes.contains(voter)).count()
}

/// Whether `nodes` has a majority of each set of voters. Unless `is_enforced`, one node fewer suffices.
fn is_quorum(members: &Membership, nodes: &[NodeId], is_enforced: bool) -> bool {
    [&members.voters, &members.outgoing].into_iter().all(|voters| {
        let half = voters.len() / 2;
        let needed = if is_enforced { half + 1 } else { half };
        voters.is_empty() || count_supporters(voters, nodes) >= needed.max(1)
    })
}
