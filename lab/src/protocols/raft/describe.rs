//! Descriptions of Raft's events.
//!
//! There is one match arm per event. `reasons` describes the reasons that events carry, and `rationale` holds the
//! principles and paper sections.

use quorumscope_core::event::{ChangeOutcome, CommitReason};
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::protocols::raft::Event;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::Term;

use super::{rationale, reasons};
use crate::presentation::describe::{Description, RoleCause, Succession, with};
use crate::presentation::lanes::Track;
use crate::presentation::operator::OperatorOutcome;
use crate::presentation::record::EARLY;
use crate::presentation::timeline::MarkKind;
use crate::text::Count::{Bytes, Entries, Reads, Votes};
use crate::text::{entries, list, of_term, pair, text};

const LAST_INCLUDED: &str = "last included index";

pub(crate) fn describe(event: &Event, out: &mut Description) {
    match event {
        Event::Recovered { term, voted_for, last_index } => with!(out, term, candidate = voted_for, index = last_index)
            .clause("vote", if voted_for.is_some() { "a vote for {candidate}" } else { "no vote cast" })
            .set_sentence("{node} started from its store: term {term}, {vote}, last entry at index {index}.")
            .because(rationale::PERSISTENT)
            .shows("currentTerm", term)
            .shows("votedFor", &list(voted_for.as_slice()))
            .shows("last index", last_index)
            .role(RoleCause::Recovery),
        Event::ElectionTimerSet { timeout, reason } => reasons::timer(*reason, with!(out, timeout))
            .because(rationale::RANDOM_TIMEOUT)
            .by(&[Rule::RandomizedTimeout])
            .shows("timeout", timeout),
        Event::TermAdopted { from, to, seen_from } => {
            with!(out, from, to).shows("before", from).shows("after", to);
            match seen_from {
                Some(peer) => with!(out, peer)
                    .set_sentence(
                        "{node} moved from term {from} to term {to}: a message from {peer} had the higher term.",
                    )
                    .because(rationale::HIGHER_TERM)
                    .by(&[Rule::AdoptHigherTerm]),
                None => out
                    .set_sentence("{node} moved from term {from} to term {to} to start an election.")
                    .cites("Raft §5.2"),
            }
        }
        Event::BecameFollower { term, leader, reason } => reasons::follower(*reason, *leader, with!(out, term))
            .shows("currentTerm", term)
            .shows("known leader", &list(leader.as_slice()))
            .role(RoleCause::Change),
        Event::BecamePreCandidate { prospective } => with!(out, term = prospective)
            .set_sentence("{node}'s election timeout expired, so it starts a pre-vote for term {term}.")
            .detail("{node} starts a pre-vote for term {term}")
            .because(rationale::PRE_VOTE)
            .shows("proposed term", prospective)
            .role(RoleCause::Change)
            .succession(Succession::Campaigned),
        Event::BecameCandidate { term } => with!(out, term)
            .set_sentence("{node} became a candidate in term {term}.")
            .headline("{node} became candidate in term {term}")
            .because(rationale::CANDIDATE)
            .shows("currentTerm", term)
            .role(RoleCause::Change)
            .succession(Succession::Campaigned),
        Event::BecameLeader { term, votes } => with!(out, term, votes, count = Votes(votes.len()))
            .set_sentence("{node} won the election for term {term} with {count}: {votes}.")
            .headline("{node} became leader in term {term} with {count}")
            .because(rationale::MAJORITY)
            .by(&[Rule::MajorityQuorum, Rule::OneVotePerTerm])
            .shows("currentTerm", term)
            .shows("votes", votes)
            .role(RoleCause::Change)
            .succession(Succession::Elected("It won term {term} with {count}: {votes}.")),
        Event::VoteDecided { pre_vote, term, candidate, candidate_last, own_last, rejection } => {
            with!(out, term, candidate).shows("request term", term);
            reasons::compare_logs(*candidate_last, *own_last, out);
            match (pre_vote, rejection) {
                (false, None) => out
                    .set_sentence("{node} voted for {candidate} in term {term}: {comparison}.")
                    .detail("{node} voted for {candidate} in term {term}")
                    .because(rationale::VOTE)
                    .by(&[Rule::OneVotePerTerm, Rule::UpToDateCheck]),
                (true, None) => out
                    .set_sentence("{node} would vote for {candidate} in term {term}: {comparison}.")
                    .detail("{node} would vote for {candidate} in term {term}")
                    .because(rationale::PRE_VOTE)
                    .by(&[Rule::UpToDateCheck]),
                (false, Some(rejection)) => reasons::vote(*rejection, false, out)
                    .set_sentence("{node} did not vote for {candidate} in term {term}: {reason}.")
                    .detail("{node} denied {candidate} its vote in term {term}"),
                (true, Some(rejection)) => reasons::vote(*rejection, true, out)
                    .set_sentence("{node} would not vote for {candidate} in term {term}: {reason}.")
                    .detail("{node} would not vote for {candidate} in term {term}"),
            }
        }
        Event::VoteCounted { pre_vote, term, voter, granted, granted_total: have, needed } => {
            with!(out, term, voter, have, needed)
                .clause("kind", if *pre_vote { "pre-vote" } else { "vote request" })
                .set_sentence(if *granted {
                    "{voter} granted {node}'s {kind} for term {term}: {have} of the {needed} needed."
                } else {
                    "{voter} denied {node}'s {kind} for term {term}: still {have} of the {needed} needed."
                })
                .because(rationale::MAJORITY)
                .cites(if *pre_vote { "thesis §9.6" } else { "Raft §5.2" })
                .by(&[Rule::MajorityQuorum])
                .shows("granted so far", have)
                .shows("needed", needed)
        }
        Event::EntriesAppended { first, last, term } => with!(out, term, entries = entries(*first, *last))
            .set_sentence("{node} appended {entries} in term {term} to its own log.")
            .detail("{node} appended {entries}")
            .because(rationale::APPEND_ONLY)
            .shows("term", term)
            .step(&Track::ENTRY, Term(0), last.0, 0),
        Event::AppendAccepted { leader, matched, new } => with!(out, leader, matched, entries = Entries((*new).into()))
            .set_sentence(match new {
                0 => "{node} found no new entries in {leader}'s AppendEntries; their logs match up to index {matched}.",
                _ => "{node} accepted {entries} from {leader}; their logs match up to index {matched}.",
            })
            .because(rationale::CONSISTENCY)
            .by(&[Rule::ConsistencyCheck])
            .shows("matches up to", matched)
            .shows("new entries", new),
        Event::LogTruncated { from, through, leader } => with!(out, leader, entries = entries(*from, *through))
            .set_sentence("{node} removed {entries} from its log while handling a request from {leader}.")
            .detail("{node} removed {entries}")
            .because(rationale::CONFLICT)
            .by(&[Rule::KeepMatchingSuffix])
            .shows("first removed", from)
            .shows("last removed", through),
        Event::AppendRejected { leader, expected: (prev_index, prev_term), found } => {
            let expected = of_term(*prev_index, *prev_term);
            with!(out, leader, expected, found)
                .reason(match found {
                    None => "{node}'s log ends before that",
                    Some(_) => "{node}'s entry there has term {found}",
                })
                .set_sentence("{node} rejected {leader}'s AppendEntries: it follows entry {expected}, but {reason}.")
                .detail("{node} rejected an append from {leader}")
                .because(rationale::CONSISTENCY)
                .by(&[Rule::ConsistencyCheck])
                .shows("previous entry", &expected)
                .shows("local term at that index", found)
        }
        Event::NextIndexMoved { follower, from, to } => with!(out, follower, from, to)
            .set_sentence("{node} moved {follower}'s nextIndex from {from} to {to}.")
            .because(rationale::BACK_UP)
            .by(&[Rule::BackUpOnConflict])
            .shows("nextIndex before", from)
            .shows("nextIndex after", to),
        Event::CommitAdvanced { from, to, reason } => {
            with!(out, from, to)
                .set_sentence("{node} advanced its commit index from {from} to {to}: {reason}.")
                .shows("before", from)
                .shows("after", to);
            match reason {
                CommitReason::QuorumHolds => out
                    .reason("a quorum has these entries on disk")
                    .because(rationale::COMMIT)
                    .by(&[Rule::MajorityQuorum, Rule::CommitOwnTermOnly]),
                CommitReason::LeaderCommit(leader) => with!(out, leader)
                    .reason("{leader} reported those entries as committed")
                    .because(rationale::LEADER_COMMIT)
                    .by(&[Rule::CommitVerifiedPrefix]),
            }
        }
        Event::CommitHeld { quorum_index: index, entry_term, current_term: term } => {
            with!(out, index, entry_term, term)
                .set_sentence(
                    "{node} does not commit up to index {index} although a quorum holds it: the entry is from term \
                     {entry_term}, but {node} leads term {term}.",
                )
                .detail("{node} does not commit an older term's entry yet")
                .because(rationale::OLDER_TERM)
                .by(&[Rule::CommitOwnTermOnly])
                .shows("held by a quorum", &pair(*index, *entry_term))
                .shows("currentTerm", term)
        }
        Event::MessageIgnored { from, reason } => {
            reasons::ignored(*reason, with!(out, from)).set_sentence("{node} ignored a message from {from}: {reason}.")
        }
        Event::ProposalRejected { leader, overloaded, limit } => {
            with!(out, leader, limit).set_sentence("{node} rejected a client's proposal: {reason}.").cites("Raft §8");
            match (overloaded, limit, leader) {
                (true, Some(_), _) => out.reason("too many proposals are uncommitted; the limit is {limit}"),
                (true, None, _) => out.reason("too many proposals are uncommitted"),
                (false, _, Some(_)) => {
                    out.reason("it believes that {leader} is the leader").because(rationale::NOT_LEADER)
                }
                (false, _, None) => {
                    out.reason("it is not the leader and does not know of one").because(rationale::NOT_LEADER)
                }
            }
        }
        Event::ProposalRejectedInTransfer { to } => with!(out, to)
            .set_sentence("{node} rejected a client's proposal: it is transferring leadership to {to}.")
            .because(rationale::TRANSFER),
        Event::ProposalTooLarge { bytes, limit } => with!(out, bytes = Bytes(*bytes), limit = Bytes((*limit).into()))
            .set_sentence("{node} rejected a client's proposal as too large: it has {bytes}, but the limit is {limit}.")
            .cites("Raft §8"),
        Event::WindowFull { follower, limit } => with!(out, follower, limit)
            .set_sentence("{node} pauses replication to {follower}: its in-flight window of {limit} is full.")
            .shows("window", limit),
        Event::AcknowledgedEarly { index, term, commit } => with!(out, index, term, commit)
            .set_sentence(
                "{node} acknowledged a relaxed command early: entry {index} of term {term} is on its own disk, and its \
                 commit index is {commit}.",
            )
            .because(EARLY)
            .by(&[Rule::EarlyAnswerIsDurable])
            .shows("entry", &pair(*index, *term))
            .shows("committed up to", commit),

        Event::MembershipActivated { index, members } => reasons::part(members, with!(out, index, members))
            .clause("which", if index.0 == 0 { "that it started with" } else { "at index {index}" })
            .set_sentence("{node} uses the configuration {which}{part}: {members}.")
            .detail("{node} uses the configuration with {members}")
            .shows("members", members)
            .adopts(members),
        Event::ChangeRejected { reason } => reasons::change(*reason, out)
            .set_sentence("{node} rejected the membership change: {reason}.")
            .headline("{node} rejected the membership change")
            .responds(OperatorOutcome::Rejected),
        Event::ChangeAccepted { index, members } => with!(out, index, members)
            .set_sentence(
                "{node} accepted the membership change at index {index}: {members}. The change applies at once and is \
                 not committed yet.",
            )
            .headline("{node} accepted the membership change at index {index}")
            .because(rationale::JOINT)
            .by(&[Rule::ConfigurationFollowsLog])
            .responds(OperatorOutcome::Accepted),
        Event::ChangeOver { index, fate } => {
            with!(out, index).because(rationale::JOINT).by(&[Rule::ConfigurationFollowsLog]);
            match fate {
                ChangeOutcome::Committed => out
                    .set_sentence("{node}'s membership change at index {index} is committed.")
                    .detail("the membership change at index {index} is committed")
                    .responds(OperatorOutcome::Committed),
                ChangeOutcome::RolledBack => out
                    .set_sentence(
                        "{node}'s membership change at index {index} is rolled back: another leader's log has replaced \
                         it.",
                    )
                    .headline("the membership change at index {index} is rolled back at {node}")
                    .responds(OperatorOutcome::RolledBack),
                ChangeOutcome::Unknown => out
                    .set_sentence(
                        "{node} does not know the outcome of the membership change that it accepted at index {index}: \
                         a snapshot has replaced its log.",
                    )
                    .headline("{node} does not know the outcome of the membership change at index {index}")
                    .responds(OperatorOutcome::Unknown),
            }
        }
        Event::LearnerCaughtUp { learner, index } => with!(out, learner, index)
            .set_sentence("{learner} has caught up with {node}'s log, up to index {index}, and can be promoted.")
            .headline("{learner} has caught up and can be promoted")
            .because(rationale::CAUGHT_UP)
            .by(&[Rule::PromoteCaughtUp])
            .responds(OperatorOutcome::CaughtUp),
        Event::FeederChosen { node: receiver, feeder } => with!(out, receiver, feeder = feeder.unwrap_or(out.node))
            .set_sentence(match feeder {
                Some(_) => {
                    "{node} lets {feeder}, a nearby voter, send the entries to {receiver}; the replies still go to \
                     {node}."
                }
                None => "{node} sends the entries to {receiver} itself: no responsive nearby voter has them.",
            })
            .detail("{receiver} now gets committed entries from {feeder}")
            .because(rationale::FEEDER)
            .by(&[Rule::FeederSendsCommitted]),
        Event::ProjectionSent { edge, index, bytes } => with!(out, edge, index, bytes)
            .set_sentence(
                "{node} sends {edge} its part of the state at index {index} ({bytes} bytes): {edge} stores other \
                 ranges, or needs entries that {node} has compacted.",
            )
            .headline("{node} sends {edge} its part of the state at index {index}")
            .because(rationale::EDGE)
            .by(&[Rule::EdgeResyncs])
            .shows(LAST_INCLUDED, index)
            .shows("bytes", bytes),

        Event::SnapshotStarted { index, previous, reason } => reasons::snapshot(*reason, with!(out, index))
            .set_sentence("{node} started a snapshot of its state at index {index}: {reason}.")
            .because(rationale::SNAPSHOT)
            .by(&[Rule::SnapshotCarriesSessions])
            .shows(LAST_INCLUDED, index)
            .shows("previous snapshot", previous),
        Event::LogCompacted { snapshot: index, bytes, base, dropped } => {
            with!(out, index, bytes, base, entries = Entries(*dropped))
                .clause("log", if *dropped == 0 { "keeps its log" } else { "drops {entries} up to index {base}" })
                .set_sentence("{node} writes its snapshot through index {index} ({bytes} bytes) and {log}.")
                .headline("{node} stores a snapshot through index {index}")
                .mark(MarkKind::SnapshotTaken)
                .because(rationale::SNAPSHOT)
                .shows(LAST_INCLUDED, index)
                .shows("bytes", bytes)
                .shows("log starts after", base)
        }
        Event::SnapshotTransferStarted { follower, next, base, index, bytes } => {
            with!(out, follower, next, base, index, bytes)
                .set_sentence(
                    "{node} sends {follower} its snapshot through index {index} ({bytes} bytes): {follower} needs \
                     entry {next}, but {node}'s log starts after index {base}.",
                )
                .headline("{node} sends {follower} its snapshot through index {index}")
                .mark(MarkKind::SnapshotSent)
                .because(rationale::INSTALL)
                .shows("nextIndex", next)
                .shows("log starts after", base)
                .shows(LAST_INCLUDED, index)
                .shows("bytes", bytes)
        }
        Event::SnapshotTransferResumed { follower, index, offset } => with!(out, follower, index, offset)
            .set_sentence("{node} resumes sending {follower} the snapshot through index {index}, at byte {offset}.")
            .detail("{node} resumes {follower}'s snapshot at byte {offset}")
            .because(rationale::RESUME)
            .by(&[Rule::SnapshotRetry])
            .shows(LAST_INCLUDED, index)
            .shows("offset", offset),
        Event::SnapshotTransferEnded { follower, index } => with!(out, follower, index)
            .set_sentence("{node} knows that {follower} has all entries up to index {index}, and resumes replication.")
            .because(rationale::INSTALLED)
            .by(&[Rule::SnapshotDurableBeforeReply])
            .shows(LAST_INCLUDED, index),
        Event::SnapshotAccepted { leader, last: (index, term), bytes, superseded } => with!(out, leader, index)
            .set_sentence(
                "{node} received all of {leader}'s snapshot through index {index} and replaces its log with it.",
            )
            .headline("{node} installs {leader}'s snapshot through index {index}")
            .mark(MarkKind::SnapshotInstalled)
            .because(rationale::INSTALLED)
            .by(&[Rule::SnapshotDurableBeforeReply, Rule::StaleSnapshotIgnored])
            .shows("last included", &pair(*index, *term))
            .shows("bytes", bytes)
            .shows("previous last index", superseded),
        Event::SnapshotNotNeeded { leader, index, commit } => with!(out, leader, index, commit)
            .reason(if index <= commit { "its own commit index is {commit}" } else { "its log holds that entry" })
            .set_sentence("{node} does not need {leader}'s snapshot through index {index}: {reason}.")
            .because(rationale::KEEP_LOG)
            .by(&[Rule::StaleSnapshotIgnored, Rule::SnapshotKeepsNewerLog])
            .shows(LAST_INCLUDED, index)
            .shows("commit index", commit),
        Event::SnapshotPartsDropped { leader, index, received, by } => {
            with!(out, leader, index, received, by)
                .set_sentence("{node} discards {received} bytes of the snapshot through index {index}: {reason}.")
                .detail("{node} discards its partial snapshot through index {index}")
                .shows(LAST_INCLUDED, index)
                .shows("bytes", received);
            match by {
                Some(_) => out.reason("{leader} sends the one through index {by} instead").because(rationale::INSTALL),
                None => out.reason("{leader} has sent the entries instead").because(rationale::KEEP_LOG),
            }
        }
        Event::SnapshotRestored { index } => with!(out, index)
            .set_sentence("{node} restored its state from the snapshot through index {index}.")
            .headline("{node} restored its state from the snapshot through index {index}")
            .because(rationale::INSTALLED)
            .shows(LAST_INCLUDED, index),

        Event::DiskHangs { waited } => with!(out, waited)
            .set_sentence(
                "{node}'s disk has not completed a write for {waited}, so it leaves leadership to other nodes.",
            )
            .headline("{node}'s disk is stalled: it will not lead")
            .because(rationale::DISK)
            .cites("thesis §3.10")
            .by(&[Rule::LeaderDiskWorks])
            .shows("waited", waited),
        Event::CheckQuorumFailed { heard, within } => with!(out, heard, span = within)
            .set_sentence("{node} has heard only from {heard} for {span}, which is not a quorum.")
            .because(rationale::CHECK_QUORUM)
            .by(&[Rule::CheckQuorum, Rule::VotersConfirm])
            .shows("heard", heard)
            .shows("maximum election timeout", within),
        Event::ReadsForwarded { leader, reads } => with!(out, leader, reads = Reads(*reads))
            .set_sentence("{node} requested a read index from {leader} for {reads}.")
            .because(rationale::READ_INDEX),
        Event::ReadsHeld { reads, term } => with!(out, term, reads = Reads(*reads))
            .set_sentence("{node} defers {reads}: it has not committed an entry in term {term} yet.")
            .because(rationale::OWN_TERM_FIRST)
            .by(&[Rule::ReadWaitsForOwnTermCommit]),
        Event::ReadRoundBegan { round, reads, index } => with!(out, round, index, reads = Reads(*reads))
            .set_sentence("{node} started round {round} to confirm its leadership for {reads} at index {index}.")
            .because(rationale::READ_INDEX)
            .by(&[Rule::ReadIndexConfirmsLeadership, Rule::VotersConfirm])
            .shows("round", round)
            .shows("read index", index),
        Event::ReadRoundConfirmed { round, reads, index } => with!(out, round, index, reads = Reads(*reads))
            .set_sentence(
                "{node} can serve {reads} at index {index}: a quorum confirmed its leadership in round {round}.",
            )
            .detail("{node} still leads: a quorum confirmed it for {reads}")
            .because(rationale::READ_INDEX)
            .by(&[Rule::ReadIndexConfirmsLeadership, Rule::VotersConfirm])
            .shows("round", round)
            .shows("read index", index),
        Event::ReadByLease { index, left } => with!(out, index, left)
            .set_sentence("{node} serves a read at index {index} under its lease, which expires in {left}.")
            .detail("{node} serves a read under its lease")
            .because(rationale::LEASE)
            .by(&[Rule::LeaseFromSend, Rule::LeaseDriftBound, Rule::LeaseEndsAtTransfer, Rule::VoteLease])
            .shows("read index", index)
            .shows("lease left", left),
        Event::ReadServed { index, consistency: ReadConsistency::Index } => with!(out, index)
            .set_sentence("{node} served a read from its state machine after applying index {index}.")
            .because(rationale::READ_INDEX),
        Event::ReadServed { index, consistency: ReadConsistency::Lease } => with!(out, index)
            .set_sentence("{node} served a read under its lease, after applying index {index}.")
            .because(rationale::LEASE),
        Event::ReadServed { index, consistency: ReadConsistency::Stale } => with!(out, index)
            .set_sentence("{node} served a stale read at its applied index {index}.")
            .because(rationale::STALE),
        Event::ReadsRejected { reads, leader } => with!(out, leader, reads = Reads(*reads))
            .set_sentence(match leader {
                Some(_) => "{node} rejected {reads}: it believes that {leader} is the leader.",
                None => "{node} rejected {reads}: it is not the leader and does not know of one.",
            })
            .because(rationale::NOT_LEADER)
            .cites("thesis §6.4"),

        Event::TransferBegan { to, lacks, within } => with!(out, to, entries = Entries(*lacks), span = within)
            .set_sentence(
                "{node} transfers leadership to {to}, which is {entries} behind; the transfer times out after {span}.",
            )
            .headline("{node} transfers leadership to {to}")
            .because(rationale::TRANSFER)
            .by(&[Rule::TransferHasDeadline])
            .shows("lacks", &Entries(*lacks))
            .shows("times out after", within)
            .responds(OperatorOutcome::TransferBegan),
        Event::TimeoutNowSent { to } => with!(out, to)
            .set_sentence("{node} told {to} to campaign at once: {to} holds the whole log.")
            .because(rationale::TRANSFER)
            .by(&[Rule::LeaseEndsAtTransfer]),
        Event::TimeoutNowTaken { from } => with!(out, from)
            .set_sentence("{node} campaigns immediately at the request of {from}, the leader.")
            .detail("{node} campaigns at {from}'s request")
            .because(rationale::TRANSFER)
            .succession(Succession::Transferred),
        Event::TransferAborted { to } => with!(out, to)
            .set_sentence("{node} aborted the leadership transfer to {to} and remains leader.")
            .headline("{node} remains leader: {to} did not take over")
            .because(rationale::TRANSFER)
            .by(&[Rule::TransferHasDeadline]),
        Event::TransferRejected { to, reason } => reasons::transfer(*reason, with!(out, to))
            .set_sentence("{node} does not transfer leadership to {to}: {reason}.")
            .headline("{node} does not transfer leadership to {to}")
            .cites("thesis §3.10")
            .responds(OperatorOutcome::TransferRejected),
        Event::TransferOver { to, leader } if to == leader => with!(out, to)
            .set_sentence("{to} leads: {node} completed the leadership transfer.")
            .because(rationale::TRANSFER)
            .responds(OperatorOutcome::Transferred),
        Event::TransferOver { to, leader } => {
            // If the node still leads, `TransferAborted` supplies the line.
            if *leader != out.node {
                out.headline("{to} did not take over from {node}: {leader} leads");
            }
            with!(out, to, leader)
                .set_sentence("{node} was transferring leadership to {to}, but the transfer failed: {leader} leads.")
                .because(rationale::TRANSFER)
                .responds(OperatorOutcome::NotTransferred)
        }
        Event::LeadershipPreferred { to, zone, own: own_zone, calm: stable_for } => {
            // Zones are displayed 1-based.
            let zone = zone.saturating_add(1);
            let own_zone = own_zone.map(|index| text!("zone {number}", number = index.saturating_add(1)));
            with!(out, to, zone, own_zone, stable_for)
                .set_sentence(
                    "{node} wants {to} to lead: {to} is in preferred zone {zone}, and {node} in {own_zone}. {to} is \
                     responsive and caught up, and the cluster has been stable for {stable_for}.",
                )
                .headline("{to} in zone {zone} is the preferred leader")
                .because(rationale::PREFERENCE)
                .by(&[Rule::HandOverInCalm])
                .shows("target's zone", &zone)
                .shows("own zone", &own_zone)
                .shows("stable for", stable_for)
        }
    };
}

#[cfg(test)]
#[path = "describe_tests.rs"]
mod tests;
