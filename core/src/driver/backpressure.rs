//! Adapts a node to a state machine that is slow or hangs. `load` has the limits.
//!
//! A Raft or Paxos follower gets its responses from the leader's machine, so a busy leader announces its load. A slow
//! follower does not slow the cluster down. It falls behind, until its executor stops accepting entries.

use super::Driver;
use super::interface::{Context, Packet};
use super::load::MachineLoad;
use crate::types::{MonoTime, NodeId, TimeDelta};

/// How long an announced load is valid. The leader repeats it at every sweep.
const LOAD_TTL: TimeDelta = TimeDelta::from_secs(1);

/// A leader transfers leadership once a single call of its machine has blocked committed entries for this long.
const HUNG_AFTER: TimeDelta = TimeDelta::from_secs(20);

/// A leader's report of its machine's load.
#[derive(Clone, Copy, Debug)]
struct LoadAnnouncement {
    leader: NodeId,
    received_at: MonoTime,
    load: MachineLoad,
}

#[derive(Clone, Debug, Default)]
pub(super) struct BackpressureState {
    last_announcement: Option<LoadAnnouncement>,
    /// Whether this leader's load was high at the last sweep.
    was_load_high: bool,
    /// The last sweep at which the node was not the leader. If all machines hang, it limits the rate of transfers.
    last_follower_sweep: MonoTime,
}

impl Driver {
    pub(super) fn on_leader_load(&mut self, cx: &Context<'_>, from: NodeId, load: MachineLoad) {
        if cx.status.leader == Some(from) {
            self.backpressure.last_announcement = Some(LoadAnnouncement { leader: from, received_at: cx.now, load });
        }
    }

    /// Passes to the gateway the load of the machine that responds to its commands.
    pub(super) fn update_window(&mut self, cx: &Context<'_>) {
        let Some(mut load) = cx.host.machine_load() else { return };
        if self.forwards_commands() && !cx.is_leader() {
            load = match self.backpressure.last_announcement {
                Some(LoadAnnouncement { leader, received_at, load })
                    if cx.status.leader == Some(leader) && cx.now - received_at < LOAD_TTL =>
                {
                    load
                }
                Some(_) | None => MachineLoad::default(),
            };
        }
        self.gateway.window.load = Some(load);
    }

    /// On a leader, announces a high load, and transfers leadership if the state machine hangs.
    pub(super) fn check_machine_load(&mut self, cx: &Context<'_>) {
        let Some(load) = cx.host.machine_load() else { return };
        self.update_window(cx);
        self.gateway.window.on_sweep();
        if !self.forwards_commands() || !cx.is_leader() {
            self.backpressure.last_follower_sweep = cx.now;
            return;
        }

        let was_load_high = std::mem::replace(&mut self.backpressure.was_load_high, load.is_high());
        if was_load_high || load.is_high() {
            for peer in cx.host.connected() {
                self.send(peer, Packet::Load(load));
            }
        }

        let blocked_for = load.busy.min(load.queue_wait).min(cx.now - self.backpressure.last_follower_sweep);
        if blocked_for >= HUNG_AFTER {
            let mut successors = cx.host.connected();
            successors.retain(|peer| cx.voters.contains(peer));
            self.yield_leadership(cx, &successors);
        }
    }
}
