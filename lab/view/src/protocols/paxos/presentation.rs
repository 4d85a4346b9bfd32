//! Display settings for Multi-Paxos.

use quorumscope_core::protocols::paxos::ReplicaStatus;
use quorumscope_core::record::{Detail, Role};
use quorumscope_core::rules::Rule;
use quorumscope_lab::state::NodeView;

use super::event_text::{ADOPT, CHOSEN, SNAPSHOT};
use super::{board, picture, tally};
use crate::event_text::Rationale;
use crate::presentation::{Presentation, Sections};

pub(crate) static PRESENTATION: Presentation = Presentation {
    title: "Multi-Paxos",
    term_noun: "ballot",
    role_label: |role| match role {
        Role::Follower => "acceptor",
        Role::Candidate => "proposer",
        Role::PreCandidate | Role::Leader | Role::Learner | Role::Observer | Role::Edge => role.name(),
    },
    ineffective_leader_label: proposer_label,
    node_notes: board::node_notes,
    campaign_phrase: "started a ballot",
    hard_state_phrase: "its promise and votes",
    initial_role: Rationale(
        "Every node is an [[acceptor]]. It also proposes once it starts a [[ballot]].",
        "Paxos §2.5",
    ),
    persistence: (
        Rationale("An acceptor persists its promise and its votes before it replies.", "Paxos §2.5"),
        &[Rule::PaxosPersistPromise, Rule::PaxosPersistAccepted],
    ),
    sections: Sections {
        network: "Paxos §2.1",
        clients: "Paxos §3",
        retries: "Paxos §3",
        snapshots: SNAPSHOT.section(),
    },
    commit_rationale: CHOSEN,
    commit_rules: &[Rule::PaxosCountOneBallot],
    conflict_rationale: ADOPT,
    commit_sentence: "Instance {index} is chosen: a majority has stored its value in one ballot.",
    commit_line: "instance {index} is chosen",
    board: Some(("Instances", board::instance_table)),
    tally: tally::proposer_tally,
    members_at: |view, node| match paxos_status(node) {
        Some(replica) => replica.members.clone(),
        None => view.members_in_log(node),
    },
    commit_support: |_, view, instance, _| board::commit_support(view, instance),
    commit_caption: board::chosen_caption,
    explain_committed: |_, _, _, _, out| _ = out.set_sentence(PRESENTATION.commit_sentence).set_rationale(CHOSEN),
    message_label: picture::message_label,
    accepted_entries: picture::accepted_entries,
    node_sets: picture::node_sets,
    ..Presentation::BASE
};

/// A heartbeat interval of at least this many microseconds is too long to keep other nodes from proposing.
const NO_HEARTBEAT_US: u64 = 60_000_000;

/// Heartbeats make a proposer the distinguished proposer (§2.4). Without them, this is the leaderless Paxos of §2.2.
fn proposer_label(node: &NodeView) -> Option<&'static str> {
    let timer = node.status.timer?;
    let interval_us = timer.deadline.0.saturating_sub(timer.armed.0);
    if interval_us >= NO_HEARTBEAT_US { Some("proposer") } else { None }
}

/// The status of a running node.
pub(super) fn paxos_status(node: &NodeView) -> Option<&ReplicaStatus> {
    if let Detail::Paxos(replica) = node.status.detail.as_deref()? { Some(replica) } else { None }
}
