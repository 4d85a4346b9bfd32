//! Collects a quorum's signatures over a backup.
//!
//! A stable checkpoint is not enough, because an idle cluster's last checkpoint lacks the latest writes. Instead the
//! replica sends a read through the log and asks the voters to sign the state at its applied index. Each voter rebuilds
//! that state from its own snapshot and log. A voter whose snapshot is already newer declines, and the replica starts
//! another round at a later index.
//!
//! Resource use is bounded: a replica queues one request per voter and rebuilds one state at a time, in arrival order.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::crypto::{Identity, Signature, SignatureCheck, Signer, Statement, Verifier as _};
use quorumscope_core::driver::ProposeError;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::replica::Certificate;
use quorumscope_core::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_core::types::{LogIndex, NodeId};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::{Epoch, Notice, Request};
use crate::runtime::StateCopy;
use crate::runtime::handle::{Command, Control, Handle};
use crate::runtime::protocols::NativeProtocol;
use crate::runtime::replica::Replica;
use crate::runtime::signatures::MemberKeys;
use crate::setup::backup::{self, Signatures};
use crate::setup::config::ProtocolKind;

/// Maximum number of attempts. A round fails only if a checkpoint, an epoch change or a disconnect interrupts it.
const MAX_ROUNDS: u32 = 8;

/// A round's timeout is the base, plus the factor times the time that the replica took to build its own copy.
const ROUND_BASE_TIMEOUT: Duration = Duration::from_secs(10);
const ROUND_TIMEOUT_FACTOR: u32 = 4;

/// Identifies the state that a backup contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupTarget {
    epoch: u64,
    index: LogIndex,
}

/// Pending signature requests, both incoming and outgoing.
#[derive(Debug, Default)]
pub(super) struct SigningState {
    /// Requests from peers, in arrival order.
    incoming: VecDeque<IncomingRequest>,
    /// Cloned by the thread that is rebuilding a state for a peer, so the reference count shows whether one is running.
    job_guard: Arc<()>,
    outgoing: Option<OutgoingRequest>,
}

/// A peer's request for this replica's signature.
#[derive(Debug)]
struct IncomingRequest {
    from: NodeId,
    target: BackupTarget,
    /// Set once this replica has applied the requested index.
    job: Option<SigningJob>,
}

/// This replica's request for the voters' signatures.
#[derive(Debug)]
struct OutgoingRequest {
    target: BackupTarget,
    /// The voters that have not responded.
    pending_voters: Vec<NodeId>,
    responses: SignatureSender,
}

/// Carries each voter's signature, or `None` if the voter declines.
type SignatureSender = mpsc::Sender<(NodeId, Option<Signature>)>;

/// The inputs that a background thread needs to rebuild and sign a state.
#[derive(Debug)]
struct SigningJob {
    protocol: ProtocolKind,
    cluster: u64,
    epoch: u64,
    state: StateCopy,
    signer: Arc<dyn Signer>,
}

/// One attempt to collect signatures over a state.
#[derive(Debug)]
pub struct SigningRound {
    node: NodeId,
    epoch: Epoch,
    job: SigningJob,
    members: Arc<MemberKeys>,
    /// The number of voters that were sent the request and have not responded.
    pending_count: usize,
    responses: mpsc::Receiver<(NodeId, Option<Signature>)>,
}

impl SigningState {
    pub(super) fn on_sign_request(&mut self, from: NodeId, target: BackupTarget) {
        self.incoming.retain(|request| request.from != from);
        self.incoming.push_back(IncomingRequest { from, target, job: None });
    }

    /// Only a voter's first response is forwarded, so the channel cannot overflow.
    pub(super) fn on_signed(&mut self, from: NodeId, target: BackupTarget, signature: Option<Signature>) {
        if let Some(request) = &mut self.outgoing
            && request.target == target
            && let Some(position) = request.pending_voters.iter().position(|voter| *voter == from)
        {
            request.pending_voters.swap_remove(position);
            let _ = request.responses.try_send((from, signature));
        }
    }
}

impl SigningJob {
    fn run(self) -> Option<(Snapshot, Statement, Signature)> {
        let snapshot = self.state.build_snapshot()?;
        let statement = backup::statement(self.protocol, self.cluster, self.epoch, &snapshot);
        let signature = self.signer.sign(&statement);
        Some((snapshot, statement, signature))
    }
}

impl<P: NativeProtocol> Replica<P> {
    /// Returns `None` unless this replica is a voter in `epoch` and can rebuild the state at `index`.
    fn signing_job(&self, BackupTarget { epoch, index }: BackupTarget) -> Option<SigningJob> {
        if self.machine_thread.is_some() {
            return None;
        }
        let (proofs, members) = self.executor.protocol().epochs()?;
        if !members.is_voter(self.node) || proofs.len() as u64 != epoch {
            return None;
        }

        let (cluster, signer) = self.signer.clone()?;
        let (meta, state) = self.executor.freeze_at(index)?;
        let meta = SnapshotMeta { membership: Membership::from_voters(members.voters.clone()), ..meta };
        let state = StateCopy { meta, state, blank: self.executor.machine().blank() };
        Some(SigningJob { protocol: self.byzantine.as_ref()?.protocol, cluster, epoch, state, signer })
    }

    /// Asks the voters to sign the applied state.
    pub(super) fn begin_signing_round(&mut self) -> Option<SigningRound> {
        let epoch = self.epoch()?;
        let target = BackupTarget { epoch: epoch.number(), index: self.executor.applied() };
        let job = self.signing_job(target)?;

        let peers = self.peers.as_ref()?;
        let request = Notice::Sign(target).into_packet();
        let mut pending_voters = Vec::new();
        for &voter in &epoch.members.voters {
            if voter != self.node && peers.send(voter, request.clone()) {
                pending_voters.push(voter);
            }
        }

        let byzantine = self.byzantine.as_mut()?;
        let pending_count = pending_voters.len();
        let (sender, responses) = mpsc::channel(pending_count.max(1));
        byzantine.signing.outgoing = Some(OutgoingRequest { target, pending_voters, responses: sender });
        let members = Arc::clone(byzantine.keyring.members());
        Some(SigningRound { node: self.node, epoch, job, members, pending_count, responses })
    }

    /// Serves signature requests from peers. Each state is frozen as early as possible, before a
    /// checkpoint replaces it.
    pub(in crate::runtime) fn sign_backups_for_peers(&mut self) {
        let Some(byzantine) = &mut self.byzantine else { return };
        if byzantine.signing.incoming.is_empty() {
            return;
        }
        let requests = std::mem::take(&mut byzantine.signing.incoming);
        let is_idle = Arc::strong_count(&byzantine.signing.job_guard) == 1;
        let mut permit = if is_idle { Some(Arc::clone(&byzantine.signing.job_guard)) } else { None };
        let Some(peers) = &self.peers else { return };
        let epoch = self.executor.protocol().epochs().map_or(0, |(proofs, _)| proofs.len() as u64);

        let mut deferred = VecDeque::new();
        for IncomingRequest { from, target, job } in requests {
            let is_ahead = (target.epoch, target.index) > (epoch, self.executor.applied());
            if job.is_none() && is_ahead {
                deferred.push_back(IncomingRequest { from, target, job: None });
                continue;
            }
            let Some(job) = job.or_else(|| self.signing_job(target)) else {
                peers.send(from, Notice::Signed(target, None).into_packet());
                continue;
            };
            let Some(job_guard) = permit.take() else {
                deferred.push_back(IncomingRequest { from, target, job: Some(job) });
                continue;
            };
            let peers = peers.clone();
            tokio::task::spawn_blocking(move || {
                let signature = job.run().map(|(.., signature)| signature);
                peers.send(from, Notice::Signed(target, signature).into_packet());
                drop(job_guard);
            });
        }
        if let Some(byzantine) = &mut self.byzantine {
            byzantine.signing.incoming = deferred;
        }
    }
}

impl SigningRound {
    /// Returns the backup file, or `None` if no quorum signs in time.
    async fn finish(self) -> Option<Bytes> {
        let Self { node, epoch, job, members, mut pending_count, mut responses } = self;
        let protocol = job.protocol;
        let cluster = job.cluster;
        let started_at = Instant::now();
        let quorum = ByzantineQuorum::new(&epoch.members.voters, false);
        let (snapshot, statement, local_signature) = tokio::task::spawn_blocking(move || job.run()).await.ok()??;
        let deadline = Instant::now() + ROUND_BASE_TIMEOUT + ROUND_TIMEOUT_FACTOR * started_at.elapsed();

        let mut signatures = vec![(node, local_signature)];
        while !quorum.is_quorum(signatures.iter().map(|(voter, _)| *voter)) {
            if signatures.len() + pending_count < quorum.needed() as usize {
                return None;
            }
            let (voter, signature) = tokio::time::timeout_at(deadline, responses.recv()).await.ok()??;
            pending_count -= 1;
            let Some(signature) = signature else { continue };
            let check = SignatureCheck { by: Identity::Node(voter), statement: statement.clone(), signature };
            match members.verify(&[check]) {
                Ok(()) => signatures.push((voter, signature)),
                Err(_) => tracing::warn!(peer = %voter, "a replica signed a different state for a backup"),
            }
        }

        let certificate = Certificate::from_signatures(signatures.into_iter(), quorum.needed());
        let signatures = Signatures { cluster, proofs: epoch.proofs, certificate };
        tokio::task::spawn_blocking(move || signatures.seal(protocol, &snapshot)).await.ok()
    }
}

impl Handle {
    /// Returns a signed backup file with every write acknowledged before the call, or `None` if no quorum signed.
    pub async fn signed_backup(&self) -> Result<Option<Bytes>, ProposeError> {
        for _ in 0..MAX_ROUNDS {
            self.read(Command::barrier(), ReadConsistency::Index).await?;
            if let Some(round) = self.call(|response| Control::Byzantine(Request::Backup(response))).await
                && let Some(file) = round.finish().await
            {
                return Ok(Some(file));
            }
        }
        Ok(None)
    }
}
