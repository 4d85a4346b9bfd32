//! The closing phase of a run, which demands progress.
//!
//! If the scenario has an outage, those nodes are isolated until the others have served a write. Then all links heal,
//! and one client writes a new key and reads every key. It retries each request until `RETRY_TIMEOUT`.

use std::collections::VecDeque;

use quorumscope_core::types::{Time, TimeDelta};

use super::{Phase, QueuedEvent, Run, StopReason};
use crate::clients::closing_requests;
use crate::journal::{Event, NodeIndex, Operation};
use crate::network::partition_links;

/// How long a request is retried. It allows many elections, even with election timeouts of several seconds.
const RETRY_TIMEOUT: TimeDelta = TimeDelta::from_secs(60);

/// The pause before a retry.
const RETRY_BACKOFF: TimeDelta = TimeDelta::from_millis(50);

pub(super) struct Closing {
    /// The requests that have not succeeded yet.
    remaining_requests: VecDeque<Operation>,
    /// The reachable nodes. The first receives the next request.
    targets: VecDeque<NodeIndex>,
    /// The id of the pending request.
    pub(super) pending_id: u64,
    /// Whether a request has failed. Followers may not serve requests, so the client then stays with a node that does.
    has_retried: bool,
    deadline: Time,
}

impl Run<'_> {
    /// Ends the scenario and all its faults.
    pub(super) fn begin_closing(&mut self) -> Result<(), StopReason> {
        let outage = self.scenario.outage.clone();
        let active_faults = self.step_queue.close();
        self.begin_closing_stage(&outage);
        if !outage.is_empty() {
            self.set_cut(&partition_links(self.scenario.nodes, &outage), true);
        }
        for (id, fault) in active_faults {
            self.end_step(id, fault)?;
        }
        self.record(if outage.is_empty() { Event::Heal } else { Event::Outage(outage) });
        Ok(())
    }

    pub(super) fn send_closing_request(&mut self) -> Result<(), StopReason> {
        let Phase::Closing(closing) = &self.phase else { return Ok(()) };
        if let Some(&operation) = closing.remaining_requests.front()
            && let Some(&node) = closing.targets.front()
        {
            if self.now >= closing.deadline {
                return Err(StopReason::Done);
            }
            return self.send_request(node, operation);
        }

        let has_outage = closing.targets.len() < self.slots.len();
        if !has_outage {
            return Err(StopReason::Done);
        }
        self.network.set_cut(&partition_links(self.scenario.nodes, &self.scenario.outage), false);
        self.record(Event::Heal);
        self.begin_closing_stage(&[]);
        Ok(())
    }

    pub(super) fn on_closing_outcome(&mut self, id: u64, is_served: bool) {
        let Phase::Closing(closing) = &mut self.phase else { return };
        if closing.pending_id != id {
            return;
        }
        if is_served {
            closing.remaining_requests.pop_front();
            closing.deadline = self.now + RETRY_TIMEOUT;
        } else {
            closing.has_retried = true;
        }
        if !is_served || !closing.has_retried {
            closing.targets.rotate_left(1);
        }
        let delay = if is_served { TimeDelta(1) } else { RETRY_BACKOFF };
        self.queue.push(self.now + delay, QueuedEvent::ClosingRequest);
    }

    fn begin_closing_stage(&mut self, isolated: &[NodeIndex]) {
        let mut remaining_requests = closing_requests(self.step_queue.steps());
        if !isolated.is_empty() {
            remaining_requests.truncate(1);
        }
        let targets = self.nodes().filter(|node| !isolated.contains(node)).collect();
        let deadline = self.now + RETRY_TIMEOUT;
        self.phase =
            Phase::Closing(Closing { remaining_requests, targets, pending_id: 0, has_retried: false, deadline });
        self.queue.push(self.now + RETRY_BACKOFF, QueuedEvent::ClosingRequest);
    }
}
