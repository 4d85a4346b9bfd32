//! The signatures that the executor must verify.
//!
//! Each message is verified in the domain of the instance that it belongs to, even if that instance is in another era.
//! For a request made by a replica, the signed statements in the payload are verified too. Replicas inspect a batch
//! only after verifying its signatures, so all replicas that accept the batch interpret it the same way.

use std::sync::Arc;

use quorumscope_base::crypto::{Identity, SignatureCheck};
use quorumscope_base::rules::Rules;
use quorumscope_base::types::NodeId;
use quorumscope_bft::{Bundle, bundle_claims};
use quorumscope_pbft as pbft;

use super::message::{self, Message};
use super::{Hybrid, leave, switch};

impl<R: Rules> Hybrid<R> {
    /// Lists the signatures to verify in a message. See
    /// [`Protocol::claims`](quorumscope_base::protocol::Protocol::claims).
    pub fn claims(&self, from: NodeId, message: &Message, claims: &mut Vec<SignatureCheck>) {
        match message {
            Message::Later { era, message } => self.claims_in_era(*era, from, message, claims),
            message => self.claims_in_era(0, from, message, claims),
        }
    }

    fn claims_in_era(&self, era: u64, from: NodeId, message: &Message, claims: &mut Vec<SignatureCheck>) {
        let rounds_domain = self.config.rounds_domain(era);
        match message {
            Message::Rounds(message) => message.claims(&rounds_domain, from, claims),
            Message::Opening(message) => self.opening_claims(era, from, message, claims),
            Message::Bft(message) => {
                message.claims(&self.config.pbft_domain(era), &self.quorum, from, claims);
                for bundle in bundles_in(message) {
                    self.calm_claims(era, bundle, claims);
                }
            }
            Message::Alarms(alarms) => {
                for &(signer, signature) in alarms {
                    claims.push(SignatureCheck {
                        by: Identity::Node(signer),
                        statement: message::alarm_statement(&rounds_domain),
                        signature,
                    });
                }
            }
            Message::Stop(stop) => stop.claims(&rounds_domain, claims),
            Message::Opened(decision) => {
                self.opening_claims(era, from, &pbft::Message::Committed(decision.clone()), claims);
            }
            Message::Calm(statements) => leave::list_calm_claims(statements, &self.config.calm_domain(era), claims),
            Message::Root(vote) => {
                let (state, signature) = **vote;
                let statement = state.statement(&self.config.rounds_domain(era.saturating_add(1)));
                claims.push(SignatureCheck { by: Identity::Node(from), statement, signature });
            }
            Message::Evidence(evidence) if self.accuser.is_obsolete(evidence) => {}
            Message::Evidence(evidence) => claims.extend(evidence.claims(rounds_domain.cluster)),
            // A nested wrapper never reaches an inner protocol; it is counted as a suspicious message.
            Message::InPhase(_) | Message::Later { .. } | Message::InEpoch { .. } | Message::Epoch(_) => {}
        }
    }

    /// Lists the signatures in a message of the opening, including those of the stop statements in its requests.
    fn opening_claims(&self, era: u64, from: NodeId, message: &pbft::Message, claims: &mut Vec<SignatureCheck>) {
        message.claims(&self.config.opening_domain(era), &self.quorum, from, claims);
        let rounds_domain = self.config.rounds_domain(era);
        for stop in bundles_in(message).iter().filter_map(|bundle| switch::decode_stops(bundle)).flatten() {
            stop.claims(&rounds_domain, claims);
        }
    }

    /// Lists the signatures of the `Calm` statements in a request to end PBFT.
    fn calm_claims(&self, era: u64, bundle: &Bundle, claims: &mut Vec<SignatureCheck>) {
        if let Some(statements) = leave::decode_calm_statements(bundle) {
            leave::list_calm_claims(&statements, &self.config.calm_domain(era), claims);
        }
    }

    /// Lists the signatures to verify in a bundle of requests.
    pub fn request_claims(&self, bundle: &Bundle, claims: &mut Vec<SignatureCheck>) {
        bundle_claims(bundle, self.config.settings.bft.cluster, claims);
        self.calm_claims(self.era, bundle, claims);
    }
}

/// The requests in a message.
fn bundles_in(message: &pbft::Message) -> &[Arc<Bundle>] {
    if let pbft::Message::Requests(relayed) = message {
        return &relayed.bundles;
    }
    message.value().map_or(&[], |(_, value)| value.batch().bundles())
}
