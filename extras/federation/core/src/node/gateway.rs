//! The gateway, which represents a region as a single node of the global group.
//!
//! A gateway hosts no copies itself. It forwards its assignments to the region as a [`Mirror`], and reports migration
//! steps once the region has applied the mirror. A gateway persists nothing, so it can restart at any time.
//!
//! If the region's cluster group stops responding, the gateway reports itself as suspect and stays down until the group
//! responds again.

use std::collections::BTreeMap;

use quorumscope_core::types::{LogIndex, MonoTime, NodeId, TimeDelta};

use super::link::Topic;
use super::{AgentHost, Effect, Registration};
use crate::cluster::{
    Assignment, ClusterRejection, Command, CompletedStep, Health, LocalView, MigrationMode, Mirror, Role,
};
use crate::detector::{Cause, Verdict};
use crate::rules::Rule;
use crate::types::decode;

#[derive(Clone, Debug, Default)]
pub(super) struct Gateway {
    /// The agents that the region should run. `None` before the first view.
    mirror: Option<Mirror>,
    /// Whether the region has fully applied `mirror`.
    is_mirrored: bool,
    next_mirror: MonoTime,
    /// The time of the region's last response.
    last_response: MonoTime,
    next_read: MonoTime,
}

impl AgentHost {
    /// Makes a newly started node of the global group the gateway of the region with these voters. The transport must
    /// assign the voters IDs that differ from all gateway IDs.
    #[must_use]
    pub fn into_gateway(mut self, region_voters: Vec<NodeId>) -> Self {
        self.group_client.set_remote_voters(region_voters, Vec::new());
        self.gateway = Some(Gateway { last_response: self.next_tick, ..Gateway::default() });
        self
    }

    pub(super) fn is_region_silent(&self, now: MonoTime) -> bool {
        let Some(gateway) = &self.gateway else { return false };
        let timeout = TimeDelta(self.config.timing.lease.0.saturating_mul(2));
        now >= gateway.last_response + timeout && self.config.rules.on(Rule::SilentRegionIsSuspect)
    }

    pub(super) fn maintain_region(&mut self, now: MonoTime, out: &mut Vec<Effect>) {
        if self.registration == Registration::Rejected {
            // The region has left the global group or is quarantined. No more views will arrive, so release all agents.
            self.set_mirror(Mirror { index: LogIndex::MAX, ..Mirror::default() });
        }
        let Some(gateway) = &mut self.gateway else { return };
        let timing = self.config.timing;

        if now >= gateway.next_read && !self.group_client.is_in_flight(Topic::Region) {
            gateway.next_read = now + timing.renewal_interval();
            self.group_client.send_read(now, Topic::Region, &(), out);
        }

        let is_mirror_due = !gateway.is_mirrored && now >= gateway.next_mirror;
        if is_mirror_due
            && let Some(mirror) = &gateway.mirror
            && !self.group_client.is_in_flight(Topic::Mirror)
        {
            gateway.next_mirror = now + TimeDelta(timing.renewal_interval().0 / 4);
            self.group_client.send_command(now, Topic::Mirror, &Command::Mirror(mirror.clone()), out);
        }
    }

    /// On a gateway, removes the assignments from `view` and forwards them to the region.
    pub(super) fn forward_view(&mut self, now: MonoTime, view: &mut LocalView, out: &mut Vec<Effect>) {
        if self.gateway.is_none() {
            return;
        }
        let id = self.config.id;
        let index = view.changed;
        let assignments = core::mem::take(&mut view.assignments);
        let mut agents = BTreeMap::new();
        for assignment in &assignments {
            if assignment.role == Role::Holder && !must_stop(assignment) {
                agents.insert(assignment.agent, (assignment.epoch, assignment.program.clone(), assignment.need));
            }
        }
        self.set_mirror(Mirror { index, agents });
        self.maintain_region(now, out);

        if self.is_region_silent(now) && view.health == Health::Up {
            let verdict = Verdict { node: id, since: view.since, by: id, cause: Cause::RegionSilent };
            self.group_client.send_command(now, Topic::Registration, &Command::Suspect(verdict), out);
        }

        // Report steps only after the region has applied the mirror, because its hosts serve until then.
        let is_mirrored = self.gateway.as_ref().is_some_and(|gateway| gateway.is_mirrored);
        if !is_mirrored && self.config.rules.on(Rule::ReleaseFirst) {
            return;
        }
        for assignment in &assignments {
            if let Some(step) = completed_step(assignment) {
                let agent = assignment.agent;
                self.group_client.send_command(now, Topic::Report(agent), &Command::Report(id, agent, step), out);
            }
        }
    }

    pub(super) fn on_region_response(&mut self, now: MonoTime, topic: Topic, response: &[u8], out: &mut Vec<Effect>) {
        let Some(gateway) = &mut self.gateway else { return };
        gateway.last_response = now;
        if topic == Topic::Mirror && decode::<Result<(), ClusterRejection>>(response) == Some(Ok(())) {
            gateway.is_mirrored = true;
            self.renew_lease_now(now, out);
        }
    }

    /// Replaces the mirror if its index differs, and cancels the request for the previous one.
    fn set_mirror(&mut self, mirror: Mirror) {
        let Some(gateway) = &mut self.gateway else { return };
        if gateway.mirror.as_ref().is_none_or(|old_mirror| old_mirror.index != mirror.index) {
            gateway.mirror = Some(mirror);
            gateway.is_mirrored = false;
            gateway.next_mirror = MonoTime(0);
            self.group_client.cancel(|topic| topic == Topic::Mirror);
        }
    }
}

fn must_stop(assignment: &Assignment) -> bool {
    assignment.moving.is_some_and(|moving| moving.mode == MigrationMode::StopStart || moving.ready)
}

/// Returns the migration step to report once the region has applied the mirror. A target region loads the state only
/// after it gets the epoch, so it is ready immediately.
fn completed_step(assignment: &Assignment) -> Option<CompletedStep> {
    match (assignment.role, assignment.moving) {
        (Role::Leaving, _) => Some(CompletedStep::Cleaned(assignment.reservation)),
        (Role::Holder, Some(moving)) if must_stop(assignment) && !moving.quiesced => {
            Some(CompletedStep::Quiesced(assignment.epoch))
        }
        (Role::Target, Some(moving)) if !moving.ready => Some(CompletedStep::Ready(assignment.epoch)),
        (Role::Holder | Role::Target | Role::Standby, _) => None,
    }
}
