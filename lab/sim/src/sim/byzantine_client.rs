//! The requests of Byzantine clients.
//!
//! Such a client attacks with its generated operations only. They use keys of its own and stay out of the history,
//! because linearizability promises nothing to a faulty client (PBFT §3). The validity check accepts each request that
//! the client has signed.

use std::hash::Hash;
use std::sync::Arc;

use quorumscope_core::client::RequestKind;
use quorumscope_core::entry::Proposal;
use quorumscope_core::machine::session::Payload;
use quorumscope_core::record::ClientOperation;
use quorumscope_core::replica::Bundle;
use quorumscope_core::types::{NodeId, RequestNumber};

use super::network::Packet;
use super::protocol::SimProtocol;
use super::world::World;
use crate::adversary::{ClientAttack, pick};

/// The maximum length of a malformed payload, in bytes. Short payloads are the most likely to decode.
const MAX_MALFORMED_BYTES: u64 = 12;

/// One copy of a request: its recipient, its packet, and its operation.
pub(super) type RequestCopy<M> = (NodeId, Packet<M>, Arc<ClientOperation>);

impl<P: SimProtocol> World<P> {
    /// Returns the copies that client `index` sends in an attempt of this request, or `None` if it sends them honestly.
    pub(super) fn attack_with_request(
        &mut self,
        index: usize,
        number: RequestNumber,
    ) -> Option<Vec<RequestCopy<P::Message>>> {
        let client = self.clients.get_mut(index).filter(|client| client.setup.is_byzantine())?;
        let request = client.session.pending(number)?;
        let RequestKind::Propose(proposal) = &request.request else { return None };
        if !request.tag.as_ref()?.from_workload {
            return None;
        }
        let honest = Proposal::new(proposal.client, number, proposal.payload.clone());
        let honest_operation = Arc::clone(&request.operation);
        let primary = request.to;

        let attack = *pick(&mut client.rng, &client.setup.attacks)?;
        let honest_parity = usize::from(client.rng.below(2) == 0);
        let (payload, operation) = match attack {
            ClientAttack::Equivocate => {
                let Payload::Command { session, acknowledged, .. } = Payload::decode(&honest.payload)? else {
                    return None;
                };
                let workload = client.setup.workload?;
                let other_command = client.generate_command(self.setup.machine.kind, &workload);
                let payload = Payload::Command { session, acknowledged, command: other_command.encode() };
                (payload.encode(), Arc::new(ClientOperation::new(other_command, None)))
            }
            ClientAttack::Malformed => {
                let length = client.rng.below(MAX_MALFORMED_BYTES + 1);
                let bytes: Vec<u8> = (0..length).map(|_| client.rng.bits().to_le_bytes()[0] >> 5).collect();
                (bytes.into(), Arc::new(ClientOperation::Malformed))
            }
            ClientAttack::BypassPrimary | ClientAttack::BadSignature => {
                (honest.payload.clone(), Arc::clone(&honest_operation))
            }
        };

        let malicious = Proposal { payload, ..honest.clone() };
        self.watch_request(&malicious);
        malicious.hash(&mut self.run_digest);
        self.coverage.client_attacks += 1;

        let signing = self.signing.as_ref()?;
        let signed_packet = |bundle: Arc<Bundle>, operation: &Arc<ClientOperation>| Packet::Signed {
            bundle,
            operation: Arc::clone(operation),
        };
        let honest_packet = signed_packet(signing.sign(honest), &honest_operation);
        let is_forged = attack == ClientAttack::BadSignature;
        let bundle = if is_forged { signing.sign_for_other_cluster(malicious) } else { signing.sign(malicious) };
        let malicious_packet = signed_packet(bundle, &operation);

        let mut copies = Vec::new();
        for (position, to) in self.voters().iter().copied().enumerate() {
            match attack {
                ClientAttack::BypassPrimary if to == primary => {}
                ClientAttack::Equivocate | ClientAttack::BadSignature if position % 2 == honest_parity => {
                    copies.push((to, honest_packet.clone(), Arc::clone(&honest_operation)));
                }
                ClientAttack::Equivocate
                | ClientAttack::BypassPrimary
                | ClientAttack::BadSignature
                | ClientAttack::Malformed => copies.push((to, malicious_packet.clone(), Arc::clone(&operation))),
            }
        }
        Some(copies)
    }
}
