//! The scenarios of the first screen. A figure without a scenario plays the one of its protocol.

use quorumscope_lab::scenario::ProtocolName;

/// The TOML of the scenario for `protocol`.
#[must_use]
pub const fn scenario(protocol: ProtocolName) -> &'static str {
    match protocol {
        ProtocolName::Raft => include_str!("../first-screen/raft.toml"),
        ProtocolName::Paxos => include_str!("../first-screen/paxos.toml"),
        ProtocolName::Pbft => include_str!("../first-screen/pbft.toml"),
        ProtocolName::HotStuff => include_str!("../first-screen/hotstuff.toml"),
        ProtocolName::Hybrid => include_str!("../first-screen/hybrid.toml"),
    }
}
