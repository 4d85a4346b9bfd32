//! Admits tabs and assigns their IDs.

use quorumscope_core::crypto::{Identity, PublicKey};
use quorumscope_core::types::{NodeId, TimeDelta};
use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq as _;

use super::{Host, NodeInfo};
use crate::message::{Admission, Message, Rejection};
use crate::trust::{self, Address, Credential, Grant, Key, Rights};

/// An applicant is removed if it has not persisted its grant within this time.
pub(super) const PERSIST_TIMEOUT: TimeDelta = TimeDelta::from_secs(30);

/// The host's persistent state. Contains its secret key, but no display names.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HostState {
    pub(super) secret: [u8; 32],
    pub(super) cluster: u64,
    pub(super) next_id: NodeId,
    /// Each tab's ID and key, and whether the presenter wants it to be a voter.
    pub(super) tabs: Vec<(NodeId, PublicKey, bool)>,
    /// All public keys of a PBFT cluster, including those of former tabs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) keys: Vec<(Identity, PublicKey)>,
}

impl HostState {
    /// Creates the state of a new host with this secret key.
    #[must_use]
    pub fn new(secret: [u8; 32]) -> Self {
        Self { secret, cluster: 0, next_id: NodeId(0), tabs: Vec::new(), keys: Vec::new() }
    }

    /// The host's public key.
    #[must_use]
    pub fn key(&self) -> PublicKey {
        Key::new(self.secret).public()
    }

    /// Derives a token for a relay in the host's own process. It is deterministic, so the room ID stays the same.
    #[must_use]
    pub fn own_token(&self) -> String {
        format!("{:032x}", u128::from_le_bytes(trust::digest("token", &self.secret)))
    }
}

/// Redacts all fields, to keep the secret key out of logs.
impl core::fmt::Debug for HostState {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("HostState(…)")
    }
}

impl Host {
    /// Returns the state that a restarted host needs.
    #[must_use]
    pub fn persistent_state(&self) -> HostState {
        let tabs = self.nodes.iter().filter(|(node, _)| self.is_tab(**node));
        HostState {
            secret: self.endpoint.key.secret(),
            cluster: self.settings.params.cluster,
            next_id: self.next_id,
            keys: self.keys().to_vec(),
            tabs: tabs.map(|(node, info)| (*node, info.key, info.is_promotion_requested)).collect(),
        }
    }

    pub(super) fn on_guest_message(&mut self, guest: &Credential, message: Message) {
        let address = guest.address();
        let key = *guest.key();
        match message {
            Message::Apply { secret } => match self.admit(key, &secret) {
                Ok(node) => {
                    let may_vote = !self.is_tab(node);
                    self.send_grant(address, node, may_vote);
                }
                Err(rejection) => {
                    self.endpoint.send(self.now.mono, address, &Message::Rejected(rejection));
                }
            },
            Message::Predict { secret, ballot, question, choice } if self.is_invited(&secret) => {
                self.on_prediction(address, ballot, question, choice);
            }
            // Guests send nothing else.
            _ => {}
        }
    }

    /// Assigns an ID. A tab that reapplies gets the same ID only until its first report, before which its key may exist
    /// only in memory.
    fn admit(&mut self, key: PublicKey, secret: &[u8; 16]) -> Result<NodeId, Rejection> {
        for (&node, info) in &self.nodes {
            let may_reapply = info.is_applicant || !self.is_tab(node);
            if info.key == key && may_reapply {
                return Ok(node);
            }
        }

        if !self.is_invited(secret) || self.now.wall >= self.presenter.expires {
            return Err(Rejection::Expired);
        }
        let tab_count = self.nodes.keys().filter(|node| self.is_tab(**node)).count();
        if tab_count >= self.settings.max_tabs {
            return Err(Rejection::Full { is_class: self.settings.params.is_class });
        }
        if self.members.is_none() {
            return Err(Rejection::NoLeader);
        }

        let node = self.next_id;
        self.next_id = NodeId(node.0.checked_add(1).ok_or(Rejection::Expired)?);
        if let Some(operator) = &mut self.operator {
            if !operator.keys.push(Identity::Node(node), key) {
                return Err(Rejection::Full { is_class: self.settings.params.is_class });
            }
            // The voters need the key before the tab's first request.
            for voter in self.members.clone().unwrap_or_default().voters {
                self.send_directory(voter);
            }
        }
        self.nodes.insert(node, NodeInfo { is_applicant: true, ..NodeInfo::new(key, self.now) });
        self.has_changed = true;
        Ok(node)
    }

    fn is_invited(&self, secret: &[u8; 16]) -> bool {
        secret.ct_eq(&self.presenter.secret).into()
    }

    /// Signs the rights of `node`, and sends them to the address `to`.
    pub(super) fn send_grant(&mut self, to: Address, node: NodeId, may_vote: bool) {
        let Some(info) = self.nodes.get(&node) else { return };
        let params = self.settings.params.clone();
        let may_write = may_vote || !self.settings.has_daemons;
        let rights = Rights { cluster: params.cluster, node, key: info.key, may_vote, may_write };
        let admission = Admission { grant: Grant::new(&self.endpoint.key, rights), params };
        self.endpoint.send(self.now.mono, to, &Message::Granted(Box::new(admission)));
    }
}
