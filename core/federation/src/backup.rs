//! How do the agents of a backup become those of a new federation?
//!
//! A backup copies the data group first, then the cluster group, then the programs, each after a linearizable read. The
//! data group's copy is one moment of all states, sessions and effects. A move never touches them, so it does not matter
//! how far one has come. The later copies know each agent and each program that the earlier ones name.
//!
//! The new federation keeps the agents, and nothing about the old nodes: each agent begins pending.
//!
//! [`shard::join`](crate::shard::join) does the same for a sharded cluster.

use crate::cluster::{Cluster, ClusterGroup};
use crate::data::DataGroup;

/// Why copies do not make one federation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the copies of the groups are not of one federation, or were taken in the wrong order")]
pub struct Mismatch;

/// Gives the agents of the `old` cluster group to a `new` one that has applied no entry, and fits `data` to them.
///
/// # Errors
/// `data` was copied after `old`, or only one of the two cluster groups is a global one.
pub fn join(old: &Cluster, new: &mut ClusterGroup, data: &mut DataGroup) -> Result<(), Mismatch> {
    let is_dropped = old.own_agents().any(|(id, _)| data.refuses(id));
    if is_dropped || data.last_agent() > Some(old.born) || old.is_global() != new.state().is_global() {
        return Err(Mismatch);
    }
    new.inherit(old);
    data.inherit(|agent| new.state().agents.contains_key(&agent));
    Ok(())
}

#[cfg(test)]
mod tests;
