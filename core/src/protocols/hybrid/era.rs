//! Starting an era, and catching up across eras.
//!
//! An era consists of three instances: the two rounds, the opening and PBFT. Its number counts the returns to the two
//! rounds. Each later era starts from a checkpoint that a quorum signed when PBFT ended (`leave`). A replica that has
//! this state continues at once. A lagging replica accepts that checkpoint or any later one of the era. It abandons its
//! old instance and fetches the state. It acknowledges no history before it has that state.
//!
//! **A replica discards older eras** with the write that starts the new one. This is safe, because a quorum has left
//! the old era and executes nothing after its end. A replica answers a message of an older era with the proof of the
//! current one. The upper half of an entry's term holds the instance, so terms keep rising.
//!
//! The threat monitor restarts with each era, so signs from before the return cannot stop the new rounds. Convictions
//! remain.

use std::sync::Arc;

use super::message::Message;
use super::rounds::{self, Rounds, Stable};
use super::threat::Monitor;
use super::{Effects, Hybrid, leave};
use crate::crypto::{Family, Hash256};
use crate::protocol::Input;
use crate::protocols::pbft;
use crate::replica::Bundle;
use crate::rules::Rules;
use crate::snapshot::Snapshot;
use crate::storage::{DiskImage, Write};
use crate::types::{LogIndex, NodeId, Now, Sequence, Span};

/// Proof that an era has begun: a checkpoint of its rounds.
#[derive(Clone, Debug)]
pub(super) struct Ahead {
    pub(super) era: u64,
    /// A peer that may have the state.
    pub(super) from: NodeId,
    pub(super) stable: Arc<Stable>,
}

impl Ahead {
    fn rank(&self) -> (u64, Sequence) {
        (self.era, self.stable.proof.checkpoint.sequence)
    }
}

impl<R: Rules> Hybrid<R> {
    /// Handles a message of an era that this replica has not reached.
    pub(super) fn on_later(&mut self, now: Now, from: NodeId, era: u64, message: Message, out: &mut Effects) {
        match message {
            // Only an epoch's first era starts from a state that its voters have not signed, and no era precedes it.
            Message::Rounds(rounds::Message::Stable(stable)) if stable.proof.is_proven(&self.quorum) => {
                self.look_ahead(now, Ahead { era, from, stable: Arc::new(*stable) });
            }
            Message::Bft(pbft::Message::Stable(stable)) if stable.proof.is_proven(&self.quorum) => {
                self.enter(now, era, None, None, out);
                self.held = true;
                self.begin_bft(now, out);
                self.step_bft(now, Input::Receive { from, message: pbft::Message::Stable(stable) }, out);
            }
            Message::Rounds(_)
            | Message::Opening(_)
            | Message::Bft(_)
            | Message::Alarms(_)
            | Message::Stop(_)
            | Message::Opened(_)
            | Message::InPhase(_)
            | Message::Calm(_)
            | Message::Root(_)
            | Message::Evidence(_)
            | Message::Later { .. }
            | Message::InEpoch { .. }
            | Message::Epoch(_) => {
                let soon = self.asked_at + self.config.settings.bft.retransmit;
                self.ask_at = self.ask_at.min(soon.max(now.mono));
            }
        }
    }

    /// Records the proof of a later era. The replica waits briefly, in case it reaches that era by itself.
    pub(super) fn look_ahead(&mut self, now: Now, ahead: Ahead) {
        if self.next.as_ref().is_none_or(|known| known.rank() < ahead.rank()) {
            self.ask_at = self.ask_at.min(now.mono + self.config.settings.bft.retransmit);
            self.next = Some(ahead);
        }
    }

    /// Enters a proven era whose state this replica has not reached by itself.
    pub(super) fn go_ahead(&mut self, now: Now, out: &mut Effects) {
        let Some(Ahead { era, from, stable }) = self.next.take().filter(|next| next.era > self.era) else { return };
        self.enter(now, era, Some(&stable), None, out);
        let message = rounds::Message::Stable(Box::new((*stable).clone()));
        self.step_rounds(now, Input::Receive { from, message }, out);
    }

    /// Starts an era after this checkpoint of its rounds, with or without the state. Without a checkpoint the replica
    /// takes no part in the rounds.
    pub(super) fn enter(
        &mut self,
        now: Now,
        era: u64,
        stable: Option<&Arc<Stable>>,
        state: Option<Arc<Snapshot>>,
        out: &mut Effects,
    ) {
        let mut waiting: Vec<Arc<Bundle>> = match &self.bft {
            Some(bft) => bft.waiting().cloned().collect(),
            None => self.rounds.retire(),
        };
        waiting.append(&mut self.changes);
        let (sequence, chain) = match (stable, &state) {
            (Some(stable), Some(_)) => (stable.proof.checkpoint.sequence, stable.chain),
            (Some(_) | None, _) => (Sequence(0), Hash256::ZERO),
        };
        let hard = rounds::HardState {
            stable: stable.cloned(),
            stopped: stable.is_none(),
            committed: sequence,
            committed_hash: chain,
            ..rounds::HardState::default()
        };
        let log = self.log();
        let end = log.last_index();
        let image = match &state {
            Some(state) => DiskImage {
                hard: hard.clone(),
                base: state.meta.base(),
                snapshot: Some(Arc::clone(state)),
                ..self.empty_image()
            },
            None => DiskImage { hard: hard.clone(), base: log.base(), log: log.shared(), ..self.empty_image() },
        };
        self.era = era;
        self.rounds = Rounds::recover(&self.config.rounds(era), self.id, &image, now);
        self.rounds.resume();
        self.rounds.exclude(&self.excluded());
        self.start_over(now);
        self.write_era(hard, state, end, out);
        self.step_rounds(now, Input::ExpiryAt(self.expiry), out);
        let waiting = of_clients(waiting);
        if !waiting.is_empty() {
            self.step_rounds(now, Input::Requests(waiting), out);
        }
    }

    /// Discards the state of the previous era.
    fn start_over(&mut self, now: Now) {
        let voters = self.quorum.voters().len();
        self.rounds_domain = self.config.domain(self.era, 0, Family::Hybrid);
        (self.opening, self.opened, self.bft) = (None, None, None);
        (self.held, self.rescue, self.next) = (false, None, None);
        self.monitor = Monitor::new(self.config.settings.threat);
        (self.alarms, self.stops) = (vec![None; voters], vec![None; voters]);
        (self.calm, self.roots) = (vec![None; voters], vec![None; voters]);
        (self.has_asked, self.has_asked_to_leave) = (false, false);
        (self.calm_since, self.ask_at) = (now.mono, now.mono);
        self.tickets.forget();
        self.accuser.listen_in(&self.domains());
    }

    /// Ends the previous era with one write: the checkpoint, and the snapshot that replaces the log. The log's `end` is
    /// after the snapshot only if the laboratory has switched off the rule that voids batches after the end.
    fn write_era(&mut self, hard: rounds::HardState, state: Option<Arc<Snapshot>>, end: LogIndex, out: &mut Effects) {
        let ticket = self.issue(out);
        let hard = Some(super::HardState { rounds: Some(Box::new(hard)), ..self.numbers() });
        let compact = state.as_ref().map(|state| state.meta.base());
        let truncate = compact.filter(|base| base.index < end).map(|base| base.index.next());
        let append = Default::default();
        out.write(|| Write { ticket, hard, truncate, append, snapshot: state, compact });
    }

    /// The nodes that never lead: those convicted before this era, so that the order of leaders is fixed within it.
    pub(super) fn excluded(&self) -> Vec<NodeId> {
        self.convicted.iter().filter(|(era, _)| *era < self.era).map(|(_, node)| *node).collect()
    }

    /// Sends the proof of this era to a peer in an older one.
    pub(super) fn show_era(&mut self, now: Now, to: NodeId, out: &mut Effects) {
        let pause = Span(self.config.settings.bft.retransmit.0 / 2);
        let (place, voters) = (self.place_of(to), self.quorum.voters().len());
        if !place.is_some_and(|place| self.helped.may(place, voters, now, pause)) {
            return;
        }
        if let Some(proof) = self.bft.as_ref().and_then(|bft| bft.stable_checkpoint()) {
            let stable = pbft::Stable { proof: Arc::clone(proof), gone: true };
            self.tell(to, Message::Bft(pbft::Message::Stable(Box::new(stable))), None, out);
        } else if let Some(stable) = self.rounds.stable() {
            let stable = Box::new((**stable).clone());
            self.tell(to, Message::Rounds(rounds::Message::Stable(stable)), None, out);
        }
    }
}

/// Keeps only the requests of clients. A replica's requests belong to the instance in which it made them.
pub(super) fn of_clients(waiting: Vec<Arc<Bundle>>) -> Vec<Arc<Bundle>> {
    waiting.into_iter().filter(|bundle| !leave::is_of_a_node(bundle)).collect()
}
