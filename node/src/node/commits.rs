//! Lists the effects of applied log entries.
//!
//! The log holds the requests and the key-value store's history holds their effects. `commits` joins the two into a
//! batch that always ends on an entry boundary.

use quorumscope_core::entry::EntryRef;
use quorumscope_core::machine::kv::{Action, ChangeKind, Cursor, Operation};
use quorumscope_core::machine::session::Payload;
use quorumscope_core::types::{LogIndex, TimeDelta};

use super::event_loop::EventLoop;
use crate::node::handle::{Commit, Commits, Compacted};
use crate::node::protocols::NativeProtocol;

impl<P: NativeProtocol> EventLoop<P> {
    pub(super) fn commits(&self, after: LogIndex) -> Result<Commits, Compacted> {
        let (log, store, applied) = (self.executor.log(), self.executor.values(), self.executor.applied());
        if after < log.base().index {
            return Err(Compacted);
        }
        let (mut run, mut cursor) =
            (Commits { effects: Vec::new(), through: after }, Cursor::after(store.revision_at(after)));
        loop {
            let changes = store.changes("", &cursor, store.revision_at(applied)).map_err(|_| Compacted)?;
            let mut reach = |revision| {
                while store.revision_at(run.through) < revision && run.through < applied {
                    run.through = run.through.next();
                }
                run.through
            };
            for (change, _) in changes.changes {
                let entry = log.get(reach(change.revision)).ok_or(Compacted)?;
                let ttl = matches!(change.kind, ChangeKind::Set(_)).then(|| ttl_of(entry)).flatten();
                run.effects.push(Commit { index: entry.index, term: entry.term, change, ttl });
            }
            let end = store.revision_at(reach(changes.next.0.first().copied().unwrap_or_default()));
            if changes.next == Cursor::after(end) || changes.next == cursor {
                return Ok(run);
            }
            cursor = changes.next;
        }
    }
}

fn ttl_of(entry: EntryRef<'_>) -> Option<TimeDelta> {
    let Payload::Command { command, .. } = Payload::decode(entry.payload)? else { return None };
    match Operation::decode(&command)? {
        Operation::SetFor { ttl, .. } => Some(ttl),
        Operation::Update(update) => match update.action {
            Action::Set { ttl, .. } => ttl,
            Action::Delete | Action::Renew { .. } => None,
        },
        Operation::Set { .. } | Operation::Get { .. } | Operation::Delete { .. } | Operation::Read { .. } => None,
    }
}
