//! Batches of requests.
//!
//! A batch contains bundles of requests and the proposer's timestamp (its log time). A committed batch produces one log
//! entry per request, or a single tick entry if it has a timestamp but no requests. A batch with neither produces no
//! entry (the null request of PBFT §4.4).

use std::sync::Arc;

use quorumscope_base::crypto::{Hash256, Hasher256, SignatureCheck};
use quorumscope_base::entry::{DurabilityClass, Entries, Entry, EntryKind, Proposal, Tags};
use quorumscope_base::storage::PayloadVisitor;
use quorumscope_base::types::{ClientId, LogIndex, RequestNumber, Term, WallTime};
use serde::{Deserialize, Serialize};

use super::{Bundle, bundle_claims};

/// The approximate size of a signature with the numbers and the hash that it covers, in bytes.
pub const SIGNED_BYTES: u64 = 112;

/// The signatures that a proposer sends for each batch: the proposal and two votes.
const SIGNATURES_PER_BATCH: u64 = 3;

/// The approximate size of a request without its payload, in bytes.
const REQUEST_HEADER_BYTES: u64 = 16;

/// An estimate of the bytes that a bundle takes on a link.
pub fn wire_bytes(bundle: &Bundle) -> u64 {
    SIGNED_BYTES + bundle.proposals().len() as u64 * REQUEST_HEADER_BYTES + bundle.bytes()
}

/// A search for a bundle ends after this many others, so that it costs less than verifying the bundle's signature.
const MAX_SEARCHED_BUNDLES: usize = 2_048;

/// Whether `bundle` is among the first bundles of `batches`. A miss costs only a duplicate in the log.
pub fn is_among<'a>(bundle: &Bundle, batches: impl Iterator<Item = &'a Batch>) -> bool {
    let mut candidates = batches.flat_map(Batch::bundles).take(MAX_SEARCHED_BUNDLES);
    candidates.any(|candidate| candidate.hash() == bundle.hash())
}

/// An ordered list of request bundles with the proposer's timestamp.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "BatchWire", into = "BatchWire")]
pub struct Batch {
    log_time: Option<WallTime>,
    bundles: Vec<Arc<Bundle>>,
    hash: Hash256,
    bytes: u64,
}

/// The serialized form of a `Batch`. The receiver recomputes the hash.
#[derive(Clone, Serialize, Deserialize)]
struct BatchWire {
    log_time: Option<WallTime>,
    bundles: Vec<Arc<Bundle>>,
}

impl From<BatchWire> for Batch {
    fn from(BatchWire { log_time, bundles }: BatchWire) -> Self {
        Self::new(log_time, bundles)
    }
}

impl From<Batch> for BatchWire {
    fn from(Batch { log_time, bundles, .. }: Batch) -> Self {
        Self { log_time, bundles }
    }
}

impl Batch {
    /// A batch of these bundles, stamped with a log time. A batch without a log time must have no bundles.
    #[must_use]
    pub fn new(log_time: Option<WallTime>, bundles: Vec<Arc<Bundle>>) -> Self {
        let mut hasher = Hasher256::new();
        match log_time {
            Some(time) => hasher.number(1).number(time.0),
            None => hasher.number(0).number(0),
        };
        hasher.number(bundles.len() as u64);
        for bundle in &bundles {
            hasher.update(&bundle.hash().0);
        }
        let hash = hasher.finish();
        let bytes = bundles.iter().map(|bundle| bundle.bytes()).sum();
        Self { log_time, bundles, hash, bytes }
    }

    /// The null batch, which executes nothing.
    #[must_use]
    pub fn null() -> Self {
        Self::new(None, Vec::new())
    }

    /// Whether the batch produces no entry.
    #[must_use]
    pub fn is_null(&self) -> bool {
        self.log_time.is_none() && self.bundles.is_empty()
    }

    /// The proposer's timestamp.
    #[must_use]
    pub fn log_time(&self) -> Option<WallTime> {
        self.log_time
    }

    /// Returns the bundles, in order.
    #[must_use]
    pub fn bundles(&self) -> &[Arc<Bundle>] {
        &self.bundles
    }

    /// Iterates over the requests of all bundles, in order.
    pub fn proposals(&self) -> impl Iterator<Item = &Proposal> {
        self.bundles.iter().flat_map(|bundle| bundle.proposals())
    }

    /// The number of requests.
    #[must_use]
    pub fn len(&self) -> usize {
        self.bundles.iter().map(|bundle| bundle.proposals().len()).sum()
    }

    /// Whether the batch contains no requests.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.bundles.is_empty()
    }

    /// The total payload size, in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// An estimate of the bytes that the batch takes on a link, with its signatures and its proposer's votes.
    pub fn wire_bytes(&self) -> u64 {
        let bundle_bytes: u64 = self.bundles.iter().map(|bundle| wire_bytes(bundle)).sum();
        SIGNATURES_PER_BATCH * SIGNED_BYTES + bundle_bytes
    }

    /// The hash of the timestamp and the ordered bundles.
    #[must_use]
    pub fn hash(&self) -> Hash256 {
        self.hash
    }

    /// Whether the batch is valid: it has a timestamp unless it is empty, and every bundle is well formed.
    #[must_use]
    pub fn is_well_formed(&self) -> bool {
        let lacks_timestamp = self.log_time.is_none() && !self.bundles.is_empty();
        !lacks_timestamp && self.bundles.iter().all(|bundle| bundle.is_well_formed())
    }

    /// Whether the batch is well formed and within the size limits. A single bundle may exceed them.
    #[must_use]
    pub fn is_valid(&self, max_requests: u32, max_bytes: u32) -> bool {
        let is_small = self.len() as u64 <= u64::from(max_requests) && self.bytes <= u64::from(max_bytes);
        self.is_well_formed() && (self.bundles.len() <= 1 || is_small)
    }

    /// Calls `visit` with the payload of each request, in order.
    pub fn visit_payloads(&self, visit: PayloadVisitor<'_>) {
        for proposal in self.proposals() {
            visit(&proposal.payload);
        }
    }

    /// Appends the signatures to verify: each bundle's signature and those in any embedded evidence.
    pub fn claims(&self, cluster: u64, claims: &mut Vec<SignatureCheck>) {
        for bundle in &self.bundles {
            bundle_claims(bundle, cluster, claims);
        }
    }

    /// Converts the batch to log entries that follow index `last_index`. All honest nodes must pass the same `term`.
    #[must_use]
    pub fn entries(&self, last_index: LogIndex, term: Term) -> Entries {
        self.entries_after(last_index, term, WallTime(0))
    }

    /// Like `entries`, but raises the log time to at least `min_log_time`. This keeps log time monotonic if batches
    /// commit in a different order than they were proposed.
    #[must_use]
    pub fn entries_after(&self, last_index: LogIndex, term: Term, min_log_time: WallTime) -> Entries {
        let Some(timestamp) = self.log_time else { return Entries::new() };
        let log_time = timestamp.max(min_log_time);
        if self.bundles.is_empty() {
            return Arc::new(tick_entry(last_index.next(), term, log_time)).into();
        }

        let mut entries = Entries::new();
        let indexes = (last_index.next().0..).map(LogIndex);
        for (index, proposal) in indexes.zip(self.proposals()) {
            let Proposal { client, number, class, tags, payload } = proposal.clone();
            let entry = Entry { index, term, kind: EntryKind::Command, log_time, client, number, class, tags, payload };
            entries.push(Arc::new(entry));
        }
        entries
    }
}

/// An entry that carries nothing but its log time.
fn tick_entry(index: LogIndex, term: Term, log_time: WallTime) -> Entry {
    Entry {
        index,
        term,
        kind: EntryKind::Tick,
        log_time,
        client: ClientId(0),
        number: RequestNumber(0),
        class: DurabilityClass::Critical,
        tags: Tags::new(),
        payload: bytes::Bytes::new(),
    }
}
