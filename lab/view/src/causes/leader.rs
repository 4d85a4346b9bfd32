//! Explains a leader change.
//!
//! The explanation has three parts: what happened to the old leader, how the new one reacted, and how it won. All three
//! are derived from the records between the two leaders, using the `Succession` that `describe` assigns to each event.

use quorumscope_core::record::{Body, Endpoint, Names, Record, Reporting};
use quorumscope_core::types::{NodeId, RecordId, Time, TimeDelta};
use quorumscope_lab::protocols::ProtocolName;

use super::{CausalLink, Explanation, causal_chain, explain};
use crate::ProtocolExt as _;
use crate::circumstances::is_manual_timeout;
use crate::event_text::{Description, Succession};
use crate::record_text::describe;
use crate::text::named_text;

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
struct LeaderTransition<'a> {
    /// The new leader's takeover.
    takeover: Option<&'a Record>,
    /// The new leader's first campaign since it last heard from a leader, or the record that abandoned a view.
    campaign: Option<&'a Record>,
    /// The new leader's last contact with a leader.
    last_contact: Option<&'a Record>,
    /// Whether records are missing after that contact, or after the first campaign.
    has_gap: bool,
    /// Whether a step of the scenario fired the new leader's timer.
    is_timer_forced: bool,
    /// Whether leadership was transferred to the new leader.
    is_transfer: bool,
    /// A template that describes what happened to the old leader.
    old_leader_fate: Option<&'static str>,
    /// Whether the link from old to new leader was cut.
    is_link_cut: Option<bool>,
    /// The records behind `old_leader_fate` and `is_link_cut`.
    fault_records: Vec<&'a Record>,
}

/// Explains why leadership passed from `old_leader` to `new_leader`. `newest_first` are the records up to the cursor.
#[must_use]
pub fn explain_leader_change<'a>(
    newest_first: impl Iterator<Item = &'a Record>,
    lookup: impl Fn(RecordId) -> Option<&'a Record>,
    protocol: ProtocolName,
    old_leader: NodeId,
    new_leader: NodeId,
    names: &Names,
) -> Option<LeaderChange> {
    let mut transition = LeaderTransition::default();
    for record in newest_first {
        if transition.takeover.is_none() {
            if record.node == Some(new_leader) && begins_to_lead(record, new_leader) {
                transition.takeover = Some(record);
            }
            continue;
        }
        // The old leader's last messages may arrive after its failure, but not long after.
        let is_too_old =
            transition.last_contact.is_some_and(|contact| record.at.0.saturating_add(MAX_FLIGHT_TIME.0) < contact.at.0);
        if is_too_old || (record.node == Some(old_leader) && begins_to_lead(record, old_leader)) {
            break;
        }
        transition.observe(record, old_leader, new_leader);
    }

    let takeover = transition.takeover?;
    let campaign_step = transition.campaign.and_then(|campaign| lookup(campaign.cause?));
    transition.is_timer_forced = campaign_step.is_some_and(|step| is_manual_timeout(step, &lookup));
    let wants_text = true;
    let takeover_description = describe(takeover, protocol.presentation(), &lookup, wants_text, names);
    let Explanation { sentence, principle, rules, paper, .. } = takeover_description.to_explanation();
    let explanation = if let Some(Succession::Elected(template)) = takeover_description.succession {
        let sentence = [
            transition.describe_election(old_leader, new_leader, protocol, names),
            takeover_description.fill(template),
        ]
        .join(" ");
        Explanation { sentence, principle, rules, paper, ..Explanation::default() }
    } else {
        let fate = transition.old_leader_fate.map(|fate| named_text!(names, fate, before = old_leader) + ".");
        let abandonment = transition.campaign.map(|campaign| explain(campaign, protocol, &lookup, names).sentence);
        let sentences: Vec<String> = [fate, abandonment, Some(sentence)].into_iter().flatten().collect();
        Explanation { sentence: sentences.join(" "), ..takeover_description.to_explanation() }
    };

    // Stop the causal chain at the election timer. Its own causes are a long series of heartbeats.
    let is_timer =
        |link: &CausalLink| lookup(link.id).is_some_and(|record| matches!(record.body, Body::DeadlineReached));
    let campaign_links =
        causal_chain(takeover.id, protocol, &lookup, names).map(|chain| chain.links).unwrap_or_default();
    let step_count = campaign_links.iter().position(is_timer).unwrap_or(MAX_CAMPAIGN_STEPS).min(MAX_CAMPAIGN_STEPS);
    let mut causes: Vec<CausalLink> = campaign_links.into_iter().skip(1).take(step_count).collect();

    // Insert the other findings in the order of time.
    for record in transition.campaign.into_iter().chain(transition.fault_records).chain(transition.last_contact) {
        let index = causes.iter().position(|link| link.at < record.at).unwrap_or(causes.len());
        let explanation = explain(record, protocol, &lookup, names);
        causes.insert(index, CausalLink { id: record.id, at: record.at, node: record.node, explanation });
    }
    Some(LeaderChange { at: takeover.at, explanation, causes })
}

/// Whether the record shows `node` becoming leader.
fn begins_to_lead(record: &Record, node: NodeId) -> bool {
    succession_of(record).is_some_and(|succession| {
        matches!(succession, Succession::Elected(_)) || succession == Succession::TurnOf(node)
    })
}

fn succession_of(record: &Record) -> Option<Succession> {
    Description::facts(record)?.succession
}

impl<'a> LeaderTransition<'a> {
    /// Takes note of one record. The records are visited from newest to oldest.
    fn observe(&mut self, record: &'a Record, old_leader: NodeId, new_leader: NodeId) {
        let node = record.node;
        match &record.body {
            _ if record.is_restatement() => {}
            Body::Gap { .. } => self.has_gap = true,
            Body::LinksCut { cut } if self.is_link_cut.is_none() && self.campaign.is_some() => {
                let is_cut = cut.contains(&(Endpoint::Node(old_leader), Endpoint::Node(new_leader)));
                self.is_link_cut = Some(is_cut);
                if is_cut {
                    self.fault_records.push(record);
                }
            }
            Body::Reporting(Reporting::Disconnected) if node == Some(old_leader) => {
                self.note_fate("{before} left the relay", record)
            }
            Body::Crashed { .. } if node == Some(old_leader) => self.note_fate("{before} crashed", record),
            Body::Halted { .. } if node == Some(old_leader) => self.note_fate("{before} halted", record),
            Body::Paused if node == Some(old_leader) => self.note_fate("{before} was paused", record),
            Body::BecameByzantine { .. } if node == Some(old_leader) => self.note_fate("{before} is Byzantine", record),
            _ => {}
        }

        let is_after_last_contact = node == Some(new_leader) && self.last_contact.is_none() && !self.has_gap;
        match succession_of(record) {
            Some(Succession::SteppedDown(explanation)) if node == Some(old_leader) => {
                self.note_fate(explanation, record)
            }
            Some(Succession::Campaigned) if is_after_last_contact => self.campaign = Some(record),
            Some(Succession::Transferred) if is_after_last_contact => self.is_transfer = true,
            Some(Succession::LeaderContact) if is_after_last_contact => self.last_contact = Some(record),
            // The first replica that abandoned the view has the original reason.
            Some(Succession::GaveUp) => self.campaign = Some(record),
            _ => {}
        }
    }

    /// Keeps the old leader's last event before another node reacted.
    fn note_fate(&mut self, template: &'static str, record: &'a Record) {
        if self.campaign.is_some() && self.old_leader_fate.is_none() {
            self.old_leader_fate = Some(template);
            self.fault_records.push(record);
        }
    }

    /// Describes why the new leader began its campaign.
    fn describe_election(
        &self,
        old_leader: NodeId,
        new_leader: NodeId,
        protocol: ProtocolName,
        names: &Names,
    ) -> String {
        let silence = match (self.campaign, self.last_contact) {
            // Round down to whole milliseconds.
            (Some(campaign), Some(contact)) => Some(TimeDelta((campaign.at - contact.at).0 / 1_000 * 1_000)),
            (None, _) | (_, None) => None,
        };
        let fate = match self.old_leader_fate {
            None if self.is_link_cut == Some(true) => Some("The link from {before} to {now} was cut"),
            fate => fate,
        };

        let template = match (fate, silence) {
            _ if self.is_transfer => "{before} transferred leadership to {now}, which {campaigned} at once.",
            (None, _) if self.is_timer_forced => "{now}'s timer was fired manually, and it {campaigned}.",
            (Some(_), _) if self.is_timer_forced => "{fate}; {now}'s timer was fired manually, and it {campaigned}.",
            (Some(_), Some(_)) => "{fate}; {now} heard nothing for {silence} and {campaigned}.",
            (Some(_), None) => "{fate}; {now}'s timer expired and it {campaigned}.",
            (None, Some(_)) => "{now} heard nothing from {before} for {silence} and {campaigned}.",
            (None, None) => "{now}'s timer expired and it {campaigned}.",
        };
        let fate = fate.map(|fate| named_text!(names, fate, before = old_leader, now = new_leader));
        named_text!(
            names,
            template,
            fate,
            before = old_leader,
            now = new_leader,
            silence,
            campaigned = protocol.presentation().campaign_phrase
        )
    }
}

#[cfg(test)]
#[path = "leader_tests.rs"]
mod tests;
