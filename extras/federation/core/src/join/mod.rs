//! Cluster bootstrap and admission of new nodes.
//!
//! A cluster starts from a [`Genesis`] written by an operator, whose hash is the cluster ID. Clusters are never
//! bootstrapped by discovery, because four nodes partitioned into two pairs would form two clusters.
//!
//! Every other node joins with a [`Token`]. The token contains a one-time public key, and the invitation contains the
//! matching secret key. The joining node signs its own key with that secret, so the secret never appears in the log.
//!
//! The [`Roster`] is part of the cluster group's state. Token expiry is checked against log time.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use quorumscope_core::crypto::{
    Domain, Ed25519Ring, Ed25519Signer, Family, Hash256, Identity, PublicKey, Signature, SignatureCheck, Signer,
    Statement, Verifier as _,
};
use quorumscope_core::types::{NodeId, TimeDelta, WallTime};
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, Rules};
use crate::topology::{Timing, Topology};
use crate::types::{MAX_NODES, NodeKind, NodeProfile, encode};

/// The maximum lifetime of a token, which limits the damage from a leaked one.
pub const MAX_TOKEN_LIFE: TimeDelta = TimeDelta::from_secs(24 * 3_600);

/// Domain-separation tags of the two signed statements. The core's own tags start at 1.
const TOKEN_TAG: u8 = 200;
const PROOF_TAG: u8 = 201;

/// A member's permissions. A member without any can only observe.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Permissions {
    /// Whether the member may run agents.
    pub host: bool,
    /// Whether the member may issue tokens that grant up to its own permissions.
    pub invite: bool,
}

impl Permissions {
    /// The permissions of a founder.
    pub const ALL: Self = Self { host: true, invite: true };

    fn includes(self, required: Self) -> bool {
        (self.host || !required.host) && (self.invite || !required.invite)
    }
}

/// The identity and properties with which a node asks to join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Applicant {
    /// The node's ID.
    pub node: NodeId,
    /// The node's public key.
    pub key: PublicKey,
    /// The node's zone, kind and capacity.
    pub profile: NodeProfile,
    /// The requested permissions.
    pub permissions: Permissions,
}

/// The initial configuration of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Genesis {
    /// A random number that distinguishes clusters with the same founders.
    pub nonce: u64,
    /// The initial members.
    pub founders: Vec<Applicant>,
    /// The probe topology. `None` selects one by cluster size.
    pub topology: Option<Topology>,
}

impl Genesis {
    /// The cluster's id.
    #[must_use]
    pub fn id(&self) -> Hash256 {
        Hash256::of(&encode(self))
    }

    /// Returns the timing for this number of founders. It never changes, so all nodes agree on the lease duration.
    #[must_use]
    pub fn timing(&self) -> Timing {
        if Topology::for_size(self.founders.len()) == Topology::Gossip { Timing::LARGE } else { Timing::SMALL }
    }
}

/// The claims of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Grant {
    /// The cluster's id.
    pub cluster: Hash256,
    /// The member that signs the token.
    pub issuer: NodeId,
    /// The log time at which the token expires.
    pub expires: WallTime,
    /// The maximum permissions that the joining node may request.
    pub permissions: Permissions,
}

/// A join token: the public part of an invitation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Token {
    /// The token's claims.
    pub grant: Grant,
    /// The one-time public key.
    pub key: PublicKey,
    /// The issuer's signature over `grant` and `key`.
    pub signature: Signature,
}

impl Token {
    /// Issues a token. The caller must generate `secret` randomly and share it only with the invited node.
    #[must_use]
    pub fn issue(grant: Grant, issuer: &dyn Signer, secret: [u8; 32]) -> Self {
        let key = Ed25519Signer::new(Identity::Node(grant.issuer), secret).public_key();
        Self { grant, key, signature: issuer.sign(&statement_to_sign(TOKEN_TAG, &(grant, key))) }
    }

    /// Creates a join request signed with the token's secret.
    #[must_use]
    pub fn redeem(self, secret: [u8; 32], applicant: Applicant) -> JoinRequest {
        let holder = Ed25519Signer::new(Identity::Node(applicant.node), secret);
        JoinRequest { token: self, applicant, proof: holder.sign(&statement_to_sign(PROOF_TAG, &(self, applicant))) }
    }
}

/// A request to join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct JoinRequest {
    /// The token being redeemed.
    pub token: Token,
    /// The joining node.
    pub applicant: Applicant,
    /// The signature over `token` and `applicant`, made with the token's one-time key.
    pub proof: Signature,
}

/// The reason a join request was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum JoinRejection {
    /// The token is for a different cluster.
    #[error("the token is for another cluster: check the address, or get a token from this cluster")]
    OtherCluster,
    /// The token's issuer is not a member, or its signature is invalid.
    #[error("the token was not signed by a member of this cluster: copy it again, or request a new one")]
    Forged,
    /// The token's issuer is quarantined.
    #[error("the token's issuer {0} is quarantined: get a token from another member")]
    IssuerQuarantined(NodeId),
    /// The token's issuer may not invite, or grants permissions that it lacks.
    #[error("the token's issuer {0} may not grant these permissions: get a token from another member")]
    IssuerNotEntitled(NodeId),
    /// The request is not signed with the token's secret.
    #[error("the request is not signed with the token's secret: use the complete invitation")]
    NoProof,
    /// Another node has already joined with this token.
    #[error("this token was already used by {0}: request a new one")]
    Reused(NodeId),
    /// The token has expired, according to log time.
    #[error("the token has expired: request a new one")]
    Expired,
    /// The token's remaining lifetime exceeds [`MAX_TOKEN_LIFE`].
    #[error("the token is valid for more than 24 hours: request one with a shorter lifetime")]
    TooLong,
    /// The applicant asks for more than the token grants.
    #[error("the token does not grant the requested permissions: request fewer, or use another token")]
    NotPermitted,
    /// The applicant asked to join as a voter, which requires a membership change instead.
    #[error("a node cannot join as a voter: join as an observer or an edge")]
    NoVote,
    /// An existing member has the applicant's ID or key.
    #[error("member {0} already uses this ID or key: choose another")]
    Taken(NodeId),
    /// The cluster already has [`MAX_NODES`] members.
    #[error("the cluster has reached its limit of {MAX_NODES} nodes: create another cluster")]
    Full,
    /// The token's issuer has left the cluster.
    #[error("the token's issuer {0} has left the cluster: get a token from another member")]
    IssuerLeft(NodeId),
}

/// The decommissioning status of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Departure {
    /// The member gets no new copies, and its agents are being migrated away.
    Leaving,
    /// The member has no copies left. Its commands and unused tokens are rejected.
    Left,
}

/// A member's entry in the roster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Admission {
    /// The member's identity and properties.
    pub applicant: Applicant,
    /// The key of the token that the member joined with. `None` for a founder.
    pub token: Option<PublicKey>,
    /// Whether the member is quarantined, in which case its commands and unused tokens are rejected.
    pub quarantined: bool,
    /// The decommissioning status, if any. Departed nodes stay listed, so that their IDs and tokens cannot be reused.
    pub departure: Option<Departure>,
}

impl Admission {
    fn new(applicant: Applicant, token: Option<PublicKey>) -> Self {
        Self { applicant, token, quarantined: false, departure: None }
    }
}

/// The members of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Roster {
    cluster: Hash256,
    members: BTreeMap<NodeId, Admission>,
}

impl Roster {
    /// Creates a roster that contains the founders.
    #[must_use]
    pub fn new(genesis: &Genesis) -> Self {
        let admit = |founder: &Applicant| (founder.node, Admission::new(*founder, None));
        Self { cluster: genesis.id(), members: genesis.founders.iter().map(admit).collect() }
    }

    /// The members.
    #[must_use]
    pub fn members(&self) -> &BTreeMap<NodeId, Admission> {
        &self.members
    }

    /// Admits a node. Repeating a successful request succeeds, even after the token has expired.
    ///
    /// # Errors
    /// Returns the first check that fails.
    pub fn admit(&mut self, request: &JoinRequest, log_time: WallTime, rules: Rules) -> Result<(), JoinRejection> {
        let JoinRequest { token, applicant, proof } = *request;
        self.check_issuer(&token)?;
        if rules.on(Rule::TokenProof)
            && !is_signed_by(token.key, statement_to_sign(PROOF_TAG, &(token, applicant)), proof)
        {
            return Err(JoinRejection::NoProof);
        }

        if let Some(token_holder) = self.members.values().find(|member| member.token == Some(token.key)) {
            // Ignore the kind, because the node may have been promoted since it joined.
            let profile = NodeProfile { kind: token_holder.applicant.profile.kind, ..applicant.profile };
            let is_retry = token_holder.applicant == Applicant { profile, ..applicant };
            return if is_retry { Ok(()) } else { Err(JoinRejection::Reused(token_holder.applicant.node)) };
        }

        if log_time >= token.grant.expires {
            return Err(JoinRejection::Expired);
        }
        if token.grant.expires - log_time > MAX_TOKEN_LIFE {
            return Err(JoinRejection::TooLong);
        }
        if !token.grant.permissions.includes(applicant.permissions) {
            return Err(JoinRejection::NotPermitted);
        }
        if applicant.profile.kind == NodeKind::Voter {
            return Err(JoinRejection::NoVote);
        }
        for Admission { applicant: member, .. } in self.members.values() {
            if member.node == applicant.node || member.key == applicant.key {
                return Err(JoinRejection::Taken(member.node));
            }
        }
        if self.members.len() >= MAX_NODES {
            return Err(JoinRejection::Full);
        }

        self.members.insert(applicant.node, Admission::new(applicant, Some(token.key)));
        Ok(())
    }

    /// Permanently bans a member and revokes its unused tokens. Nodes that it has already invited remain members.
    pub fn quarantine(&mut self, node: NodeId) {
        if let Some(member) = self.members.get_mut(&node) {
            member.quarantined = true;
        }
    }

    /// Returns the member's decommissioning status, if any.
    #[must_use]
    pub fn departure(&self, node: NodeId) -> Option<Departure> {
        self.members.get(&node)?.departure
    }

    pub(crate) fn depart(&mut self, node: NodeId, departure: Departure) {
        if let Some(member) = self.members.get_mut(&node) {
            member.departure = Some(departure);
        }
    }

    pub(crate) fn set_kind(&mut self, node: NodeId, kind: NodeKind) {
        if let Some(member) = self.members.get_mut(&node) {
            member.applicant.profile.kind = kind;
        }
    }

    fn check_issuer(&self, token: &Token) -> Result<(), JoinRejection> {
        let grant = token.grant;
        if grant.cluster != self.cluster {
            return Err(JoinRejection::OtherCluster);
        }
        let issuer = self.members.get(&grant.issuer).ok_or(JoinRejection::Forged)?;
        if !is_signed_by(issuer.applicant.key, statement_to_sign(TOKEN_TAG, &(grant, token.key)), token.signature) {
            return Err(JoinRejection::Forged);
        }
        if issuer.quarantined {
            return Err(JoinRejection::IssuerQuarantined(grant.issuer));
        }
        if issuer.departure == Some(Departure::Left) {
            return Err(JoinRejection::IssuerLeft(grant.issuer));
        }

        // A voter may grant any permission. Otherwise no node could invite once the founders are gone.
        let is_voter = issuer.applicant.profile.kind == NodeKind::Voter;
        let required_permissions = Permissions { invite: true, ..grant.permissions };
        if !is_voter && !issuer.applicant.permissions.includes(required_permissions) {
            return Err(JoinRejection::IssuerNotEntitled(grant.issuer));
        }
        Ok(())
    }
}

/// Builds a statement to sign. The content includes the full cluster ID, so the domain's numeric fields are zero.
fn statement_to_sign(kind: u8, content: &impl Serialize) -> Statement {
    let domain = Domain { cluster: 0, configuration: 0, instance: 0, family: Family::Session };
    Statement::new(&domain, kind).hash(&Hash256::of(&encode(content)))
}

fn is_signed_by(key: PublicKey, statement: Statement, signature: Signature) -> bool {
    let mut ring = Ed25519Ring::default();
    let signer = Identity::Node(NodeId(0));
    if ring.register(signer, key).is_err() {
        return false;
    }
    ring.verify(&[SignatureCheck { by: signer, statement, signature }]).is_ok()
}
