//! The verifying part of the client, which all clones of a [`Client`](super::Client) share.
//!
//! Requests wait in one queue. A `sender` takes as many as fit in a batch, so concurrent requests share one signature
//! and one receipt. `exchange` tries the replicas until a response passes the checks in `trust`. `results` converts
//! the verified results.

mod exchange;
mod results;
mod sender;
mod trust;

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::machine::kv::ListRequest;
use quorumscope_core::replica::receipt::TrustedVoters;
use quorumscope_core::types::LogIndex;
use quorumscope_node::os::lock;
use quorumscope_node::setup::config::{ClientConfig, Trust};
use quorumscope_node::setup::credential::Credential;
use quorumscope_node::setup::tls::TlsConnector;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::ClientError;
use super::pool::ConnectionPool;
use super::retry::GRACE_PERIOD;
use crate::api::MAX_VALUE_BYTES;
use crate::signed::{MAX_RECEIPT_REQUESTS, RequestResult};
use exchange::Endpoint;
pub use exchange::{FailureKind, ReplicaFailure};
use sender::Sender;
use trust::TrustState;

/// The number of batches in flight. With two, the cluster orders one while the other's receipt is collected.
const MAX_BATCHES_IN_FLIGHT: usize = 2;

/// A verified result, and the index of the entry that produced it.
type VerifiedResult = (LogIndex, RequestResult);

/// Signs requests, and accepts only results that f+1 replicas have signed.
pub(super) struct VerifyingClient {
    /// `None` suffices for a client that only watches or administers.
    credential: Option<Credential>,
    endpoints: Vec<Endpoint>,
    /// The position in `endpoints` of the replica that sent the last valid response.
    preferred_position: AtomicUsize,
    pool: ConnectionPool,
    timeout: Duration,
    trust: Mutex<TrustState>,
    /// The latest failure of each kind at each endpoint.
    failures: Mutex<BTreeMap<(usize, FailureKind), ReplicaFailure>>,
    queue: Mutex<Queue>,
}

struct Queue {
    waiting: VecDeque<PendingRequest>,
    /// A stack, so that a client without concurrency uses one sender and one session.
    idle_senders: Vec<Sender>,
}

/// A request before it has a session and a number.
#[derive(Default)]
struct RequestBody {
    /// The encoded operation. Empty for a list.
    command: Bytes,
    list: Option<ListRequest>,
    is_write: bool,
    adds_data: bool,
    prefers_one_off: bool,
}

struct PendingRequest {
    body: RequestBody,
    deadline: Instant,
    result_sender: oneshot::Sender<Result<VerifiedResult, ClientError>>,
}

impl VerifyingClient {
    /// `urls` are the validated endpoints of `config`, at least one.
    pub(super) fn new(
        config: &ClientConfig,
        trust: &Trust,
        urls: &[String],
        tls: Option<TlsConnector>,
        timeout: Duration,
    ) -> Result<Arc<Self>, ClientError> {
        let credential = config.credential_file.as_deref().map(Credential::read).transpose();
        let credential = credential.map_err(|error| ClientError::Config(error.to_string()))?;
        if credential.as_ref().is_some_and(|credential| credential.capability.cluster != trust.cluster) {
            return Err(ClientError::Config("the credential is for another cluster; use one of this cluster".into()));
        }

        let idle_senders = std::iter::repeat_with(Sender::default).take(MAX_BATCHES_IN_FLIGHT).collect();
        Ok(Arc::new(Self {
            credential,
            endpoints: urls.iter().map(|url| Endpoint::new(url, trust)).collect(),
            preferred_position: AtomicUsize::new(0),
            pool: ConnectionPool::new(tls),
            timeout,
            trust: Mutex::new(TrustState::new(trust, config.ca.as_deref()).map_err(ClientError::Config)?),
            failures: Mutex::default(),
            queue: Mutex::new(Queue { waiting: VecDeque::new(), idle_senders }),
        }))
    }

    pub(super) fn trusted_voters(&self) -> TrustedVoters {
        lock(&self.trust).voters().clone()
    }

    pub(super) fn take_failures(&self) -> Vec<ReplicaFailure> {
        std::mem::take(&mut *lock(&self.failures)).into_values().collect()
    }

    /// Closes the sessions that have no batch in flight.
    pub(super) async fn close(&self) {
        let senders: Vec<_> = lock(&self.queue).idle_senders.iter_mut().map(std::mem::take).collect();
        for sender in senders {
            sender.close(self).await;
        }
    }

    fn credential(&self) -> Result<&Credential, ClientError> {
        let problem = "a verified request needs a credential, not a token; issue one with `quorumscope config \
            credential` and set `credential_file`, or use `kv` with --credential-file or --no-verify";
        self.credential.as_ref().ok_or_else(|| ClientError::Config(problem.into()))
    }

    async fn submit(self: &Arc<Self>, body: RequestBody) -> Result<VerifiedResult, ClientError> {
        let (result_sender, response) = oneshot::channel();
        let deadline = Instant::now() + self.timeout;
        let timeout_error = if body.is_write { ClientError::Unknown } else { ClientError::Unavailable };
        lock(&self.queue).waiting.push_back(PendingRequest { body, deadline, result_sender });
        self.start_sender();
        match timeout_at(deadline + GRACE_PERIOD, response).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) | Err(_) => Err(timeout_error("no verified response arrived in time".into())),
        }
    }

    /// A batch runs in its own task, so that a cancelled caller does not cancel the other requests.
    fn start_sender(self: &Arc<Self>) {
        let mut queue = lock(&self.queue);
        if !queue.waiting.is_empty()
            && let Some(sender) = queue.idle_senders.pop()
        {
            tokio::spawn(Arc::clone(self).send_batch(sender));
        }
    }

    async fn send_batch(self: Arc<Self>, mut sender: Sender) {
        // Let the other callers that the last batch has woken add their requests.
        tokio::task::yield_now().await;
        let batch = lock(&self.queue).take_batch();
        self.start_sender();

        let results = sender.send(&self, &batch).await;
        lock(&self.queue).idle_senders.push(sender);
        for (request, result) in batch.into_iter().zip(results) {
            drop(request.result_sender.send(result));
        }
        self.start_sender();
    }
}

impl Queue {
    /// Takes the oldest request and those that may share its batch. A node rejects sets while its disk is full, so they
    /// are kept apart from reads and deletes. All waiting requests are concurrent, so any order is linearizable.
    fn take_batch(&mut self) -> Vec<PendingRequest> {
        let mut batch: Vec<PendingRequest> = Vec::new();
        let mut batch_bytes = 0;
        for request in std::mem::take(&mut self.waiting) {
            if request.result_sender.is_closed() {
                continue;
            }
            let body = &request.body;
            let fits = batch.len() < MAX_RECEIPT_REQUESTS && batch_bytes + body.command.len() <= MAX_VALUE_BYTES;
            let joins_batch = match batch.first() {
                Some(first) => fits && first.body.shares_batch_with(body),
                None => true,
            };
            if joins_batch {
                batch_bytes += body.command.len();
                batch.push(request);
            } else {
                self.waiting.push_back(request);
            }
        }
        batch
    }
}

impl RequestBody {
    fn shares_batch_with(&self, other: &Self) -> bool {
        self.list.is_none() && other.list.is_none() && self.adds_data == other.adds_data
    }
}
