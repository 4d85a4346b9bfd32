//! The offences for which a cluster can convict a node.
//!
//! The state machine records convictions, and the executor hands them to the protocol.
//! [`evidence`](crate::replica::evidence) proves them.

use serde::{Deserialize, Serialize};

use crate::crypto::Hash256;
use crate::types::NodeId;

/// A verdict that every honest node reaches from the same evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Conviction {
    /// Who has lied.
    pub culprit: NodeId,
    /// How.
    pub offence: Offence,
    /// What proves it: the hash of the evidence.
    pub evidence: Hash256,
    /// In which instance of the protocol it was said.
    pub instance: u64,
}

impl Conviction {
    /// The evidence's hash as one word, as the cluster's own records name evidence.
    #[must_use]
    pub fn name(&self) -> String {
        use core::fmt::Write as _;
        self.evidence.0.iter().fold(String::with_capacity(64), |mut text, byte| {
            write!(text, "{byte:02x}").expect("a string takes all that is written");
            text
        })
    }
}

/// A provable violation of a protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Offence {
    /// PBFT §4.2: spoke of two values for one sequence number in one view. What an honest replica has accepted there is
    /// durable before it says so, and it accepts nothing else.
    TwoValues,
    /// PBFT §4.4: left a view and kept back what it had prepared there. The proof is durable before the commit
    /// leaves, goes only where a checkpoint or a later proof takes its place, and is in every later view change.
    HidPrepared,
    /// PBFT §4.4: began a view with something that does not follow from the view changes that it names itself.
    UnfoundedNewView,
    /// PBFT §4.4: began one view in two ways. How it began is durable before anybody hears of it.
    TwoNewViews,
    /// `HotStuff` §5: proposed or voted for two blocks in one view. Both promises are durable before they leave, and a
    /// leader votes for its own block.
    TwoBlocks,
    /// `DiemBFT` v4: gave a view up and kept back a certificate that it had seen when it voted. The highest certificate
    /// is durable before the vote leaves and never falls below that, and no vote follows a timeout of its view.
    HidCertificate,
    /// In the hybrid's two rounds, it acknowledged two histories at one sequence number in one term. An honest replica
    /// stores its acknowledgement and the links before it sends it.
    TwoHistories,
    /// The hybrid: named a prepare certificate, and then voted in a later term or stopped without it or a higher one.
    /// The certificate is durable before it is named, its rank never falls, and no word in a term follows a vote in a
    /// later one or a stop.
    HidHistory,
    /// The hybrid: stopped one instance with two statements. The statement is durable before it is said, and is said
    /// in these words for ever.
    TwoStops,
}

impl Offence {
    /// All of them.
    pub const ALL: [Self; 9] = [
        Self::TwoValues,
        Self::HidPrepared,
        Self::UnfoundedNewView,
        Self::TwoNewViews,
        Self::TwoBlocks,
        Self::HidCertificate,
        Self::TwoHistories,
        Self::HidHistory,
        Self::TwoStops,
    ];

    /// One word, as the cluster's own records write reasons.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::TwoValues => "two-values",
            Self::HidPrepared => "hid-prepared",
            Self::UnfoundedNewView => "unfounded-new-view",
            Self::TwoNewViews => "two-new-views",
            Self::TwoBlocks => "two-blocks",
            Self::HidCertificate => "hid-certificate",
            Self::TwoHistories => "two-histories",
            Self::HidHistory => "hid-history",
            Self::TwoStops => "two-stops",
        }
    }
}
