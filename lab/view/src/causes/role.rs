//! Explains a node's role.
//!
//! A node that is down is explained by its crash. A node without a vote is explained by the reconfiguration that
//! removed the vote, across restarts. For a voter, `describe` marks the events that change roles.

use quorumscope_core::record::{Body, Record, Role};
use quorumscope_core::types::{NodeId, RecordId};
use quorumscope_lab::state::{Liveness, NodeView};

use super::{ExplainedRecord, Explanation, Records, explain};
use crate::event_text::{Description, RoleCause, bind};
use crate::members::MemberStatus;
use crate::protocols::replica::event_text::OPERATOR;
use crate::{View, view_model};

/// Explains the role of `node` in `view`. `newest_first` are the records that produced this view.
#[must_use]
pub fn explain_role<'a>(
    mut newest_first: impl Iterator<Item = &'a Record>,
    lookup: impl Fn(RecordId) -> Option<&'a Record>,
    view: &View,
    node: NodeId,
) -> Option<ExplainedRecord> {
    let node_view = view.nodes.get(&node)?;
    let status = view.member_status(node);
    let has_vote = matches!(status, MemberStatus::Voter | MemberStatus::Joining | MemberStatus::Leaving)
        && !matches!(node_view.status.role, Role::Learner | Role::Observer | Role::Edge);

    let is_from_node = |record: &&Record| record.node == Some(node);
    let record = match node_view.liveness {
        Liveness::Down => None,
        Liveness::Unknown => {
            newest_first.find(|record| is_from_node(record) && matches!(record.body, Body::Reporting(_)))
        }
        Liveness::Crashed | Liveness::Halted => newest_first
            .find(|record| is_from_node(record) && matches!(record.body, Body::Crashed { .. } | Body::Halted { .. })),
        Liveness::Paused => newest_first.find(|record| is_from_node(record) && matches!(record.body, Body::Paused)),
        Liveness::Up if view.is_abstaining(node_view) => {
            newest_first.find(|record| is_from_node(record) && matches!(record.body, Body::Started { .. }))
        }
        Liveness::Up if !has_vote => find_membership_cause(newest_first, view, node),
        Liveness::Up => (view.presentation().role_cause)(&mut newest_first.filter(is_from_node), node_view),
    }?;

    let explanation = match &record.body {
        Body::Began(began) => bind!(Description::with_text(node, &view.names), voters = began.voters)
            .set_sentence("{node} is on standby: the initial voters are {voters}.")
            .set_rationale(OPERATOR)
            .to_explanation(),
        _ if has_vote && !view.is_abstaining(node_view) && is_start(record) => {
            explain_initial_role(view, node, node_view)
        }
        _ => explain(record, view.protocol_name(), lookup, &view.names),
    };
    Some(ExplainedRecord { record: record.id, explanation })
}

/// Whether `record` is the start of a node, or the recovery of its state.
fn is_start(record: &Record) -> bool {
    let role_cause = Description::facts(record).and_then(|facts| facts.role_cause);
    matches!(role_cause, Some(RoleCause::Recovery)) || matches!(record.body, Body::Started { .. })
}

/// Explains the role of a voter that has not changed it since it started.
fn explain_initial_role(view: &View, node: NodeId, node_view: &NodeView) -> Explanation {
    let protocol = view.presentation();
    let out = &mut Description::with_text(node, &view.names);
    out.set_sentence("{node} has had this role since it started.").set_rationale(protocol.initial_role);
    if view.is_bft()
        && let Some(leader) = node_view.status.leader
    {
        let era = view_model::term_label(view.protocol_name(), node_view.epoch(), node_view.status.term);
        bind!(out, era, leader, title = (protocol.role_label)(Role::Leader))
            .set_sentence("{node} started in {era}, whose {title} is {leader}.");
    }
    out.to_explanation()
}

/// Finds the record that left a node without a vote: the earliest of the most recent configurations that give it its
/// current status. If the node has not received that configuration, another node's record is used.
fn find_membership_cause<'a>(
    newest_first: impl Iterator<Item = &'a Record>,
    view: &View,
    node: NodeId,
) -> Option<&'a Record> {
    let status = view.member_status(node);
    let mut own_streak = Streak::default();
    let mut others_streak = Streak::default();
    let mut latest_start = None;
    for record in newest_first {
        let has_status = match &record.body {
            _ if let Some(members) = Description::facts(record).and_then(|facts| facts.members) => {
                if view.is_bft() {
                    // A Byzantine protocol only distinguishes voters from non-voters.
                    !members.is_voter(node)
                } else {
                    MemberStatus::in_configuration(node, &members) == status
                }
            }
            Body::Began(began) if view.is_bft() => !began.voters.contains(&node),
            _ => {
                let is_own_start = record.node == Some(node) && matches!(record.body, Body::Started { .. });
                if is_own_start && latest_start.is_none() {
                    latest_start = Some(record);
                }
                continue;
            }
        };

        if record.node.is_none_or(|emitter| emitter == node) {
            own_streak.push(record, has_status);
        }
        if record.node != Some(node) {
            others_streak.push(record, has_status);
        }
        if own_streak.has_ended && others_streak.has_ended {
            break;
        }
    }
    own_streak.earliest.or(others_streak.earliest).or(latest_start)
}

/// The earliest record of the latest unbroken run of matching records.
#[derive(Default)]
struct Streak<'a> {
    earliest: Option<&'a Record>,
    has_ended: bool,
}

impl<'a> Streak<'a> {
    fn push(&mut self, record: &'a Record, is_match: bool) {
        if !is_match {
            self.has_ended = true;
        }
        if !self.has_ended {
            self.earliest = Some(record);
        }
    }
}

/// A node's latest role change since it started, or else its recovery, or else the start itself.
pub(crate) fn latest_role_change<'a>(newest_first: Records<'_, 'a>) -> Option<&'a Record> {
    let mut recovery = None;
    for record in newest_first {
        match Description::facts(record).and_then(|facts| facts.role_cause) {
            Some(RoleCause::Change) => return Some(record),
            Some(RoleCause::Recovery) => recovery = recovery.or(Some(record)),
            None if matches!(record.body, Body::Started { .. }) => return recovery.or(Some(record)),
            None => {}
        }
    }
    recovery
}

#[cfg(test)]
#[path = "role_tests.rs"]
mod tests;
