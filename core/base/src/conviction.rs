//! The offences for which a cluster can convict a node.
//!
//! The state machine records convictions, and the executor passes them to the protocol.
//! `evidence` has the proofs.

use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

use crate::crypto::Hash256;
use crate::types::NodeId;

/// A verdict that every honest node reaches from the same evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Conviction {
    /// The Byzantine node that committed the offence.
    pub culprit: NodeId,
    /// The offence.
    pub offence: Offence,
    /// The hash of the evidence.
    pub evidence: Hash256,
    /// The protocol instance in which the offence occurred.
    pub instance: u64,
}

impl Conviction {
    /// The evidence's hash in hexadecimal, which identifies the evidence in the cluster's records.
    #[must_use]
    pub fn name(&self) -> String {
        use core::fmt::Write as _;
        let mut text = String::with_capacity(2 * size_of::<Hash256>());
        for byte in self.evidence.0 {
            write!(text, "{byte:02x}").expect("writing to a String cannot fail");
        }
        text
    }
}

/// A provable violation of a protocol.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, IntoStaticStr, VariantArray,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Offence {
    /// PBFT §4.2: signed two values for one sequence number in one view. An honest replica stores the value that it
    /// accepts before it signs, and accepts no other.
    TwoValues,
    /// PBFT §4.4: omitted a prepared value from a view change. An honest replica stores the proof before it sends the
    /// commit. It includes the proof in every later view change, until a checkpoint or a later proof replaces it.
    HidPrepared,
    /// PBFT §4.4: sent a NEW-VIEW message that does not follow from the VIEW-CHANGE messages that it cites.
    UnfoundedNewView,
    /// PBFT §4.4: sent two different NEW-VIEW messages for one view. An honest primary stores the message before it
    /// sends it.
    TwoNewViews,
    /// `HotStuff` §5: proposed or voted for two blocks in one view. An honest replica stores each proposal and vote
    /// before it sends it, and an honest leader votes for its own block.
    TwoBlocks,
    /// `DiemBFT` v4: sent a timeout that hides a certificate that it had seen when it voted. An honest replica stores
    /// its highest certificate before it votes, and never lowers it. It never votes in a view after its timeout.
    HidCertificate,
    /// Hybrid protocol, two-round replication: acknowledged two histories at one sequence number in one term. An honest
    /// replica stores its acknowledgement and the links before it sends the acknowledgement.
    TwoHistories,
    /// Hybrid protocol: cited a prepare certificate, then voted in a later term or stopped without reporting that
    /// certificate or a higher one. An honest replica stores the certificate before citing it and never replaces it
    /// with a lower one. It acknowledges nothing in a term after it has voted in a later term or stopped.
    HidHistory,
    /// Hybrid protocol: signed two different stop statements for one instance. An honest replica stores its statement
    /// before it sends it, and never changes it.
    TwoStops,
}

impl Offence {
    /// The offence's name in the cluster's records.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
}
