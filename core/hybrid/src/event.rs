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
        let phase = self.phase();
        let alarms = self.alarmed_voters();
        let stops = self.stopped_voters();
        let has_ended = self.rounds.ended().is_some();
        self.last_report = LastReport { era: self.era, phase, alarms, stops, has_ended, ..LastReport::default() };
    }

    /// The replicas that raised an alarm.
    pub(super) fn alarmed_voters(&self) -> Vec<NodeId> {
        let slots = self.quorum.voters().iter().zip(&self.alarms);
        slots.filter(|(_, alarm)| alarm.is_some()).map(|(voter, _)| *voter).collect()
    }

    /// The replicas whose stop statements have arrived.
    pub(super) fn stopped_voters(&self) -> Vec<NodeId> {
        self.stops.iter().flatten().map(|stop| stop.replica).collect()
    }

    /// Emits events for the changes since the last step.
    pub(super) fn note_changes(&mut self, now: Now, out: &mut Effects) {
        self.note_threat(now, out);
        if self.era > self.last_report.era {
            let era = self.era;
            let last = self.log().last_index();
            out.note(|| Event::Returned { era, last }.into());
            let suspicions = core::mem::take(&mut self.last_report.suspicions);
            self.last_report = LastReport { era, level: self.last_report.level, suspicions, ..LastReport::default() };
        }

        // The remaining events follow the order of the phases.
        let alarms = self.alarmed_voters();
        let stops = self.stopped_voters();
        let phase = self.phase();
        if alarms.len() > self.last_report.alarms.len() {
            self.note_new_alarms(&alarms, out);
        }
        if phase > Phase::Rounds && self.last_report.phase == Phase::Rounds {
            let reason = self.stop_reason(&alarms, &stops);
            out.note(|| Event::Stopped { reason }.into());
        }
        if stops.len() > self.last_report.stops.len() {
            self.note_new_stops(&stops, out);
        }
        if phase >= Phase::Opened && self.last_report.phase < Phase::Opened {
            self.note_opening(out);
        }
        if phase == Phase::Bft && self.last_report.phase < Phase::Bft {
            let last = self.log().last_index();
            out.note(|| Event::Switched { last, held: self.awaits_snapshot }.into());
        }

        self.last_report.alarms = alarms;
        self.last_report.stops = stops;
        self.last_report.phase = phase;
        self.note_epoch_end(phase, out);
    }

    fn note_new_alarms(&self, alarms: &[NodeId], out: &mut Effects) {
        let count = u32::try_from(alarms.len()).unwrap_or(u32::MAX);
        let needed = self.quorum.one_honest();
        for from in alarms.iter().copied().filter(|from| !self.last_report.alarms.contains(from)) {
            if from == self.id {
                out.note(|| Event::Alarmed { count, needed }.into());
            } else {
                out.note(|| Event::AlarmReceived { from, count, needed }.into());
            }
        }
    }

    fn note_new_stops(&self, signers: &[NodeId], out: &mut Effects) {
        let count = u32::try_from(signers.len()).unwrap_or(u32::MAX);
        let needed = self.quorum.needed();
        for stop in self.stops.iter().flatten().filter(|stop| !self.last_report.stops.contains(&stop.replica)) {
            let prepared = stop.prepared.as_ref().map(|prepared| prepared.mark.rank());
            out.note(|| Event::StopReceived { from: stop.replica, shows: prepared, count, needed }.into());
        }
    }

    /// Emits an event for a membership change that was executed in the start history.
    fn note_epoch_end(&mut self, phase: Phase, out: &mut Effects) {
        if self.last_report.has_ended {
            return;
        }
        let Some((sequence, _)) = self.rounds.ended() else { return };
        if phase == Phase::Opened {
            out.note(|| Event::EndedByConclusion { sequence }.into());
        }
        self.last_report.has_ended = true;
    }

    fn note_threat(&mut self, now: Now, out: &mut Effects) {
        let from = self.last_report.level;
        let to = self.monitor.level(now.mono);
        self.last_report.suspicions.clear();
        self.last_report.suspicions.extend(self.monitor.suspicions(now.mono));
        if from == to {
            return;
        }

        let worst_peer = if to == Level::None {
            None
        } else {
            self.quorum.voters().iter().copied().find(|peer| self.monitor.level_of(*peer, now.mono) == to)
        };
        out.note(|| Event::ThreatChanged { from, to, worst: worst_peer }.into());
        self.last_report.level = to;
    }

    fn stop_reason(&self, alarms: &[NodeId], stops: &[NodeId]) -> StopReason {
        let stopped_peers: Vec<NodeId> = stops.iter().copied().filter(|from| *from != self.id).collect();
        let includes_honest = |nodes: &[NodeId]| nodes.len() as u64 >= u64::from(self.quorum.one_honest());
        if includes_honest(&stopped_peers) && !includes_honest(alarms) {
            StopReason::OthersStopped(stopped_peers)
        } else if self.opening_decision.is_some() && !includes_honest(alarms) {
            StopReason::Decided
        } else {
            StopReason::Alarms(alarms.to_vec())
        }
    }

    fn note_opening(&self, out: &mut Effects) {
        let Some(stops) = self.opening_decision.as_ref().and_then(|decision| self.stop_quorum_in(&decision.value))
        else {
            return;
        };
        let signers = stops.iter().map(|stop| stop.replica).collect();
        let history_end = super::history::compute_start_history(&stops).prepared.map(|prepared| prepared.mark.rank());
        out.note(|| Event::Opened { by: signers, goes_on: history_end }.into());
    }
}

/// An event of the hybrid protocol or of one of its inner protocols.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InnerEvent {
    /// An event about the switch between phases.
    Switch(Event),
    /// An event of the two-round protocol.
    Rounds(rounds::Event),
    /// An event of the opening, the PBFT instance that decides the start history.
    Opening(pbft::Event),
    /// An event of the main PBFT instance.
    Bft(pbft::Event),
}

impl From<Event> for ReplicaEvent<InnerEvent> {
    fn from(event: Event) -> Self {
        Self::Own(InnerEvent::Switch(event))
    }
}
