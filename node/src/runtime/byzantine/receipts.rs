//! Collects the signatures of f+1 voters for a verifying client.
//!
//! The replica that a client contacts sends its peers only log indexes. Each peer signs what it has executed there
//! itself, so the collecting replica cannot influence the statement. A peer that skipped these entries with a state
//! transfer stays silent. If too few sign, the client's retry goes through the log again.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::crypto::{Hash256, Signature};
use quorumscope_core::executor::LogApplier as _;
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::replica::Certificate;
use quorumscope_core::replica::epoch::EpochProof;
use quorumscope_core::replica::receipt::{self, ReceiptCollector};
use quorumscope_core::types::{LogIndex, NodeId};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::{Notice, Request};
use crate::runtime::handle::{Control, Handle};
use crate::runtime::protocols::NativeProtocol;
use crate::runtime::replica::Replica;

/// The maximum number of requests that one receipt covers.
pub const MAX_RECEIPT_REQUESTS: usize = 64;

/// The maximum number of one peer's signature requests that wait for their entries. The oldest is dropped first.
const MAX_DEFERRED_REQUESTS: usize = 1_024;

/// A receipt, with everything that a client needs to learn its signers.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Receipt {
    /// The signatures of f+1 voters of the collecting replica's epoch.
    pub signatures: Certificate,
    /// The epoch proofs, in order.
    pub proofs: Vec<Arc<EpochProof>>,
    /// The DER certificates of the nodes that joined after the cluster was created.
    pub certificates: Vec<(NodeId, Bytes)>,
}

/// Pending signature requests, both incoming and outgoing.
#[derive(Debug, Default)]
pub(super) struct ReceiptState {
    /// Each peer's requests for entries that this replica has not applied yet.
    deferred: BTreeMap<NodeId, VecDeque<Vec<LogIndex>>>,
    /// This replica's incomplete receipts, by digest. Each lasts only while its caller waits.
    incomplete: HashMap<Hash256, (ReceiptCollector, oneshot::Sender<Receipt>)>,
}

impl ReceiptState {
    pub(super) fn on_sign_request(&mut self, from: NodeId, indexes: Vec<LogIndex>) {
        if indexes.len() > MAX_RECEIPT_REQUESTS {
            return;
        }
        let queue = self.deferred.entry(from).or_default();
        if queue.len() == MAX_DEFERRED_REQUESTS {
            queue.pop_front();
        }
        queue.push_back(indexes);
    }
}

impl Handle {
    /// Waits for the receipt of the signed requests that this replica has just executed at `indexes`. Returns `None` if
    /// the replica does not know these executions or has stopped. The caller sets the timeout.
    pub async fn receipt(&self, indexes: Vec<LogIndex>) -> Option<Receipt> {
        self.call(|response| Control::Byzantine(Request::Receipt(indexes, response))).await
    }
}

impl<P: NativeProtocol> Replica<P> {
    pub(super) fn begin_receipt(&mut self, indexes: Vec<LogIndex>, response: oneshot::Sender<Receipt>) {
        let Some((digest, signature)) = self.sign_executions(&indexes) else { return };
        let Some(peers) = &self.peers else { return };
        let Some((cluster, _)) = &self.signer else { return };
        let packet = Notice::SignReceipt(indexes).into_packet();
        for voter in self.members().voters.iter().filter(|voter| **voter != self.node) {
            peers.send(*voter, packet.clone());
        }
        let collector = ReceiptCollector::new(receipt::statement(*cluster, &digest), self.node, signature);
        self.deliver_if_complete(digest, collector, response);
    }

    pub(super) fn on_receipt_signature(&mut self, from: NodeId, digest: Hash256, signature: Signature) {
        let Some(byzantine) = &mut self.byzantine else { return };
        let Some((mut collector, response)) = byzantine.receipts.incomplete.remove(&digest) else { return };
        if collector.add(from, signature, &**byzantine.keyring.members()).is_err() {
            tracing::warn!(peer = %from, "a replica sent an invalid signature for a receipt");
        }
        self.deliver_if_complete(digest, collector, response);
    }

    /// Signs for the peers whose entries have been applied by now.
    pub(in crate::runtime) fn sign_receipts(&mut self) {
        let Some(byzantine) = &mut self.byzantine else { return };
        let applied = self.executor.applied();
        let mut ready = Vec::new();
        for (peer, queue) in &mut byzantine.receipts.deferred {
            while let Some(indexes) = queue.pop_front_if(|indexes| indexes.iter().all(|index| *index <= applied)) {
                ready.push((*peer, indexes));
            }
        }
        for (peer, indexes) in ready {
            if let Some((digest, signature)) = self.sign_executions(&indexes)
                && let Some(peers) = &self.peers
            {
                peers.send(peer, Notice::ReceiptSigned(digest, signature).into_packet());
            }
        }
    }

    /// Drops the incomplete receipts whose callers have given up.
    pub(in crate::runtime) fn expire_receipts(&mut self) {
        if let Some(byzantine) = &mut self.byzantine {
            byzantine.receipts.incomplete.retain(|_, (_, response)| !response.is_closed());
        }
    }

    fn sign_executions(&self, indexes: &[LogIndex]) -> Option<(Hash256, Signature)> {
        let (cluster, signer) = self.signer.as_ref()?;
        let machine = self.executor.machine();
        let executions: Option<Vec<_>> = indexes.iter().map(|index| machine.execution_hash(*index)).collect();
        let digest = receipt::digest(&executions?);
        Some((digest, signer.sign(&receipt::statement(*cluster, &digest))))
    }

    fn deliver_if_complete(
        &mut self,
        digest: Hash256,
        collector: ReceiptCollector,
        response: oneshot::Sender<Receipt>,
    ) {
        let Some((proofs, members)) = self.executor.protocol().epochs() else { return };
        let Some(byzantine) = &mut self.byzantine else { return };
        match collector.receipt(&ByzantineQuorum::new(&members.voters, false)) {
            Some(signatures) => {
                let certificates = byzantine.keyring.certificates();
                drop(response.send(Receipt { signatures, proofs: proofs.to_vec(), certificates }));
            }
            None => drop(byzantine.receipts.incomplete.insert(digest, (collector, response))),
        }
    }
}
