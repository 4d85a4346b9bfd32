//! Stops a node once its peers report that it has lost data, and keeps it from voting again.
//!
//! The node stores the report as a [`LossMark`]. While the mark exists, the node does not start. A Raft node that has
//! only lost entries first [repairs](super::repair) its log, which removes the mark. Any other node must be replaced.

use std::sync::Arc;

use quorumscope_core::executor;
use quorumscope_core::quorum;
use quorumscope_core::types::{Incarnation, NodeId};

use super::error::Fatal;
use super::protocols::NativeProtocol;
use super::{NodeError, Replicas, StopReason};
use crate::net::peers::LocalStore;
use crate::os::entropy::random_seed;
use crate::setup::config::{ProtocolKind, ReplicaConfig};
use crate::storage::loss::{Loss, LossMark};
use crate::storage::peer_records::{PeerRecords, Repair, Start};
use crate::storage::store::StoreError;

impl<P: NativeProtocol> Replicas<P> {
    /// Halts all replicas if the reports prove a loss. The node's owner learns of that only once the mark is durable.
    pub(super) fn check_loss_reports(&mut self) {
        let Some(peers) = &self.peers else { return };
        let reports = self.credible_reports(peers.loss_reports());
        if reports.is_empty() || self.has_failed() {
            return;
        }

        let mark = LossMark::from_reports(reports);
        let config = peers.config();
        let remedy = config.remedy(self.node);
        let reason = if is_repairable(config, &mark) {
            StopReason::NeedsRepair(format!("{mark}; start the node again, so that a peer repairs its log"))
        } else {
            StopReason::DataLoss(format!("{mark}; {remedy}"))
        };
        tracing::error!(report = %mark, "this node has lost data, and stops voting");

        let dir = config.node.data.clone();
        self.has_lost_data = true;
        for replica in &mut self.replicas {
            replica.halt(executor::StopReason::DataLoss(reason.to_string()));
        }
        let fatal = self.fatal.clone();
        tokio::task::spawn_blocking(move || {
            let reason = match mark.write(&dir) {
                Ok(()) => reason,
                // Without the mark, a restart would vote until a reporter repeats itself.
                Err(error) => StopReason::DataLoss(format!("{mark}; {remedy}. Storing that fact failed: {error}")),
            };
            fatal.send_replace(Some(Fatal { reason, group: None }));
        });
    }

    /// Returns the reports of trusted peers. Under a Byzantine protocol, f voters could lie, so it takes f+1 of them.
    fn credible_reports(&self, mut reports: Vec<(NodeId, Loss)>) -> Vec<(NodeId, Loss)> {
        if let Some(admitted_nodes) = &self.admitted_nodes {
            reports.retain(|(reporter, _)| admitted_nodes.contains(reporter));
        }
        if P::FAMILY.is_byzantine()
            && let Some(replica) = self.replicas.first()
        {
            let voters = replica.protocol().latest_voters();
            reports.retain(|(reporter, _)| voters.contains(reporter));
            if reports.len() as u32 <= quorum::max_faulty(voters.len() as u32) {
                reports.clear();
            }
        }
        reports
    }
}

/// After any other loss, no peer knows which entries the node has acknowledged.
fn is_repairable(config: &ReplicaConfig, mark: &LossMark) -> bool {
    config.cluster.protocol == ProtocolKind::Raft && matches!(mark.loss, Loss::Entries(_))
}

/// Returns the mark of a node that must repair its log before it starts. Fails if the node must be replaced.
pub(super) fn pending_repair(config: &ReplicaConfig) -> Result<Option<LossMark>, StoreError> {
    match LossMark::read(&config.node.data)? {
        Some(mark) if !is_repairable(config, &mark) => Err(StoreError::ReportedLoss(mark.to_string())),
        mark => Ok(mark),
    }
}

/// Loads the peer records of an open store, and adds this start. If the store was repaired because of `mark`, also removes that mark.
pub(super) fn finish_opening(
    config: &ReplicaConfig,
    store_id: u32,
    incarnation: Incarnation,
    mark: Option<LossMark>,
) -> Result<LocalStore, NodeError> {
    let records = PeerRecords::load(&config.node.data, store_id);
    records.save_start(Start { incarnation, process: random_seed()? });
    // After a crash between these two steps, the node only repeats the repair.
    if let Some(LossMark { reporters, .. }) = mark {
        records.save_repair(Repair { incarnation, reporters })?;
        LossMark::remove(&config.node.data)?;
    }
    Ok(LocalStore { incarnation, records: Arc::new(records) })
}
