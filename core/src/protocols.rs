//! The protocols and their registry.
//!
//! Each protocol has its own crate. [`with_protocols!`](crate::with_protocols) is the registry: every `Any…` type
//! and every dispatch over protocols is generated from it.

#[doc(inline)]
pub use quorumscope_hotstuff as hotstuff;
#[doc(inline)]
pub use quorumscope_paxos as paxos;
#[doc(inline)]
pub use quorumscope_raft as raft;

/// The hybrid protocol, which switches to PBFT under attack. [`quorumscope_hybrid`] describes the protocol.
pub mod hybrid {
    pub use quorumscope_hybrid::{
        Config, Event, HardState, Hybrid, InnerEvent, Message, Phase, ReplicaStatus, Settings, StopReason,
        alarm_statement, era_root_checkpoint, event, history, rounds, threat,
    };
}

/// Practical Byzantine Fault Tolerance. [`quorumscope_pbft`] describes the protocol.
pub mod pbft {
    pub use quorumscope_pbft::{
        Assigned, CommitCertificate, Committed, Config, ConfigError, EndPredicate, Epoch, Event, HardSlot, HardState,
        IgnoreReason, Message, NewView, NewViewPlan, NewViewRejection, Pbft, Phase, PrePrepare, PrePrepareRejection,
        Prepared, Relayed, ReplicaStatus, Settings, SlotStatus, Stable, Stage, StatusReport, Value, ViewChange,
        ViewChangeReason, Vote, VoteTarget, event, plan_new_view,
    };
}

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
