//! Decides whether a message between two nodes is delivered, delayed or lost.
//!
//! Each random loss and delay is recorded as a step, so that the scenario replays it without randomness.

use std::collections::BTreeMap;

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{Time, TimeDelta};

use super::agenda::StepId;
use super::journal::{Fate, NodeIndex};
use super::scenario::{Action, MessageFault, Scenario, Step};

/// The RNG stream for losses and delays.
const RNG_STREAM: u64 = 0x_1057;

/// The loss rate under heavy faults, in parts per million.
const LOSS_PPM: u32 = 30_000;

/// The share of delayed messages under heavy faults, in parts per million.
const LATE_PPM: u32 = 70_000;

/// The maximum extra delay of a message.
const DELAY_MS: u64 = 1_500;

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
    /// The links of each active `Action::Hold`, and the end of its window.
    holds: BTreeMap<StepId, (Vec<Link>, Time)>,
    /// The number of active faults that cut each link.
    cuts: BTreeMap<Link, u32>,
    /// The scenario's losses and delays that have not been applied to a message yet, sorted by time.
    planned: Vec<(Time, MessageFault)>,
    /// When each link was last used, and by how many messages at that instant.
    used: BTreeMap<Link, (Time, u32)>,
    /// The randomly generated losses and delays.
    pub(super) generated: Vec<Step>,
}

impl Network {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let fault =
            |step: &Step| if let Action::MessageFault(fault) = step.action { Some((step.at, fault)) } else { None };
        Self {
            latency: scenario.latency,
            rng: Rng::new(scenario.seed, RNG_STREAM),
            is_lossy: false,
            holds: BTreeMap::new(),
            cuts: BTreeMap::new(),
            planned: scenario.steps.iter().filter_map(fault).collect(),
            used: BTreeMap::new(),
            generated: Vec::new(),
        }
    }

    /// Begins or ends one fault that cuts these links. Returns all links that are cut now.
    pub(super) fn set_cut(&mut self, links: &[Link], is_cut: bool) -> Vec<Link> {
        for link in links {
            let faults = self.cuts.entry(*link).or_default();
            *faults = if is_cut { *faults + 1 } else { faults.saturating_sub(1) };
        }
        self.cuts.retain(|_, faults| *faults > 0);
        self.cuts.keys().copied().collect()
    }

    pub(super) fn begin_hold(&mut self, id: StepId, links: Vec<Link>, window: TimeDelta) {
        self.holds.insert(id, (links, id.at + window));
    }

    pub(super) fn end_hold(&mut self, id: StepId) {
        self.holds.remove(&id);
    }

    /// Returns a message's route, or the reason why it is dropped. `now` is `None` before and after the scenario, when
    /// only cuts apply. `is_dropped` requests the loss of a message that would otherwise be in flight.
    pub(super) fn send(&mut self, now: Option<Time>, link: Link, is_dropped: bool) -> Result<Route, Fate> {
        let normal = if self.cuts.contains_key(&link) { Err(Fate::Cut) } else { Ok(Route::Arrives(self.latency)) };
        let Some(now) = now.filter(|_| link.0 != link.1) else { return normal };
        let skip = self.count(now, link);
        let planned = self.take_planned(now, link);
        let normal = normal?;
        let hold = self.holds.iter().find(|(_, (links, end))| now < *end && links.contains(&link));
        if let Some((id, _)) = hold.filter(|_| planned.is_none()) {
            return Ok(Route::Held(*id));
        }
        let loss = MessageFault { link, skip, delay: None };
        let generated = if is_dropped || (self.is_lossy && self.rng.chance_ppm(LOSS_PPM)) {
            Some(loss)
        } else if self.is_lossy && self.rng.chance_ppm(LATE_PPM) {
            Some(MessageFault { delay: Some(TimeDelta::from_millis(1 + self.rng.below(DELAY_MS))), ..loss })
        } else {
            None
        };
        self.generated.extend(generated.map(|fault| Step { at: now, action: Action::MessageFault(fault) }));
        match planned.or(generated) {
            None => Ok(normal),
            Some(fault) => fault.delay.map(|by| Route::Arrives(TimeDelta(self.latency.0 + by.0))).ok_or(Fate::Lost),
        }
    }

    /// Counts a message and returns the number of earlier messages on the same link at this instant.
    fn count(&mut self, now: Time, link: Link) -> u32 {
        let before = self.used.get(&link).filter(|(at, _)| *at == now).map_or(0, |(_, count)| *count);
        self.used.insert(link, (now, before + 1));
        before
    }

    fn take_planned(&mut self, now: Time, link: Link) -> Option<MessageFault> {
        let due = self.planned.partition_point(|(at, _)| *at <= now);
        let meant = self.planned.extract_if(..due, |(_, fault)| {
            let is_meant = fault.link == link && fault.skip == 0;
            fault.skip = fault.skip.saturating_sub(u32::from(fault.link == link));
            is_meant
        });
        meant.last().map(|(_, fault)| fault)
    }
}

/// Returns the links between `side` and the other nodes, in both directions.
pub(super) fn partition(nodes: u32, side: &[NodeIndex]) -> Vec<Link> {
    let links = (0..nodes).flat_map(|from| (0..nodes).map(move |to| (NodeIndex(from), NodeIndex(to))));
    links.filter(|(from, to)| side.contains(from) != side.contains(to)).collect()
}
