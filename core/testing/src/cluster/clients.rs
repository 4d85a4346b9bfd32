//! Simulated clients. A client waits for f+1 matching replies, and retries by broadcasting to all voters.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorumscope_base::crypto::Identity;
use quorumscope_base::entry::Proposal;
use quorumscope_base::protocol::{Input, Outcome};
use quorumscope_base::quorum::one_honest;
use quorumscope_base::types::{ClientId, LogIndex, NodeId, RequestNumber};
use quorumscope_bft::{Bundle, Reply, ReplyQuorum};
use quorumscope_machine::machine::kv::Operation;
use quorumscope_machine::machine::session::Payload;

use super::{Cluster, SimEvent, TestProtocol};
use crate::CLUSTER;

/// The number of keys that clients write. It is small, so that the order of the writes affects the state.
const KEY_COUNT: u64 = 5;

/// A bundle of requests and the replies to it, by request number.
pub(super) struct SubmittedBundle {
    bundle: Arc<Bundle>,
    replies: BTreeMap<u64, ReplyQuorum>,
    accepted: BTreeMap<u64, Reply>,
}

impl SubmittedBundle {
    fn contains(&self, number: u64) -> bool {
        self.bundle.proposals().iter().any(|request| request.number.0 == number)
    }

    fn is_done(&self) -> bool {
        self.accepted.len() == self.bundle.proposals().len()
    }
}

impl<S: TestProtocol> Cluster<S> {
    /// Submits one bundle to the first voter.
    pub fn submit_to_first_voter(&mut self, client: u64, numbers: &[u64]) {
        self.submit_at(&self.voters()[..1], client, numbers);
    }

    /// Submits one bundle to the replicas in `to`, without delay or loss.
    pub fn submit_at(&mut self, to: &[NodeId], client: u64, numbers: &[u64]) {
        let bundle = self.bundle(client, numbers);
        self.await_replies(&bundle);
        for replica in to {
            self.request(*replica, &bundle);
        }
    }

    /// A client sends one request to all voters over the network.
    pub fn submit_to_all(&mut self, client: u64, number: u64) {
        self.submit(self.bundle(client, &[number]));
    }

    /// A client sends this bundle to all voters over the network.
    pub fn submit(&mut self, bundle: Arc<Bundle>) {
        self.await_replies(&bundle);
        self.broadcast(&bundle);
    }

    /// Verifies the signature of a bundle and passes it to a replica. No client waits for the replies.
    pub fn request(&mut self, to: NodeId, bundle: &Arc<Bundle>) {
        let mut claims = Vec::new();
        self.nodes[&to].protocol().request_claims(bundle, &mut claims);
        if self.dropped_client != Some((to, bundle.client())) && self.verifier.verify(&claims).is_ok() {
            self.step(to, Input::Requests(vec![Arc::clone(bundle)]));
        }
    }

    fn await_replies(&mut self, bundle: &Arc<Bundle>) {
        let submitted =
            SubmittedBundle { bundle: Arc::clone(bundle), replies: BTreeMap::new(), accepted: BTreeMap::new() };
        self.submitted.insert((bundle.client().0, bundle.proposals()[0].number.0), submitted);
        self.schedule_retry(Arc::clone(bundle));
    }

    fn schedule_retry(&mut self, bundle: Arc<Bundle>) {
        if let Some(millis) = self.retry_ms {
            self.schedule(millis * 1_000, SimEvent::Retry(bundle));
        }
    }

    pub(super) fn retry(&mut self, bundle: Arc<Bundle>) {
        if self.retry_ms.is_some() && !self.is_done(bundle.client().0, bundle.proposals()[0].number.0) {
            self.broadcast(&bundle);
            self.schedule_retry(bundle);
        }
    }

    fn broadcast(&mut self, bundle: &Arc<Bundle>) {
        for to in self.voters() {
            self.transmit(SimEvent::Request { to, bundle: Arc::clone(bundle) });
        }
    }

    /// Request 1 opens the client's session, and the others set keys.
    pub fn bundle(&self, client: u64, numbers: &[u64]) -> Arc<Bundle> {
        let proposal = |number: &u64| {
            let key = format!("k{}", number % KEY_COUNT);
            let command = Operation::Set { key, value: format!("{client}.{number}") }.encode();
            let payload = match number {
                1 => Payload::Open.encode(),
                _ => Payload::Command { session: LogIndex(0), acknowledged: RequestNumber(0), command }.encode(),
            };
            Proposal::new(ClientId(client), RequestNumber(*number), payload)
        };
        let signer = (self.client_key)(Identity::Client(ClientId(client)));
        let proposals = numbers.iter().map(proposal).collect();
        Arc::new(Bundle::signed(CLUSTER, proposals, &*signer))
    }

    /// Whether all requests in the client's bundle that starts with `number` have completed.
    pub fn is_done(&self, client: u64, number: u64) -> bool {
        self.submitted[&(client, number)].is_done()
    }

    pub fn all_done(&self) -> bool {
        self.submitted.values().rev().all(SubmittedBundle::is_done)
    }

    /// The number of bundles that have not completed.
    pub fn incomplete_count(&self) -> usize {
        self.submitted.values().filter(|submitted| !submitted.is_done()).count()
    }

    /// The replies that clients have accepted after f+1 matches.
    pub fn accepted_replies(&self) -> Vec<Reply> {
        self.submitted.values().flat_map(|submitted| submitted.accepted.values().cloned()).collect()
    }

    pub(super) fn on_response(&mut self, outcome: Outcome) {
        let Outcome::Replied(reply) = outcome else { return };
        self.verifier.verify(&[reply.claim(CLUSTER)]).expect("replicas sign their replies");

        let first_reported_batch = *self.batches.entry(reply.index).or_insert(reply.batch);
        if first_reported_batch != reply.batch {
            self.contradictions.push(format!("{} reports a different batch for entry {}", reply.by, reply.index));
        }

        // Count the reply for the latest bundle that contains its request.
        let needed = one_honest(self.voters().len() as u32);
        let client = reply.client.0;
        let number = reply.number.0;
        let mut candidates = self.submitted.range_mut((client, 0)..=(client, number)).rev();
        if let Some((_, submitted)) = candidates.find(|(_, submitted)| submitted.contains(number))
            && let Some(accepted) = submitted.replies.entry(number).or_default().add(*reply, needed)
        {
            // A request that is ordered twice gets two results. Keep the first.
            submitted.accepted.entry(number).or_insert_with(|| accepted.clone());
        }
    }
}
