//! Labels that keep different requests apart.
//!
//! An abbreviation keeps both ends of a text, and ends with a checksum of the whole: `bala…1000#k3`. Two requests can
//! also have the same full label, so those that compete for one position are labelled together. Logic never compares
//! labels. It compares a [`RequestIdentity`] or a digest.

use core::hash::Hasher as _;

use quorumscope_core::client::request;
use quorumscope_core::entry::{EntryKind, EntryRef};
use quorumscope_core::machine::session::Payload;
use quorumscope_core::record::Names;
use quorumscope_core::replica::Batch;
use quorumscope_core::types::{LogIndex, Term};
use siphasher::sip128::SipHasher24;

use super::entries::display_within;
use crate::text::{named_text, text};

/// The maximum length of a label in a picture, in characters.
pub(crate) const SHORT_LABEL_CHARS: usize = 12;

/// The maximum length of a label in a sentence, in characters.
pub(crate) const LONG_LABEL_CHARS: usize = 40;

const ELLIPSIS: char = '…';
const CHECKSUM_MARK: char = '#';
const CHECKSUM_DIGITS: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";

/// The length of a checksum in characters: its mark and two digits.
const CHECKSUM_CHARS: usize = 3;

/// The largest prime that two digits can express. With a prime, a change of one byte always changes the checksum.
const CHECKSUM_MODULUS: usize = 1_021;

/// A hash of what an entry asks for and who asks, without its position, term and time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RequestIdentity(u64);

impl RequestIdentity {
    pub(crate) fn of(entry: EntryRef<'_>) -> Self {
        // The no-ops of a scenario's initial logs are numbered, but they all mean the same.
        let number = if entry.kind == EntryKind::NoOp { 0 } else { entry.number.0 };
        let mut hasher = SipHasher24::new();
        for part in [&[entry.kind as u8][..], &entry.client.0.to_le_bytes(), &number.to_le_bytes(), entry.payload] {
            hasher.write(part);
        }
        Self(hasher.finish())
    }
}

/// Returns `text` if it `fits`, or else its longest abbreviation that does. Returns an empty string if there is none.
///
/// An abbreviation that is abbreviated further keeps its checksum, so a value has the same one everywhere.
#[must_use]
pub fn abbreviate(text: &str, fits: &dyn Fn(&str) -> bool) -> String {
    if fits(text) {
        return text.into();
    }
    let mut characters: Vec<char> = text.chars().collect();
    let checksum_start = characters.len().saturating_sub(CHECKSUM_CHARS);
    let is_abbreviation = characters.contains(&ELLIPSIS) && characters[checksum_start] == CHECKSUM_MARK;
    let checksum = if is_abbreviation { characters.split_off(checksum_start) } else { checksum(text.as_bytes()) };

    for kept in (1..characters.len().min(LONG_LABEL_CHARS)).rev() {
        let head = &characters[..kept.div_ceil(2)];
        let tail = &characters[characters.len() - kept / 2..];
        let abbreviation: String = [head, &[ELLIPSIS], tail, &checksum].concat().iter().collect();
        if fits(&abbreviation) {
            return abbreviation;
        }
    }
    String::new()
}

/// Abbreviates `text` to at most `max_chars` characters.
pub(crate) fn abbreviate_to(text: &str, max_chars: usize) -> String {
    abbreviate(text, &|candidate| candidate.chars().count() <= max_chars)
}

fn checksum(bytes: &[u8]) -> Vec<char> {
    let mut sum = 0;
    for byte in bytes {
        sum = ((sum << u8::BITS) + usize::from(*byte)) % CHECKSUM_MODULUS;
    }
    let base = CHECKSUM_DIGITS.len();
    vec![CHECKSUM_MARK, CHECKSUM_DIGITS[sum / base].into(), CHECKSUM_DIGITS[sum % base].into()]
}

/// The label of `entry` for a sentence.
#[must_use]
pub fn long_label(entry: EntryRef<'_>, names: &Names) -> String {
    display_within(entry, LONG_LABEL_CHARS, names).label
}

/// The label of `entry`, abbreviated to `max_chars` characters. If another request among `rivals` has the same label,
/// the client is added, or a checksum if that is the same too.
pub(super) fn label_among(entry: EntryRef<'_>, rivals: &[EntryRef<'_>], max_chars: usize, names: &Names) -> String {
    let mut label = display_within(entry, max_chars, names).label;
    let identity = RequestIdentity::of(entry);
    let mut has_lookalike = false;
    for rival in rivals {
        if RequestIdentity::of(*rival) != identity && display_within(*rival, max_chars, names).label == label {
            if rival.client == entry.client {
                label.extend(checksum(&identity.0.to_le_bytes()));
                return label;
            }
            has_lookalike = true;
        }
    }
    if has_lookalike { named_text!(names, "{label} from {client}", label, client = entry.client) } else { label }
}

/// Whether `entry` serves the protocol itself, as a tick or a replica's evidence does.
pub(super) fn is_protocol_entry(entry: EntryRef<'_>) -> bool {
    let is_command = || matches!(Payload::decode(entry.payload), Some(Payload::Command { .. }));
    entry.kind == EntryKind::Tick || (request::is_node(entry.client) && !is_command())
}

/// The request that stands for a batch beside a rival batch for the same position.
pub(crate) struct DistinctRequest {
    pub(crate) label: String,
    pub(crate) identity: RequestIdentity,
}

/// The first request in which `batch` differs from `rival`, or else its first request. Returns `None` if the batch has
/// only the protocol's own entries.
pub(crate) fn distinct_request(
    batch: &Batch,
    rival: &Batch,
    max_chars: usize,
    names: &Names,
) -> Option<DistinctRequest> {
    let entries = [batch, rival].map(|batch| batch.entries(LogIndex::ZERO, Term(0)));
    let [requests, rival_requests] =
        entries.each_ref().map(|entries| Vec::from_iter(entries.iter().filter(|entry| !is_protocol_entry(*entry))));
    let identity_at = |requests: &[EntryRef<'_>], index: usize| requests.get(index).copied().map(RequestIdentity::of);
    let differs = |index: &usize| identity_at(&requests, *index) != identity_at(&rival_requests, *index);

    let index = (0..requests.len()).find(differs).unwrap_or(0);
    let request = *requests.get(index)?;
    let label = label_among(request, rival_requests.get(index..=index).unwrap_or_default(), max_chars, names);
    Some(DistinctRequest { label, identity: RequestIdentity::of(request) })
}

/// Whether both batches have the same requests in the same order, apart from the protocol's own entries.
pub(crate) fn have_same_requests(batch: &Batch, rival: &Batch) -> bool {
    let identity =
        |batch, rival| distinct_request(batch, rival, SHORT_LABEL_CHARS, Names::NONE).map(|request| request.identity);
    identity(batch, rival) == identity(rival, batch) && (identity(batch, rival).is_none() || batch.len() == rival.len())
}

/// The label of one of `count` requests, with the number of the others.
pub(crate) fn summarize_requests(label: &str, count: usize) -> String {
    if count > 1 { text!("{label} +{others}", label, others = count - 1) } else { label.into() }
}
