//! The hybrid's vote board.
//!
//! In the two-round mode, the columns are the leader's append, the acknowledgements that form a prepare certificate,
//! and the signatures that form a commit certificate. The leader counts them one by one, and the other replicas learn
//! them all at once from a certificate. Then come the alarms that end the two-round mode, the stop statements, and
//! PBFT's own grid.

use quorumscope_core::protocols::hybrid::rounds::{self, LinkStatus};
use quorumscope_core::protocols::hybrid::{Phase, ReplicaStatus};
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::record::Detail;
use quorumscope_core::types::NodeId;

use crate::presentation::view_model::{Board, VoteColumn, VoteGroup, VoteMark, VoteProgress};
use crate::protocols::pbft;
use crate::protocols::replica::board;
use crate::text::text;
use crate::view::View;

pub(super) fn grids(view: &View, max_groups: usize) -> Board {
    board::replica_grids(view, &|node, detail, quorum| {
        let Detail::Hybrid(replica) = detail else { return None };
        Some((describe_activity(replica, node.status.leader), vote_groups(replica, quorum, max_groups)))
    })
}

fn vote_groups(replica: &ReplicaStatus, quorum: &ByzantineQuorum, max_groups: usize) -> Vec<VoteGroup> {
    match (&replica.bft, &replica.rounds) {
        (Some(bft), _) => pbft::board::vote_groups(bft, quorum, max_groups),
        (None, Some(rounds)) => {
            let switch_votes = switch_group(replica, quorum);
            let max_links = if switch_votes.is_some() { max_groups.saturating_sub(1) } else { max_groups };
            let leader = quorum.primary_of(rounds.term);
            let newest_links = rounds.links.iter().skip(rounds.links.len().saturating_sub(max_links));
            newest_links.map(|link| link_group(link, leader, quorum)).chain(switch_votes).collect()
        }
        (None, None) => Vec::new(),
    }
}

fn describe_activity(replica: &ReplicaStatus, leader: Option<NodeId>) -> String {
    match (replica.phase, &replica.bft, &replica.rounds) {
        (Phase::Rounds, _, Some(rounds)) => describe_two_round_activity(rounds, leader),
        (Phase::Rounds | Phase::Stopped, ..) => "switching: stopped, awaits the decision".into(),
        (Phase::Opened, ..) => "switching: fetches PBFT's initial state".into(),
        (Phase::Bft, Some(bft), _) => text!("PBFT: {doing}", doing = pbft::board::describe_activity(bft)),
        (Phase::Bft, None, _) => String::new(),
    }
}

fn describe_two_round_activity(rounds: &rounds::ReplicaStatus, leader: Option<NodeId>) -> String {
    match (rounds.wishes, leader) {
        (Some(term), _) => text!("two-round, requests term {term}", term = term.0),
        (None, Some(leader)) if rounds.active => {
            text!("two-round, term {term}, leader {leader}", term = rounds.term.0, leader)
        }
        (None, _) => text!("two-round, waits for term {term} to start", term = rounds.term.0),
    }
}

fn link_group(link: &LinkStatus, leader: Option<NodeId>, quorum: &ByzantineQuorum) -> VoteGroup {
    let progress = match (link.committed, link.prepared) {
        (true, _) => (VoteProgress::Done, "committed"),
        (false, true) => (VoteProgress::Partial, "prepared"),
        (false, false) => (VoteProgress::Open, "not prepared yet"),
    };
    // The replica holds the chain link, so the leader must have sent it.
    let append_mark = |voter: &NodeId| if Some(*voter) == leader { VoteMark::Received } else { VoteMark::NotExpected };
    let append = VoteColumn {
        letter: "a",
        name: "append",
        short_name: "append",
        marks: quorum.voters().iter().map(append_mark).collect(),
        needed: 1,
        has_quorum: true,
    };
    let vote_column = |letter, short_name, name, senders: &[NodeId], has_quorum| VoteColumn {
        short_name,
        has_quorum,
        ..VoteColumn::from_senders(letter, name, quorum.voters(), senders, quorum.needed())
    };
    let columns = vec![
        append,
        vote_column(
            "k",
            "acknowledged",
            "acknowledged: a quorum forms a prepare certificate",
            &link.acknowledged,
            link.prepared || link.committed,
        ),
        vote_column(
            "n",
            "confirmed the prepare certificate",
            "confirmed the prepare certificate: a quorum forms a commit certificate",
            &link.named,
            link.committed,
        ),
    ];
    board::sequence_group(link.sequence, link.hash, Some(link.requests), progress, columns)
}

/// The alarms that a replica has received and, once it has stopped, the stop statements.
fn switch_group(replica: &ReplicaStatus, quorum: &ByzantineQuorum) -> Option<VoteGroup> {
    let (label, template, senders, column) = match replica.phase {
        Phase::Rounds if replica.alarms.is_empty() => return None,
        Phase::Rounds => {
            let column = VoteColumn::from_senders("al", "alarm", quorum.voters(), &replica.alarms, quorum.one_honest());
            ("alarm", "alarms from {by}: {needed} end two-round mode", &replica.alarms, column)
        }
        Phase::Stopped | Phase::Opened => {
            let column =
                VoteColumn::from_senders("st", "stop statement", quorum.voters(), &replica.stops, quorum.needed());
            ("stop", "stop statements from {by}: {needed} decide PBFT's initial state", &replica.stops, column)
        }
        Phase::Bft => return None,
    };
    Some(board::single_column_group(label.into(), text!(template, by = senders, needed = column.needed), column))
}
