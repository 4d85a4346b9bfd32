//! Explains a leader change.
//!
//! The explanation has three parts: what happened to the old leader, how the new one reacted, and how it won. All three
//! are derived from the records between the two leaders, using the `Succession` that `describe` assigns to each event.

use quorumscope_core::record::{Body, Endpoint, Record};
use quorumscope_core::types::{NodeId, RecordId, Time, TimeDelta};

use super::{CausalLink, Explanation, chain, explain};
use crate::presentation::describe::{Description, Succession};
use crate::presentation::record::{describe, is_lost_contact, restates};
use crate::protocols::ProtocolName;
use crate::text::text;

/// How far before the last contact to search for the old leader's failure.
const MAX_FLIGHT_TIME: TimeDelta = TimeDelta(1_000_000);

/// The maximum number of steps listed for the winning campaign, enough for a pre-vote and a vote.
const MAX_CAMPAIGN_STEPS: usize = 9;

/// The explanation of a change of leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderChange {
    /// When the new leader took over.
    pub at: Time,
    /// The explanation as text.
    pub explanation: Explanation,
    /// The events that led to it, latest first: the campaign, the last contact, and the fault.
    pub causes: Vec<CausalLink>,
}

/// Findings from the records between two leaders.
#[derive(Default)]
struct Transition<'a> {
    /// The new leader's takeover.
    won: Option<&'a Record>,
    /// The new leader's first campaign since it last heard from a leader, or the record that abandoned a view.
    campaign: Option<&'a Record>,
    /// The new leader's last contact with a leader.
    last_contact: Option<&'a Record>,
    /// Whether records are missing after that contact, or after the first campaign.
    has_gap: bool,
    /// Whether a step of the scenario fired the new leader's timer.
    manual: bool,
    /// Whether leadership was transferred to the new leader.
    transferred: bool,
    /// A template that describes what happened to the old leader.
    fate: Option<&'static str>,
    /// Whether the link from old to new leader was cut.
    cut: Option<bool>,
    /// The records behind `fate` and `cut`.
    faults: Vec<&'a Record>,
}

/// Explains why leadership passed from `old_leader` to `new_leader`. `newest_first` are the records up to the cursor.
#[must_use]
pub fn explain_leader_change<'a>(
    newest_first: impl Iterator<Item = &'a Record>,
    lookup: impl Fn(RecordId) -> Option<&'a Record>,
    protocol: ProtocolName,
    old_leader: NodeId,
    new_leader: NodeId,
) -> Option<LeaderChange> {
    let mut transition = Transition::default();
    for record in newest_first {
        if transition.won.is_none() {
            if record.node == Some(new_leader) && begins_to_lead(record, new_leader) {
                transition.won = Some(record);
            }
            continue;
        }
        // The old leader's last messages may arrive after its failure, but not long after.
        let is_over =
            transition.last_contact.is_some_and(|contact| record.at.0.saturating_add(MAX_FLIGHT_TIME.0) < contact.at.0);
        if is_over || (record.node == Some(old_leader) && begins_to_lead(record, old_leader)) {
            break;
        }
        transition.take(record, old_leader, new_leader);
    }

    let takeover = transition.won?;
    let victory = describe(takeover, protocol.presentation(), &lookup, true);
    let Explanation { sentence, principle, rules, paper, .. } = victory.to_explanation();
    let explanation = if let Some(Succession::Elected(template)) = victory.succession {
        let sentence = [transition.by_election(old_leader, new_leader, protocol), victory.fill(template)].join(" ");
        Explanation { sentence, principle, rules, paper, ..Explanation::default() }
    } else {
        let fate = transition.fate.map(|fate| text!(fate, before = old_leader) + ".");
        let gave_up = transition.campaign.map(|campaign| explain(campaign, protocol, &lookup).sentence);
        let sentences: Vec<String> = [fate, gave_up, Some(sentence)].into_iter().flatten().collect();
        Explanation { sentence: sentences.join(" "), ..victory.to_explanation() }
    };

    // Stop the causal chain at the election timer. Its own causes are a long series of heartbeats.
    let is_timer =
        |link: &CausalLink| lookup(link.id).is_some_and(|record| matches!(record.body, Body::DeadlineReached));
    let campaign = chain(takeover.id, protocol, &lookup).map(|chain| chain.links).unwrap_or_default();
    let steps = campaign.iter().position(is_timer).map_or(MAX_CAMPAIGN_STEPS, |timer| timer.min(MAX_CAMPAIGN_STEPS));
    let mut causes: Vec<CausalLink> = campaign.into_iter().skip(1).take(steps).collect();
    for record in transition.campaign.into_iter().chain(transition.faults).chain(transition.last_contact) {
        let index = causes.iter().position(|link| link.at < record.at).unwrap_or(causes.len());
        let explanation = explain(record, protocol, &lookup);
        causes.insert(index, CausalLink { id: record.id, at: record.at, node: record.node, explanation });
    }
    Some(LeaderChange { at: takeover.at, explanation, causes })
}

/// Whether the record shows `node` becoming leader.
fn begins_to_lead(record: &Record, node: NodeId) -> bool {
    succession(record).is_some_and(|part| matches!(part, Succession::Elected(_)) || part == Succession::TurnOf(node))
}

fn succession(record: &Record) -> Option<Succession> {
    Description::facts(record)?.succession
}

impl<'a> Transition<'a> {
    fn take(&mut self, record: &'a Record, old_leader: NodeId, new_leader: NodeId) {
        let node = record.node;
        match &record.body {
            _ if restates(record) => {}
            Body::Gap { .. } => self.has_gap = true,
            Body::LinksCut { cut } if self.cut.is_none() && self.campaign.is_some() => {
                let is_cut = cut.contains(&(Endpoint::Node(old_leader), Endpoint::Node(new_leader)));
                self.cut = Some(is_cut);
                if is_cut {
                    self.faults.push(record);
                }
            }
            Body::ConditionChanged { .. } => {
                let follows_timer = |campaign: &Record| campaign.cause.is_some_and(|cause| follows(cause, record.id));
                self.manual |= node == Some(new_leader) && self.campaign.is_some_and(follows_timer);
            }
            Body::Crashed { .. } if node == Some(old_leader) && is_lost_contact(record) => {
                self.note_fate("{before} left the relay", record)
            }
            Body::Crashed { .. } if node == Some(old_leader) => self.note_fate("{before} crashed", record),
            Body::Halted { .. } if node == Some(old_leader) => self.note_fate("{before} halted", record),
            Body::Paused if node == Some(old_leader) => self.note_fate("{before} was paused", record),
            Body::BecameByzantine { .. } if node == Some(old_leader) => self.note_fate("{before} is Byzantine", record),
            _ => {}
        }
        let is_after_last_contact = node == Some(new_leader) && self.last_contact.is_none() && !self.has_gap;
        match succession(record) {
            Some(Succession::SteppedDown(explanation)) if node == Some(old_leader) => {
                self.note_fate(explanation, record)
            }
            Some(Succession::Campaigned) if is_after_last_contact => self.campaign = Some(record),
            Some(Succession::Transferred) if is_after_last_contact => self.transferred = true,
            Some(Succession::LeaderContact) if is_after_last_contact => self.last_contact = Some(record),
            // The first replica that abandoned the view has the original reason.
            Some(Succession::GaveUp) => self.campaign = Some(record),
            _ => {}
        }
    }

    /// Keeps the old leader's last event before another node reacted.
    fn note_fate(&mut self, template: &'static str, record: &'a Record) {
        if self.campaign.is_some() && self.fate.is_none() {
            self.fate = Some(template);
            self.faults.push(record);
        }
    }

    fn by_election(&self, before: NodeId, now: NodeId, protocol: ProtocolName) -> String {
        let silence = match (self.campaign, self.last_contact) {
            // Round down to whole milliseconds.
            (Some(campaign), Some(contact)) => Some(TimeDelta((campaign.at - contact.at).0 / 1_000 * 1_000)),
            (None, _) | (_, None) => None,
        };
        let fate = match self.fate {
            None if self.cut == Some(true) => Some("The link from {before} to {now} was cut"),
            fate => fate,
        };
        let template = match (fate, silence) {
            _ if self.transferred => "{before} transferred leadership to {now}, which {campaigned} at once.",
            (None, _) if self.manual => "{now}'s timer was fired manually, and it {campaigned}.",
            (Some(_), Some(_)) => "{fate}; {now} heard nothing for {silence} and {campaigned}.",
            (Some(_), None) => "{fate}; {now}'s timer expired and it {campaigned}.",
            (None, Some(_)) => "{now} heard nothing from {before} for {silence} and {campaigned}.",
            (None, None) => "{now}'s timer expired and it {campaigned}.",
        };
        let fate = fate.map(|fate| text!(fate, before, now));
        text!(template, fate, before, now, silence, campaigned = protocol.presentation().campaigned)
    }
}

/// Whether one record directly follows another. A timer that a step fires expires at once.
fn follows(id: RecordId, before: RecordId) -> bool {
    id.origin == before.origin && id.sequence == before.sequence + 1
}

#[cfg(test)]
#[path = "leader_tests.rs"]
mod tests;
