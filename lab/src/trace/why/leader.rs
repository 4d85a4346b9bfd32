//! Why does somebody else lead now?
//!
//! The cause first: what became of the leader before, then what the next one did
//! about it, then how it won. All of it is found in the records between the two
//! leaders; where nothing is told of the old one, its silence is the cause. Where
//! leaders take turns, what made a replica give up the view or term is told as
//! `why::explain` tells it.

use core::fmt::Display;

use quorumscope_core::event::{Event, FollowerReason, TimerReason};
use quorumscope_core::protocols::hybrid::rounds;
use quorumscope_core::protocols::{hotstuff, pbft, raft};
use quorumscope_core::record::{Body, Endpoint, Record};
use quorumscope_core::types::{NodeId, RecordId, Span, Time};

use super::question::Answer;
use super::{Explanation, explain};
use crate::scenario::ProtocolName;
use crate::trace::words::{self, fill, leader as text, paper, principle, span};

/// So long before a leader was heard last, its end is looked for.
const IN_FLIGHT: Span = Span(1_000_000);

/// What is found between two leaders, newest first.
#[derive(Default)]
struct Found<'a> {
    /// How the new one began to lead.
    won: Option<&'a Record>,
    /// Its first request for votes after it heard a leader last; or why a view was given up.
    asked: Option<&'a Record>,
    /// When it heard a leader last.
    heard: Option<Time>,
    /// Its timer ran out because somebody saw to it.
    by_hand: bool,
    /// It was told to ask for votes.
    handed_over: bool,
    /// What became of the old one: a template.
    fate: Option<&'static str>,
    /// Which links were cut.
    cut: Option<bool>,
}

/// Why `now` leads and no longer `before`. `newest_first` are the records up to the moment that is seen.
#[must_use]
pub fn why_changed<'a>(
    newest_first: impl Iterator<Item = &'a Record>,
    lookup: impl Fn(RecordId) -> Option<&'a Record>,
    protocol: ProtocolName,
    before: NodeId,
    now: NodeId,
) -> Option<Answer> {
    let mut found = Found::default();
    for record in newest_first {
        if found.won.is_none() {
            found.won = Some(record).filter(|_| record.node == Some(now) && begins_to_lead(&record.body, now));
            continue;
        }
        // What the old leader sent last may arrive after its end, and not long after.
        let is_over = found.heard.is_some_and(|heard| record.at.0.saturating_add(IN_FLIGHT.0) < heard.0);
        if is_over || record.node == Some(before) && begins_to_lead(&record.body, before) {
            break;
        }
        found.take(record, before, now);
    }
    let won = found.won?;
    let told = match &won.body {
        Body::Noted(Event::Raft(raft::Event::BecameLeader { term, votes })) => {
            let (count, votes) = (words::votes(votes.len()), words::list(votes));
            let values: [(&str, &dyn Display); 3] = [("term", &term.0), ("count", &count), ("votes", &votes)];
            let sentence = found.by_election(before, now) + &fill(text::WON, &values);
            Explanation::of(sentence).because(principle::MAJORITY, paper::ELECTION)
        }
        _ => found.by_turn(won, &lookup, protocol, before),
    };
    Some(Answer { record: found.asked.unwrap_or(won).id, explanation: told })
}

/// Whether a node notes that it leads from here on.
fn begins_to_lead(body: &Body, node: NodeId) -> bool {
    let Body::Noted(event) = body else { return false };
    match event {
        Event::Raft(raft::Event::BecameLeader { .. }) => true,
        Event::Pbft(pbft::Event::ViewEntered { primary: leader, .. })
        | Event::HotStuff(hotstuff::Event::ViewEntered { leader, .. })
        | Event::Rounds(rounds::Event::TermEntered { leader, .. }) => *leader == node,
        _ => false,
    }
}

impl<'a> Found<'a> {
    fn take(&mut self, record: &'a Record, before: NodeId, now: NodeId) {
        let of_both = |cut: &[(Endpoint, Endpoint)]| cut.contains(&(Endpoint::Node(before), Endpoint::Node(now)));
        let node = record.node;
        match &record.body {
            Body::LinksCut { cut } if self.cut.is_none() && self.asked.is_some() => self.cut = Some(of_both(cut)),
            Body::ConditionChanged { .. } => {
                let ran_out = |asked: &Record| asked.cause.is_some_and(|cause| follows(cause, record.id));
                self.by_hand |= node == Some(now) && self.asked.is_some_and(ran_out);
            }
            Body::Crashed { .. } if node == Some(before) => self.suffered(text::CRASHED),
            Body::Broke { .. } if node == Some(before) => self.suffered(text::BROKE),
            Body::Paused if node == Some(before) => self.suffered(text::PAUSED),
            Body::Lies { .. } if node == Some(before) => self.suffered(text::LIES),
            Body::Noted(event) => self.note(record, event, before, now),
            _ => {}
        }
    }

    fn note(&mut self, record: &'a Record, event: &Event, before: NodeId, now: NodeId) {
        let of_now = record.node == Some(now);
        match event {
            Event::Raft(raft::Event::BecameFollower { reason: FollowerReason::QuorumLost, .. })
                if record.node == Some(before) =>
            {
                self.suffered(text::QUORUM_LOST);
            }
            Event::Raft(raft::Event::BecameFollower { reason: FollowerReason::Removed, .. })
                if record.node == Some(before) =>
            {
                self.suffered(text::REMOVED);
            }
            Event::Raft(raft::Event::BecameCandidate { .. }) | Event::Raft(raft::Event::BecamePreCandidate { .. })
                if of_now && self.heard.is_none() =>
            {
                self.asked = Some(record);
            }
            Event::Raft(raft::Event::TimeoutNowTaken { .. }) if of_now && self.heard.is_none() => {
                self.handed_over = true
            }
            Event::Raft(raft::Event::ElectionTimerSet { reason: TimerReason::HeardLeader, .. }) if of_now => {
                self.heard = self.heard.or(Some(record.at));
            }
            // Whoever gave up first says why.
            Event::Pbft(pbft::Event::ViewChangeBegan { .. })
            | Event::HotStuff(hotstuff::Event::TimedOut { .. })
            | Event::Rounds(rounds::Event::Wished { .. }) => self.asked = Some(record),
            _ => {}
        }
    }

    /// What happened to the old leader last before somebody acted on it.
    fn suffered(&mut self, template: &'static str) {
        if self.asked.is_some() {
            self.fate.get_or_insert(template);
        }
    }

    fn by_election(&self, before: NodeId, now: NodeId) -> String {
        // Nobody feels less than a millisecond of it.
        let whole = |silence: Span| span(Span(silence.0 / 1_000 * 1_000));
        let silence = self.asked.zip(self.heard).map(|(asked, heard)| whole(asked.at - heard)).unwrap_or_default();
        let said = |template| fill(template, &[("before", &before), ("now", &now), ("silence", &silence)]);
        if self.handed_over {
            return said(text::HANDED_OVER);
        }
        let fate = self.fate.or((self.cut == Some(true)).then_some(text::CUT_OFF));
        match (fate, silence.is_empty()) {
            (None, _) if self.by_hand => said(text::BY_HAND),
            (Some(fate), false) => said(fate) + &said(text::SILENT),
            (Some(fate), true) => said(fate) + &said(text::TIMED_OUT),
            (None, false) => said(text::SILENT_ALONE),
            (None, true) => said(text::TIMED_OUT_ALONE),
        }
    }

    /// Where leaders take turns: what became of the old one, why its time was given up, and whose turn it is.
    fn by_turn(
        &self,
        won: &Record,
        lookup: &impl Fn(RecordId) -> Option<&'a Record>,
        protocol: ProtocolName,
        before: NodeId,
    ) -> Explanation {
        let fate = self.fate.map(|fate| fill(fate, &[("before", &before)]) + ".");
        let gave_up = self.asked.map(|asked| explain(asked, protocol, lookup));
        let turn = explain(won, protocol, lookup);
        let sentences = [fate, gave_up.map(|told| told.sentence), Some(turn.sentence.clone())];
        Explanation { sentence: sentences.into_iter().flatten().collect::<Vec<_>>().join(" "), ..turn }
    }
}

/// Whether a record is the one right after another: a timer that is made to run out does so at once.
fn follows(id: RecordId, before: RecordId) -> bool {
    id.origin == before.origin && id.sequence == before.sequence + 1
}

#[cfg(test)]
#[path = "leader_tests.rs"]
mod tests;
