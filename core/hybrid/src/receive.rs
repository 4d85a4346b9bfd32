//! Dispatch of incoming messages.
//!
//! This module routes each message by its era and phase.

use std::cmp::Ordering;

use quorumscope_base::protocol::Input;
use quorumscope_base::rules::Rules;
use quorumscope_base::types::{NodeId, Now};
use quorumscope_bft::Probe;
use quorumscope_pbft as pbft;

use super::config::MAX_ERA;
use super::{Effects, Hybrid, Message, Phase, rounds};

impl<R: Rules> Hybrid<R> {
    /// Handles a peer's verified message.
    pub(super) fn receive(&mut self, now: Now, from: NodeId, message: Message, out: &mut Effects) {
        let may_send = self.voter_index(from).is_some() || self.supplies_initial_state(from, &message);
        if !may_send || from == self.id {
            return;
        }
        let (era, message) = match message {
            Message::Later { era, message } => (era, *message),
            message => (0, message),
        };
        match era.cmp(&self.era) {
            Ordering::Less => self.send_era_proof(now, from, out),
            Ordering::Equal => self.receive_in_current_era(now, from, message, out),
            Ordering::Greater if era <= MAX_ERA => self.on_later_era(now, from, era, message, out),
            Ordering::Greater => self.record_suspicion(from, now),
        }
    }

    /// Handles a message from the current era.
    fn receive_in_current_era(&mut self, now: Now, from: NodeId, message: Message, out: &mut Effects) {
        self.scan_for_evidence(from, &message);
        match message {
            Message::Rounds(message) => {
                // After PBFT has started, the two-round protocol only serves lagging peers.
                let is_request = matches!(
                    message,
                    rounds::Message::StatusReport(_)
                        | rounds::Message::FetchLinks { .. }
                        | rounds::Message::FetchChunk(_)
                        | rounds::Message::Probe(Probe::Echo(_))
                );
                if is_request || self.bft.is_none() {
                    self.step_rounds(now, Input::Receive { from, message }, out);
                }
            }
            Message::Opening(message) if self.is_admissible_in_opening(&message) => {
                self.step_opening(now, Input::Receive { from, message }, out);
            }
            // An invalid message is suspicious, but the use of a second sequence number is not: the primary may propose
            // the next request before it learns that the first one ended the instance.
            Message::Opening(message) if self.has_valid_stops(&message) => {}
            Message::Opening(_) | Message::Later { .. } => self.record_suspicion(from, now),
            // `Epochs` handles these.
            Message::InEpoch { .. } | Message::Epoch(_) => {}
            Message::Bft(pbft::Message::Stable(stable)) if self.bft.is_none() => {
                if stable.proof.is_proven(&self.quorum) {
                    self.fallback_checkpoint = Some((from, stable));
                }
            }
            // This replica has missed the switch. Its poll makes the peers send the proof.
            Message::Bft(_) if self.phase() == Phase::Rounds => self.poll_soon(now),
            Message::Bft(message) => self.step_bft(now, Input::Receive { from, message }, out),
            Message::Alarms(alarms) => self.on_alarms(&alarms),
            Message::Stop(stop) => self.on_stop(&stop),
            Message::Opened(decision) => self.on_opened(now, *decision, out),
            Message::InPhase(phase) => self.on_in_phase(now, from, phase, out),
            Message::Calm(statements) => self.on_calm(&statements),
            Message::Root(vote) => self.on_final_state_vote(now, from, *vote),
            Message::Evidence(evidence) => self.on_evidence(now, from, evidence, out),
        }
    }
}
