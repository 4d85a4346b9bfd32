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
    let shown = view.nodes.get(&node)?;
    let part = view.member_status(node);
    let has_vote = matches!(part, MemberStatus::Voter | MemberStatus::Joining | MemberStatus::Leaving)
        && !matches!(shown.status.role, Role::Learner | Role::Observer | Role::Edge);
    let own = |record: &&Record| record.node == Some(node);
    let record = match shown.liveness {
        Liveness::Down => None,
        Liveness::Crashed | Liveness::Halted => {
            newest_first.find(|record| own(record) && matches!(record.body, Body::Crashed { .. } | Body::Halted { .. }))
        }
        Liveness::Paused => newest_first.find(|record| own(record) && matches!(record.body, Body::Paused)),
        Liveness::Up if view.abstains(shown) => {
            newest_first.find(|record| own(record) && matches!(record.body, Body::Started { .. }))
        }
        Liveness::Up if !has_vote => membership_cause(newest_first, view, node),
        Liveness::Up => (view.presentation().role_cause)(&mut newest_first.filter(own), shown),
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
    let part = view.member_status(node);
    let mut by_itself = Streak::default();
    let mut by_others = Streak::default();
    let mut latest = None;
    for record in newest_first {
        let has_status = match &record.body {
            _ if let Some(members) = Description::facts(record).and_then(|facts| facts.members) => {
                if view.is_bft() {
                    // A Byzantine protocol only distinguishes voters from non-voters.
                    !members.is_voter(node)
                } else {
                    MemberStatus::of(node, &members) == part
                }
            }
            Body::Began(began) if view.is_bft() => !began.voters.contains(&node),
            _ => {
                let is_start = record.node == Some(node) && matches!(record.body, Body::Started { .. });
                if is_start && latest.is_none() {
                    latest = Some(record);
                }
                continue;
            }
        };
        if record.node.is_none_or(|by| by == node) {
            by_itself.take(record, has_status);
        }
        if record.node != Some(node) {
            by_others.take(record, has_status);
        }
        if by_itself.is_over && by_others.is_over {
            break;
        }
    }
    by_itself.first.or(by_others.first).or(latest)
}

/// The earliest record of the latest unbroken run of matching records.
#[derive(Default)]
struct Streak<'a> {
    first: Option<&'a Record>,
    is_over: bool,
}

impl<'a> Streak<'a> {
    fn take(&mut self, record: &'a Record, says: bool) {
        self.is_over |= !says;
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
