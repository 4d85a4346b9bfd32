//! Updates the coverage counters from events and applied entries.
//!
//! Counting does not affect the run. `coverage` lists the counters.

use quorumscope_core::entry::{Entry, EntryKind};
use quorumscope_core::event::Event;
use quorumscope_core::machine::RawStateMachine as _;
use quorumscope_core::machine::any::MachineKind;
use quorumscope_core::machine::session::SessionResponse;
use quorumscope_core::membership::Membership;
use quorumscope_core::record::Role;
use quorumscope_core::replica::{epoch, evidence};

use super::coverage::Coverage;
use super::protocol::SimProtocol;
use super::world::World;
use crate::protocols;

impl Coverage {
    /// Counts an event that a node emitted.
    pub(crate) fn count_event(&mut self, event: &Event) {
        macro_rules! dispatch {
            ($($variant:ident $module:ident,)+) => {
                match event {
                    $(Event::$variant(event) => protocols::$module::adapter::count(event, self),)+
                    Event::Opening(event) => protocols::pbft::adapter::count(event, self),
                    Event::Rounds(event) => protocols::hybrid::adapter::count_rounds(event, self),
                    Event::Evidence(evidence::Event::Found(_)) => self.evidence_found += 1,
                    Event::Evidence(evidence::Event::Heard { .. }) => self.evidence_heard += 1,
                    Event::Evidence(evidence::Event::Unfounded { .. }) => self.evidence_unfounded += 1,
                    Event::Epoch(epoch::Event::Begun { with_state: false, votes: true, .. }) => {
                        self.epochs_without_state += 1;
                    }
                    Event::Epoch(epoch::Event::Begun { with_state: true, votes: false, .. }) => self.retired += 1,
                    Event::Evidence(_) | Event::Epoch(_) => {}
                }
            };
        }
        quorumscope_core::with_protocols!(dispatch);
    }
}

impl<P: SimProtocol> World<P> {
    /// Returns whether node `index` is the first to apply `entry`. Edge nodes never count, as their state is partial.
    pub(crate) fn is_first_applied(&self, index: usize, entry: &Entry) -> bool {
        let whole = self.nodes.get(index).is_some_and(|node| node.machine.subscription().is_none());
        whole && entry.index > self.counted
    }

    /// Counts the values and sessions that an entry expires, just before the first node applies it.
    pub(crate) fn count_expiries(&mut self, index: usize, entry: &Entry) {
        let Some(node) = self.nodes.get(index) else { return };
        let due = |at: Option<_>| at.is_some_and(|at| at <= entry.log_time);
        // A clone of an application's machine shares its state, so advancing it would change the node.
        if due(node.machine.next_expiry()) && self.factory.is_none() {
            self.coverage.values_expired += u64::from(due(node.machine.machine().next_expiry()));
            let mut later = (*node.machine).clone();
            later.advance(entry.log_time);
            self.coverage.sessions_expired += node.machine.open_count() - later.open_count();
        }
    }

    /// Counts an entry that was applied for the first time. `response` is the result if the entry is a command.
    pub(crate) fn count_entry(&mut self, entry: &Entry, response: Option<&SessionResponse>) {
        self.counted = entry.index;
        match entry.kind {
            EntryKind::Command => match self.setup.machine.kind {
                MachineKind::Kv => {}
                MachineKind::Workflow => self.coverage.workflow_commands += 1,
                MachineKind::Cluster => self.coverage.cluster_commands += 1,
            },
            EntryKind::Configuration => self.count_members(entry),
            EntryKind::Tick => self.coverage.ticks += 1,
            EntryKind::NoOp | EntryKind::Elided => {}
        }
        if let Some(SessionResponse::Result(_)) = response {
            let known = self.history.executed(entry.client, entry.number, entry.log_time);
            self.coverage.duplicates += u64::from(known == Some(true));
        }
    }

    fn count_members(&mut self, entry: &Entry) {
        let Some(members) = Membership::decode(&entry.payload) else { return };
        let before = std::mem::replace(&mut self.members, members);
        let now = &self.members;
        let promoted = now.voters.iter().filter(|node| before.learners.contains(node));
        let replaces = |node: &&quorumscope_core::types::NodeId| !P::voters(&self.config).contains(node);
        self.coverage.promoted += promoted.clone().count() as u64;
        if self.coverage.lost_disks > 0 {
            self.coverage.replaced += promoted.filter(replaces).count() as u64;
        }
        self.coverage.joint += u64::from(now.is_joint());
        let leaders = self.nodes.iter().filter(|node| node.role_and_term.0 == Role::Leader);
        let leader = leaders.max_by_key(|node| node.role_and_term.1).map(|node| node.id);
        let leaves = leader.filter(|leader| before.voters.contains(leader) && !now.voters.contains(leader));
        self.coverage.leaders_removed += u64::from(leaves.is_some());
    }
}
