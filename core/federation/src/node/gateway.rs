//! The gateway, which represents a region as a single node of the global group.
//!
//! A gateway hosts no copies itself. It forwards its assignments to the region as a [`Mirror`], and reports migration
//! steps once the region has applied the mirror. A gateway persists nothing, so it can restart at any time.
//!
//! If the region's cluster group stops responding, the gateway reports itself as suspect and stays down until the group
//! responds again.

use quorumscope_core::types::{LogIndex, MonoTime, NodeId, TimeDelta};

use super::link::Topic;
use super::{Effect, Node, Standing};
use crate::cluster::{Assignment, Command, Fact, Health, Mirror, Mode, Refusal, Role, View};
use crate::detector::{Cause, Verdict};
use crate::rules::Rule;
use crate::types::decode;

#[derive(Clone, Debug, Default)]
pub(super) struct Gateway {
    /// The agents that the region should run. `None` before the first view.
    mirror: Option<Mirror>,
    /// Whether the region has fully applied `mirror`.
    mirrored: bool,
    next_mirror: MonoTime,
    /// The time of the region's last response.
    heard: MonoTime,
    next_read: MonoTime,
}

impl Node {
    /// Makes a newly started node of the global group the gateway of the region with these voters. The transport must
    /// assign the voters IDs that differ from all gateway IDs.
    #[must_use]
    pub fn gateway_of(mut self, region_voters: Vec<NodeId>) -> Self {
        self.link.connect(region_voters, Vec::new());
        self.gateway = Some(Gateway { heard: self.next_tick, ..Gateway::default() });
        self
    }

    pub(super) fn region_is_silent(&self, now: MonoTime) -> bool {
        let patience = TimeDelta(self.config.timing.lease.0.saturating_mul(2));
        self.gateway.as_ref().is_some_and(|gateway| now >= gateway.heard + patience)
            && self.config.rules.on(Rule::SilentRegionIsSuspect)
    }

    pub(super) fn tend_region(&mut self, now: MonoTime, out: &mut Vec<Effect>) {
        if self.standing == Standing::Refused {
            // The region has left the global group or is quarantined. No more views will arrive, so release all agents.
            self.set_mirror(Mirror { index: LogIndex::MAX, ..Mirror::default() });
        }
        let (Some(gateway), timing) = (&mut self.gateway, self.config.timing) else { return };
        if now >= gateway.next_read && !self.link.is_open(Topic::Region) {
            gateway.next_read = now + timing.renewal();
            self.link.read(now, Topic::Region, &(), out);
        }
        if let Some(mirror) = gateway.mirror.as_ref().filter(|_| !gateway.mirrored && now >= gateway.next_mirror)
            && !self.link.is_open(Topic::Mirror)
        {
            gateway.next_mirror = now + TimeDelta(timing.renewal().0 / 4);
            self.link.command(now, Topic::Mirror, &Command::Mirror(mirror.clone()), out);
        }
    }

    /// On a gateway, removes the assignments from `view` and forwards them to the region.
    pub(super) fn pass_on(&mut self, now: MonoTime, view: &mut View, out: &mut Vec<Effect>) {
        if self.gateway.is_none() {
            return;
        }
        let (id, index, assignments) = (self.config.id, view.changed, core::mem::take(&mut view.assignments));
        let running = assignments.iter().filter(|it| it.role == Role::Holder && !must_stop(it));
        let agents = running.map(|it| (it.agent, (it.epoch, it.program.clone(), it.need)));
        self.set_mirror(Mirror { index, agents: agents.collect() });
        self.tend_region(now, out);
        if self.region_is_silent(now) && view.health == Health::Up {
            let verdict = Verdict { node: id, since: view.since, by: id, cause: Cause::RegionSilent };
            self.link.command(now, Topic::Standing, &Command::Suspect(verdict), out);
        }
        if self.gateway.as_ref().is_some_and(|gateway| gateway.mirrored) || !self.config.rules.on(Rule::ReleaseFirst) {
            for (agent, fact) in assignments.iter().filter_map(|it| Some((it.agent, fact(it)?))) {
                self.link.command(now, Topic::Report(agent), &Command::Report(id, agent, fact), out);
            }
        }
    }

    pub(super) fn on_region_answer(&mut self, now: MonoTime, topic: Topic, answer: &[u8], out: &mut Vec<Effect>) {
        let Some(gateway) = &mut self.gateway else { return };
        gateway.heard = now;
        if topic == Topic::Mirror && decode::<Result<(), Refusal>>(answer) == Some(Ok(())) {
            gateway.mirrored = true;
            self.renew_now(now, out);
        }
    }

    /// Replaces the mirror if its index differs, and cancels the request for the previous one.
    fn set_mirror(&mut self, mirror: Mirror) {
        let Some(gateway) = &mut self.gateway else { return };
        if gateway.mirror.as_ref().is_none_or(|former| former.index != mirror.index) {
            (gateway.mirror, gateway.mirrored, gateway.next_mirror) = (Some(mirror), false, MonoTime(0));
            self.link.cancel(|topic| topic == Topic::Mirror);
        }
    }
}

fn must_stop(assignment: &Assignment) -> bool {
    assignment.moving.is_some_and(|moving| moving.mode == Mode::StopStart || moving.ready)
}

/// Returns the migration step to report once the region has applied the mirror. A target region loads the state only
/// after it gets the epoch, so it is ready immediately.
fn fact(assignment: &Assignment) -> Option<Fact> {
    match (assignment.role, assignment.moving) {
        (Role::Leaving, _) => Some(Fact::Cleaned(assignment.reservation)),
        (Role::Holder, Some(moving)) if must_stop(assignment) && !moving.quiesced => {
            Some(Fact::Quiesced(assignment.epoch))
        }
        (Role::Target, Some(moving)) if !moving.ready => Some(Fact::Ready(assignment.epoch)),
        (Role::Holder | Role::Target | Role::Standby, _) => None,
    }
}
