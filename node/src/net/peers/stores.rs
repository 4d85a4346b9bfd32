//! The transport's part in keeping a node that has lost data from voting.
//!
//! The handshake compares a peer's hello with its [record](crate::storage::peer_records). A rejection tells the peer of
//! its loss, again at each attempt to connect. `runtime::own_loss` decides whether the peer believes it.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use quorumscope_core::types::{Incarnation, NodeId};

use super::{Peers, Shared};
use crate::setup::config::ReplicaConfig;
use crate::storage::loss::{Loss, LostEntries};
use crate::storage::peer_records::PeerRecords;

/// The delay before a failed write of the records is repeated.
const SAVE_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The store for which a transport speaks.
#[derive(Clone, Debug)]
pub struct LocalStore {
    pub(crate) incarnation: Incarnation,
    pub(crate) records: Arc<PeerRecords>,
}

/// Without an open store, the transport names no store ID, and remembers its peers only while it runs.
impl From<Incarnation> for LocalStore {
    fn from(incarnation: Incarnation) -> Self {
        Self { incarnation, records: Arc::default() }
    }
}

impl Peers {
    /// Records that `node` has lost entries, and rejects it until it is repaired. Returns whether the loss is new.
    pub(crate) fn on_lost_entries(&self, node: NodeId, lost: LostEntries) -> bool {
        let is_new = self.shared.table().on_lost_entries(node, lost);
        if is_new {
            self.shared.records_changed.notify_one();
        }
        is_new
    }

    /// The peers whose last verdict was that this node has lost data.
    pub(crate) fn loss_reports(&self) -> Vec<(NodeId, Loss)> {
        self.shared.table().loss_reports()
    }

    /// Whether a peer has reported a loss since the last call. Cheap enough for each turn of the event loop.
    pub(crate) fn has_new_loss_report(&self) -> bool {
        self.shared.has_new_loss_report.load(Relaxed) && self.shared.has_new_loss_report.swap(false, Relaxed)
    }

    pub(crate) fn records(&self) -> Arc<PeerRecords> {
        Arc::clone(&self.shared.records)
    }

    pub(crate) fn config(&self) -> &ReplicaConfig {
        &self.shared.config
    }
}

impl Shared {
    /// Waits until the store of `node` is on record. A link opens only then, so a crash cannot make this node forget a
    /// store that it has exchanged messages with. Later changes need no wait, and so work with a hung disk.
    pub(super) async fn wait_for_record(&self, node: NodeId) {
        let needed = self.records.first_version_with(node);
        drop(self.attempted_version.subscribe().wait_for(|version| *version >= needed).await);
    }

    pub(super) fn on_loss_report(&self, reporter: NodeId, loss: Loss) {
        self.table().on_loss_report(reporter, loss);
        self.has_new_loss_report.store(true, Relaxed);
    }
}

/// Saves the records after each change. A failure delays no link, because a full disk must not stop a node.
pub(super) async fn save_loop(shared: Arc<Shared>) {
    let mut is_failing = false;
    loop {
        if is_failing {
            tokio::time::sleep(SAVE_RETRY_DELAY).await;
        } else {
            shared.records_changed.notified().await;
        }
        let records = Arc::clone(&shared.records);
        let version = records.version();
        let Ok(result) = tokio::task::spawn_blocking(move || records.save()).await else { return };
        if let Err(error) = &result
            && !is_failing
        {
            tracing::warn!(%error, "cannot save the peer records");
        }
        is_failing = result.is_err();
        shared.attempted_version.send_replace(version);
    }
}
