//! Updates the coverage counters from events and applied entries.
//!
//! Counting does not affect the run. `coverage` lists the counters.

use bytes::Bytes;
use quorumscope_core::entry::{Entry, EntryKind};
use quorumscope_core::event::Event;
use quorumscope_core::machine::RawStateMachine as _;
use quorumscope_core::machine::any::{AnyMachine, MachineKind};
use quorumscope_core::machine::session::{SessionResponse, Sessions};
use quorumscope_core::membership::Membership;
use quorumscope_core::record::Role;
use quorumscope_core::replica::{epoch, evidence};
use quorumscope_core::types::{NodeId, WallTime};

use super::coverage::Coverage;
use super::driver_port::DriverInput;
use super::protocol::SimProtocol;
use super::world::World;
use crate::protocols;

impl Coverage {
    /// Counts an event that a node emitted.
    #[inline]
    pub(crate) fn count_event(&mut self, event: &Event) {
        macro_rules! dispatch {
            ($($variant:ident $module:ident,)+) => {
                match event {
                    $(Event::$variant(event) => protocols::$module::adapter::count_event(event, self),)+
                    Event::Opening(event) => protocols::pbft::adapter::count_event(event, self),
                    Event::Rounds(event) => protocols::hybrid::adapter::count_two_round_event(event, self),
                    Event::Evidence(evidence::Event::Found(_)) => self.evidence_found += 1,
                    Event::Evidence(evidence::Event::Received { .. }) => self.evidence_received += 1,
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

/// The effects of an entry on the first node that applied it.
#[derive(Clone, Debug, Default)]
pub(super) struct FirstExecution {
    expires_value: bool,
    expired_sessions: u64,
    /// The encoded response, if the entry is a command.
    pub(super) response: Option<Bytes>,
}

impl FirstExecution {
    /// Counts the values and sessions that an entry with this log time is about to expire.
    pub(super) fn before_applying(state: &Sessions<AnyMachine>, log_time: WallTime) -> Self {
        let is_due = |at: Option<WallTime>| at.is_some_and(|at| at <= log_time);
        // A clone of an application's machine shares its state, so advancing it would change the node.
        if !is_due(state.next_expiry()) || matches!(state.machine(), AnyMachine::User(_)) {
            return Self::default();
        }
        let mut advanced = state.clone();
        advanced.advance(log_time);
        let expired_sessions = state.open_count() - advanced.open_count();
        Self { expires_value: is_due(state.machine().next_expiry()), expired_sessions, response: None }
    }
}

impl<P: SimProtocol> World<P> {
    /// Counts an entry that was applied for the first time.
    pub(super) fn count_entry(&mut self, entry: &Entry, execution: &FirstExecution) {
        self.highest_applied = entry.index;
        if execution.expires_value {
            self.coverage.values_expired += 1;
        }
        self.coverage.sessions_expired += execution.expired_sessions;
        match entry.kind {
            EntryKind::Command => match self.setup.machine.kind {
                MachineKind::Kv => {}
                MachineKind::Workflow => self.coverage.workflow_commands += 1,
                MachineKind::Cluster => self.coverage.cluster_commands += 1,
            },
            EntryKind::Configuration => self.count_membership_change(entry),
            EntryKind::Tick => self.coverage.ticks += 1,
            EntryKind::NoOp | EntryKind::Elided => {}
        }
        if let Some(SessionResponse::Result(_)) = execution.response.as_deref().and_then(SessionResponse::decode) {
            let was_executed = self.history.record_execution(entry.client, entry.number, entry.log_time);
            if was_executed == Some(true) {
                self.coverage.duplicates += 1;
            }
            self.notify_drivers(DriverInput::Executed { name: (entry.client, entry.number), log_time: entry.log_time });
        }
    }

    fn count_membership_change(&mut self, entry: &Entry) {
        let Some(members) = Membership::decode(&entry.payload) else { return };
        let old_members = std::mem::replace(&mut self.members, members);
        let new_members = &self.members;

        let promoted = new_members.voters.iter().filter(|node| old_members.learners.contains(node));
        let is_spare = |node: &&NodeId| !P::voters(&self.config).contains(node);
        self.coverage.promoted += promoted.clone().count() as u64;
        if self.coverage.lost_disks > 0 {
            self.coverage.replaced += promoted.filter(is_spare).count() as u64;
        }
        if new_members.is_joint() {
            self.coverage.joint += 1;
        }

        let leaders = self.nodes.iter().filter(|node| node.role == Role::Leader);
        if let Some(leader) = leaders.max_by_key(|node| node.term)
            && old_members.voters.contains(&leader.id)
            && !new_members.voters.contains(&leader.id)
        {
            self.coverage.leaders_removed += 1;
        }
    }
}
