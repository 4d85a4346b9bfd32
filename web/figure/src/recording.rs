//! Runs a simulation incrementally and stores its records and events. It also feeds the narrator.

use quorumscope_core::record::{Body, Record, Role};
use quorumscope_core::types::{LogIndex, NodeId, Term, Time};
use quorumscope_lab::scenario::{Run, RunError, Scenario, ScenarioError};
use quorumscope_lab::sim::RecordingLevel;
use quorumscope_view::View;
use quorumscope_view::captions::Narrator;
use quorumscope_view::event_list::{self, Importance};
use quorumscope_view::timeline::{Mark, MarkKind, Timeline};

use crate::narration::conditions;
use crate::pacing::{StepCache, Steps};

/// The number of records after which a figure stops simulating.
pub const MAX_RECORDS: u64 = 100_000;

/// Simulator events per slice of work: for protocols without signatures, and for those with signatures to verify.
const SLICE_EVENTS: u32 = 48;
const SIGNED_SLICE_EVENTS: u32 = 4;

/// An event in a run that a host page can react to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The simulated time of the event.
    pub at: Time,
    /// The node at which the event occurred, if it concerns a single node.
    pub node: Option<NodeId>,
    /// The kind of event.
    pub kind: EventKind,
    /// A human-readable description.
    pub text: String,
}

/// The kind of an [`Event`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// A node became leader in this term.
    Election(Term),
    /// The entry with this index and term was committed.
    Commit(LogIndex, Term),
    /// The named property was violated.
    Violation(String),
    /// A fault began or ended.
    Fault,
    /// The epoch or the protocol changed.
    Change,
}

impl EventKind {
    /// The name in the element's events and in its option `pause-at`.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Election(_) => "election",
            Self::Commit(..) => "commit",
            Self::Violation(_) => "violation",
            Self::Fault => "fault",
            Self::Change => "change",
        }
    }
}

/// A term, ballot or view that an honest node entered during the run.
pub(crate) struct NewTerm {
    /// The epoch and the term.
    id: (u64, Term),
    pub began: Time,
    /// The time at which a node first led it.
    pub led_from: Option<Time>,
}

/// The terms of a run so far.
#[derive(Default)]
pub(crate) struct Terms {
    /// The terms in which the nodes started.
    initial: Vec<(u64, Term)>,
    pub new: Vec<NewTerm>,
    /// The time and the node of the latest record, if it changed that node's status.
    status_change: Option<(Time, NodeId)>,
}

impl Terms {
    /// Takes each record with the view before it.
    fn observe(&mut self, record: &Record, view: &View) {
        self.apply_status_change(view);
        if let (Body::Status(_), Some(node)) = (&record.body, record.node) {
            self.status_change = Some((record.at, node));
        }
    }

    /// Takes the view after the latest record.
    fn apply_status_change(&mut self, view: &View) {
        let Some((at, node_id)) = self.status_change.take() else { return };
        let Some(node) = view.nodes.get(&node_id) else { return };
        let id = (node.epoch(), node.status.term);
        if node.is_byzantine || self.initial.contains(&id) {
            return;
        }
        let led_from = if view.is_leader(node) { Some(at) } else { None };
        if let Some(term) = self.new.iter_mut().rfind(|term| term.id == id) {
            term.led_from = term.led_from.or(led_from);
        } else if at == Time(0) && node.status.role != Role::Candidate {
            self.initial.push(id);
        } else {
            self.new.push(NewTerm { id, began: at, led_from });
        }
    }
}

/// A run and its records so far.
pub(crate) struct Recording {
    run: Run,
    pub timeline: Timeline,
    /// The timeline is complete up to this time.
    pub simulated_until: Option<Time>,
    pub narrator: Narrator,
    step_cache: StepCache,
    /// The times of the event list's headlines and of the notices. Playback does not fast-forward past them.
    pub notable_times: Vec<Time>,
    /// The figure's own messages about skipped steps and the record limit, oldest first.
    pub notices: Vec<(Time, String)>,
    pub events: Vec<Event>,
    pub terms: Terms,
    pub skipped: Vec<RunError>,
}

impl Recording {
    pub fn new(scenario: &Scenario) -> Result<Self, ScenarioError> {
        let mut run = Run::new(scenario)?;
        run.set_recording_level(RecordingLevel::Records);
        // After a command, or with another seed, a step may name a leader that does not exist.
        run.set_lenient(true);
        Ok(Self {
            run,
            timeline: Timeline::new(),
            simulated_until: None,
            narrator: Narrator::default(),
            step_cache: StepCache::default(),
            notable_times: Vec::new(),
            notices: Vec::new(),
            events: Vec::new(),
            terms: Terms::default(),
            skipped: Vec::new(),
        })
    }

    pub fn scenario(&self) -> &Scenario {
        self.run.scenario()
    }

    pub fn steps(&mut self) -> Steps<'_> {
        let conditions = conditions(self.run.scenario());
        Steps { timeline: &mut self.timeline, narrator: &self.narrator, cache: &mut self.step_cache, conditions }
    }

    pub fn is_full(&self) -> bool {
        self.timeline.len() >= MAX_RECORDS
    }

    /// Runs one slice of the simulation. Returns true once there is nothing left to do up to `until`.
    pub fn run_slice(&mut self, until: Time) -> bool {
        if self.simulated_until >= Some(until) || self.is_full() {
            return true;
        }

        let is_due = |run: &Run| run.next_at().is_some_and(|at| at <= until);
        let event_count = if self.scenario().protocol.is_bft() { SIGNED_SLICE_EVENTS } else { SLICE_EVENTS };
        for _ in 0..event_count {
            if is_due(&self.run) {
                self.run.step();
            }
        }
        self.collect_records();

        let next_due = self.run.next_at().filter(|at| *at <= until);
        self.simulated_until = match next_due {
            Some(next_due) => next_due.0.checked_sub(1).map(Time),
            None => Some(until),
        };
        if self.is_full() {
            self.add_notice(
                self.simulated_until.unwrap_or_default(),
                format!("The figure ends here: limit of {MAX_RECORDS} records"),
            );
        }
        next_due.is_none()
    }

    fn collect_records(&mut self) {
        let old_record_count = self.timeline.len();
        let old_mark_count = self.timeline.marks().len();
        let records = self.run.take_records();
        if !records.is_empty() {
            self.step_cache = StepCache::default();
        }
        self.timeline.push_observed(records, &mut |position, record, view| {
            self.narrator.observe(position, record, view);
            self.terms.observe(record, view);
        });
        self.terms.apply_status_change(self.timeline.end_view());
        for position in old_record_count..self.timeline.len() {
            if let Some((at, line)) = self.event_line(position)
                && line.importance == Importance::Headline
            {
                self.notable_times.push(at);
            }
        }

        let events: Vec<_> =
            self.timeline.marks().iter().skip(old_mark_count).filter_map(|mark| self.event_for_mark(mark)).collect();
        self.events.extend(events);

        for (at, error) in self.run.take_skipped() {
            self.add_notice(at, format!("Skipped {error}"));
            self.skipped.push(error);
        }
    }

    fn add_notice(&mut self, at: Time, text: String) {
        self.notable_times.push(at);
        self.notices.push((at, text));
    }

    fn event_line(&self, position: u64) -> Option<(Time, event_list::EventLine)> {
        let reader = self.timeline.reader();
        let record = reader.record(position)?;
        let lookup = |id| reader.record_by_id(id);
        let line = event_list::event_line(record, self.scenario().protocol, lookup, self.timeline.names())?;
        Some((record.at, line))
    }

    fn event_for_mark(&self, &Mark { at, position, node, kind }: &Mark) -> Option<Event> {
        let position = position.checked_sub(1)?;
        let mut text = self.event_line(position).map(|(_, line)| line.text).unwrap_or_default();
        let kind = match (kind, &self.timeline.record(position)?.body) {
            (MarkKind::Leader, _) => {
                let band = self.timeline.terms().iter().rfind(|band| band.from == at && Some(band.leader) == node)?;
                let term = quorumscope_view::view_model::term_label(self.scenario().protocol, band.epoch, band.term);
                text = format!("{} leads in {term}", self.timeline.names().node(band.leader));
                EventKind::Election(band.term)
            }
            (_, Body::Decided { index, term }) => {
                text = format!("Entry {} is committed", index.0);
                EventKind::Commit(*index, *term)
            }
            (_, Body::Violated { property, .. }) => EventKind::Violation(property.clone()),
            (MarkKind::Crash | MarkKind::Restart | MarkKind::Byzantine | MarkKind::Fault, _) => EventKind::Fault,
            (MarkKind::Switch | MarkKind::Return | MarkKind::Epoch, _) => EventKind::Change,
            (MarkKind::SnapshotTaken | MarkKind::SnapshotSent | MarkKind::SnapshotInstalled, _) => return None,
            (MarkKind::Election | MarkKind::Commit | MarkKind::Violation | MarkKind::Gap, _) => return None,
        };
        Some(Event { at, node, kind, text })
    }
}
