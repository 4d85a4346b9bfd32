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

/// A round's timeout: this base duration, plus this multiple of the time the replica took to build its own copy.
const ROUND_TIMEOUT: (Duration, u32) = (Duration::from_secs(10), 4);

/// Identifies the state that a backup contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupTarget {
    epoch: u64,
    index: LogIndex,
}

/// Pending signature requests, both incoming and outgoing.
#[derive(Debug, Default)]
pub(super) struct SigningState {
    /// Requests from peers. The `Job` is set once this replica has applied the requested index.
    requested: VecDeque<(NodeId, BackupTarget, Option<Job>)>,
    /// Cloned by the thread that is rebuilding a state for a peer, so the reference count shows whether one is running.
    busy: Arc<()>,
    /// This replica's own request, the voters that have not responded, and the channel for their responses.
    own: Option<(BackupTarget, Vec<NodeId>, SignatureSender)>,
}

/// Carries each voter's signature, or `None` if the voter declines.
type SignatureSender = mpsc::Sender<(NodeId, Option<Signature>)>;

/// The inputs that a background thread needs to rebuild and sign a state.
#[derive(Debug)]
struct Job {
    protocol: ProtocolKind,
    cluster: u64,
    epoch: u64,
    state: StateCopy,
    signer: Arc<dyn Signer>,
}

/// One attempt to collect signatures over a state.
#[derive(Debug)]
pub struct Round {
    node: NodeId,
    epoch: Epoch,
    job: Job,
    members: Arc<MemberKeys>,
    /// The number of voters that the request was sent to.
    requested: usize,
    responses: mpsc::Receiver<(NodeId, Option<Signature>)>,
}

impl SigningState {
    pub(super) fn on_sign_request(&mut self, from: NodeId, state: BackupTarget) {
        self.requested.retain(|(caller, ..)| *caller != from);
        self.requested.push_back((from, state, None));
    }

    /// Only a voter's first response is forwarded, so the channel cannot overflow.
    pub(super) fn on_signed(&mut self, from: NodeId, state: BackupTarget, signature: Option<Signature>) {
        if let Some((_, silent, responses)) = self.own.as_mut().filter(|(own, ..)| *own == state)
            && let Some(index) = silent.iter().position(|voter| *voter == from)
        {
            _ = responses.try_send((silent.swap_remove(index), signature));
        }
    }
}

impl Job {
    fn run(self) -> Option<(Snapshot, Statement, Signature)> {
        let snapshot = self.state.build_snapshot()?;
        let statement = backup::statement(self.protocol, self.cluster, self.epoch, &snapshot);
        let signature = self.signer.sign(&statement);
        Some((snapshot, statement, signature))
    }
}

impl<P: NativeProtocol> Replica<P> {
    /// Returns `None` unless this replica is a voter in `epoch` and can rebuild the state at `index`.
    fn job(&self, BackupTarget { epoch, index }: BackupTarget) -> Option<Job> {
        if self.machine_thread.is_some() {
            return None;
        }
        let (proofs, members) = self.executor.protocol().epochs()?;
        let (cluster, signer) = self.signer.clone().filter(|_| members.is_voter(self.node))?;
        let (meta, state) = self.executor.freeze_at(index).filter(|_| proofs.len() as u64 == epoch)?;
        let meta = SnapshotMeta { membership: Membership::of(members.voters.clone()), ..meta };
        let state = StateCopy { meta, state, blank: self.executor.machine().blank() };
        Some(Job { protocol: self.byzantine.as_ref()?.protocol, cluster, epoch, state, signer })
    }

    /// Asks the voters to sign the applied state.
    pub(super) fn begin_round(&mut self) -> Option<Round> {
        let epoch = self.epoch()?;
        let state = BackupTarget { epoch: epoch.number(), index: self.executor.applied() };
        let (job, peers, question) = (self.job(state)?, self.peers.as_ref()?, Notice::Sign(state).packet());
        let others = epoch.members.voters.iter().copied().filter(|voter| *voter != self.node);
        let silent: Vec<_> = others.filter(|voter| peers.send(*voter, question.clone())).collect();
        let (replica, requested) = (self.byzantine.as_mut()?, silent.len());
        let (sender, responses) = mpsc::channel(requested.max(1));
        replica.signing.own = Some((state, silent, sender));
        Some(Round {
            node: self.node,
            epoch,
            job,
            members: Arc::clone(replica.keyring.members()),
            requested,
            responses,
        })
    }

    /// Serves signature requests from peers. Each state is frozen as early as possible, before a
    /// checkpoint replaces it.
    pub(in crate::runtime) fn sign_for_peers(&mut self) {
        let Some(replica) = self.byzantine.as_mut().filter(|replica| !replica.signing.requested.is_empty()) else {
            return;
        };
        let (mut requested, mut idle) = (std::mem::take(&mut replica.signing.requested), None);
        if Arc::strong_count(&replica.signing.busy) == 1 {
            idle = Some(Arc::clone(&replica.signing.busy));
        }
        let epoch = self.executor.protocol().epochs().map_or(0, |(proofs, _)| proofs.len() as u64);
        requested.retain_mut(|(from, state, job)| {
            let Some(peers) = &self.peers else { return false };
            if job.is_none() {
                if (state.epoch, state.index) > (epoch, self.executor.applied()) {
                    return true;
                }
                *job = self.job(*state);
            }
            if job.is_some() && idle.is_none() {
                return true;
            }
            let (from, state, job, peers) = (*from, *state, job.take(), peers.clone());
            let response = move |signature| _ = peers.send(from, Notice::Signed(state, signature).packet());
            match job.and_then(|job| Some((job, idle.take()?))) {
                Some((job, busy)) => drop(tokio::task::spawn_blocking(move || {
                    response(job.run().map(|(.., signature)| signature));
                    drop(busy);
                })),
                None => response(None),
            }
            false
        });
        if let Some(replica) = &mut self.byzantine {
            replica.signing.requested = requested;
        }
    }
}

impl Round {
    /// Returns the backup file, or `None` if no quorum signs in time.
    async fn finish(self) -> Option<Bytes> {
        let Self { node, epoch, job, members, mut requested, mut responses } = self;
        let (protocol, cluster, began) = (job.protocol, job.cluster, Instant::now());
        let quorum = ByzantineQuorum::of(&epoch.members.voters, false);
        let (snapshot, statement, own) = tokio::task::spawn_blocking(move || job.run()).await.ok()??;
        let (mut signatures, deadline) =
            (vec![(node, own)], Instant::now() + ROUND_TIMEOUT.0 + ROUND_TIMEOUT.1 * began.elapsed());
        while !quorum.is_quorum(signatures.iter().map(|(voter, _)| *voter)) {
            if signatures.len() + requested < quorum.needed() as usize {
                return None;
            }
            let (voter, signature) = tokio::time::timeout_at(deadline, responses.recv()).await.ok()??;
            requested -= 1;
            let Some(signature) = signature else { continue };
            match members.verify(&[SignatureCheck {
                by: Identity::Node(voter),
                statement: statement.clone(),
                signature,
            }]) {
                Ok(()) => signatures.push((voter, signature)),
                Err(_) => tracing::warn!(peer = %voter, "a replica signed a different state for a backup"),
            }
        }
        let certificate = Certificate::of(signatures.into_iter(), quorum.needed());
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
