//! Begins and ends the faults of a run. Faults may overlap: a node or link recovers when its last fault ends.

use quorumscope_core::rng::Rng;

use super::{Run, StopReason};
use crate::PowerLoss;
use crate::agenda::StepId;
use crate::journal::{DeliveryStatus, Event, Fault, NodeIndex};
use crate::network::Link;
use crate::scenario::{Action, CrashMode};

/// The base of the RNG streams for power losses. Each crash step has its own, so that the shrinker can remove others.
const RNG_STREAM: u64 = 0x_70E2 << 48;

impl Run<'_> {
    pub(super) fn begin_step(&mut self, id: StepId, action: Action) -> Result<(), StopReason> {
        match action {
            Action::Request(node, operation) => self.send_request(node, operation)?,
            // `Network::new` has already loaded the losses and delays.
            Action::MessageFault(_) => {}
            Action::Cut(links, _) => self.set_cut(&links, true),
            Action::Hold { links, window, .. } => self.network.begin_hold(id, links, window),
            Action::Pause(nodes, _) => {
                for node in nodes {
                    self.node_mut(node).pause_count += 1;
                    if self.node_mut(node).pause_count == 1 {
                        self.set_paused(node, true);
                    }
                }
            }
            Action::Crash { nodes, at_sync: true, .. } => {
                for node in nodes {
                    self.node_mut(node).crashes_at_sync.insert(id);
                }
            }
            Action::Crash { nodes, at_sync: false, .. } => {
                for node in nodes {
                    self.crash(node, id)?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn end_step(&mut self, id: StepId, action: Action) -> Result<(), StopReason> {
        match action {
            Action::Request(..) | Action::MessageFault(_) => {}
            Action::Cut(links, _) => self.set_cut(&links, false),
            Action::Hold { .. } => {
                self.network.end_hold(id);
                for (node, delivery) in self.held_messages.remove(&id).unwrap_or_default() {
                    self.deliver(node, delivery)?;
                }
            }
            Action::Pause(nodes, _) => {
                for node in nodes {
                    self.node_mut(node).pause_count -= 1;
                    if self.node_mut(node).pause_count == 0 {
                        self.set_paused(node, false);
                        self.resume(node)?;
                    }
                }
            }
            Action::Crash { nodes, .. } => {
                for node in nodes {
                    self.node_mut(node).crashes_at_sync.remove(&id);
                    self.node_mut(node).crashes.remove(&id);
                    self.restart_if_due(node)?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn set_cut(&mut self, links: &[Link], is_cut: bool) {
        let cut_links = self.network.set_cut(links, is_cut);
        self.record(Event::Fault(Fault::Cut(cut_links)));
    }

    /// Kills a node, and keeps it down until the step `id` ends.
    pub(super) fn crash(&mut self, node: NodeIndex, id: StepId) -> Result<(), StopReason> {
        let slot = self.node_mut(node);
        slot.crashes.insert(id);
        if slot.process.take().is_none() {
            return Ok(());
        }

        slot.deadline = None;
        slot.has_started = false;
        slot.incarnation += 1;
        slot.streams.discard_partial_lines();
        for delivery in core::mem::take(&mut slot.inbox) {
            if let Some(entry) = delivery.entry {
                self.journal.set_delivery_status(entry, DeliveryStatus::Down);
            }
        }
        self.record(Event::Fault(Fault::Crash(node)));

        if self.scenario.crashes == CrashMode::Power {
            // Half of the steps lose everything on all their nodes, because one intact copy usually hides a bug.
            let mut rng = Rng::new(self.scenario.seed, RNG_STREAM + id.at.0);
            let is_total = rng.below(2) == 0;
            let loss = if is_total { PowerLoss::Total } else { PowerLoss::Torn(Rng::new(rng.bits(), node.0.into())) };
            for (file, bytes) in self.hosts.lose_power(node, loss).map_err(StopReason::Error)? {
                self.record(Event::DataLoss { node, file, bytes });
            }
        }
        Ok(())
    }

    /// Restarts a node that is down, unless a fault still affects it.
    fn restart_if_due(&mut self, node: NodeIndex) -> Result<(), StopReason> {
        let slot = self.node_mut(node);
        if slot.process.is_some() || !slot.crashes.is_empty() || slot.pause_count > 0 {
            return Ok(());
        }
        self.record(Event::Fault(Fault::Restart(node)));
        self.start_process(node)?;
        self.send_init(node)
    }

    fn set_paused(&mut self, node: NodeIndex, is_paused: bool) {
        if let Some(process) = &mut self.node_mut(node).process {
            process.set_paused(is_paused);
            self.record(Event::Fault(if is_paused { Fault::Pause(node) } else { Fault::Resume(node) }));
        }
    }

    /// Resumes a node: fires its expired timers first, then delivers the lines that arrived during the pause.
    fn resume(&mut self, node: NodeIndex) -> Result<(), StopReason> {
        self.restart_if_due(node)?;
        self.start_init_timeout(node);
        self.on_deadline(node)?;
        self.deliver_inbox(node)
    }
}
