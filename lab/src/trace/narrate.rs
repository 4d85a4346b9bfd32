//! Which short line does a record get in the list of events, and is it read aloud?
//!
//! Most records have none: a message that arrives is seen on the stage. What
//! has a line is either a headline (read by an ARIA live region) or a detail
//! (listed only). Whole sentences with rules are in `why`.

mod epoch;
mod evidence;
mod hotstuff;
mod hybrid;
mod pbft;

use quorumscope_core::event::{ChangeFate, Event, FollowerReason};
use quorumscope_core::protocols::raft;
use quorumscope_core::record::{Body, DropReason, Fate, Record, Verdict};
use quorumscope_core::types::{NodeId, RecordId};

use super::why::{Named, all_nodes, named, operation_of};
use super::words::{self, entries, fill, line as text, list, members, reads, votes};

/// How much a line matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Weight {
    /// Listed only.
    Detail,
    /// Also read aloud.
    Headline,
}

/// A record in a few words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// The words, without a full stop.
    pub text: String,
    /// How much it matters.
    pub weight: Weight,
}

fn headline(text: String) -> Option<Line> {
    Some(Line { text, weight: Weight::Headline })
}

fn detail(text: String) -> Option<Line> {
    Some(Line { text, weight: Weight::Detail })
}

/// The line of `record`; `None` for what is only drawn. `lookup` finds the sending of messages.
#[must_use]
pub fn line<'a>(record: &Record, lookup: impl Fn(RecordId) -> Option<&'a Record>) -> Option<Line> {
    let node = record.node.unwrap_or_default();
    let here = |template| fill(template, &[("node", &node)]);
    match &record.body {
        Body::Noted(event) => note(node, event),
        Body::Began(began) => headline(fill(text::BEGAN, &[("name", &began.name), ("nodes", &list(&began.nodes))])),
        Body::Started { new_disk: true, .. } => headline(here(text::NEW_DISK)),
        Body::Started { incarnation, .. } if incarnation.0 > 1 => headline(here(text::RESTARTED)),
        Body::Started { .. } => detail(here(text::STARTED)),
        Body::Crashed { .. } => headline(here(text::CRASHED)),
        Body::Paused => headline(here(text::PAUSED)),
        Body::Resumed => headline(here(text::RESUMED)),
        Body::Broke { fact } => headline(fill(text::BROKE, &[("node", &node), ("fact", fact)])),
        Body::Dropped { message, reason } => match reason {
            DropReason::Loss | DropReason::SenderCrashed | DropReason::Hand => about(text::DROPPED, *message, lookup),
            // A headline has told of the crash or the cut; every message that it costs would drown the list.
            DropReason::Cut | DropReason::ReceiverDown => None,
        },
        Body::Held { message } => about(text::HELD, *message, lookup),
        Body::LinksCut { cut } => headline(words::links_cut(cut, &all_nodes(record, &lookup))),
        Body::ClockChanged { .. } => detail(here(text::CLOCK_CHANGED)),
        Body::ConditionChanged { text } => headline(text.clone()),
        Body::Lies { tricks, .. } => headline(fill(text::LIES, &[("node", &node), ("tricks", &tricks.join(", "))])),
        Body::Asked { client, to, operation, attempt, .. } => {
            let template = if *attempt > 1 { text::ASKED_AGAIN } else { text::ASKED };
            detail(fill(template, &[("client", client), ("operation", operation), ("to", to)]))
        }
        Body::Told { client, number, verdict, result } => {
            let template = match verdict {
                Verdict::Ok => text::TOLD_OK,
                Verdict::Failed => text::TOLD_FAILED,
                Verdict::Unknown => text::TOLD_UNKNOWN,
                Verdict::Early => text::TOLD_EARLY,
            };
            let result = words::told(*verdict, result, operation_of(record, &lookup));
            detail(fill(template, &[("client", client), ("number", &number.0), ("result", &result)]))
        }
        // What is proven by it follows at once, in a line of its own.
        Body::Heard { equal, needed, .. } if equal >= needed => None,
        Body::Heard { client, number, by, result, equal, needed } => {
            detail(words::reply(text::HEARD, [client, &number.0, by], result, (*equal, *needed)))
        }
        Body::EarlyJudged { client, number, fate, .. } => {
            let said = |template| fill(template, &[("client", client), ("number", &number.0)]);
            match fate {
                Fate::Open => None,
                Fate::Safe => detail(said(text::EARLY_SAFE)),
                Fate::Lost => headline(said(text::EARLY_LOST)),
            }
        }
        Body::Decided { index, .. } => headline(fill(text::DECIDED, &[("index", index)])),
        Body::Violated { property, detail } => {
            headline(fill(text::VIOLATED, &[("property", property), ("detail", detail)]))
        }
        Body::Gap { .. } => headline(text::GAP.into()),
        Body::Ended => headline(text::ENDED.into()),
        Body::Delivered { .. }
        | Body::DeadlineReached
        | Body::Written { .. }
        | Body::Proposed { .. }
        | Body::AppliedThrough { .. }
        | Body::Sent { .. }
        | Body::WriteBegan(_)
        | Body::Answered { .. }
        | Body::Status(_)
        | Body::NodeState(_)
        | Body::SnapshotTaken { .. }
        | Body::SnapshotAsked
        | Body::Departed { .. } => None,
    }
}

fn about<'a>(template: &str, message: RecordId, lookup: impl Fn(RecordId) -> Option<&'a Record>) -> Option<Line> {
    let Named { message, from, to } = named(message, &lookup)?;
    detail(fill(template, &[("message", &message), ("from", &from), ("to", &to)]))
}

/// Roles are headlines; votes and repairs are details; the rest is drawn.
fn note(node: NodeId, event: &Event) -> Option<Line> {
    match event {
        Event::Raft(raft::Event::BecameFollower { reason: FollowerReason::Removed, .. }) => {
            headline(fill(text::REMOVED, &[("node", &node)]))
        }
        Event::Raft(raft::Event::BecameFollower { term, reason: FollowerReason::QuorumLost, .. }) => {
            headline(fill(text::QUORUM_LOST, &[("node", &node), ("term", &term.0)]))
        }
        Event::Raft(raft::Event::DiskHangs { .. }) => headline(fill(text::DISK_HANGS, &[("node", &node)])),
        Event::Raft(raft::Event::BecameFollower { reason: FollowerReason::LeaderSilent, .. }) => {
            detail(fill(text::LEADER_SILENT, &[("node", &node)]))
        }
        // Who has no vote follows too, and is no follower for that.
        Event::Raft(raft::Event::BecameFollower {
            term,
            leader: Some(leader),
            reason: FollowerReason::LeaderOfThisTerm,
        }) => detail(fill(text::FOLLOWS, &[("node", &node), ("leader", leader), ("term", &term.0)])),
        Event::Raft(raft::Event::BecameFollower { term, .. }) => {
            detail(fill(text::FOLLOWER, &[("node", &node), ("term", &term.0)]))
        }
        Event::Raft(raft::Event::BecamePreCandidate { prospective }) => {
            detail(fill(text::PRE_CANDIDATE, &[("node", &node), ("term", &prospective.0)]))
        }
        Event::Raft(raft::Event::BecameCandidate { term }) => {
            headline(fill(text::CANDIDATE, &[("node", &node), ("term", &term.0)]))
        }
        Event::Raft(raft::Event::BecameLeader { term, votes: voters }) => {
            headline(fill(text::LEADER, &[("node", &node), ("term", &term.0), ("count", &votes(voters.len()))]))
        }
        Event::Raft(raft::Event::VoteDecided { pre_vote, term, candidate, refusal, .. }) => {
            let template = match (pre_vote, refusal) {
                (false, None) => text::VOTED,
                (false, Some(_)) => text::REFUSED,
                (true, None) => text::PRE_VOTED,
                (true, Some(_)) => text::PRE_REFUSED,
            };
            detail(fill(template, &[("node", &node), ("candidate", candidate), ("term", &term.0)]))
        }
        Event::Raft(raft::Event::EntriesAppended { first, last, .. }) => {
            detail(fill(text::APPENDED, &[("node", &node), ("entries", &entries(*first, *last))]))
        }
        Event::Raft(raft::Event::LogTruncated { from, through, .. }) => {
            detail(fill(text::TRUNCATED, &[("node", &node), ("entries", &entries(*from, *through))]))
        }
        Event::Raft(raft::Event::AppendRefused { leader, .. }) => {
            detail(fill(text::APPEND_REFUSED, &[("node", &node), ("leader", leader)]))
        }
        Event::Raft(raft::Event::MembershipActs { members: acting, .. }) => {
            detail(fill(text::MEMBERS, &[("node", &node), ("members", &members(acting))]))
        }
        Event::Raft(raft::Event::ChangeAccepted { index, .. }) => {
            headline(fill(text::CHANGE_ACCEPTED, &[("node", &node), ("index", index)]))
        }
        Event::Raft(raft::Event::ChangeOver { index, fate }) => {
            let values: [(&str, &dyn core::fmt::Display); 2] = [("node", &node), ("index", index)];
            match fate {
                ChangeFate::Committed => detail(fill(text::CHANGE_COMMITTED, &values)),
                ChangeFate::RolledBack => headline(fill(text::CHANGE_ROLLED_BACK, &values)),
                ChangeFate::Unknown => headline(fill(text::CHANGE_UNKNOWN, &values)),
            }
        }
        Event::Raft(raft::Event::LearnerCaughtUp { learner, .. }) => {
            headline(fill(text::CAUGHT_UP, &[("learner", learner)]))
        }
        // Who took over is told as the new leader, and who leads on as one that gave the transfer up.
        Event::Raft(raft::Event::TransferOver { to, leader }) if to != leader && *leader != node => {
            headline(fill(text::TRANSFER_FAILED, &[("node", &node), ("to", to), ("leader", leader)]))
        }
        Event::Raft(raft::Event::ChangeRefused { .. }) => headline(fill(text::CHANGE_REFUSED, &[("node", &node)])),
        Event::Raft(raft::Event::LogCompacted { snapshot, .. }) => {
            headline(fill(text::COMPACTED, &[("node", &node), ("index", snapshot)]))
        }
        Event::Raft(raft::Event::SnapshotTransferStarted { follower, index, .. }) => {
            headline(fill(text::TRANSFER_STARTED, &[("node", &node), ("follower", follower), ("index", index)]))
        }
        Event::Raft(raft::Event::FeederChosen { node: fed, feeder: Some(feeder) }) => {
            detail(fill(text::FEEDER_CHOSEN, &[("node", fed), ("feeder", feeder)]))
        }
        Event::Raft(raft::Event::FeederChosen { node: fed, feeder: None }) => {
            detail(fill(text::FEEDER_CHOSEN, &[("node", fed), ("feeder", &node)]))
        }
        Event::Raft(raft::Event::ProjectionSent { edge, index, .. }) => {
            headline(fill(text::PROJECTION, &[("node", &node), ("edge", edge), ("index", index)]))
        }
        Event::Raft(raft::Event::SnapshotTransferResumed { follower, offset, .. }) => {
            detail(fill(text::TRANSFER_RESUMED, &[("node", &node), ("follower", follower), ("offset", offset)]))
        }
        Event::Raft(raft::Event::SnapshotPartsDropped { index, .. }) => {
            detail(fill(text::PARTS_DROPPED, &[("node", &node), ("index", index)]))
        }
        Event::Raft(raft::Event::SnapshotRestored { index }) => {
            headline(fill(text::INSTALLED, &[("node", &node), ("index", index)]))
        }
        Event::Raft(raft::Event::CommitHeld { .. }) => detail(fill(text::COMMIT_HELD, &[("node", &node)])),
        Event::Raft(raft::Event::TransferBegan { to, .. }) => {
            headline(fill(text::TRANSFER_BEGAN, &[("node", &node), ("to", to)]))
        }
        Event::Raft(raft::Event::LeadershipPreferred { to, zone, .. }) => {
            headline(fill(text::PREFERRED, &[("to", to), ("zone", &zone.saturating_add(1))]))
        }
        Event::Raft(raft::Event::TimeoutNowTaken { from }) => {
            detail(fill(text::TIMEOUT_NOW_TAKEN, &[("node", &node), ("from", from)]))
        }
        Event::Raft(raft::Event::TransferAborted { to }) => {
            headline(fill(text::TRANSFER_ABORTED, &[("node", &node), ("to", to)]))
        }
        Event::Raft(raft::Event::TransferRefused { to, .. }) => {
            headline(fill(text::TRANSFER_REFUSED, &[("node", &node), ("to", to)]))
        }
        Event::Raft(raft::Event::ReadRoundConfirmed { reads: count, .. }) => {
            detail(fill(text::READ_CONFIRMED, &[("node", &node), ("reads", &reads(*count))]))
        }
        Event::Raft(raft::Event::ReadByLease { .. }) => detail(fill(text::READ_LEASE, &[("node", &node)])),
        Event::Pbft(event) => pbft::note(node, event),
        Event::Opening(event) => {
            let line = pbft::note(node, event)?;
            Some(Line { text: fill(words::hybrid::line::OF_OPENING, &[("line", &line.text)]), ..line })
        }
        Event::HotStuff(event) => hotstuff::note(node, event),
        Event::Rounds(event) => hybrid::round(node, event),
        Event::Hybrid(event) => hybrid::note(node, event),
        Event::Evidence(event) => evidence::note(node, event),
        Event::Epoch(event) => epoch::note(node, event),
        Event::Raft(raft::Event::QuorumUnheard { .. })
        | Event::Raft(raft::Event::ReadsForwarded { .. })
        | Event::Raft(raft::Event::ReadsHeld { .. })
        | Event::Raft(raft::Event::ReadRoundBegan { .. })
        | Event::Raft(raft::Event::ReadServed { .. })
        | Event::Raft(raft::Event::ReadsRefused { .. })
        | Event::Raft(raft::Event::TimeoutNowSent { .. })
        | Event::Raft(raft::Event::ProposalRefusedInTransfer { .. })
        | Event::Raft(raft::Event::Recovered { .. })
        | Event::Raft(raft::Event::ElectionTimerSet { .. })
        | Event::Raft(raft::Event::TermAdopted { .. })
        | Event::Raft(raft::Event::VoteCounted { .. })
        | Event::Raft(raft::Event::AppendAccepted { .. })
        | Event::Raft(raft::Event::NextIndexMoved { .. })
        | Event::Raft(raft::Event::CommitAdvanced { .. })
        | Event::Raft(raft::Event::MessageIgnored { .. })
        | Event::Raft(raft::Event::SnapshotStarted { .. })
        | Event::Raft(raft::Event::SnapshotTransferEnded { .. })
        | Event::Raft(raft::Event::SnapshotAccepted { .. })
        | Event::Raft(raft::Event::SnapshotNotNeeded { .. })
        | Event::Raft(raft::Event::ProposalRefused { .. })
        | Event::Raft(raft::Event::ProposalTooLarge { .. })
        | Event::Raft(raft::Event::AnsweredEarly { .. })
        | Event::Raft(raft::Event::TransferOver { .. })
        | Event::Raft(raft::Event::WindowFull { .. }) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorumscope_core::record::Endpoint;
    use quorumscope_core::types::{Incarnation, Mono, Term, Time};

    fn spoken(body: Body) -> Option<(String, Weight)> {
        let record = Record {
            id: RecordId { origin: NodeId(0), sequence: 1 },
            cause: None,
            at: Time(0),
            node: Some(NodeId(1)),
            mono: Mono(0),
            body,
        };
        line(&record, |_| None).map(|line| (line.text, line.weight))
    }

    #[test]
    fn an_election_is_read_aloud() {
        let candidate = Body::Noted(Event::Raft(raft::Event::BecameCandidate { term: Term(2) }));
        assert_eq!(spoken(candidate), Some(("n1 became candidate in term 2".into(), Weight::Headline)));
        let votes = vec![NodeId(1), NodeId(2), NodeId(4)];
        let leader = Body::Noted(Event::Raft(raft::Event::BecameLeader { term: Term(2), votes }));
        assert_eq!(spoken(leader), Some(("n1 became leader in term 2 with 3 votes".into(), Weight::Headline)));
    }

    #[test]
    fn a_first_start_is_a_detail_and_a_restart_is_not() {
        let started = |count, new_disk| {
            let incarnation = Incarnation(count);
            Body::Started { incarnation, mono: Mono(0), rate_ppm: 1_000_000, new_disk }
        };
        assert_eq!(spoken(started(1, false)), Some(("n1 started".into(), Weight::Detail)));
        assert_eq!(spoken(started(2, false)), Some(("n1 restarted from its store".into(), Weight::Headline)));
        let wiped = "n1 started with a new disk, and may not vote";
        assert_eq!(spoken(started(2, true)), Some((wiped.into(), Weight::Headline)));
    }

    #[test]
    fn cut_links_are_counted_and_mended_ones_are_said() {
        let ends = (Endpoint::Node(NodeId(1)), Endpoint::Node(NodeId(2)));
        assert_eq!(spoken(Body::LinksCut { cut: vec![ends] }), Some(("Link cut: n1→n2".into(), Weight::Headline)));
        assert_eq!(spoken(Body::LinksCut { cut: vec![] }), Some(("Network healed".into(), Weight::Headline)));
    }

    #[test]
    fn what_is_only_drawn_has_no_line() {
        assert_eq!(spoken(Body::DeadlineReached), None);
    }
}
