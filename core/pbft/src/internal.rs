//! The parts of PBFT that the hybrid protocol builds on.
//!
//! `quorumscope-core` does not re-export this module, and its contents may change in any release.

use std::sync::Arc;

use quorumscope_base::crypto::Domain;
use quorumscope_base::protocol::{Status, TableExtent};
use quorumscope_base::rules::Rules;
use quorumscope_bft::Signers;
use quorumscope_bft::epoch::EpochSettings;
use quorumscope_bft::internal::{AdaptiveTimeout, CheckpointSettings, ResponseBudget, TransferSettings};

pub use crate::extensions::accuse::attestations_in_pbft;
use crate::{Pbft, ReplicaStatus, Settings};

/// Returns the request timeout of `replica`, which the next instance inherits.
pub fn timeout<R: Rules>(replica: &Pbft<R>) -> AdaptiveTimeout {
    replica.timers.timeout
}

/// Makes `replica` continue with the request timeout of the previous instance.
pub fn inherit_timeout<R: Rules>(replica: &mut Pbft<R>, timeout: AdaptiveTimeout) {
    replica.timers.timeout = timeout;
}

/// Returns the response budget of `replica`, which the hybrid shares among its instances.
pub fn budget<R: Rules>(replica: &mut Pbft<R>) -> &mut ResponseBudget {
    &mut replica.kernel.budget
}

/// Returns the status of `replica`, with the outer protocol's `detail`.
pub fn node_status<R: Rules, D>(replica: &Pbft<R>, detail: D) -> Status<D> {
    replica.node_status(detail)
}

/// Returns the detail for [`take_status`](quorumscope_base::protocol::Protocol::take_status).
pub fn take_replica<R: Rules>(replica: &mut Pbft<R>) -> (ReplicaStatus, TableExtent) {
    replica.take_replica()
}

/// Extracts the settings for checkpoints. `verifies` is false only if the simulator turns the hash check off.
pub fn checkpoint_settings(settings: &Settings, verifies: bool) -> CheckpointSettings {
    CheckpointSettings {
        interval: settings.checkpoint_interval,
        interval_bytes: settings.checkpoint_bytes,
        max_bytes: settings.max_snapshot_bytes,
        log_bytes: settings.snapshot_log_bytes,
        transfer: TransferSettings { chunk_bytes: settings.chunk_bytes, retry: settings.retransmit, verifies },
    }
}

/// Extracts the settings for the epoch layer, with the given signature domain.
pub fn epoch_settings(settings: &Settings, domain: Domain, signers: &Arc<dyn Signers>) -> EpochSettings {
    let Settings { retransmit, idle_status, chunk_bytes, .. } = *settings;
    EpochSettings {
        domain,
        signers: Arc::clone(signers),
        pause: retransmit,
        idle: idle_status,
        chunk_bytes,
        response_bytes: settings.limits.response_bytes,
    }
}
