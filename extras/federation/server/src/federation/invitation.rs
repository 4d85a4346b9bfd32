//! Invitations for joining a federation.
//!
//! An invitation is a signed token and its secret, encoded as one line of text. The joining node turns it into an
//! application, which proves knowledge of the secret without revealing it.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use quorumscope_core::crypto::{Ed25519Signer, Hash256, Identity};
use quorumscope_core::types::WallTime;
use quorumscope_federation::join::{Grant, JoinRequest, Permissions, Token};
use quorumscope_federation::types::{decode, encode};

use super::genesis::applicant;
use quorumscope_node::os::entropy::EntropyError;
use quorumscope_node::setup::config::{Capacity, Member, NodeConfig};
use quorumscope_node::setup::keys::SecretKey;

/// An invitation that admits one node. Treat its text form as a secret.
#[derive(Clone)]
pub struct Invitation {
    token: Token,
    secret: [u8; 32],
}

/// The text is not a valid invitation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this is not an invitation; copy the whole line that `quorumscope federation invite` prints")]
pub struct InvalidInvitation;

impl Invitation {
    /// Signs an invitation to the federation `cluster` with this node's key. It is valid until log time `expires`.
    pub(crate) fn issue(
        config: &NodeConfig,
        cluster: Hash256,
        expires: WallTime,
        permissions: Permissions,
    ) -> Result<Self, EntropyError> {
        let issuer = config.node.id;
        let secret = SecretKey::generate()?.bytes();
        let signer = Ed25519Signer::new(Identity::Node(issuer), config.secret());
        let token = Token::issue(Grant { cluster, issuer, expires, permissions }, &signer, secret);
        Ok(Self { token, secret })
    }

    /// Builds a node's application in the form that `POST /federation/join` accepts.
    #[must_use]
    pub fn join_request(&self, member: &Member, capacity: Capacity, permissions: Permissions) -> String {
        let request = self.token.redeem(self.secret, applicant(member, capacity, permissions));
        BASE64.encode(encode(&request))
    }
}

pub(crate) fn parse_join_request(text: &str) -> Option<JoinRequest> {
    decode(&BASE64.decode(text).ok()?)
}

impl fmt::Display for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&BASE64.encode(encode(&(self.token, self.secret))))
    }
}

impl FromStr for Invitation {
    type Err = InvalidInvitation;

    fn from_str(text: &str) -> Result<Self, InvalidInvitation> {
        let bytes = BASE64.decode(text.trim()).map_err(|_| InvalidInvitation)?;
        let (token, secret) = decode(&bytes).ok_or(InvalidInvitation)?;
        Ok(Self { token, secret })
    }
}
