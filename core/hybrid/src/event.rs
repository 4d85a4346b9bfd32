//! Events emitted by a hybrid replica.
//!
//! These events describe phase changes; each inner protocol emits its own events. The replica derives them after each
//! step by comparing its state with the state at the last report. Events never affect protocol decisions.

use quorumscope_base::rules::Rules;
use quorumscope_base::types::{LogIndex, NodeId, Now, Sequence, Term};
use quorumscope_bft::ReplicaEvent;
use quorumscope_pbft as pbft;
use serde::{Deserialize, Serialize};

use super::message::Phase;
use super::threat::Level;
use super::{Effects, Hybrid, rounds};

/// An event related to switching between the two-round protocol and PBFT.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Event {
    /// The replica's threat level changed.
    ThreatChanged {
        /// The previous level.
        from: Level,
        /// The new level.
        to: Level,
        /// The peer whose suspicious messages account for the new level, if any.
        worst: Option<NodeId>,
    },
    /// This replica raised an alarm.
    Alarmed {
        /// The number of alarms so far, including this one.
        count: u32,
        /// The number of alarms needed to stop the two-round protocol (f+1).
        needed: u32,
    },
    /// Another replica raised an alarm.
    AlarmReceived {
        /// The replica that raised the alarm.
        from: NodeId,
        /// The number of alarms so far.
        count: u32,
        /// The number of alarms needed to stop the two-round protocol (f+1).
        needed: u32,
    },
    /// The replica has permanently stopped acknowledging in this instance of the two-round protocol.
    Stopped {
        /// Why the replica stopped.
        reason: StopReason,
    },
    /// A stop statement arrived.
    StopReceived {
        /// The replica that signed the statement.
        from: NodeId,
        /// The term and sequence number of the signer's highest prepare certificate.
        shows: Option<(Term, Sequence)>,
        /// The number of stop statements so far.
        count: u32,
        /// The number of stop statements needed to determine PBFT's start history (a quorum).
        needed: u32,
    },
    /// The opening instance has decided PBFT's start history.
    Opened {
        /// The signers of the chosen stop statements.
        by: Vec<NodeId>,
        /// The term and sequence number of the highest prepare certificate in those statements, if any. The start
        /// history ends there.
        goes_on: Option<(Term, Sequence)>,
    },
    /// The replica has switched to PBFT.
    Switched {
        /// The last log index before PBFT's first entry.
        last: LogIndex,
        /// Whether the replica must wait for a later snapshot, because all peers have pruned part of the start history.
        held: bool,
    },
    /// PBFT has ended, and the two-round protocol resumes from its final state.
    Returned {
        /// The number of the new era.
        era: u64,
        /// The replica's last log index when the two-round protocol resumed.
        last: LogIndex,
    },
    /// The start history contains a membership change. The epoch ends there, and PBFT does not start.
    EndedByConclusion {
        /// The sequence number of the change.
        sequence: Sequence,
    },
}

/// Why a replica stopped the two-round protocol.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum StopReason {
    /// f+1 replicas raised an alarm, so at least one honest replica did.
    Alarms(Vec<NodeId>),
    /// f+1 replicas have stopped, so at least one honest replica has.
    OthersStopped(Vec<NodeId>),
    /// The opening instance has already decided the start history.
    Decided,
}

/// The replica's state when events were last emitted.
#[derive(Clone, Debug, Default)]
pub(super) struct LastReport {
    era: u64,
    phase: Phase,
    pub(super) level: Level,
    /// The number of suspicious messages per peer, for display only.
    pub(super) suspicions: Vec<(NodeId, u64)>,
    alarms: Vec<NodeId>,
    stops: Vec<NodeId>,
    has_ended: bool,
}

impl<R: Rules> Hybrid<R> {
    /// Marks the current state as already reported. Called on startup.
    pub(super) fn mark_reported(&mut self) {
        let (phase, alarms, stops) = (self.phase(), self.alarmed(), self.received_stops());
        let has_ended = self.rounds.ended().is_some();
        self.last_report = LastReport { era: self.era, phase, alarms, stops, has_ended, ..LastReport::default() };
    }

    /// The replicas that raised an alarm.
    pub(super) fn alarmed(&self) -> Vec<NodeId> {
        let said = self.quorum.voters().iter().zip(&self.alarms);
        said.filter(|(_, said)| said.is_some()).map(|(voter, _)| *voter).collect()
    }

    /// The replicas whose stop statements have arrived.
    pub(super) fn received_stops(&self) -> Vec<NodeId> {
        self.stops.iter().flatten().map(|stop| stop.replica).collect()
    }

    /// Emits events for the changes since the last step.
    pub(super) fn note_changes(&mut self, now: Now, out: &mut Effects) {
        self.note_threat(now, out);
        if self.era > self.last_report.era {
            let (era, last) = (self.era, self.log().last_index());
            out.note(|| Event::Returned { era, last }.into());
            let signs = core::mem::take(&mut self.last_report.suspicions);
            self.last_report =
                LastReport { era, level: self.last_report.level, suspicions: signs, ..LastReport::default() };
        }
        let (alarms, stops, phase) = (self.alarmed(), self.received_stops(), self.phase());
        let count = |list: &[NodeId]| u32::try_from(list.len()).unwrap_or(u32::MAX);
        if alarms.len() > self.last_report.alarms.len() {
            let (count, needed) = (count(&alarms), self.quorum.one_honest());
            for from in alarms.iter().copied().filter(|from| !self.last_report.alarms.contains(from)) {
                let own = from == self.id;
                out.note(|| match own {
                    true => Event::Alarmed { count, needed }.into(),
                    false => Event::AlarmReceived { from, count, needed }.into(),
                });
            }
        }
        if phase > Phase::Rounds && self.last_report.phase == Phase::Rounds {
            let reason = self.stop_reason(&alarms, &stops);
            out.note(|| Event::Stopped { reason }.into());
        }
        if stops.len() > self.last_report.stops.len() {
            let (count, needed) = (count(&stops), self.quorum.needed());
            for stop in self.stops.iter().flatten().filter(|stop| !self.last_report.stops.contains(&stop.replica)) {
                let shows = stop.prepared.as_ref().map(|prepared| prepared.mark.rank());
                out.note(|| Event::StopReceived { from: stop.replica, shows, count, needed }.into());
            }
        }
        if phase >= Phase::Opened && self.last_report.phase < Phase::Opened {
            self.note_opening(out);
        }
        if phase == Phase::Bft && self.last_report.phase < Phase::Bft {
            let (last, held) = (self.log().last_index(), self.held);
            out.note(|| Event::Switched { last, held }.into());
        }
        (self.last_report.alarms, self.last_report.stops, self.last_report.phase) = (alarms, stops, phase);
        self.note_change(phase, out);
    }

    /// Emits an event for a membership change that was executed in the start history.
    fn note_change(&mut self, phase: Phase, out: &mut Effects) {
        if let Some((sequence, _)) = self.rounds.ended().filter(|_| !self.last_report.has_ended) {
            if phase == Phase::Opened {
                out.note(|| Event::EndedByConclusion { sequence }.into());
            }
            self.last_report.has_ended = true;
        }
    }

    fn note_threat(&mut self, now: Now, out: &mut Effects) {
        let (from, to) = (self.last_report.level, self.monitor.level(now.mono));
        self.last_report.suspicions.clear();
        self.last_report.suspicions.extend(self.monitor.suspicions(now.mono));
        if from == to {
            return;
        }
        let of_peers = self.quorum.voters().iter().map(|peer| (self.monitor.level_of(*peer, now.mono), *peer));
        let worst = of_peers.filter(|(level, _)| *level == to && to > Level::None).map(|(_, peer)| peer).next();
        out.note(|| Event::ThreatChanged { from, to, worst }.into());
        self.last_report.level = to;
    }

    fn stop_reason(&self, alarms: &[NodeId], stops: &[NodeId]) -> StopReason {
        let others: Vec<NodeId> = stops.iter().copied().filter(|from| *from != self.id).collect();
        let is_enough = |list: &[NodeId]| list.len() as u64 >= u64::from(self.quorum.one_honest());
        if is_enough(&others) && !is_enough(alarms) {
            StopReason::OthersStopped(others)
        } else if self.opened.is_some() && !is_enough(alarms) {
            StopReason::Decided
        } else {
            StopReason::Alarms(alarms.to_vec())
        }
    }

    fn note_opening(&self, out: &mut Effects) {
        let Some(stops) = self.opened.as_ref().and_then(|opened| self.statements_in(&opened.value)) else {
            return;
        };
        let by = stops.iter().map(|stop| stop.replica).collect();
        let goes_on = super::history::begin(&stops).prepared.map(|prepared| prepared.mark.rank());
        out.note(|| Event::Opened { by, goes_on }.into());
    }
}

/// An event of the hybrid protocol or of one of its inner protocols.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PartEvent {
    /// An event about the switch between phases.
    Switch(Event),
    /// An event of the two-round protocol.
    Rounds(rounds::Event),
    /// An event of the opening, the PBFT instance that decides the start history.
    Opening(pbft::Event),
    /// An event of the main PBFT instance.
    Bft(pbft::Event),
}

impl From<Event> for ReplicaEvent<PartEvent> {
    fn from(event: Event) -> Self {
        Self::Own(PartEvent::Switch(event))
    }
}
