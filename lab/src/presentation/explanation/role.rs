//! Explains a node's role.
//!
//! A node that is down is explained by its crash. A node without a vote is explained by the reconfiguration that
//! removed the vote, across restarts. For a voter, `describe` marks the events that change roles.

use quorumscope_core::record::{Body, Record, Role};
use quorumscope_core::types::{NodeId, RecordId};

use super::{ExplainedRecord, Records, explain};
use crate::presentation::describe::{Description, RoleCause, with};
use crate::presentation::members::MemberStatus;
use crate::protocols::replica::describe::OPERATOR;
use crate::view::{Liveness, View};

/// Explains the role of `node` in `view`. `newest_first` are the records that produced this view.
#[must_use]
pub fn explain_role<'a>(
    mut newest_first: impl Iterator<Item = &'a Record>,
    lookup: impl Fn(RecordId) -> Option<&'a Record>,
    view: &View,
    node: NodeId,
) -> Option<ExplainedRecord> {
    let state = view.nodes.get(&node)?;
    let status = view.member_status(node);
    let has_vote = matches!(status, MemberStatus::Voter | MemberStatus::Joining | MemberStatus::Leaving)
        && !matches!(state.status.role, Role::Learner | Role::Observer | Role::Edge);
    let is_own = |record: &&Record| record.node == Some(node);
    let record = match state.liveness {
        Liveness::Down => None,
        Liveness::Crashed | Liveness::Halted => newest_first
            .find(|record| is_own(record) && matches!(record.body, Body::Crashed { .. } | Body::Halted { .. })),
        Liveness::Paused => newest_first.find(|record| is_own(record) && matches!(record.body, Body::Paused)),
        Liveness::Up if view.abstains(state) => {
            newest_first.find(|record| is_own(record) && matches!(record.body, Body::Started { .. }))
        }
        Liveness::Up if !has_vote => membership_cause(newest_first, view, node),
        Liveness::Up => (view.presentation().role_cause)(&mut newest_first.filter(is_own), state),
    }?;
    let explanation = match &record.body {
        Body::Began(began) => with!(Description::new(node, true), voters = began.voters)
            .set_sentence("{node} is on standby: the initial voters are {voters}.")
            .because(OPERATOR)
            .to_explanation(),
        _ => explain(record, view.protocol_name(), lookup),
    };
    Some(ExplainedRecord { record: record.id, explanation })
}

/// Finds the record that left a node without a vote: the earliest of the most recent configurations that give it its
/// current status. If the node has not received that configuration, another node's record is used.
fn membership_cause<'a>(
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
                    MemberStatus::of(node, &members) == status
                }
            }
            Body::Began(began) if view.is_bft() => !began.voters.contains(&node),
            _ => {
                let is_start = record.node == Some(node) && matches!(record.body, Body::Started { .. });
                if is_start && latest_start.is_none() {
                    latest_start = Some(record);
                }
                continue;
            }
        };
        if record.node.is_none_or(|by| by == node) {
            own_streak.push(record, has_status);
        }
        if record.node != Some(node) {
            others_streak.push(record, has_status);
        }
        if own_streak.is_over && others_streak.is_over {
            break;
        }
    }
    own_streak.first.or(others_streak.first).or(latest_start)
}

/// The earliest record of the latest unbroken run of matching records.
#[derive(Default)]
struct Streak<'a> {
    first: Option<&'a Record>,
    is_over: bool,
}

impl<'a> Streak<'a> {
    fn push(&mut self, record: &'a Record, is_match: bool) {
        if !is_match {
            self.is_over = true;
        }
        if !self.is_over {
            self.first = Some(record);
        }
    }
}

/// A node's latest role change since it started, or else its recovery, or else the start itself.
pub(crate) fn latest_change<'a>(newest_first: Records<'_, 'a>) -> Option<&'a Record> {
    let mut recovered = None;
    for record in newest_first {
        match Description::facts(record).and_then(|facts| facts.role) {
            Some(RoleCause::Change) => return Some(record),
            Some(RoleCause::Recovery) => recovered = recovered.or(Some(record)),
            None if matches!(record.body, Body::Started { .. }) => return recovered.or(Some(record)),
            None => {}
        }
    }
    recovered
}

#[cfg(test)]
#[path = "role_tests.rs"]
mod tests;
