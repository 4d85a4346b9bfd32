//! Which nodes belong to the cluster?
//!
//! A cluster begins with a [`Genesis`] that an operator writes. Its hash is the cluster's id. Nodes never found a
//! cluster by discovery: four nodes that are cut two and two would found two.
//!
//! Every other node joins with a [`Token`]. A token names a one-time public key, and the invitation holds the secret
//! half. The joining node signs its own key with that secret. So the log shows the token, but never the secret.
//!
//! The [`Roster`] is part of the cluster group's state. It judges expiry by log time.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use quorumscope_core::crypto::{
    Claim, Domain, Ed25519Ring, Ed25519Signer, Family, Hash256, Identity, PublicKey, Signature, Signer, Statement,
    Verifier as _,
};
use quorumscope_core::types::{NodeId, Span, Wall};
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, Rules};
use crate::topology::{Timing, Topology};
use crate::types::{Kind, MAX_NODES, Profile, encode};

/// A token lasts a day at most, which limits the harm of a lost one.
pub const MAX_TOKEN_LIFE: Span = Span::from_secs(24 * 3_600);

/// The kinds of the two signed statements. The core numbers its own from 1.
const TOKEN: u8 = 200;
const PROOF: u8 = 201;

/// What a member may do, apart from observing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Permissions {
    /// It may run agents.
    pub host: bool,
    /// It may issue tokens, with the permissions that it has itself.
    pub invite: bool,
}

impl Permissions {
    /// The permissions of a founder.
    pub const ALL: Self = Self { host: true, invite: true };

    fn include(self, other: Self) -> bool {
        (self.host || !other.host) && (self.invite || !other.invite)
    }
}

/// What a node says about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Applicant {
    /// Its number.
    pub node: NodeId,
    /// Its own key.
    pub key: PublicKey,
    /// Its machine.
    pub profile: Profile,
    /// What it asks to do.
    pub permissions: Permissions,
}

/// The first state of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Genesis {
    /// A random number. It tells two clusters of the same founders apart.
    pub nonce: u64,
    /// The first members.
    pub founders: Vec<Applicant>,
    /// Who probes whom. `None` chooses by size.
    pub topology: Option<Topology>,
}

impl Genesis {
    /// The cluster's id.
    #[must_use]
    pub fn id(&self) -> Hash256 {
        Hash256::of(&encode(self))
    }

    /// The time settings, by the number of founders. They never change, so all nodes agree on the length of a lease.
    #[must_use]
    pub fn timing(&self) -> Timing {
        if Topology::for_size(self.founders.len()) == Topology::Gossip { Timing::LARGE } else { Timing::SMALL }
    }
}

/// What a token grants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Grant {
    /// The cluster's id.
    pub cluster: Hash256,
    /// The member that signs it.
    pub issuer: NodeId,
    /// The log time from which it is void.
    pub expires: Wall,
    /// The most that the joining node may ask for.
    pub permissions: Permissions,
}

/// The public half of an invitation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Token {
    /// What it grants.
    pub grant: Grant,
    /// The one-time key.
    pub key: PublicKey,
    /// The issuer's signature of both.
    pub signature: Signature,
}

impl Token {
    /// Signs a token. The caller draws `secret` and gives it to the invited node only.
    #[must_use]
    pub fn issue(grant: Grant, issuer: &dyn Signer, secret: [u8; 32]) -> Self {
        let key = Ed25519Signer::new(Identity::Node(grant.issuer), secret).public_key();
        Self { grant, key, signature: issuer.sign(&statement(TOKEN, &(grant, key))) }
    }

    /// Makes the request to join, with the token's secret.
    #[must_use]
    pub fn redeem(self, secret: [u8; 32], applicant: Applicant) -> Application {
        let holder = Ed25519Signer::new(Identity::Node(applicant.node), secret);
        Application { token: self, applicant, proof: holder.sign(&statement(PROOF, &(self, applicant))) }
    }
}

/// A request to join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Application {
    /// The token.
    pub token: Token,
    /// The node.
    pub applicant: Applicant,
    /// The signature of both by the token's one-time key.
    pub proof: Signature,
}

/// Why a node may not join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum JoinRefusal {
    /// The token names another cluster's id.
    #[error("the token is for another cluster: check the address, or ask this cluster for a token")]
    OtherCluster,
    /// No member signed the token as it is.
    #[error("no member of this cluster signed this token: copy it again, or ask for a new one")]
    Forged,
    /// Its issuer is in quarantine.
    #[error("the token's issuer {0} is in quarantine: ask another member for a token")]
    IssuerQuarantined(NodeId),
    /// Its issuer may not invite, or grants more than it has.
    #[error("the token's issuer {0} may not grant these permissions: ask another member for a token")]
    IssuerNotEntitled(NodeId),
    /// The applicant does not hold the secret.
    #[error("the request is not signed with the token's secret: use the whole invitation")]
    NoProof,
    /// Another node has joined with it.
    #[error("{0} has used this token already: ask for a new one")]
    Reused(NodeId),
    /// Log time has passed its expiry.
    #[error("the token has expired: ask for a new one")]
    Expired,
    /// It lasts longer than [`MAX_TOKEN_LIFE`].
    #[error("the token lasts longer than 24 hours: ask for a shorter one")]
    TooLong,
    /// The applicant asks for more than the token grants.
    #[error("the token does not grant the permissions that the node asks for: ask for less, or for another token")]
    NotPermitted,
    /// Votes come by a change of the group's members.
    #[error("a token gives no vote: join as an observer or an edge")]
    NoVote,
    /// A member has the applicant's number or key.
    #[error("the member {0} has this number or this key: choose another")]
    Taken(NodeId),
    /// The cluster has [`MAX_NODES`].
    #[error("the cluster has its {MAX_NODES} nodes: found another cluster")]
    Full,
    /// Its issuer has left.
    #[error("the token's issuer {0} has left the cluster: ask another member for a token")]
    IssuerLeft(NodeId),
}

/// How far a member has come on its way out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Departure {
    /// It gets no new copies, and its agents move away.
    Leaving,
    /// It has no copies. Its statements and its unused tokens are void.
    Left,
}

/// A member's admission.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Admission {
    /// What it was admitted as.
    pub applicant: Applicant,
    /// The key of its token. A founder has none.
    pub token: Option<PublicKey>,
    /// Whether its statements and its unused tokens are void.
    pub quarantined: bool,
    /// Whether it leaves. The roster keeps a node that has left, so that its number and its token stay used.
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
    /// The founders.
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

    /// Admits a node. A repeated request succeeds again, even after the token's expiry.
    ///
    /// # Errors
    /// The first reason against it.
    pub fn admit(&mut self, application: &Application, log_time: Wall, rules: Rules) -> Result<(), JoinRefusal> {
        let Application { token, applicant, proof } = *application;
        self.check_issuer(&token)?;
        if rules.on(Rule::TokenProof) && !signed(token.key, statement(PROOF, &(token, applicant)), proof) {
            return Err(JoinRefusal::NoProof);
        }
        if let Some(user) = self.members.values().find(|member| member.token == Some(token.key)) {
            // A promotion changes the kind.
            let profile = Profile { kind: user.applicant.profile.kind, ..applicant.profile };
            return if user.applicant == (Applicant { profile, ..applicant }) {
                Ok(())
            } else {
                Err(JoinRefusal::Reused(user.applicant.node))
            };
        }
        let mut members = self.members.values().map(|member| member.applicant);
        let rival = members.find(|member| member.node == applicant.node || member.key == applicant.key);
        Err(if log_time >= token.grant.expires {
            JoinRefusal::Expired
        } else if token.grant.expires - log_time > MAX_TOKEN_LIFE {
            JoinRefusal::TooLong
        } else if !token.grant.permissions.include(applicant.permissions) {
            JoinRefusal::NotPermitted
        } else if applicant.profile.kind == Kind::Voter {
            JoinRefusal::NoVote
        } else if let Some(rival) = rival {
            JoinRefusal::Taken(rival.node)
        } else if self.members.len() >= MAX_NODES {
            JoinRefusal::Full
        } else {
            self.members.insert(applicant.node, Admission::new(applicant, Some(token.key)));
            return Ok(());
        })
    }

    /// Voids a member's statements and its unused tokens, for good. The nodes that it has invited stay.
    pub fn quarantine(&mut self, node: NodeId) {
        if let Some(member) = self.members.get_mut(&node) {
            member.quarantined = true;
        }
    }

    /// Whether a member leaves or has left.
    #[must_use]
    pub fn departure(&self, node: NodeId) -> Option<Departure> {
        self.members.get(&node)?.departure
    }

    pub(crate) fn depart(&mut self, node: NodeId, departure: Departure) {
        self.members.entry(node).and_modify(|member| member.departure = Some(departure));
    }

    pub(crate) fn set_kind(&mut self, node: NodeId, kind: Kind) {
        self.members.entry(node).and_modify(|member| member.applicant.profile.kind = kind);
    }

    fn check_issuer(&self, token: &Token) -> Result<(), JoinRefusal> {
        let grant = token.grant;
        if grant.cluster != self.cluster {
            return Err(JoinRefusal::OtherCluster);
        }
        let issuer = self.members.get(&grant.issuer).ok_or(JoinRefusal::Forged)?;
        if !signed(issuer.applicant.key, statement(TOKEN, &(grant, token.key)), token.signature) {
            return Err(JoinRefusal::Forged);
        }
        if issuer.quarantined {
            return Err(JoinRefusal::IssuerQuarantined(grant.issuer));
        }
        if issuer.departure == Some(Departure::Left) {
            return Err(JoinRefusal::IssuerLeft(grant.issuer));
        }
        // A voter may grant everything. Otherwise no node could invite once the founders are gone.
        let votes = issuer.applicant.profile.kind == Kind::Voter;
        if !votes && !issuer.applicant.permissions.include(Permissions { invite: true, ..grant.permissions }) {
            return Err(JoinRefusal::IssuerNotEntitled(grant.issuer));
        }
        Ok(())
    }
}

/// The content names the cluster by its whole id, so the domain's numbers are zero.
fn statement(kind: u8, content: &impl Serialize) -> Statement {
    let domain = Domain { cluster: 0, configuration: 0, instance: 0, family: Family::Session };
    Statement::new(&domain, kind).hash(&Hash256::of(&encode(content)))
}

fn signed(key: PublicKey, statement: Statement, signature: Signature) -> bool {
    let (mut ring, by) = (Ed25519Ring::default(), Identity::Node(NodeId(0)));
    ring.register(by, key).is_ok() && ring.verify(&[Claim { by, statement, signature }]).is_ok()
}
