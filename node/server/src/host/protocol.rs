//! The settings and the commands of each protocol in a hosted cluster.
//!
//! Timeouts derive from the Raft profile, as in a daemon. Sizes suit a cluster that people write to by hand.

use quorumscope_core::protocols::{hotstuff, hybrid, paxos, pbft, raft};
use quorumscope_core::record::Command;
use quorumscope_core::types::TimeDelta;
use quorumscope_core::wire::Capability;
use quorumscope_node::runtime::hosted::ProtocolConfig;
use quorumscope_node::setup::config::ProtocolKind;

use super::HostLoop;

/// The number of batches between checkpoints. It is low, so that a person can reach a checkpoint with manual writes.
const CHECKPOINT_INTERVAL: u32 = 16;

impl HostLoop {
    pub(super) fn protocol_config(&self) -> ProtocolConfig {
        let raft = &self.settings.config;
        match self.settings.protocol {
            ProtocolKind::Raft => ProtocolConfig::Raft(raft.clone()),
            ProtocolKind::Paxos => ProtocolConfig::Paxos(paxos_settings(raft)),
            ProtocolKind::Pbft => ProtocolConfig::Pbft(match &self.tabs {
                Some(tabs) => tabs.params().pbft_settings(),
                None => pbft_settings(self.cluster.id, raft),
            }),
            ProtocolKind::HotStuff => ProtocolConfig::HotStuff(hotstuff_settings(raft)),
            ProtocolKind::Hybrid => {
                let bft = pbft_settings(self.cluster.id, raft);
                ProtocolConfig::Hybrid(hybrid::Settings { bft, threat: Default::default() })
            }
        }
    }
}

/// The commands that the page may send, sorted.
pub(super) fn capabilities(protocol: ProtocolKind) -> Vec<Capability> {
    use Capability::{Crash, Links, Members, Pause, Propose, Read, Snapshot, Timeout, Transfer};
    let protocol_specific: &[Capability] = match protocol {
        ProtocolKind::Raft => &[Snapshot, Transfer, Members, Read],
        ProtocolKind::Paxos => &[Snapshot, Members, Read],
        ProtocolKind::Pbft | ProtocolKind::HotStuff | ProtocolKind::Hybrid => &[],
    };
    [&[Propose, Crash, Pause, Timeout, Links], protocol_specific].concat()
}

/// Returns the name of the feature that `command` needs, if a hosted cluster of `protocol` lacks it.
pub(super) fn missing_feature(protocol: ProtocolKind, command: &Command) -> Option<&'static str> {
    let (capability, name) = match command {
        Command::Snapshot(_) => (Capability::Snapshot, "snapshots on request; it takes them at checkpoints"),
        Command::Transfer { .. } => (Capability::Transfer, "leadership transfer; crash the leader instead"),
        Command::Reconfigure { .. } => (Capability::Members, "membership changes; use `quorumscope cluster`"),
        Command::Read { .. } => (Capability::Read, "reads without a log entry; propose a get instead"),
        _ => return None,
    };
    if capabilities(protocol).contains(&capability) { None } else { Some(name) }
}

fn paxos_settings(raft: &raft::Config) -> paxos::Settings {
    paxos::Settings {
        election_timeout: raft.election_timeout,
        heartbeat: raft.heartbeat,
        snapshot_threshold: raft.snapshots.threshold,
        retained_entries: raft.snapshots.retained_entries,
        ..paxos::Settings::default()
    }
}

fn pbft_settings(cluster: u64, raft: &raft::Config) -> pbft::Settings {
    let (_, max_timeout) = raft.election_timeout;
    pbft::Settings {
        checkpoint_interval: CHECKPOINT_INTERVAL,
        window: 4 * CHECKPOINT_INTERVAL,
        request_timeout: (scaled(2, max_timeout), scaled(16, max_timeout)),
        complain_on_timeout: true,
        retransmit: scaled(2, raft.heartbeat),
        ..pbft::Settings::new(cluster, raft.voters.clone())
    }
}

fn hotstuff_settings(raft: &raft::Config) -> hotstuff::Settings {
    let (min_timeout, max_timeout) = raft.election_timeout;
    hotstuff::Settings {
        view_timeout: max_timeout,
        max_view_timeout: scaled(16, max_timeout),
        fetch_retry: min_timeout,
        checkpoint_interval: CHECKPOINT_INTERVAL,
        ..hotstuff::Settings::default()
    }
}

fn scaled(factor: u64, duration: TimeDelta) -> TimeDelta {
    TimeDelta(duration.0.saturating_mul(factor))
}
