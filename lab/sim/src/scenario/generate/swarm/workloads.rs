//! Generates session churn and mixed value sizes for the clients' workloads.

use quorumscope_core::machine::any::MachineKind;
use quorumscope_core::rng::Rng;

use super::{one_in, one_of};
use crate::protocols::{ProtocolName, Settings};
use crate::scenario::document::Scenario;

/// The RNG stream for these choices.
const RNG_STREAM: u64 = 0x_C11E;

/// Adds session churn to a third of the runs, and large values to a third of those with a key-value store. This changes
/// the cluster's settings, so it must run before the per-node settings are generated.
pub(super) fn draw_workloads(scenario: &mut Scenario) {
    let rng = &mut Rng::new(scenario.seed, RNG_STREAM);
    let has_churn = one_in(rng, 3);
    let mut large_value_bytes = 0;
    if scenario.machine.kind == MachineKind::Kv && one_in(rng, 3) {
        large_value_bytes = one_of(rng, [256, 1_024, 2_048]);
        raise_limits(&mut scenario.settings, scenario.protocol, large_value_bytes);
    }
    for workload in scenario.clients.iter_mut().filter_map(|client| client.workload.as_mut()) {
        workload.large_value_bytes = large_value_bytes;
        if has_churn {
            workload.session_operations = one_of(rng, [1, 4, 4, 16]);
        }
    }
}

/// A sweep's limits suit values of a few bytes. A large value must fit into an entry, and must not add so many chunks to
/// a snapshot that its transfer outlasts the run. The other limits stay, so that a single entry exceeds some of them.
fn raise_limits(settings: &mut Settings, protocol: ProtocolName, value_bytes: u32) {
    match protocol {
        ProtocolName::Raft => {
            let config = &mut settings.raft.config;
            config.max_entry_bytes += value_bytes;
            config.max_uncommitted_bytes += value_bytes;
            config.snapshots.chunk_bytes += value_bytes / 2;
        }
        ProtocolName::Paxos => settings.paxos.chunk_bytes += value_bytes / 2,
        ProtocolName::Pbft => settings.pbft.chunk_bytes += value_bytes / 2,
        ProtocolName::HotStuff => settings.hotstuff.chunk_bytes += value_bytes / 2,
        ProtocolName::Hybrid => settings.hybrid.bft.chunk_bytes += value_bytes / 2,
    }
}
