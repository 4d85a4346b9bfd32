//! Descriptions of Raft's events.
//!
//! There is one match arm per event. `reasons` describes the reasons that events carry, and `rationale` holds the
//! principles and paper sections.

use quorumscope_core::event::{ChangeOutcome, CommitReason};
use quorumscope_core::protocol::{Operand, ReadConsistency};
use quorumscope_core::protocols::raft::Event;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{LogIndex, Term};

use super::{rationale, reasons};
use crate::event_text::{Description, Rationale, RoleCause, Succession, bind};
use crate::lanes::Track;
use crate::operator::OperatorOutcome;
use crate::record_text::EARLY_ACK;
use crate::text::Count::{Bytes, Entries, Reads, Votes};
use crate::text::{format_entry_of_term, format_entry_range, format_index_and_term, text};
use crate::timeline::MarkKind;

/// The index of the only phase of `Track::ENTRY`.
const REPLICATE_PHASE: usize = 0;

const LAST_INCLUDED_LABEL: &str = "last included index";

pub(crate) fn describe(event: &Event, out: &mut Description) {
    let is_manual_timeout = out.is_manual_timeout;
    match event {
        Event::Recovered { term, voted_for, last_index } => bind!(out, term, candidate = voted_for, index = last_index)
            .bind_clause("vote", if voted_for.is_some() { "a vote for {candidate}" } else { "no vote cast" })
            .set_sentence("{node} started from its store: term {term}, {vote}, last entry at index {index}.")
            .set_rationale(rationale::PERSISTENT)
            .show_value("currentTerm", term)
            .show_value("votedFor", &Vec::from_iter(voted_for.iter().copied()))
            .show_value("last index", last_index)
            .set_role_cause(RoleCause::Recovery),
        Event::ElectionTimerSet { timeout, reason } => reasons::describe_timer_reset(*reason, bind!(out, timeout))
            .set_rationale(rationale::RANDOM_TIMEOUT)
            .add_rules(&[Rule::RandomizedTimeout])
            .show_value("timeout", timeout),
        Event::TermAdopted { from, to, seen_from } => {
            bind!(out, from, to).show_value("before", from).show_value("after", to);
            match seen_from {
                Some(peer) => bind!(out, peer)
                    .set_sentence(
                        "{node} moved from term {from} to term {to}: a message from {peer} had the higher term.",
                    )
                    .set_rationale(rationale::HIGHER_TERM)
                    .add_rules(&[Rule::AdoptHigherTerm]),
                None => out
                    .set_sentence("{node} moved from term {from} to term {to} to start an election.")
                    .set_section("Raft §5.2"),
            }
        }
        Event::BecameFollower { term, leader, reason } => {
            reasons::describe_becoming_follower(*reason, *leader, bind!(out, term))
                .show_value("currentTerm", term)
                .show_value("known leader", &Vec::from_iter(leader.iter().copied()))
                .set_role_cause(RoleCause::Change)
        }
        Event::BecamePreCandidate { prospective } => bind!(out, term = prospective)
            .set_reason(if is_manual_timeout { "timer was fired manually" } else { "election timeout expired" })
            .set_sentence("{node}'s {reason}, so it starts a pre-vote for term {term}.")
            .set_detail_line("{node} starts a pre-vote for term {term}")
            .set_rationale(rationale::PRE_VOTE)
            .show_value("proposed term", prospective)
            .set_role_cause(RoleCause::Change)
            .set_succession(Succession::Campaigned),
        Event::BecameCandidate { term } => bind!(out, term)
            .set_sentence("{node} became a candidate in term {term}.")
            .set_headline("{node} became candidate in term {term}")
            .set_rationale(rationale::CANDIDATE)
            .show_value("currentTerm", term)
            .set_role_cause(RoleCause::Change)
            .set_succession(Succession::Campaigned),
        Event::BecameLeader { term, votes } => bind!(out, term, votes, count = Votes(votes.len()))
            .set_sentence("{node} won the election for term {term} with {count}: {votes}.")
            .set_headline("{node} became leader in term {term} with {count}")
            .set_rationale(rationale::MAJORITY)
            .add_rules(&[Rule::MajorityQuorum, Rule::OneVotePerTerm])
            .show_value("currentTerm", term)
            .show_value("votes", votes)
            .set_role_cause(RoleCause::Change)
            .set_succession(Succession::Elected("It won term {term} with {count}: {votes}.")),
        Event::VoteDecided { pre_vote, term, candidate, candidate_last, own_last, rejection } => {
            bind!(out, term, candidate).show_value("request term", term);
            reasons::compare_logs(*candidate_last, *own_last, out);
            match (pre_vote, rejection) {
                (false, None) => out
                    .set_sentence("{node} voted for {candidate} in term {term}: {comparison}.")
                    .set_detail_line("{node} voted for {candidate} in term {term}")
                    .set_rationale(rationale::VOTE)
                    .add_rules(&[Rule::OneVotePerTerm, Rule::UpToDateCheck]),
                (true, None) => out
                    .set_sentence("{node} would vote for {candidate} in term {term}: {comparison}.")
                    .set_detail_line("{node} would vote for {candidate} in term {term}")
                    .set_rationale(rationale::PRE_VOTE)
                    .add_rules(&[Rule::UpToDateCheck]),
                (false, Some(rejection)) => reasons::describe_vote_rejection(*rejection, *pre_vote, out)
                    .set_sentence("{node} did not vote for {candidate} in term {term}: {reason}.")
                    .set_detail_line("{node} denied {candidate} its vote in term {term}"),
                (true, Some(rejection)) => reasons::describe_vote_rejection(*rejection, *pre_vote, out)
                    .set_sentence("{node} would not vote for {candidate} in term {term}: {reason}.")
                    .set_detail_line("{node} would not vote for {candidate} in term {term}"),
            }
        }
        Event::VoteCounted { pre_vote, term, voter, granted, granted_total: have, needed } => {
            bind!(out, term, voter, have, needed)
                .bind_clause("kind", if *pre_vote { "pre-vote" } else { "vote request" })
                .set_rationale(rationale::MAJORITY)
                .set_section(if *pre_vote { "thesis §9.6" } else { "Raft §5.2" })
                .add_rules(&[Rule::MajorityQuorum, Rule::OneVotePerTerm])
                .show_value("granted so far", have);
            // In a joint configuration `needed` covers only the new voters, and only a granted vote is counted.
            match (granted, out.joint_count.take()) {
                (false, _) => out.set_sentence("{voter} denied {node}'s {kind} for term {term}."),
                (true, Some(count)) => bind!(out, count)
                    .set_sentence("{voter} granted {node}'s {kind} for term {term}: {count}.")
                    .set_rationale(rationale::JOINT),
                (true, None) => out
                    .set_sentence("{voter} granted {node}'s {kind} for term {term}: {have} of the {needed} needed.")
                    .show_value("needed", needed),
            }
        }
        Event::EntriesAppended { first, last, term } => {
            let rationale = append_rationale(*first, out);
            bind!(out, term, entries = format_entry_range(*first, *last))
                .set_sentence("{node} appended {entries} in term {term} to its own log.")
                .set_detail_line("{node} appended {entries}")
                .set_rationale(rationale)
                .show_value("term", term)
                .enter_phase(&Track::ENTRY, Term(0), last.0, REPLICATE_PHASE)
        }
        Event::AppendAccepted { leader, matched, new } => bind!(out, leader, matched, entries = Entries((*new).into()))
            .set_sentence(match new {
                0 => "{node} found no new entries in {leader}'s AppendEntries; their logs match up to index {matched}.",
                _ => "{node} accepted {entries} from {leader}; their logs match up to index {matched}.",
            })
            .set_rationale(rationale::CONSISTENCY)
            .add_rules(&[Rule::ConsistencyCheck])
            .show_value("matches up to", matched)
            .show_value("new entries", new),
        Event::LogTruncated { from, through, leader } => {
            bind!(out, leader, entries = format_entry_range(*from, *through))
                .set_sentence("{node} removed {entries} from its log while handling a request from {leader}.")
                .set_detail_line("{node} removed {entries}")
                .set_rationale(rationale::CONFLICT)
                .add_rules(&[Rule::KeepMatchingSuffix])
                .show_value("first removed", from)
                .show_value("last removed", through)
        }
        Event::AppendRejected { leader, expected: (prev_index, prev_term), found } => {
            let expected = format_entry_of_term(*prev_index, *prev_term);
            bind!(out, leader, expected, found)
                .set_reason(match found {
                    None => "{node}'s log ends before that",
                    Some(_) => "{node}'s entry there has term {found}",
                })
                .set_sentence("{node} rejected {leader}'s AppendEntries: it follows entry {expected}, but {reason}.")
                .set_detail_line("{node} rejected an append from {leader}")
                .set_rationale(rationale::CONSISTENCY)
                .add_rules(&[Rule::ConsistencyCheck])
                .show_value("previous entry", &expected)
                .show_value("local term at that index", found)
        }
        Event::NextIndexMoved { follower, from, to } => bind!(out, follower, from, to)
            .set_sentence("{node} moved {follower}'s nextIndex from {from} to {to}.")
            .set_rationale(if *to < from.previous() { rationale::SKIP_BACK } else { rationale::BACK_UP })
            .add_rules(&[Rule::BackUpOnConflict])
            .show_value("nextIndex before", from)
            .show_value("nextIndex after", to),
        Event::CommitAdvanced { from, to, reason } => {
            bind!(out, from, to)
                .set_sentence("{node} advanced its commit index from {from} to {to}: {reason}.")
                .show_value("before", from)
                .show_value("after", to);
            match reason {
                CommitReason::QuorumHolds => out
                    .set_reason("a quorum has confirmed entry {to}")
                    .set_rationale(rationale::COMMIT)
                    .add_rules(&[Rule::MajorityQuorum, Rule::CommitOwnTermOnly]),
                CommitReason::LeaderCommit(leader) => bind!(out, leader)
                    .set_reason("{leader} reported those entries as committed")
                    .set_rationale(rationale::LEADER_COMMIT)
                    .add_rules(&[Rule::CommitVerifiedPrefix]),
            }
        }
        Event::CommitHeld { quorum_index: index, entry_term, current_term: term } => {
            bind!(out, index, entry_term, term)
                .set_sentence(
                    "{node} does not commit up to index {index} although a quorum holds it: the entry is from term \
                     {entry_term}, but {node} leads term {term}.",
                )
                .set_detail_line("{node} does not commit an older term's entry yet")
                .set_rationale(rationale::OLDER_TERM)
                .add_rules(&[Rule::CommitOwnTermOnly])
                .show_value("held by a quorum", &format_index_and_term(*index, *entry_term))
                .show_value("currentTerm", term)
        }
        Event::MessageIgnored { from, reason } => reasons::describe_ignore_reason(*reason, bind!(out, from))
            .set_sentence("{node} ignored a message from {from}: {reason}."),
        Event::ProposalRejected { leader, overloaded, limit } => {
            bind!(out, leader, limit)
                .set_sentence("{node} rejected a client's proposal: {reason}.")
                .set_section("Raft §8");
            match (overloaded, limit, leader) {
                (true, Some(_), _) => out.set_reason("too many proposals are uncommitted; the limit is {limit}"),
                (true, None, _) => out.set_reason("too many proposals are uncommitted"),
                (false, _, Some(_)) => {
                    out.set_reason("it believes that {leader} is the leader").set_rationale(rationale::NOT_LEADER)
                }
                (false, _, None) => {
                    out.set_reason("it is not the leader and does not know of one").set_rationale(rationale::NOT_LEADER)
                }
            }
        }
        Event::ProposalRejectedInTransfer { to } => bind!(out, to)
            .set_sentence("{node} rejected a client's proposal: it is transferring leadership to {to}.")
            .set_rationale(rationale::TRANSFER),
        Event::ProposalTooLarge { bytes, limit } => bind!(out, bytes = Bytes(*bytes), limit = Bytes((*limit).into()))
            .set_sentence("{node} rejected a client's proposal as too large: it has {bytes}, but the limit is {limit}.")
            .set_section("Raft §8"),
        Event::WindowFull { follower, limit } => bind!(out, follower, limit)
            .set_sentence("{node} pauses replication to {follower}: its in-flight window of {limit} is full.")
            .show_value("window", limit),
        Event::AcknowledgedEarly { index, term, commit } => bind!(out, index, term, commit)
            .set_sentence(
                "{node} acknowledged a relaxed command early: entry {index} of term {term} is on its own disk, and its \
                 commit index is {commit}.",
            )
            .set_rationale(EARLY_ACK)
            .add_rules(&[Rule::EarlyAnswerIsDurable])
            .show_value("entry", &format_index_and_term(*index, *term))
            .show_value("committed up to", commit),

        Event::MembershipActivated { index, members } => {
            reasons::describe_own_membership(members, bind!(out, index, members))
                .bind_clause("which", if index.0 == 0 { "that it started with" } else { "at index {index}" })
                .set_sentence("{node} uses the configuration {which}{part}: {members}.")
                .set_detail_line("{node} uses the configuration with {members}")
                .show_value("members", members)
                .set_membership(members)
        }
        Event::ChangeRejected { reason } => reasons::describe_change_rejection(*reason, out)
            .set_sentence("{node} rejected the membership change: {reason}.")
            .set_headline("{node} rejected the membership change")
            .set_operator_outcome(OperatorOutcome::Rejected),
        Event::ChangeAccepted { index, members } => bind!(out, index, members)
            .set_sentence(
                "{node} accepted the membership change at index {index}: {members}. The change applies at once and is \
                 not committed yet.",
            )
            .set_headline("{node} accepted the membership change at index {index}")
            .set_rationale(rationale::JOINT)
            .add_rules(&[Rule::ConfigurationFollowsLog])
            .set_operator_outcome(OperatorOutcome::Accepted),
        Event::ChangeOver { index, fate } => {
            bind!(out, index).set_rationale(rationale::JOINT).add_rules(&[Rule::ConfigurationFollowsLog]);
            match fate {
                ChangeOutcome::Committed => out
                    .set_sentence("{node}'s membership change at index {index} is committed.")
                    .set_detail_line("the membership change at index {index} is committed")
                    .set_operator_outcome(OperatorOutcome::Committed),
                ChangeOutcome::RolledBack => out
                    .set_sentence(
                        "{node}'s membership change at index {index} is rolled back: another leader's log has replaced \
                         it.",
                    )
                    .set_headline("the membership change at index {index} is rolled back at {node}")
                    .set_operator_outcome(OperatorOutcome::RolledBack),
                ChangeOutcome::Unknown => out
                    .set_sentence(
                        "{node} does not know the outcome of the membership change that it accepted at index {index}: \
                         a snapshot has replaced its log.",
                    )
                    .set_headline("{node} does not know the outcome of the membership change at index {index}")
                    .set_operator_outcome(OperatorOutcome::Unknown),
            }
        }
        Event::LearnerCaughtUp { learner, index } => bind!(out, learner, index)
            .set_sentence("{learner} has caught up with {node}'s log, up to index {index}, and can be promoted.")
            .set_headline("{learner} has caught up and can be promoted")
            .set_rationale(rationale::CAUGHT_UP)
            .add_rules(&[Rule::PromoteCaughtUp])
            .set_operator_outcome(OperatorOutcome::CaughtUp),
        Event::FeederChosen { node: receiver, feeder } => bind!(out, receiver, feeder = feeder.unwrap_or(out.node))
            .set_sentence(match feeder {
                Some(_) => {
                    "{node} lets {feeder}, a nearby voter, send the entries to {receiver}; the replies still go to \
                     {node}."
                }
                None => "{node} sends the entries to {receiver} itself: no responsive nearby voter has them.",
            })
            .set_detail_line("{receiver} now gets committed entries from {feeder}")
            .set_rationale(rationale::FEEDER)
            .add_rules(&[Rule::FeederSendsCommitted]),
        Event::ProjectionSent { edge, index, bytes } => bind!(out, edge, index, bytes)
            .set_sentence(
                "{node} sends {edge} its part of the state at index {index} ({bytes} bytes): {edge} stores other \
                 ranges, or needs entries that {node} has compacted.",
            )
            .set_headline("{node} sends {edge} its part of the state at index {index}")
            .set_rationale(rationale::EDGE)
            .add_rules(&[Rule::EdgeResyncs])
            .show_value(LAST_INCLUDED_LABEL, index)
            .show_value("bytes", bytes),

        Event::SnapshotStarted { index, previous, reason } => {
            reasons::describe_snapshot_reason(*reason, bind!(out, index))
                .set_sentence("{node} started a snapshot of its state at index {index}: {reason}.")
                .set_rationale(rationale::SNAPSHOT)
                .add_rules(&[Rule::SnapshotCarriesSessions])
                .show_value(LAST_INCLUDED_LABEL, index)
                .show_value("previous snapshot", previous)
        }
        Event::LogCompacted { snapshot: index, bytes, base, dropped } => {
            bind!(out, index, bytes, base, entries = Entries(*dropped))
                .bind_clause("log", if *dropped == 0 { "keeps its log" } else { "drops {entries} up to index {base}" })
                .set_sentence("{node} writes its snapshot through index {index} ({bytes} bytes) and {log}.")
                .set_headline("{node} stores a snapshot through index {index}")
                .set_mark(MarkKind::SnapshotTaken)
                .set_rationale(rationale::SNAPSHOT)
                .show_value(LAST_INCLUDED_LABEL, index)
                .show_value("bytes", bytes)
                .show_value("log starts after", base)
        }
        Event::SnapshotTransferStarted { follower, next, base, index, bytes } => {
            bind!(out, follower, next, base, index, bytes)
                .set_sentence(
                    "{node} sends {follower} its snapshot through index {index} ({bytes} bytes): {follower} needs \
                     entry {next}, but {node}'s log starts after index {base}.",
                )
                .set_headline("{node} sends {follower} its snapshot through index {index}")
                .set_mark(MarkKind::SnapshotSent)
                .set_rationale(rationale::INSTALL)
                .show_value("nextIndex", next)
                .show_value("log starts after", base)
                .show_value(LAST_INCLUDED_LABEL, index)
                .show_value("bytes", bytes)
        }
        Event::SnapshotTransferResumed { follower, index, offset } => bind!(out, follower, index, offset)
            .set_sentence("{node} resumes sending {follower} the snapshot through index {index}, at byte {offset}.")
            .set_detail_line("{node} resumes {follower}'s snapshot at byte {offset}")
            .set_rationale(rationale::RESUME)
            .add_rules(&[Rule::SnapshotRetry])
            .show_value(LAST_INCLUDED_LABEL, index)
            .show_value("offset", offset),
        Event::SnapshotTransferEnded { follower, index } => bind!(out, follower, index)
            .set_sentence("{node} knows that {follower} has all entries up to index {index}, and resumes replication.")
            .set_rationale(rationale::INSTALLED)
            .add_rules(&[Rule::SnapshotDurableBeforeReply])
            .show_value(LAST_INCLUDED_LABEL, index),
        Event::SnapshotAccepted { leader, last: (index, term), bytes, superseded } => bind!(out, leader, index)
            .set_sentence(
                "{node} received all of {leader}'s snapshot through index {index} and replaces its log with it.",
            )
            .set_headline("{node} installs {leader}'s snapshot through index {index}")
            .set_mark(MarkKind::SnapshotInstalled)
            .set_rationale(rationale::INSTALLED)
            .add_rules(&[Rule::SnapshotDurableBeforeReply, Rule::StaleSnapshotIgnored])
            .show_value("last included", &format_index_and_term(*index, *term))
            .show_value("bytes", bytes)
            .show_value("previous last index", superseded),
        Event::SnapshotNotNeeded { leader, index, commit } => bind!(out, leader, index, commit)
            .set_reason(if index <= commit { "its own commit index is {commit}" } else { "its log holds that entry" })
            .set_sentence("{node} does not need {leader}'s snapshot through index {index}: {reason}.")
            .set_rationale(rationale::KEEP_LOG)
            .add_rules(&[Rule::StaleSnapshotIgnored, Rule::SnapshotKeepsNewerLog])
            .show_value(LAST_INCLUDED_LABEL, index)
            .show_value("commit index", commit),
        Event::SnapshotPartsDropped { leader, index, received, by } => {
            bind!(out, leader, index, received, by)
                .set_sentence("{node} discards {received} bytes of the snapshot through index {index}: {reason}.")
                .set_detail_line("{node} discards its partial snapshot through index {index}")
                .show_value(LAST_INCLUDED_LABEL, index)
                .show_value("bytes", received);
            match by {
                Some(_) => out
                    .set_reason("{leader} sends the one through index {by} instead")
                    .set_rationale(rationale::INSTALL),
                None => out.set_reason("{leader} has sent the entries instead").set_rationale(rationale::KEEP_LOG),
            }
        }
        Event::SnapshotRestored { index } => bind!(out, index)
            .set_sentence("{node} restored its state from the snapshot through index {index}.")
            .set_headline("{node} restored its state from the snapshot through index {index}")
            .set_rationale(rationale::INSTALLED)
            .show_value(LAST_INCLUDED_LABEL, index),

        Event::DiskHangs { waited } => bind!(out, waited)
            .set_sentence(
                "{node}'s disk has not completed a write for {waited}, so it leaves leadership to other nodes.",
            )
            .set_headline("{node}'s disk is stalled: it will not lead")
            .set_rationale(rationale::DISK)
            .set_section("thesis §3.10")
            .add_rules(&[Rule::LeaderDiskWorks])
            .show_value("waited", waited),
        Event::CheckQuorumFailed { heard, within } => bind!(out, heard, span = within)
            .set_sentence(if is_manual_timeout {
                "{node}'s timer was fired manually. It has heard only from {heard}, which is not a quorum."
            } else {
                "{node} has heard only from {heard} for {span}, which is not a quorum."
            })
            .set_rationale(rationale::CHECK_QUORUM)
            .add_rules(&[Rule::CheckQuorum, Rule::VotersConfirm])
            .show_value("heard", heard)
            .show_value("maximum election timeout", within),
        Event::ReadsForwarded { leader, reads } => bind!(out, leader, reads = Reads(*reads))
            .set_sentence("{node} requested a read index from {leader} for {reads}.")
            .set_rationale(rationale::READ_INDEX),
        Event::ReadsHeld { reads, term } => bind!(out, term, reads = Reads(*reads))
            .set_sentence("{node} defers {reads}: it has not committed an entry in term {term} yet.")
            .set_rationale(rationale::OWN_TERM_FIRST)
            .add_rules(&[Rule::ReadWaitsForOwnTermCommit]),
        Event::ReadRoundBegan { round, reads, index } => bind!(out, round, index, reads = Reads(*reads))
            .set_sentence("{node} started round {round} to confirm its leadership for {reads} at index {index}.")
            .set_rationale(rationale::READ_INDEX)
            .add_rules(&[Rule::ReadIndexConfirmsLeadership, Rule::VotersConfirm])
            .show_value("round", round)
            .show_value("read index", index),
        Event::ReadRoundConfirmed { round, reads, index } => bind!(out, round, index, reads = Reads(*reads))
            .set_sentence(
                "{node} can serve {reads} at index {index}: a quorum confirmed its leadership in round {round}.",
            )
            .set_detail_line("{node} still leads: a quorum confirmed it for {reads}")
            .set_rationale(rationale::READ_INDEX)
            .add_rules(&[Rule::ReadIndexConfirmsLeadership, Rule::VotersConfirm])
            .show_value("round", round)
            .show_value("read index", index),
        Event::ReadByLease { index, left } => bind!(out, index, left)
            .set_sentence("{node} serves a read at index {index} under its lease, which expires in {left}.")
            .set_detail_line("{node} serves a read under its lease")
            .set_rationale(rationale::LEASE)
            .add_rules(&[Rule::LeaseFromSend, Rule::LeaseDriftBound, Rule::LeaseEndsAtTransfer, Rule::VoteLease])
            .show_value("read index", index)
            .show_value("lease left", left),
        Event::ReadServed { index, consistency: ReadConsistency::Index } => bind!(out, index)
            .set_sentence("{node} served a read from its state machine after applying index {index}.")
            .set_rationale(rationale::READ_INDEX),
        Event::ReadServed { index, consistency: ReadConsistency::Lease } => bind!(out, index)
            .set_sentence("{node} served a read under its lease, after applying index {index}.")
            .set_rationale(rationale::LEASE),
        Event::ReadServed { index, consistency: ReadConsistency::Stale } => bind!(out, index)
            .set_sentence("{node} served a stale read at its applied index {index}.")
            .set_rationale(rationale::STALE),
        Event::ReadsRejected { reads, leader } => bind!(out, leader, reads = Reads(*reads))
            .set_sentence(match leader {
                Some(_) => "{node} rejected {reads}: it believes that {leader} is the leader.",
                None => "{node} rejected {reads}: it is not the leader and does not know of one.",
            })
            .set_rationale(rationale::NOT_LEADER)
            .set_section("thesis §6.4"),

        Event::TransferBegan { to, lacks, within } => bind!(out, to, entries = Entries(*lacks), span = within)
            .set_sentence(
                "{node} transfers leadership to {to}, which is {entries} behind; the transfer times out after {span}.",
            )
            .set_headline("{node} transfers leadership to {to}")
            .set_rationale(rationale::TRANSFER)
            .add_rules(&[Rule::TransferHasDeadline])
            .show_value("lacks", &Entries(*lacks))
            .show_value("times out after", within)
            .set_operator_outcome(OperatorOutcome::TransferBegan),
        Event::TimeoutNowSent { to } => bind!(out, to)
            .set_sentence("{node} told {to} to campaign at once: {to} holds the whole log.")
            .set_rationale(rationale::TRANSFER)
            .add_rules(&[Rule::LeaseEndsAtTransfer]),
        Event::TimeoutNowTaken { from } => bind!(out, from)
            .set_sentence("{node} campaigns immediately at the request of {from}, the leader.")
            .set_detail_line("{node} campaigns at {from}'s request")
            .set_rationale(rationale::TRANSFER)
            .set_succession(Succession::Transferred),
        Event::TransferAborted { to } => bind!(out, to)
            .set_sentence("{node} aborted the leadership transfer to {to} and remains leader.")
            .set_headline("{node} remains leader: {to} did not take over")
            .set_rationale(rationale::TRANSFER)
            .add_rules(&[Rule::TransferHasDeadline]),
        Event::TransferRejected { to, reason } => reasons::describe_transfer_rejection(*reason, bind!(out, to))
            .set_sentence("{node} does not transfer leadership to {to}: {reason}.")
            .set_headline("{node} does not transfer leadership to {to}")
            .set_section("thesis §3.10")
            .set_operator_outcome(OperatorOutcome::TransferRejected),
        Event::TransferOver { to, leader } if to == leader => bind!(out, to)
            .set_sentence("{to} leads: {node} completed the leadership transfer.")
            .set_rationale(rationale::TRANSFER)
            .set_operator_outcome(OperatorOutcome::Transferred),
        Event::TransferOver { to, leader } => {
            // If the node still leads, `TransferAborted` supplies the line.
            if *leader != out.node {
                out.set_headline("{to} did not take over from {node}: {leader} leads");
            }
            bind!(out, to, leader)
                .set_sentence("{node} was transferring leadership to {to}, but the transfer failed: {leader} leads.")
                .set_rationale(rationale::TRANSFER)
                .set_operator_outcome(OperatorOutcome::NotTransferred)
        }
        Event::LeadershipPreferred { to, zone, own: own_zone, calm: stable_for } => {
            // Zones are displayed 1-based.
            let zone = zone.saturating_add(1);
            let own_zone = own_zone.map(|index| text!("zone {number}", number = index.saturating_add(1)));
            bind!(out, to, zone, own_zone, stable_for)
                .set_sentence(
                    "{node} wants {to} to lead: {to} is in preferred zone {zone}, and {node} in {own_zone}. {to} is \
                     responsive and caught up, and the cluster has been stable for {stable_for}.",
                )
                .set_headline("{to} in zone {zone} is the preferred leader")
                .set_rationale(rationale::PREFERENCE)
                .add_rules(&[Rule::HandOverInCalm])
                .show_value("target's zone", &zone)
                .show_value("own zone", &own_zone)
                .show_value("stable for", stable_for)
        }
    };
}

/// The reason why a leader appends the entries from index `first` on.
fn append_rationale(first: LogIndex, out: &Description) -> Rationale {
    let no_op_index = out.passed_rule("elected.no-op").and_then(<[Operand]>::first);
    if no_op_index == Some(&Operand::from(first)) {
        rationale::NO_OP
    } else if out.passed_rule("heartbeat.send").is_some() {
        rationale::TICK
    } else {
        rationale::APPEND_ONLY
    }
}

#[cfg(test)]
#[path = "event_text_tests.rs"]
mod tests;
