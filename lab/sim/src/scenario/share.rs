//! Share links, which encode a whole run.
//!
//! A link is `#v1.` followed by deflated postcard data in base64url. The data holds the scenario with all interactive
//! steps, the engine version, the cursor, the layout, the branch and the run's expected digest. An optional extension,
//! which older builds ignore, holds the position and the note. Decoding never panics and uses bounded memory: any input
//! yields a link or a one-line error.

use core::hash::Hasher as _;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorumscope_core::digest::DigestChain;
use quorumscope_core::types::{Digest, Time};
use serde::{Deserialize, Serialize};

use super::document::Scenario;
use super::error::ScenarioError;
use super::file::MAX_DOCUMENT_BYTES;

/// This build's engine version. Another version may produce different runs. The suffix counts the changes to the runs of
/// existing scenarios within one release.
pub const ENGINE: &str = concat!(env!("CARGO_PKG_VERSION"), "+1");

/// The prefix of every link of this version.
pub const PREFIX: &str = "#v1.";

/// The maximum link length that `decode` accepts. Browsers support far less.
const MAX_LINK_BYTES: usize = 1 << 20;

/// The maximum decompressed size: the largest scenario document plus the other fields.
const MAX_CONTENT_BYTES: usize = MAX_DOCUMENT_BYTES + 4_096;

/// The maximum length of a note in characters, enough for two short sentences.
pub const MAX_NOTE_CHARS: usize = 280;

/// The compression level, from 0 to 10.
const COMPRESSION_LEVEL: u8 = 9;

/// A run to share.
#[derive(Clone, Debug, PartialEq)]
pub struct ShareLink {
    /// The scenario, including interactive steps.
    pub scenario: Scenario,
    /// The version of the engine that produced the run.
    pub engine: String,
    /// The cursor's time.
    pub cursor: Time,
    /// The number of records before the cursor, to distinguish records with the same time.
    pub position: Option<u64>,
    /// A note to the reader of the link: plain text, at most [`MAX_NOTE_CHARS`] characters.
    pub note: String,
    /// The web UI's layout, in a format that the UI defines.
    pub layout: String,
    /// The branch of the timeline.
    pub branch: u32,
    /// The run's final digest on that engine, if known.
    pub digest: Option<Digest>,
}

/// The error returned when a link cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LinkError {
    /// The text is not a share link.
    #[error("not a link to a run: it must start with {PREFIX}")]
    NotALink,
    /// A newer or unknown version.
    #[error("this link has version {0}, but this build supports version 1: open it with a newer build")]
    Version(String),
    /// The link is too long.
    #[error("this link is longer than {MAX_LINK_BYTES} bytes")]
    TooLong,
    /// The link is damaged or truncated.
    #[error("this link is damaged or incomplete: copy the whole link")]
    Damaged,
    /// The link's scenario is invalid.
    #[error("the scenario in this link cannot run: {0}")]
    Scenario(#[from] ScenarioError),
}

/// The serialized content of a link. Fields may only be added, and only with a new link version.
#[derive(Serialize, Deserialize)]
struct LinkPayload {
    scenario: String,
    engine: String,
    cursor_us: u64,
    layout: String,
    branch: u32,
    digest: Option<u64>,
    /// A checksum that detects a truncated or changed link.
    checksum: u64,
}

/// The optional second part of a link. It follows [`LinkPayload`], unless it is empty.
#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Extension {
    position: Option<u64>,
    note: String,
    /// A checksum of the fields above and of the first part.
    checksum: u64,
}

impl Extension {
    fn checksum(&self, payload_checksum: u64) -> u64 {
        let mut chain = DigestChain::new();
        write_option(&mut chain, self.position);
        write_text(&mut chain, &self.note);
        chain.write_u64(payload_checksum);
        chain.finish()
    }
}

/// Checksums avoid `Hash`, because a link must outlive the compiler. The terminator does not occur in UTF-8.
fn write_text(chain: &mut DigestChain, text: &str) {
    chain.write(text.as_bytes());
    chain.write_u8(0xff);
}

fn write_option(chain: &mut DigestChain, number: Option<u64>) {
    chain.write_u8(number.is_some().into());
    if let Some(number) = number {
        chain.write_u64(number);
    }
}

/// Strips control characters except line feeds, and cuts at [`MAX_NOTE_CHARS`] characters.
fn sanitize_note(text: &str) -> String {
    text.chars().filter(|character| !character.is_control() || *character == '\n').take(MAX_NOTE_CHARS).collect()
}

impl LinkPayload {
    fn checksum(&self) -> u64 {
        let mut chain = DigestChain::new();
        write_text(&mut chain, &self.scenario);
        write_text(&mut chain, &self.engine);
        chain.write_u64(self.cursor_us);
        write_text(&mut chain, &self.layout);
        chain.write_u32(self.branch);
        write_option(&mut chain, self.digest);
        chain.finish()
    }
}

impl ShareLink {
    /// A link to a scenario's beginning.
    #[must_use]
    pub fn new(scenario: Scenario) -> Self {
        Self {
            scenario,
            engine: ENGINE.into(),
            cursor: Time(0),
            position: None,
            note: String::new(),
            layout: String::new(),
            branch: 0,
            digest: None,
        }
    }

    /// Whether the link comes from another engine version, so that its run may differ here.
    #[must_use]
    pub fn is_from_other_engine(&self) -> bool {
        self.engine != ENGINE
    }
}

/// Encodes a link as a URL fragment, including the leading `#`.
#[must_use]
pub fn encode(link: &ShareLink) -> String {
    let mut payload = LinkPayload {
        scenario: link.scenario.to_toml(),
        engine: link.engine.clone(),
        cursor_us: link.cursor.0,
        layout: link.layout.clone(),
        branch: link.branch,
        digest: link.digest.map(|digest| digest.0),
        checksum: 0,
    };
    payload.checksum = payload.checksum();
    let mut content = postcard::to_allocvec(&payload).expect("strings and numbers always encode");

    let mut extension = Extension { position: link.position, note: sanitize_note(&link.note), checksum: 0 };
    if extension != Extension::default() {
        extension.checksum = extension.checksum(payload.checksum);
        content.extend(postcard::to_allocvec(&extension).expect("strings and numbers always encode"));
    }

    let deflated = miniz_oxide::deflate::compress_to_vec(&content, COMPRESSION_LEVEL);
    format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(deflated))
}

/// Decodes a link, ignoring everything before its `#`.
///
/// # Errors
/// Fails if the text is not a link, is too long or corrupt, has an unsupported version or holds an invalid scenario.
pub fn decode(text: &str) -> Result<ShareLink, LinkError> {
    let text = text.trim();
    if text.len() > MAX_LINK_BYTES {
        return Err(LinkError::TooLong);
    }
    let fragment = text.find('#').map_or(text, |index| &text[index + 1..]);
    let (version, body) = fragment.split_once('.').ok_or(LinkError::NotALink)?;
    match version.strip_prefix('v').map(str::parse::<u32>) {
        Some(Ok(1)) => {}
        Some(Ok(version)) => return Err(LinkError::Version(version.to_string())),
        Some(Err(_)) | None => return Err(LinkError::NotALink),
    }

    let deflated = URL_SAFE_NO_PAD.decode(body).map_err(|_| LinkError::Damaged)?;
    let content = miniz_oxide::inflate::decompress_to_vec_with_limit(&deflated, MAX_CONTENT_BYTES)
        .map_err(|_| LinkError::Damaged)?;
    let (payload, extension_bytes): (LinkPayload, &[u8]) =
        postcard::take_from_bytes(&content).map_err(|_| LinkError::Damaged)?;
    let extension: Option<Extension> = match extension_bytes {
        [] => None,
        extension_bytes => Some(postcard::from_bytes(extension_bytes).map_err(|_| LinkError::Damaged)?),
    };

    let is_extension_intact =
        extension.as_ref().is_none_or(|extension| extension.checksum == extension.checksum(payload.checksum));
    if payload.checksum != payload.checksum() || !is_extension_intact {
        return Err(LinkError::Damaged);
    }
    let extension = extension.unwrap_or_default();
    Ok(ShareLink {
        scenario: Scenario::from_toml(&payload.scenario)?,
        engine: payload.engine,
        cursor: Time(payload.cursor_us),
        position: extension.position,
        note: sanitize_note(&extension.note),
        layout: payload.layout,
        branch: payload.branch,
        digest: payload.digest.map(Digest),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::ProtocolName;

    fn sample_link() -> ShareLink {
        ShareLink {
            cursor: Time(1_234_567),
            layout: "ring".into(),
            branch: 2,
            digest: Some(Digest(42)),
            ..ShareLink::new(Scenario::new(ProtocolName::Raft, 5, 7))
        }
    }

    #[test]
    fn link_round_trips_with_or_without_url() {
        let text = encode(&sample_link());
        assert!(text.starts_with(PREFIX) && text.len() < 300, "{text}");
        assert_eq!(decode(&text), Ok(sample_link()));
        assert_eq!(decode(&format!("http://127.0.0.1:8080/{text}\n")), Ok(sample_link()));
    }

    #[test]
    fn link_preserves_position_and_note() {
        let with_note = ShareLink { position: Some(77), note: "Who may win?\n<b>Choose</b>".into(), ..sample_link() };
        assert_eq!(decode(&encode(&with_note)), Ok(with_note));
        let with_long_note = ShareLink { note: "\u{7}ä".repeat(MAX_NOTE_CHARS * 2), ..sample_link() };
        assert_eq!(decode(&encode(&with_long_note)).map(|link| link.note), Ok("ä".repeat(MAX_NOTE_CHARS)));
    }

    #[test]
    fn empty_extension_is_omitted_from_link() {
        let text = encode(&sample_link());
        let content = miniz_oxide::inflate::decompress_to_vec(
            &URL_SAFE_NO_PAD.decode(text.trim_start_matches(PREFIX)).expect("well formed"),
        );
        let content = content.expect("the link decompresses");
        let (_, extension_bytes): (LinkPayload, &[u8]) = postcard::take_from_bytes(&content).expect("well formed");
        assert!(extension_bytes.is_empty(), "a link without extras has no trailing bytes");
    }

    #[test]
    fn truncated_link_is_rejected() {
        let text = encode(&ShareLink { note: "n1 leads".into(), ..sample_link() });
        for end in 0..text.len() {
            assert!(decode(&text[..end]).is_err(), "cut at {end}");
        }
        assert_eq!(decode(&text[..text.len() / 2]), Err(LinkError::Damaged));
    }

    #[test]
    fn corrupted_link_is_detected() {
        let link_with_note = || ShareLink { note: "n1 leads".into(), position: Some(7), ..sample_link() };
        let text = encode(&link_with_note());
        for index in PREFIX.len()..text.len() {
            let mut bytes = text.clone().into_bytes();
            bytes[index] = if bytes[index] == b'A' { b'B' } else { b'A' };
            let changed = String::from_utf8(bytes).expect("letters");
            assert_ne!(decode(&changed), Ok(link_with_note()), "changed at {index}");
        }
    }

    #[test]
    fn decode_classifies_invalid_links() {
        assert_eq!(decode("#v2.abc"), Err(LinkError::Version("2".into())));
        for text in ["", "#", "#v1", "#x.y", "#vx.y", "hello", "#é.é"] {
            assert_eq!(decode(text), Err(LinkError::NotALink), "{text}");
        }
        assert_eq!(decode("#v1."), Err(LinkError::Damaged));
        assert_eq!(decode("#v1.~~~~"), Err(LinkError::Damaged));
    }

    #[test]
    fn decompression_bomb_is_rejected() {
        let bomb = miniz_oxide::deflate::compress_to_vec(&vec![0; MAX_CONTENT_BYTES + 1], COMPRESSION_LEVEL);
        assert!(bomb.len() < 100_000);
        assert_eq!(decode(&format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(bomb))), Err(LinkError::Damaged));
    }

    #[test]
    fn link_with_invalid_scenario_reports_cause() {
        let mut payload = LinkPayload {
            scenario: "protocol = \"raff\"\nnodes = 3".into(),
            engine: String::new(),
            cursor_us: 0,
            layout: String::new(),
            branch: 0,
            digest: None,
            checksum: 0,
        };
        payload.checksum = payload.checksum();
        let content = postcard::to_allocvec(&payload).expect("it encodes");
        let text = URL_SAFE_NO_PAD.encode(miniz_oxide::deflate::compress_to_vec(&content, COMPRESSION_LEVEL));
        let error = decode(&format!("{PREFIX}{text}")).expect_err("no such protocol").to_string();
        assert!(error.contains("did you mean \"raft\"?"), "{error}");
    }
}
