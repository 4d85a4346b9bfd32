//! Decides whether a message between two nodes is delivered, delayed or lost.
//!
//! The simulator's links decide cuts and losses. Each random loss and delay is recorded as a step, so that the scenario
//! replays it without randomness.

use std::collections::BTreeMap;

use quorumscope_core::record::Endpoint;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{NodeId, Time, TimeDelta};

use super::generate::FaultLevel;
use super::journal::{Fate, NodeIndex};
use super::scenario::{Action, MessageFault, Scenario, Step};
use crate::sim::{self, Links};

/// The RNG streams for losses and for delays.
const RNG_STREAMS: (u64, u64) = (0x_1057, 0x_1A7E);

/// The loss rate under heavy faults, in parts per million.
const LOSS_PPM: u32 = 30_000;

/// The share of delayed messages under heavy faults, in parts per million.
const LATE_PPM: u32 = 70_000;

/// The maximum extra delay of a message.
const DELAY_MS: u64 = 1_500;

type Link = (NodeIndex, NodeIndex);

/// The links between the nodes. All times are relative to the start of the scenario.
pub(super) struct Network {
    links: Links<()>,
    latency: TimeDelta,
    /// The RNG for delays; `None` if the run has no random delays.
    delays: Option<Rng>,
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
    pub(super) fn new(scenario: &Scenario, faults: FaultLevel) -> Self {
        let (latency, is_heavy) = (scenario.latency, faults == FaultLevel::Heavy);
        let drop_ppm = if is_heavy { LOSS_PPM } else { 0 };
        let conditions = sim::Network { latency: (latency, latency), drop_ppm, ..sim::Network::default() };
        let mishap =
            |step: &Step| if let Action::MessageFault(mishap) = step.action { Some((step.at, mishap)) } else { None };
        Self {
            links: Links::new(conditions, Vec::new(), Rng::new(scenario.seed, RNG_STREAMS.0)),
            latency,
            delays: is_heavy.then(|| Rng::new(scenario.seed, RNG_STREAMS.1)),
            cuts: BTreeMap::new(),
            planned: scenario.steps.iter().filter_map(mishap).collect(),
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
        self.links.cut = self.cuts.keys().map(|(from, to)| (endpoint(*from), endpoint(*to))).collect();
        self.links.apply_cuts();
        self.cuts.keys().copied().collect()
    }

    /// Returns a message's latency, or the reason why it is dropped. `now` is `None` before the faults begin and after
    /// they end.
    pub(super) fn send(&mut self, now: Option<Time>, link: Link) -> Result<TimeDelta, Fate> {
        let Some(now) = now.filter(|_| link.0 != link.1) else { return Ok(self.latency) };
        let skip = self.count(now, link);
        let planned = self.take_planned(now, link);
        let drawn = match self.links.decide(endpoint(link.0), endpoint(link.1)) {
            sim::Fate::Cut => return Err(Fate::Cut),
            sim::Fate::Lost => Some(MessageFault { link, skip, delay: None }),
            sim::Fate::Arrives(..) => self.sample_delay().map(|by| MessageFault { link, skip, delay: Some(by) }),
        };
        self.generated.extend(drawn.map(|mishap| Step { at: now, action: Action::MessageFault(mishap) }));
        match planned.or(drawn) {
            None => Ok(self.latency),
            Some(mishap) => mishap.delay.map(|by| TimeDelta(self.latency.0 + by.0)).ok_or(Fate::Lost),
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
        let meant = self.planned.extract_if(..due, |(_, mishap)| {
            let is_meant = mishap.link == link && mishap.skip == 0;
            mishap.skip = mishap.skip.saturating_sub(u32::from(mishap.link == link));
            is_meant
        });
        meant.last().map(|(_, mishap)| mishap)
    }

    fn sample_delay(&mut self) -> Option<TimeDelta> {
        let rng = self.delays.as_mut()?;
        rng.chance_ppm(LATE_PPM).then(|| TimeDelta::from_millis(1 + rng.below(DELAY_MS)))
    }
}

fn endpoint(node: NodeIndex) -> Endpoint {
    Endpoint::Node(NodeId(node.0 + 1))
}
