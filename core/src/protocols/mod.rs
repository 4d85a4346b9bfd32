//! The protocols and their registry.
//!
//! Each protocol has its own directory. [`with_protocols!`](crate::with_protocols) is the registry: every `Any…` type
//! and every dispatch over protocols is generated from it.

pub mod hotstuff;
pub mod hybrid;
pub mod paxos;
pub mod pbft;
pub mod raft;
mod rules;
#[cfg(test)]
mod timing_tests;

/// Calls a macro with the list of all protocols, as `Variant module,` pairs.
///
/// The module's name is also the protocol's name in scenario files and records. The list defines the tags on the wire,
/// so a change to the list raises the wire version.
///
/// ```
/// macro_rules! names {
///     ($($variant:ident $module:ident,)+) => { const NAMES: &[&str] = &[$(stringify!($module)),+]; };
/// }
/// quorumscope_core::with_protocols!(names);
/// assert_eq!(NAMES[0], "raft");
/// ```
#[macro_export]
macro_rules! with_protocols {
    ($callback:ident) => {
        $callback! {
            Raft raft,
            Pbft pbft,
            HotStuff hotstuff,
            Hybrid hybrid,
            Paxos paxos,
        }
    };
}
