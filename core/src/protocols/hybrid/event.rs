//! The events of a hybrid replica.
//!
//! These events describe phase changes. The protocol of each phase reports its own events. After each step the replica
//! compares its state with the last report. No decision depends on events.

use serde::{Deserialize, Serialize};

use super::message::Phase;
use super::threat::Level;
use super::{Effects, Hybrid, rounds};
use crate::protocols::pbft;
use crate::replica::Note;
use crate::rules::Rules;
use crate::types::{LogIndex, NodeId, Now, Sequence, Term};

/// Something that a replica did or noticed.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Event {
    /// Its threat level changed.
    ThreatChanged {
        /// The level before.
        from: Level,
        /// The level now.
        to: Level,
        /// The peer whose signs account for the level, if one does.
        worst: Option<NodeId>,
    },
    /// It raised an alarm.
    Alarmed {
        /// The alarms so far, including its own.
        count: u32,
        /// How many end the two rounds.
        needed: u32,
    },
    /// Another replica raised an alarm.
    AlarmHeard {
        /// The sender.
        from: NodeId,
        /// The alarms so far.
        count: u32,
        /// How many end the two rounds.
        needed: u32,
    },
    /// It has permanently stopped acknowledging in this instance of the two rounds.
    Stopped {
        /// The reason.
        reason: StopReason,
    },
    /// A stop statement arrived.
    StopHeard {
        /// Its signer.
        from: NodeId,
        /// The highest certificate that it shows.
        shows: Option<(Term, Sequence)>,
        /// The statements so far.
        count: u32,
        /// How many decide PBFT's start history.
        needed: u32,
    },
    /// The opening has decided PBFT's start history.
    Opened {
        /// The signers of the stop statements that count.
        by: Vec<NodeId>,
        /// The highest certificate among them, if any. The start history ends there.
        goes_on: Option<(Term, Sequence)>,
    },
    /// PBFT has begun.
    Switched {
        /// It starts after this index.
        last: LogIndex,
        /// Whether part of the start history is pruned everywhere, so that the replica waits for a later state.
        held: bool,
    },
    /// PBFT has ended, and the two rounds continue from its state.
    Returned {
        /// How often the cluster has returned.
        era: u64,
        /// The replica's last log index at the return.
        last: LogIndex,
    },
    /// A requested membership change is held back.
    ChangeWaits {
        /// The condition that it waits for.
        until: Until,
    },
    /// The change waits no longer: the two rounds may order it.
    ChangeFree,
    /// The start history holds a membership change. The epoch ends there, and PBFT does not start.
    EndedByConclusion {
        /// The sequence number of the change.
        sequence: Sequence,
    },
}

/// The condition that a membership change waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Until {
    /// The change waits until the leader's threat level is below *medium*, or the leader changes.
    Calm,
    /// The change waits until PBFT ends and the two rounds resume.
    Rounds,
}

/// Why a replica stops the two rounds.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum StopReason {
    /// f+1 replicas raised an alarm, so at least one honest replica did.
    Alarms(Vec<NodeId>),
    /// f+1 replicas have stopped, so at least one honest replica has.
    OthersStopped(Vec<NodeId>),
    /// The opening has already decided.
    Decided,
}

/// The state at the last report.
#[derive(Clone, Debug, Default)]
pub(super) struct LastReport {
    era: u64,
    phase: Phase,
    pub(super) level: Level,
    /// Signs by peer, for display only.
    pub(super) signs: Vec<(NodeId, u64)>,
    alarms: Vec<NodeId>,
    stops: Vec<NodeId>,
    waits: Option<Until>,
    has_ended: bool,
}

impl<R: Rules> Hybrid<R> {
    /// Takes the current state as already reported. A replica calls this when it starts.
    pub(super) fn note_from_here(&mut self) {
        let (phase, alarms, stops) = (self.phase(), self.alarmed(), self.heard_stops());
        let has_ended = self.rounds.ended().is_some();
        self.told = LastReport { era: self.era, phase, alarms, stops, has_ended, ..LastReport::default() };
    }

    /// The replicas that raised an alarm.
    pub(super) fn alarmed(&self) -> Vec<NodeId> {
        let said = self.quorum.voters().iter().zip(&self.alarms);
        said.filter(|(_, said)| said.is_some()).map(|(voter, _)| *voter).collect()
    }

    /// The replicas whose stop statements have arrived.
    pub(super) fn heard_stops(&self) -> Vec<NodeId> {
        self.stops.iter().flatten().map(|stop| stop.replica).collect()
    }

    /// Reports the changes since the last step.
    pub(super) fn note_changes(&mut self, now: Now, out: &mut Effects) {
        self.note_threat(now, out);
        if self.era > self.told.era {
            let (era, last) = (self.era, self.log().last_index());
            out.note(|| Event::Returned { era, last }.into());
            let signs = core::mem::take(&mut self.told.signs);
            self.told =
                LastReport { era, level: self.told.level, signs, waits: self.told.waits, ..LastReport::default() };
        }
        let (alarms, stops, phase) = (self.alarmed(), self.heard_stops(), self.phase());
        let count = |list: &[NodeId]| u32::try_from(list.len()).unwrap_or(u32::MAX);
        if alarms.len() > self.told.alarms.len() {
            let (count, needed) = (count(&alarms), self.quorum.one_honest());
            for from in alarms.iter().copied().filter(|from| !self.told.alarms.contains(from)) {
                let own = from == self.id;
                out.note(|| match own {
                    true => Event::Alarmed { count, needed }.into(),
                    false => Event::AlarmHeard { from, count, needed }.into(),
                });
            }
        }
        if phase > Phase::Rounds && self.told.phase == Phase::Rounds {
            let reason = self.stop_reason(&alarms, &stops);
            out.note(|| Event::Stopped { reason }.into());
        }
        if stops.len() > self.told.stops.len() {
            let (count, needed) = (count(&stops), self.quorum.needed());
            for stop in self.stops.iter().flatten().filter(|stop| !self.told.stops.contains(&stop.replica)) {
                let shows = stop.prepared.as_ref().map(|prepared| prepared.mark.rank());
                out.note(|| Event::StopHeard { from: stop.replica, shows, count, needed }.into());
            }
        }
        if phase >= Phase::Opened && self.told.phase < Phase::Opened {
            self.note_opening(out);
        }
        if phase == Phase::Bft && self.told.phase < Phase::Bft {
            let (last, held) = (self.log().last_index(), self.held);
            out.note(|| Event::Switched { last, held }.into());
        }
        (self.told.alarms, self.told.stops, self.told.phase) = (alarms, stops, phase);
        self.note_change(phase, out);
    }

    /// Reports the status of a membership change.
    fn note_change(&mut self, phase: Phase, out: &mut Effects) {
        let waits = match phase {
            Phase::Rounds if self.rounds.keeps_change() => Some(Until::Calm),
            Phase::Bft if !self.changes.is_empty() => Some(Until::Rounds),
            Phase::Rounds | Phase::Bft => None,
            // A waiting change carries over, or is in the start history.
            Phase::Stopped | Phase::Opened => self.told.waits,
        };
        if waits != self.told.waits {
            out.note(|| waits.map_or(Event::ChangeFree, |until| Event::ChangeWaits { until }).into());
            self.told.waits = waits;
        }
        if let Some((sequence, _)) = self.rounds.ended().filter(|_| !self.told.has_ended) {
            if phase == Phase::Opened {
                out.note(|| Event::EndedByConclusion { sequence }.into());
            }
            self.told.has_ended = true;
        }
    }

    fn note_threat(&mut self, now: Now, out: &mut Effects) {
        let (from, to) = (self.told.level, self.monitor.level(now.mono));
        self.told.signs.clear();
        self.told.signs.extend(self.monitor.signs(now.mono));
        if from == to {
            return;
        }
        let of_peers = self.quorum.voters().iter().map(|peer| (self.monitor.level_of(*peer, now.mono), *peer));
        let worst = of_peers.filter(|(level, _)| *level == to && to > Level::None).map(|(_, peer)| peer).next();
        out.note(|| Event::ThreatChanged { from, to, worst }.into());
        self.told.level = to;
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

/// An event of the hybrid, or of a protocol that runs inside it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PartEvent {
    /// An event about the switch between phases.
    Switch(Event),
    /// An event of the two rounds.
    Rounds(rounds::Event),
    /// An event of the PBFT instance that decides how to switch.
    Opening(pbft::Event),
    /// An event of PBFT.
    Bft(pbft::Event),
}

impl From<Event> for Note<PartEvent> {
    fn from(event: Event) -> Self {
        Self::Own(PartEvent::Switch(event))
    }
}
