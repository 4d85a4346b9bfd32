//! Reconciles the groups' snapshots in a backup taken while ranges were moving.
//!
//! A backup copies the global group first and then the shard groups, each after a linearizable read. Each copy
//! therefore contains every write that its group acknowledged before the backup began. The copies are taken at
//! different times, so a range may be frozen in one and partially received in another.
//!
//! [`resolve_moves`] completes or aborts each move in the copied map, using the same steps as a
//! [`Mover`](super::Mover). The target's copy determines the outcome, as the target's log does in a running cluster. If
//! the copies are inconsistent, the caller must take new ones.

use quorumscope_core::types::LogIndex;

use super::{Group, GroupId, MoveOutcome, Range, RangeMove, ShardResponse};

/// The error returned if the groups' snapshots are inconsistent with each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a range moved while the groups were being backed up")]
pub struct InconsistentBackup;

/// Resolves all moves in progress, so that each key is in exactly one of `groups`.
///
/// `groups` must contain the global group, copied at log index `index`, followed by the shard groups in order.
///
/// # Errors
/// Fails if a move began after the global group was copied, or a source dropped its range after the target was copied.
pub fn resolve_moves(index: LogIndex, groups: &mut [Group]) -> Result<(), InconsistentBackup> {
    let (global, shards) = groups.split_first_mut().ok_or(InconsistentBackup)?;
    let map = global.map.as_mut().ok_or(InconsistentBackup)?;
    // This check is the only way to detect a range that moved away and back again.
    if shards.iter().any(|shard| shard.store.latest.0 > index.0) {
        return Err(InconsistentBackup);
    }

    for RangeMove { id, range, from, to, .. } in map.moves().to_vec() {
        let ShardResponse::Decided(outcome) = shard_group(shards, to)?.store.reject(id) else {
            return Err(InconsistentBackup);
        };
        let source = &mut shard_group(shards, from)?.store;
        if outcome == MoveOutcome::Installed {
            source.freeze(id, range);
        }
        source.release(id, outcome);
        map.record_outcome(id, outcome);
        map.finish(id);
    }

    for (range, owner) in map.ranges() {
        let covers_range = |served: Range| served.start <= range.start && range.end <= served.end;
        let GroupId::Shard(number) = owner else { return Err(InconsistentBackup) };
        if !shard_group(shards, number)?.store.served_ranges().any(covers_range) {
            return Err(InconsistentBackup);
        }
    }
    Ok(())
}

fn shard_group(shards: &mut [Group], number: u16) -> Result<&mut Group, InconsistentBackup> {
    shards.get_mut(usize::from(number).wrapping_sub(1)).ok_or(InconsistentBackup)
}
