//! How do copies of the groups become one state, although ranges move?
//!
//! A backup copies the global group first and the shard groups afterwards, each after a linearizable read. So each copy
//! has every write that its group had acknowledged before the backup began. The copies are not of one moment: a range
//! may be frozen in one and half received in another.
//!
//! [`join`] ends each move of the copied map, with the steps of a [`Mover`](super::Mover). The target's copy decides, as
//! the target's log does in a running cluster. If the copies do not fit together, the caller takes new ones.

use quorumscope_core::types::LogIndex;

use super::{Answer, Group, GroupId, Move, Range, Verdict};

/// Why copies do not make one state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a range has moved while the groups were copied")]
pub struct Torn;

/// Leaves each key in exactly one of `groups`, and no move under way.
///
/// `groups` are the global group, copied at `index` of its log, and then the shard groups in the order of their numbers.
///
/// # Errors
/// A move began after the copy of the global group, or a source dropped its range after the copy of the target.
pub fn join(index: LogIndex, groups: &mut [Group]) -> Result<(), Torn> {
    let (global, shards) = groups.split_first_mut().ok_or(Torn)?;
    let map = global.map.as_mut().ok_or(Torn)?;
    // A range that went away and came back leaves no other trace.
    if shards.iter().any(|shard| shard.store.latest.0 > index.0) {
        return Err(Torn);
    }
    for Move { id, range, from, to, .. } in map.moves().to_vec() {
        let Answer::Decided(verdict) = numbered(shards, to)?.store.refuse(id) else { return Err(Torn) };
        let source = &mut numbered(shards, from)?.store;
        if verdict == Verdict::Installed {
            source.freeze(id, range);
        }
        source.release(id, verdict);
        map.record(id, verdict);
        map.finish(id);
    }
    for (range, owner) in map.ranges() {
        let covers = |served: Range| served.start <= range.start && range.end <= served.end;
        let GroupId::Shard(number) = owner else { return Err(Torn) };
        if !numbered(shards, number)?.store.served().any(covers) {
            return Err(Torn);
        }
    }
    Ok(())
}

fn numbered(shards: &mut [Group], number: u16) -> Result<&mut Group, Torn> {
    shards.get_mut(usize::from(number).wrapping_sub(1)).ok_or(Torn)
}
