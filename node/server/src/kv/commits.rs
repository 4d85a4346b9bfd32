//! Lists the effects of applied log entries.
//!
//! The log holds the requests and the key-value store's history holds their effects. `collect_commits` joins the two
//! into a batch that always ends on an entry boundary.

use quorumscope_core::entry::EntryRef;
use quorumscope_core::log::Log;
use quorumscope_core::machine::kv::{Action, ChangeKind, Cursor, HistoryHold, KeyChange, KeyValue, Operation};
use quorumscope_core::machine::session::Payload;
use quorumscope_core::types::{LogIndex, Term, TimeDelta};

use super::Handle;

/// A key change caused by an applied entry. Rejected writes and retries cause none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The entry's index.
    pub index: LogIndex,
    /// The entry's term or view.
    pub term: Term,
    /// The change to the key.
    pub change: KeyChange,
    /// The TTL requested by a set, if any.
    pub ttl: Option<TimeDelta>,
}

/// The effects of a contiguous range of applied entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commits {
    /// The effects in log order. One entry can have many, for example if several keys expire.
    pub effects: Vec<Commit>,
    /// The last index of the range. Pass it to the next call to continue.
    pub through: LogIndex,
}

/// The requested entries have been compacted out of the log or the change history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("these entries have been compacted; list the keys, and use /watch from the list's cursor")]
pub struct Compacted;

impl Handle {
    /// Waits for entries after `index` to be applied, returns up to about 1 MiB of their effects, and moves `hold` past
    /// them. Returns `None` if the node has stopped.
    pub async fn commits_after(&self, index: LogIndex, hold: &mut HistoryHold) -> Option<Result<Commits, Compacted>> {
        self.applied.clone().wait_for(|applied| *applied > index).await.ok()?;
        let read = self.read_replica(move |view, values| {
            let store = values.machine();
            collect_commits(view.log, store, view.applied, index).map(|batch| {
                let cursor = Cursor::after(store.revision_at(batch.through));
                (store.hold(&cursor), batch)
            })
        });
        match read.await? {
            Ok((next_hold, batch)) => {
                *hold = next_hold;
                Some(Ok(batch))
            }
            Err(error) => Some(Err(error)),
        }
    }
}

fn collect_commits(log: &Log, store: &KeyValue, applied: LogIndex, after: LogIndex) -> Result<Commits, Compacted> {
    if after < log.base().index {
        return Err(Compacted);
    }

    // Searches from `start` for an index whose revision is at least `revision`. The search stops at `applied`.
    let first_index_with_revision = |revision, start: LogIndex| {
        let mut index = start;
        while store.revision_at(index) < revision && index < applied {
            index = index.next();
        }
        index
    };

    let mut effects = Vec::new();
    let mut through = after;
    let mut cursor = Cursor::after(store.revision_at(after));
    loop {
        let changes = store.changes("", &cursor, store.revision_at(applied)).map_err(|_| Compacted)?;
        for (change, _) in changes.changes {
            through = first_index_with_revision(change.revision, through);
            let entry = log.get(through).ok_or(Compacted)?;
            let ttl = if matches!(change.kind, ChangeKind::Set(_)) { requested_ttl(entry) } else { None };
            effects.push(Commit { index: entry.index, term: entry.term, change, ttl });
        }

        let next_revision = changes.next.0.first().copied().unwrap_or_default();
        through = first_index_with_revision(next_revision, through);
        let is_at_entry_boundary = changes.next == Cursor::after(store.revision_at(through));
        if is_at_entry_boundary || changes.next == cursor {
            return Ok(Commits { effects, through });
        }
        cursor = changes.next;
    }
}

fn requested_ttl(entry: EntryRef<'_>) -> Option<TimeDelta> {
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
