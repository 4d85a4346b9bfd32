//! Signing and verification keys for Byzantine protocols.
//!
//! A node signs its own statements and the bundles that carry its clients' requests, and every voter may submit such
//! bundles. A verifying client's own signature is inside the payload. No node can sign as the operator.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorumscope_core::crypto::{
    Ed25519Ring, Ed25519Signer, Identity, InvalidSignature, KeyError, PublicKey, Signature, SignatureCheck, Signer,
    Statement, Verifier,
};
use quorumscope_core::driver::{gateway_of, is_internal};
use quorumscope_core::replica::Signers;
use quorumscope_core::types::NodeId;

use crate::os::clock::thread_cpu_time;
use crate::os::lock;

/// CPU time that this process has spent signing and verifying, in nanoseconds.
static CPU_TIME_NS: AtomicU64 = AtomicU64::new(0);

/// The CPU time spent on signatures since the process started.
pub fn signature_cpu_time() -> Duration {
    Duration::from_nanos(CPU_TIME_NS.load(Ordering::Relaxed))
}

fn with_cpu_timing<T>(work: impl FnOnce() -> T) -> T {
    let start = thread_cpu_time();
    let result = work();
    CPU_TIME_NS.fetch_add(thread_cpu_time().saturating_sub(start).as_nanos() as u64, Ordering::Relaxed);
    result
}

/// A signer that measures its CPU time.
#[derive(Debug)]
struct TimedSigner(Ed25519Signer);

impl Signer for TimedSigner {
    fn identity(&self) -> Identity {
        self.0.identity()
    }

    fn sign(&self, statement: &Statement) -> Signature {
        with_cpu_timing(|| self.0.sign(statement))
    }
}

/// A replica's signing key. Replies are left unsigned, because they never leave the process.
///
/// Otherwise every replica would sign a reply to every request, which costs more than ordering the request.
#[derive(Clone, Debug)]
pub struct ReplicaSigner(pub Arc<dyn Signer>);

impl Signer for ReplicaSigner {
    fn identity(&self) -> Identity {
        self.0.identity()
    }

    fn sign(&self, statement: &Statement) -> Signature {
        self.0.sign(statement)
    }

    fn signs_replies(&self) -> bool {
        false
    }
}

impl Signers for ReplicaSigner {
    fn signer(&self, node: NodeId) -> Option<Arc<dyn Signer>> {
        if self.identity() != Identity::Node(node) {
            return None;
        }
        Some(Arc::new(self.clone()))
    }
}

/// One node's signer and the verifier for all members.
#[derive(Debug)]
pub struct Keys {
    pub signer: Arc<dyn Signer>,
    pub members: Arc<MemberKeys>,
}

impl Keys {
    pub fn new(node: NodeId, secret: [u8; 32], keys: &[(NodeId, PublicKey)]) -> Result<Self, KeyError> {
        let members = Arc::new(MemberKeys::default());
        for (member, key) in keys {
            members.register(Identity::Node(*member), *key)?;
        }
        Ok(Self { signer: Arc::new(TimedSigner(Ed25519Signer::new(Identity::Node(node), secret))), members })
    }
}

/// The public keys of the operator and of all known nodes, including non-voters.
#[derive(Debug, Default)]
pub struct MemberKeys(Mutex<KnownKeys>);

#[derive(Debug, Default)]
struct KnownKeys {
    ring: Ed25519Ring,
    /// The nodes that have a key in `ring`.
    nodes: Vec<NodeId>,
}

impl MemberKeys {
    /// Registers a key. The first key registered for an identity cannot be replaced.
    pub fn register(&self, identity: Identity, key: PublicKey) -> Result<(), KeyError> {
        let KnownKeys { ring, nodes } = &mut *lock(&self.0);
        ring.register(identity, key)?;
        if let Identity::Node(node) = identity
            && !nodes.contains(&node)
        {
            nodes.push(node);
        }
        Ok(())
    }
}

impl Verifier for MemberKeys {
    /// Client requests are usually signed by the node that opened the session, but a retry may be signed by any node.
    /// That does not apply to a node's internal session.
    fn verify(&self, checks: &[SignatureCheck]) -> Result<(), InvalidSignature> {
        let KnownKeys { ring, nodes } = &*lock(&self.0);

        // Usually one batch verification suffices.
        let mut expected_checks = Vec::with_capacity(checks.len());
        for check in checks {
            expected_checks.push(match session_gateway(check) {
                Some(gateway) => attributed_to(gateway, check),
                None => check.clone(),
            });
        }
        if with_cpu_timing(|| ring.verify(&expected_checks)).is_ok() {
            return Ok(());
        }

        let is_valid_alone =
            |check: &SignatureCheck| with_cpu_timing(|| ring.verify(std::slice::from_ref(check))).is_ok();
        for check in checks {
            let is_valid = match session_gateway(check) {
                Some(gateway) if matches!(check.by, Identity::Client(client) if is_internal(client)) => {
                    is_valid_alone(&attributed_to(gateway, check))
                }
                Some(_) => nodes.iter().any(|node| is_valid_alone(&attributed_to(*node, check))),
                None => is_valid_alone(check),
            };
            if !is_valid {
                return Err(InvalidSignature { by: check.by });
            }
        }
        Ok(())
    }
}

/// The node that opened the session, if `check` is that of a session's client.
fn session_gateway(check: &SignatureCheck) -> Option<NodeId> {
    match check.by {
        Identity::Client(client) => gateway_of(client),
        Identity::Node(_) => None,
    }
}

/// A copy of `check` that names `node` as the signer.
fn attributed_to(node: NodeId, check: &SignatureCheck) -> SignatureCheck {
    SignatureCheck { by: Identity::Node(node), ..check.clone() }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::client::request::Bundle;
    use quorumscope_core::driver::client_of;
    use quorumscope_core::entry::Proposal;
    use quorumscope_core::types::{ClientId, RequestNumber};

    use super::*;

    const CLUSTER: u64 = 9;

    #[test]
    fn replica_signer_signs_requests_but_not_replies() {
        let signer = Arc::new(Ed25519Signer::new(Identity::Node(NodeId(1)), [1; 32]));
        let replica_signer = ReplicaSigner(signer.clone()).signer(NodeId(1)).unwrap();
        assert!(!replica_signer.signs_replies());
        let request = || [Proposal::open_session(ClientId(1), RequestNumber(1))].into_iter().collect();
        assert_eq!(Bundle::signed(CLUSTER, request(), &*replica_signer), Bundle::signed(CLUSTER, request(), &*signer));
    }

    #[test]
    fn members_can_sign_only_for_session_clients() {
        let signer = |number: u8| Ed25519Signer::new(Identity::Node(NodeId(number.into())), [number; 32]);
        let members = [1, 2].map(|number| (NodeId(number.into()), signer(number).public_key()));
        let keys = Keys::new(NodeId(1), [1; 32], &members).unwrap();
        let session_client = client_of(NodeId(1), 7);
        let internal_client = ClientId(session_client.0 | 1 << 60);
        assert!(is_internal(internal_client));
        let n1 = ClientId(ClientId::NODES | 1);
        for (client, signing_node, is_valid) in [
            (session_client, 1, true),
            (session_client, 2, true),
            (session_client, 3, false),
            (internal_client, 1, true),
            (internal_client, 2, false),
            (ClientId::OPERATOR, 1, false),
            (n1, 2, false),
        ] {
            let proposals = [Proposal::open_session(client, RequestNumber(1))].into_iter().collect();
            let bundle = Bundle::signed(CLUSTER, proposals, &signer(signing_node));
            assert_eq!(keys.members.verify(&[bundle.claim(CLUSTER)]).is_ok(), is_valid, "{client} by n{signing_node}");
        }
    }
}
