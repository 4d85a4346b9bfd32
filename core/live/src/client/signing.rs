//! The client of a Byzantine cluster (PBFT §4.1).
//!
//! It signs each request, and accepts a result once f+1 voters have signed matching replies. An unsigned response
//! proves nothing, so it is ignored. The wrapped [`Client`] keeps the session and the retry timers.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use quorumscope_core::client::reply::{Reply, ReplyQuorum};
use quorumscope_core::client::request::Bundle;
use quorumscope_core::crypto::{Signer, Verifier};
use quorumscope_core::machine::kv::{CommandResult, Operation};
use quorumscope_core::machine::session::SessionResponse;
use quorumscope_core::protocol::Outcome;
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::record::Verdict;
use quorumscope_core::types::{ClientId, MonoTime, NodeId, RequestNumber, TimeDelta};
use quorumscope_core::wire::ClientResponse;

use super::{Client, ClientAction, MAX_WAITING, RequestKind, Session, interpret};

/// The keys of a [`SigningClient`].
#[derive(Clone, Debug)]
pub struct Trust {
    /// The cluster ID, which every signature covers.
    pub cluster: u64,
    /// The client's own key.
    pub signer: Arc<dyn Signer>,
    /// The voters' public keys.
    pub verifier: Arc<dyn Verifier>,
}

/// The receivers of a request's first attempt. Retries go to all voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Routing {
    /// The primary of the view in the last accepted reply.
    PrimaryFirst,
    /// All voters, for protocols in which the client cannot know the next leader.
    All,
}

/// An action that the caller of a [`SigningClient`] must perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SignedAction {
    /// Send a request.
    Send {
        /// The destination replica.
        to: NodeId,
        /// The request number.
        number: RequestNumber,
        /// A human-readable description of the request.
        text: String,
        /// The attempt number, starting at 1.
        attempt: u32,
        /// The signed request.
        bundle: Arc<Bundle>,
    },
    /// Report a voter's validly signed reply. It may arrive after the request has completed.
    Heard {
        /// The request number.
        number: RequestNumber,
        /// The voter.
        by: NodeId,
        /// A human-readable description of the reply's result.
        result: String,
        /// The number of matching replies so far, including this one.
        equal: u32,
        /// The number required: f+1.
        needed: u32,
    },
    /// Report the final outcome of a request.
    Complete {
        /// The request number.
        number: RequestNumber,
        /// The caller's tag for the operation. `None` for the request that opens the session.
        tag: Option<u64>,
        /// The key-value store's response, if any.
        answer: Option<CommandResult>,
        /// Whether the request succeeded, failed, or has an unknown outcome.
        verdict: Verdict,
        /// A human-readable description of the result.
        result: String,
    },
}

/// A client that trusts no single replica. It dereferences to its [`Client`] for read-only access.
#[derive(Clone, Debug)]
pub struct SigningClient {
    client: Client,
    trust: Trust,
    routing: Routing,
    /// The replies to the pending requests and to the last [`MAX_WAITING`] others.
    replies: BTreeMap<RequestNumber, ReplyQuorum>,
}

impl Deref for SigningClient {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

impl SigningClient {
    /// Creates a client for `voters`, which must be sorted.
    #[must_use]
    pub fn new(id: ClientId, voters: Vec<NodeId>, trust: Trust, routing: Routing) -> Self {
        Self { client: Client::new(id, voters), trust, routing, replies: BTreeMap::new() }
    }

    /// Replaces the voters, which must be sorted. Replies under different memberships never add up.
    pub fn set_voters(&mut self, voters: Vec<NodeId>) {
        if voters != self.client.nodes {
            self.client.set_nodes(voters);
            for replies in self.replies.values_mut() {
                *replies = ReplyQuorum::default();
            }
        }
    }

    /// Sets how long the client waits for replies before it retries.
    pub fn set_timeout(&mut self, timeout: TimeDelta) {
        self.client.timeout = timeout;
    }

    pub(crate) fn set_verifier(&mut self, verifier: Arc<dyn Verifier>) {
        self.trust.verifier = verifier;
    }

    pub(crate) fn set_primary(&mut self, primary: NodeId) {
        self.client.leader_hint = primary;
    }

    pub(crate) fn has_session(&self) -> bool {
        matches!(self.client.session, Session::Open(_))
    }

    /// Opens the session at `to`. If the cluster still has the session, that only postpones its expiry.
    pub(crate) fn renew_session(&mut self, now: MonoTime, to: NodeId) -> Vec<SignedAction> {
        let opening = (self.client.session != Session::Opening).then(|| self.client.open_session(now, to));
        self.sign(opening.into_iter().collect())
    }

    /// Signs a request that the client neither sends nor waits for. Returns `None` without an open session.
    pub(crate) fn sign_unsent(&mut self, operation: &Operation) -> Option<Arc<Bundle>> {
        let Session::Open(session) = self.client.session else { return None };
        let action = self.client.propose(MonoTime(0), None, session, operation, 0);
        self.client.open.remove(&self.client.last);
        let ClientAction::Send { request: RequestKind::Propose(proposal), .. } = action else { return None };
        Some(Arc::new(Bundle::signed(self.trust.cluster, core::iter::once(proposal).collect(), &*self.trust.signer)))
    }

    /// Uses only request numbers above `used`. A replica responds to a reused number with the old request's reply.
    pub fn skip_through(&mut self, used: RequestNumber) {
        self.client.last = self.client.last.max(used);
    }

    /// Submits an operation, to `to` in place of the primary if that is set. The outcome is reported with `tag`.
    pub fn submit(&mut self, now: MonoTime, to: Option<NodeId>, operation: Operation, tag: u64) -> Vec<SignedAction> {
        let actions = self.client.submit(now, to, operation, tag);
        self.sign(actions)
    }

    /// Retries or fails the requests whose timeout has expired.
    pub fn on_wake(&mut self, now: MonoTime) -> Vec<SignedAction> {
        let actions = self.client.on_wake(now);
        self.sign(actions)
    }

    /// Handles a response. Only a voter's validly signed reply to a recent request of this client counts.
    pub fn on_response(&mut self, now: MonoTime, response: ClientResponse) -> Vec<SignedAction> {
        match response.outcome {
            Outcome::Replied(reply) if self.is_authentic(&reply) => self.on_reply(now, &reply),
            _ => Vec::new(),
        }
    }

    fn is_authentic(&self, reply: &Reply) -> bool {
        reply.client == self.client.id
            && self.client.nodes.contains(&reply.by)
            && self.trust.verifier.verify(&[reply.claim(self.trust.cluster)]).is_ok()
    }

    fn on_reply(&mut self, now: MonoTime, reply: &Reply) -> Vec<SignedAction> {
        let number = reply.number;
        let Some(replies) = self.replies.get_mut(&number) else { return Vec::new() };
        let quorum = ByzantineQuorum::of(&self.client.nodes, false);
        let needed = quorum.one_honest();
        let is_accepted = replies.add(reply.clone(), needed).is_some();
        let (.., result) = interpret(SessionResponse::decode(&reply.result), "");
        let mut actions = vec![SignedAction::Heard { number, by: reply.by, result, equal: replies.matching(), needed }];
        if is_accepted && let Some(pending) = self.client.open.get_mut(&number) {
            // The view is only a hint. A false one costs the next request one timeout.
            pending.to = quorum.primary_of(reply.view).unwrap_or(pending.to);
            let completed = self.client.on_result(now, number, &reply.result, "");
            actions.extend(self.sign(completed));
        }
        actions
    }

    fn sign(&mut self, actions: Vec<ClientAction>) -> Vec<SignedAction> {
        let mut signed = Vec::new();
        for action in actions {
            match action {
                ClientAction::Send { to, text, attempt, request: RequestKind::Propose(proposal) } => {
                    let number = proposal.number;
                    let proposals = core::iter::once(proposal).collect();
                    let bundle = Arc::new(Bundle::signed(self.trust.cluster, proposals, &*self.trust.signer));
                    self.replies.entry(number).or_default();
                    for to in self.receivers(to, attempt) {
                        let bundle = Arc::clone(&bundle);
                        signed.push(SignedAction::Send { to, number, text: text.clone(), attempt, bundle });
                    }
                }
                // `submit` sends reads through the log.
                ClientAction::Send { request: RequestKind::Read(_), .. } => {}
                ClientAction::Complete { number, tag, answer, verdict, result } => {
                    signed.push(SignedAction::Complete { number, tag, answer, verdict, result });
                }
            }
        }
        let Client { open, last, .. } = &self.client;
        self.replies.retain(|number, _| open.contains_key(number) || last.0 - number.0 < MAX_WAITING as u64);
        signed
    }

    fn receivers(&self, primary: NodeId, attempt: u32) -> Vec<NodeId> {
        let is_direct = self.routing == Routing::PrimaryFirst && attempt == 1 && self.client.nodes.contains(&primary);
        if is_direct { vec![primary] } else { self.client.nodes.clone() }
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::crypto::{Ed25519Ring, Ed25519Signer, Hash256, Identity, Signature};
    use quorumscope_core::types::{LogIndex, RecordId, Term};

    use super::*;

    const CLUSTER: u64 = 9;
    const CLIENT: ClientId = ClientId(1);

    fn key(node: u8) -> Ed25519Signer {
        Ed25519Signer::new(Identity::Node(NodeId(node.into())), [node; 32])
    }

    /// A reply in the name of `by`, signed by `signer`, which claims that the session opened at `index` in view 2.
    fn opened(by: u32, signer: u8, index: u64) -> ClientResponse {
        let reply = Reply {
            by: NodeId(by),
            view: Term(2),
            client: CLIENT,
            number: RequestNumber(1),
            index: LogIndex(index),
            batch: Hash256::ZERO,
            result: SessionResponse::Opened(LogIndex(index)).encode(),
            signature: Signature([0; 64]),
        };
        let outcome = Outcome::Replied(Box::new(reply.signed(CLUSTER, &key(signer))));
        ClientResponse { from: NodeId(by), client: CLIENT, number: RequestNumber(1), id: RecordId::default(), outcome }
    }

    #[test]
    fn result_needs_matching_signatures_of_two_voters() {
        let mut ring = Ed25519Ring::default();
        for node in 1..=5 {
            ring.register(key(node).identity(), key(node).public_key()).unwrap();
        }
        let trust = Trust { cluster: CLUSTER, signer: Arc::new(key(9)), verifier: Arc::new(ring) };
        let mut client = SigningClient::new(CLIENT, (1..=4).map(NodeId).collect(), trust, Routing::PrimaryFirst);
        assert_eq!(client.submit(MonoTime(0), None, Operation::Get { key: "x".into() }, 0).len(), 1);
        let now = client.next_deadline().unwrap();
        assert_eq!(client.on_wake(now).len(), 4, "a retry goes to all voters");

        let unsigned = Outcome::Applied { index: LogIndex(7), result: SessionResponse::Opened(LogIndex(7)).encode() };
        for (case, response) in [
            ("a lie", opened(4, 4, 7)),
            ("the same lie again", opened(4, 4, 7)),
            ("a forged signature", opened(3, 4, 7)),
            ("a non-voter", opened(5, 5, 7)),
            ("no signature", ClientResponse { outcome: unsigned, ..opened(2, 2, 7) }),
            ("one honest reply", opened(1, 1, 1)),
        ] {
            let actions = client.on_response(now, response);
            assert!(actions.iter().all(|it| matches!(it, SignedAction::Heard { equal: 1, .. })), "{case}");
        }
        let actions = client.on_response(now, opened(2, 2, 1));
        assert!(matches!(actions[1], SignedAction::Complete { verdict: Verdict::Ok, .. }));
        assert!(matches!(actions[2..], [SignedAction::Send { to: NodeId(3), .. }]), "n3 is the primary of view 2");
    }
}
