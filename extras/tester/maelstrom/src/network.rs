//! Decides whether a message between two nodes is delivered, delayed or lost.
//!
//! Each random loss and delay is recorded as a step, so that the scenario replays it without randomness.

use std::collections::BTreeMap;

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{Time, TimeDelta};

use super::agenda::StepId;
use super::journal::{DeliveryStatus, NodeIndex};
use super::scenario::{Action, MessageFault, Scenario, Step};

/// The RNG stream for losses and delays.
const RNG_STREAM: u64 = 0x_1057;

/// The loss rate under heavy faults, in parts per million.
const LOSS_PPM: u32 = 30_000;

/// The share of delayed messages under heavy faults, in parts per million.
const DELAY_PPM: u32 = 70_000;

/// The maximum extra delay of a message.
const MAX_DELAY_MS: u64 = 1_500;

/// A sender and a receiver.
pub(super) type Link = (NodeIndex, NodeIndex);

/// The path of a message that is not dropped.
#[derive(Clone, Copy)]
pub(super) enum Route {
    /// The message arrives after this time.
    Arrives(TimeDelta),
    /// The message arrives when this step ends.
    Held(StepId),
}

/// The links between the nodes. All times are relative to the start of the scenario.
pub(super) struct Network {
    latency: TimeDelta,
    rng: Rng,
    /// Whether messages are currently lost and delayed at random.
    pub(super) is_lossy: bool,
    /// The active `Action::Hold` steps.
    holds: BTreeMap<StepId, Hold>,
    /// The number of active faults that cut each link.
    cuts: BTreeMap<Link, u32>,
    /// The scenario's losses and delays that have not been applied to a message yet, sorted by time.
    planned_faults: Vec<(Time, MessageFault)>,
    /// When each link was last used, and by how many messages at that instant.
    last_use: BTreeMap<Link, (Time, u32)>,
    /// The randomly generated losses and delays.
    pub(super) generated_steps: Vec<Step>,
}

struct Hold {
    links: Vec<Link>,
    /// Messages sent at this time or later are not held.
    window_end: Time,
}

impl Network {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let mut planned_faults = Vec::new();
        for step in &scenario.steps {
            if let Action::MessageFault(fault) = step.action {
                planned_faults.push((step.at, fault));
            }
        }
        Self {
            latency: scenario.latency,
            rng: Rng::new(scenario.seed, RNG_STREAM),
            is_lossy: false,
            holds: BTreeMap::new(),
            cuts: BTreeMap::new(),
            planned_faults,
            last_use: BTreeMap::new(),
            generated_steps: Vec::new(),
        }
    }

    /// Begins or ends one fault that cuts these links. Returns all links that are cut now.
    pub(super) fn set_cut(&mut self, links: &[Link], is_cut: bool) -> Vec<Link> {
        for link in links {
            let fault_count = self.cuts.entry(*link).or_default();
            *fault_count = if is_cut { *fault_count + 1 } else { fault_count.saturating_sub(1) };
        }
        self.cuts.retain(|_, fault_count| *fault_count > 0);
        self.cuts.keys().copied().collect()
    }

    pub(super) fn begin_hold(&mut self, id: StepId, links: Vec<Link>, window: TimeDelta) {
        self.holds.insert(id, Hold { links, window_end: id.at + window });
    }

    pub(super) fn end_hold(&mut self, id: StepId) {
        self.holds.remove(&id);
    }

    /// Returns a message's route, or the reason why it is dropped. `now` is `None` before and after the scenario, when
    /// only cuts apply. `is_dropped` requests the loss of a message that would otherwise be in flight.
    pub(super) fn send(&mut self, now: Option<Time>, link: Link, is_dropped: bool) -> Result<Route, DeliveryStatus> {
        let normal_route =
            if self.cuts.contains_key(&link) { Err(DeliveryStatus::Cut) } else { Ok(Route::Arrives(self.latency)) };
        let Some(now) = now else { return normal_route };
        let (from, to) = link;
        if from == to {
            return normal_route;
        }

        // A message on a cut link is counted too, and uses up its planned fault.
        let skip = self.count_message(now, link);
        let planned_fault = self.take_planned_fault(now, link);
        let normal_route = normal_route?;

        if planned_fault.is_none()
            && let Some(id) = self.active_hold(now, link)
        {
            return Ok(Route::Held(id));
        }

        let generated_fault = self.generate_fault(link, skip, is_dropped);
        if let Some(fault) = generated_fault {
            self.generated_steps.push(Step { at: now, action: Action::MessageFault(fault) });
        }

        let Some(fault) = planned_fault.or(generated_fault) else { return Ok(normal_route) };
        match fault.delay {
            Some(delay) => Ok(Route::Arrives(TimeDelta(self.latency.0 + delay.0))),
            None => Err(DeliveryStatus::Lost),
        }
    }

    /// Returns the step that holds a message sent on `link` at `now`.
    fn active_hold(&self, now: Time, link: Link) -> Option<StepId> {
        let (id, _) = self.holds.iter().find(|(_, hold)| now < hold.window_end && hold.links.contains(&link))?;
        Some(*id)
    }

    /// Decides whether a message is lost or delayed.
    fn generate_fault(&mut self, link: Link, skip: u32, is_dropped: bool) -> Option<MessageFault> {
        if is_dropped || (self.is_lossy && self.rng.chance_ppm(LOSS_PPM)) {
            return Some(MessageFault { link, skip, delay: None });
        }
        if self.is_lossy && self.rng.chance_ppm(DELAY_PPM) {
            let delay = TimeDelta::from_millis(1 + self.rng.below(MAX_DELAY_MS));
            return Some(MessageFault { link, skip, delay: Some(delay) });
        }
        None
    }

    /// Counts a message and returns the number of earlier messages on the same link at this instant.
    fn count_message(&mut self, now: Time, link: Link) -> u32 {
        let earlier_messages = match self.last_use.get(&link) {
            Some(&(at, count)) if at == now => count,
            _ => 0,
        };
        self.last_use.insert(link, (now, earlier_messages + 1));
        earlier_messages
    }

    /// Removes the planned faults that apply to the next message on `link`, and returns the last of them. The link's
    /// other due faults skip this message.
    fn take_planned_fault(&mut self, now: Time, link: Link) -> Option<MessageFault> {
        let mut due_count = self.planned_faults.partition_point(|(at, _)| *at <= now);
        let mut last_match = None;
        let mut index = 0;
        while index < due_count {
            let (_, fault) = &mut self.planned_faults[index];
            if fault.link != link {
                index += 1;
            } else if fault.skip > 0 {
                fault.skip -= 1;
                index += 1;
            } else {
                last_match = Some(*fault);
                self.planned_faults.remove(index);
                due_count -= 1;
            }
        }
        last_match
    }
}

/// Returns the links between `side` and the other nodes, in both directions.
pub(super) fn partition_links(node_count: u32, side: &[NodeIndex]) -> Vec<Link> {
    let links = (0..node_count).flat_map(|from| (0..node_count).map(move |to| (NodeIndex(from), NodeIndex(to))));
    links.filter(|(from, to)| side.contains(from) != side.contains(to)).collect()
}
