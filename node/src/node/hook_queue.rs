//! Calls an application's [`Hooks`] on a blocking thread, so that a slow hook delays no heartbeat.

use std::mem::discriminant;
use std::sync::{Arc, Mutex};

use quorumscope_core::executor::StopReason;
use quorumscope_core::protocol::Role;
use quorumscope_core::types::{LogIndex, NodeId, Term};
use tokio::sync::watch;

use crate::os::lock;
use crate::runtime::handle::Handle;
use crate::runtime::hooks::Hooks;

/// Above this number of queued events, a new one is merged with the last of its kind.
const MAX_QUEUED_EVENTS: usize = 64;

#[derive(Debug, PartialEq)]
enum HookEvent {
    SettingsDiffer(String),
    State(Role, Term),
    Leader(Option<NodeId>, Term),
    Commit { from: LogIndex, through: LogIndex },
    Apply { from: LogIndex, through: LogIndex },
}

/// The hooks that the event loop calls.
#[derive(Default)]
pub(super) struct HookQueue {
    events: Arc<Mutex<Vec<HookEvent>>>,
    changed: watch::Sender<()>,
}

/// The other end of a [`HookQueue`].
pub(super) struct HookReceiver {
    events: Arc<Mutex<Vec<HookEvent>>>,
    changed: watch::Receiver<()>,
}

impl HookQueue {
    pub(super) fn receiver(&self) -> HookReceiver {
        HookReceiver { events: Arc::clone(&self.events), changed: self.changed.subscribe() }
    }

    fn push(&self, mut event: HookEvent) {
        let mut events = lock(&self.events);
        if events.len() >= MAX_QUEUED_EVENTS
            && let Some(position) = events.iter().rposition(|earlier| discriminant(earlier) == discriminant(&event))
        {
            let earlier = events.remove(position);
            if let HookEvent::Commit { from: earlier_from, .. } | HookEvent::Apply { from: earlier_from, .. } = earlier
                && let HookEvent::Commit { from, .. } | HookEvent::Apply { from, .. } = &mut event
            {
                *from = earlier_from;
            }
        }
        events.push(event);
        self.changed.send_replace(());
    }
}

impl Hooks for HookQueue {
    fn on_settings_differ(&mut self, reason: &str) {
        self.push(HookEvent::SettingsDiffer(reason.into()));
    }

    fn on_state(&mut self, role: Role, term: Term) {
        self.push(HookEvent::State(role, term));
    }

    fn on_leader(&mut self, leader: Option<NodeId>, term: Term) {
        self.push(HookEvent::Leader(leader, term));
    }

    fn on_commit(&mut self, from: LogIndex, through: LogIndex) {
        self.push(HookEvent::Commit { from, through });
    }

    fn on_apply(&mut self, from: LogIndex, through: LogIndex) {
        self.push(HookEvent::Apply { from, through });
    }
}

impl HookReceiver {
    /// Delivers the events in order until the event loop has ended. A panic in a hook stops `replica`.
    pub(super) async fn deliver(mut self, mut hooks: Box<dyn Hooks>, replica: Handle) {
        while self.changed.changed().await.is_ok() {
            let events = std::mem::take(&mut *lock(&self.events));
            let delivery = tokio::task::spawn_blocking(move || {
                for event in events {
                    call_hook(hooks.as_mut(), event);
                }
                hooks
            });
            let Ok(returned_hooks) = delivery.await else {
                let reason = "a hook panicked; the message is on standard error, and the log is intact";
                return replica.halt(StopReason::StateMachine(reason.into())).await;
            };
            hooks = returned_hooks;
        }
    }
}

fn call_hook(hooks: &mut dyn Hooks, event: HookEvent) {
    match event {
        HookEvent::SettingsDiffer(reason) => hooks.on_settings_differ(&reason),
        HookEvent::State(role, term) => hooks.on_state(role, term),
        HookEvent::Leader(leader, term) => hooks.on_leader(leader, term),
        HookEvent::Commit { from, through } => hooks.on_commit(from, through),
        HookEvent::Apply { from, through } => hooks.on_apply(from, through),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_queue_merges_events_without_gap() {
        let mut queue = HookQueue::default();
        for index in 0..1_000 {
            queue.on_commit(LogIndex(index), LogIndex(index + 1));
            queue.on_state(Role::Follower, Term(index));
        }
        let merged = [
            HookEvent::Commit { from: LogIndex(31), through: LogIndex(1_000) },
            HookEvent::State(Role::Follower, Term(999)),
        ];
        assert_eq!(lock(&queue.events)[MAX_QUEUED_EVENTS - 2..], merged);
    }
}
