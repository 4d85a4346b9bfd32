//! Signatures in Byzantine runs.
//!
//! A client signs its requests, and a node verifies a message's signatures before its protocol sees it. Keys derive
//! from the run's seed.

use std::sync::Arc;

use quorumscope_core::client::sign;
use quorumscope_core::crypto::{Identity, InvalidSignature, SignatureCheck, Signer, Verifier};
use quorumscope_core::driver::gateway_of;
use quorumscope_core::entry::Proposal;
use quorumscope_core::protocol::Input;
use quorumscope_core::record::{Body, ClientOperation, Endpoint};
use quorumscope_core::replica::epoch::ChangeRequest;
use quorumscope_core::replica::request::OPERATOR;
use quorumscope_core::replica::{Bundle, Signers};
use quorumscope_core::types::{NodeId, RecordId, RequestNumber};

use super::network::Packet;
use super::protocol::SimProtocol;
use super::setup::Setup;
use super::world::World;
use crate::keys::Keys;
use crate::session_ids::{self, OwnerVerifier};

/// The keys and the verifier of a Byzantine cluster.
#[derive(Clone, Debug)]
pub(crate) struct Signing {
    cluster: u64,
    keys: Keys,
    verifier: Arc<dyn Verifier>,
}

/// The keys of the nodes of a run.
#[derive(Debug)]
struct NodeKeys(Keys);

impl Signers for NodeKeys {
    fn signer(&self, node: NodeId) -> Option<Arc<dyn Signer>> {
        Some(self.0.signer(Identity::Node(node)))
    }
}

/// Verifies the requests of a gateway with the key of its node.
#[derive(Debug)]
struct GatewayVerifier(Arc<dyn Verifier>);

impl Verifier for GatewayVerifier {
    fn verify(&self, checks: &[SignatureCheck]) -> Result<(), InvalidSignature> {
        for check in checks {
            let by = match check.by {
                Identity::Client(client) => gateway_of(client).map_or(check.by, Identity::Node),
                Identity::Node(_) => check.by,
            };
            self.0.verify(&[SignatureCheck { by, ..check.clone() }]).map_err(|_| InvalidSignature { by: check.by })?;
        }
        Ok(())
    }
}

/// Returns the nodes' signers for `keys`, without requiring a simulation.
pub(crate) fn signers_of(keys: Keys) -> Arc<dyn Signers> {
    Arc::new(NodeKeys(keys))
}

/// The nodes' signers. A protocol that does not sign has no `signing`, and ignores them.
pub(super) fn node_signers(setup: &Setup, signing: Option<&Signing>) -> Arc<dyn Signers> {
    signers_of(signing.map_or_else(|| Keys::new(setup.seed, setup.signer), |signing| signing.keys.clone()))
}

impl Signing {
    /// Keys for all nodes and clients of a run, and for its operator.
    pub(crate) fn new(setup: &Setup, cluster: u64) -> Self {
        let keys = Keys::for_run(setup.seed, setup.signer);
        let clients = setup.clients.iter().map(|client| client.id).chain([OPERATOR]);
        let mut verifier = keys.verifier(setup.nodes.iter().copied(), clients);
        if setup.clients.iter().filter_map(|client| client.workload).any(|workload| workload.session_operations > 0) {
            verifier = Arc::new(OwnerVerifier(verifier));
        }
        Self { cluster, keys, verifier }
    }

    /// Replaces the signature verifier of nodes and clients, so that tests can make them accept forgeries.
    #[cfg(test)]
    pub(crate) fn set_verifier(&mut self, verifier: Arc<dyn Verifier>) {
        self.verifier = verifier;
    }

    /// The cluster id in signed statements.
    pub(crate) fn cluster(&self) -> u64 {
        self.cluster
    }

    /// Returns the signers of the given Byzantine nodes.
    pub(crate) fn signers_for(&self, byzantine: &[NodeId]) -> Vec<(NodeId, Arc<dyn Signer>)> {
        byzantine.iter().map(|node| (*node, self.keys.signer(Identity::Node(*node)))).collect()
    }

    /// Signs a client's command.
    pub(crate) fn sign(&self, proposal: Proposal) -> Arc<Bundle> {
        let signer = self.keys.signer(Identity::Client(session_ids::owner(proposal.client)));
        sign(proposal, self.cluster, signer.as_ref())
    }

    /// Like `sign`, but the signature is invalid in this cluster.
    pub(crate) fn sign_for_other_cluster(&self, proposal: Proposal) -> Arc<Bundle> {
        Self { cluster: self.cluster.wrapping_add(1), ..self.clone() }.sign(proposal)
    }

    /// Signs the proposals of a node's gateway.
    pub(crate) fn sign_as_node(&self, node: NodeId, proposals: Vec<Proposal>) -> Arc<Bundle> {
        let signer = self.keys.signer(Identity::Node(node));
        Arc::new(Bundle::signed(self.cluster, proposals.into_iter().collect(), signer.as_ref()))
    }

    /// Makes the signatures of `sign_as_node` valid.
    pub(crate) fn accept_gateways(&mut self) {
        self.verifier = Arc::new(GatewayVerifier(Arc::clone(&self.verifier)));
    }

    /// Signs the operator's request to change the voters.
    pub(crate) fn sign_change(&self, request: &ChangeRequest, number: RequestNumber) -> Arc<Bundle> {
        let signer = self.keys.signer(Identity::Client(OPERATOR));
        Arc::new(request.signed(self.cluster, number, signer.as_ref()))
    }

    /// The verifier of all nodes and clients.
    pub(crate) fn verifier(&self) -> &dyn Verifier {
        self.verifier.as_ref()
    }
}

impl<P: SimProtocol> World<P> {
    /// Builds a request packet, which is signed if the protocol is Byzantine.
    pub(super) fn request_packet(&self, proposal: Proposal, operation: &Arc<ClientOperation>) -> Packet<P::Message> {
        let operation = Arc::clone(operation);
        match &self.signing {
            Some(signing) => Packet::Signed { bundle: signing.sign(proposal), operation },
            None => Packet::Request { proposal, operation },
        }
    }

    /// Whether all these signatures are valid.
    pub(super) fn verify(&mut self, checks: &[SignatureCheck]) -> bool {
        let Some(signing) = &self.signing else { return true };
        if checks.is_empty() {
            return true;
        }
        let result = signing.verifier.verify(checks);
        if result.is_err() {
            self.coverage.forged += 1;
        }
        result.is_ok()
    }

    /// Delivers a peer's message to the node, or reports it as forged if a signature is invalid.
    pub(super) fn receive_verified(&mut self, index: usize, from: NodeId, message: P::Message, cause: RecordId) {
        let mut checks = std::mem::take(&mut self.signature_checks);
        checks.clear();
        if let Some(protocol) = self.nodes.get(index).and_then(|node| node.protocol()) {
            protocol.claims(from, &message, &mut checks);
        }
        let input = if self.verify(&checks) { Input::Receive { from, message } } else { Input::Forged { from } };
        self.signature_checks = checks;
        self.step_node(index, cause, input);
    }

    /// Delivers a client's requests to the node if their signature is valid.
    pub(super) fn receive_signed(&mut self, index: usize, from: Endpoint, bundle: Arc<Bundle>, cause: RecordId) {
        let mut checks = Vec::new();
        if let Some(protocol) = self.nodes.get(index).and_then(|node| node.protocol()) {
            protocol.request_claims(&bundle, &mut checks);
        }
        let number = bundle.proposals().first().map_or(RequestNumber(0), |proposal| proposal.number);
        let client = session_ids::owner(bundle.client());
        let proposal_record = self.recorder.emit(self.stamp(index, Some(cause)), || Body::Proposed { client, number });
        let is_from_signer = from == Endpoint::Client(client);
        if !is_from_signer || !self.accepts_request(index, client) || !self.verify(&checks) {
            return;
        }
        if self.equivocates(index) {
            return self.equivocate(index, proposal_record, bundle);
        }
        self.step_second_copy(index, proposal_record, Input::Requests(vec![Arc::clone(&bundle)]));
        self.step_node(index, proposal_record, Input::Requests(vec![bundle]));
    }
}
