//! Signed replies and the client's reply quorum.
//!
//! Each replica signs its own reply. A client waits for f+1 matching replies, because at least one of them then comes
//! from an honest replica (PBFT §4.1). Replies match if they have the same log index, batch and result.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::session;
use crate::crypto::{Hash256, Identity, Signature, SignatureCheck, Signer, Statement};
use crate::types::{ClientId, LogIndex, NodeId, RequestNumber, Term};

/// The statement tag of a reply in the session domain.
const REPLY_TAG: u8 = 2;

/// The encoding of `SessionResponse::Closed`.
const SESSION_CLOSED: &[u8] = &[1];

/// The encoding of `TooManyOutstanding`.
const TOO_MANY_OUTSTANDING: &[u8] = &[5];

/// A replica's signed reply to one request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Reply {
    /// The replica that sent the reply.
    pub by: NodeId,
    /// The replica's current view, from which the client learns the leader.
    pub view: Term,
    /// The client that sent the request.
    pub client: ClientId,
    /// The client's request number.
    pub number: RequestNumber,
    /// The log index at which the request was executed.
    pub index: LogIndex,
    /// The hash of the batch or block that contains the request.
    pub batch: Hash256,
    /// The state machine's encoded result.
    #[serde(with = "crate::readable")]
    pub result: Bytes,
    /// The replica's signature over all other fields.
    pub signature: Signature,
}

impl Reply {
    fn statement(&self, cluster: u64) -> Statement {
        Statement::new(&session(cluster), REPLY_TAG)
            .number(u64::from(self.by.0))
            .number(self.view.0)
            .number(self.client.0)
            .number(self.number.0)
            .number(self.index.0)
            .hash(&self.batch)
            .hash(&Hash256::of(&self.result))
    }

    /// Signs the reply with the replica's key.
    #[must_use]
    pub fn signed(self, cluster: u64, replica: &dyn Signer) -> Self {
        let signature = replica.sign(&self.statement(cluster));
        Self { signature, ..self }
    }

    /// Returns the signature check that the client must perform.
    #[must_use]
    pub fn claim(&self, cluster: u64) -> SignatureCheck {
        SignatureCheck { by: Identity::Node(self.by), statement: self.statement(cluster), signature: self.signature }
    }

    /// Whether both replies report the same index, batch and result for the same request.
    #[must_use]
    pub fn agrees_with(&self, other: &Self) -> bool {
        let is_same_request = self.client == other.client && self.number == other.number;
        is_same_request && self.index == other.index && self.batch == other.batch && self.result == other.result
    }

    /// Whether the request closed its client's session, so that the client needs no earlier reply.
    #[doc(hidden)]
    pub fn closes_session(&self) -> bool {
        self.result == SESSION_CLOSED
    }

    /// Whether the result also holds for a retry. A full session accepts the request after an acknowledgement.
    #[doc(hidden)]
    pub fn is_final(&self) -> bool {
        self.result != TOO_MANY_OUTSTANDING
    }
}

/// The replies received for one request. Only the latest reply from each replica is kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplyQuorum {
    replies: Vec<Reply>,
}

impl ReplyQuorum {
    /// Adds a verified reply. Returns it if at least `needed` distinct replicas have sent a matching reply.
    pub fn add(&mut self, reply: Reply, needed: u32) -> Option<&Reply> {
        self.replies.retain(|earlier| earlier.by != reply.by);
        self.replies.push(reply);
        if self.matching() >= needed { self.replies.last() } else { None }
    }

    /// The number of distinct replicas whose reply matches the latest reply.
    #[must_use]
    pub fn matching(&self) -> u32 {
        let Some(latest) = self.replies.last() else { return 0 };
        let count = self.replies.iter().filter(|reply| reply.agrees_with(latest)).count();
        u32::try_from(count).unwrap_or(u32::MAX)
    }
}
