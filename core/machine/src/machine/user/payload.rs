//! The bytes of an application's commands and results, and the checks before a command enters the log.
//!
//! A payload is [`COMMAND_PREFIX`], a label, the version for which the command was encoded, and the command. A payload
//! without a version holds a [`Control`] command.

use bytes::Bytes;
use serde::Deserialize;

use super::agreement::{Agreement, Control};
use crate::machine::encoding::{self, EncodingError};
use crate::machine::fingerprint::hash_value;
use crate::machine::typed::{Previous, StateMachine};

/// The first byte of every encoded command, which distinguishes it from commands of the built-in state machines.
pub const COMMAND_PREFIX: u8 = 0x55;

/// The first byte of the result of an applied command, with and without an output. A skipped command's result is empty.
const ENCODED_OUTPUT: u8 = 0;
const UNENCODABLE_OUTPUT: u8 = 1;
const OVERSIZED_OUTPUT: u8 = 2;

/// The result of a command that was not applied, because the state was frozen for an activation.
pub(super) const DEFERRED_RESULT: &[u8] = &[3];

/// A result must fit into one message, and every node keeps it until the client has acknowledged it.
const MAX_OUTPUT_BYTES: usize = 4 << 20;

/// Why a command must not enter the log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AdmissionError {
    /// The command does not survive encoding.
    #[error(transparent)]
    Encoding(#[from] EncodingError),
    /// The active version cannot express the command, for this reason.
    #[error("{0}")]
    NeedsUpgrade(String),
}

/// Encodes a command for a cluster in which `S::VERSION` is active. `label` is the text that the page shows for it,
/// and may be empty.
///
/// # Errors
/// Fails if the command cannot be encoded, or does not decode to the same value.
pub fn encode_command<S: StateMachine>(command: &S::Command, label: &str) -> Result<Bytes, EncodingError> {
    prepend_header(label, S::VERSION, &encoding::encode_command(command)?)
}

/// Like [`encode_command`], for a cluster in which `version` is active.
///
/// # Errors
/// Also fails if that version cannot express the command.
pub fn encode_command_for<S: StateMachine>(
    command: &S::Command,
    label: &str,
    version: u32,
) -> Result<Bytes, AdmissionError> {
    let Some(previous) = previous_formats_for::<S>(version).map_err(AdmissionError::NeedsUpgrade)? else {
        return Ok(encode_command::<S>(command, label)?);
    };
    let needs_upgrade_error = |reason: &dyn core::fmt::Display| {
        AdmissionError::NeedsUpgrade(format!("version {version} is active, and cannot express it: {reason}"))
    };

    // Convert the command to the old format and back, and check that nothing is lost.
    let new_bytes = encoding::encode_command(command)?;
    let old_bytes = (previous.commands.convert_command)(&new_bytes).map_err(|error| needs_upgrade_error(&error))?;
    let converted_command: S::Command = encoding::decode_command(&old_bytes)?;
    if let Some(path) = encoding::differing_path(command, &converted_command)? {
        return Err(needs_upgrade_error(&format_args!("it would lose {path}")));
    }
    Ok(prepend_header(label, version, &old_bytes)?)
}

/// Converts the output of [`encode_command`] to the active version.
///
/// # Errors
/// Fails if the active version cannot express the command.
pub fn admit<S: StateMachine>(agreement: &Agreement, encoded: &[u8]) -> Result<Bytes, AdmissionError> {
    let command = decode_command::<S>(encoded)?;
    let label = split_command(encoded).map_or("", |(label, _)| label);
    encode_command_for::<S>(&command, label, agreement.version().unwrap_or(S::VERSION))
}

/// Decodes the output of [`encode_command`].
///
/// # Errors
/// Fails if the bytes are not a command of this version of the state machine.
pub fn decode_command<S: StateMachine>(bytes: &[u8]) -> Result<S::Command, EncodingError> {
    match split_header(bytes) {
        Some((Header { version: Some(_), .. }, command)) => encoding::decode_command(command),
        Some((Header { version: None, .. }, _)) | None => Err(EncodingError::new("it is not an application's command")),
    }
}

/// Splits an encoded command into its label and the application's bytes. Returns `None` for any other payload.
#[must_use]
pub fn split_command(bytes: &[u8]) -> Option<(&str, &[u8])> {
    split_header(bytes).map(|(header, command)| (header.label, command))
}

/// Decodes the result of a command. Returns `None` if the command was skipped, because it is not one of the active
/// version, or if it [was deferred](is_deferred).
#[must_use]
pub fn decode_output<S: StateMachine>(result: &[u8]) -> Option<Result<S::Output, EncodingError>> {
    if is_deferred(result) {
        return None;
    }
    match result.split_first()? {
        (&ENCODED_OUTPUT, output) => Some(encoding::decode(output)),
        (&OVERSIZED_OUTPUT, _) => Some(Err(EncodingError::new("it is over 4 MiB; use a read for large results"))),
        _ => Some(Err(EncodingError::new("it does not survive encoding; `encoding::encode_checked` gives the reason"))),
    }
}

/// Whether a command had no effect, because a version was being activated. Its proposer should send it again afterwards.
#[must_use]
pub fn is_deferred(result: &[u8]) -> bool {
    result == DEFERRED_RESULT
}

impl Control {
    /// Encodes the command for the log.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let label = match self {
            Self::Announce(_) => "announce version",
            Self::Check { .. } => "request check",
            Self::Report { .. } => "report hash",
            Self::Vote { .. } => "vote on migration",
        };
        postcard::to_allocvec(&(COMMAND_PREFIX, label, None::<u32>, self))
            .expect("numbers and maps always encode")
            .into()
    }

    /// Whether a payload has the header of a control command.
    #[must_use]
    pub fn has_header(bytes: &[u8]) -> bool {
        matches!(split_header(bytes), Some((Header { version: None, .. }, _)))
    }

    /// Decodes the output of [`Self::encode`]. Returns `None` for any other payload.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (Header { version: None, .. }, control) = split_header(bytes)? else { return None };
        postcard::from_bytes(control).ok()
    }
}

/// The part of a payload between [`COMMAND_PREFIX`] and the command.
#[derive(Deserialize)]
pub(super) struct Header<'a> {
    label: &'a str,
    /// `None` for a control command.
    pub(super) version: Option<u32>,
}

fn prepend_header(label: &str, version: u32, command: &[u8]) -> Result<Bytes, EncodingError> {
    let header = postcard::to_allocvec(&(COMMAND_PREFIX, label, Some(version))).map_err(EncodingError::new)?;
    Ok([&header, command].concat().into())
}

pub(super) fn split_header(bytes: &[u8]) -> Option<(Header<'_>, &[u8])> {
    postcard::take_from_bytes(bytes.strip_prefix(&[COMMAND_PREFIX])?).ok()
}

/// An output that would make the replicas differ.
pub(super) enum OutputError {
    /// The active version cannot express it.
    TooNew(EncodingError),
    /// Its bytes depend on the order of a hash table.
    Unordered(EncodingError),
}

/// Returns the result for an output and its hash, in the `previous` version's format if that is given.
///
/// Sessions store results, so a result `is_signed` if the snapshots are.
pub(super) fn encode_result<S: StateMachine>(
    output: &S::Output,
    previous: Option<&Previous<S>>,
    is_signed: bool,
) -> Result<(Bytes, u64), OutputError> {
    let encoded = if is_signed { encoding::encode_deterministic(output) } else { encoding::encode_checked(output) };
    let bytes = match encoded {
        Ok(bytes) => bytes,
        // Not every replica may notice a hidden hash table, so this must not become a result.
        Err(error) if is_signed && encoding::encode_checked(output).is_ok() => {
            return Err(OutputError::Unordered(error));
        }
        Err(_) => return Ok((Bytes::from_static(&[UNENCODABLE_OUTPUT]), 0)),
    };

    let (bytes, hash) = match previous {
        Some(previous) => (previous.commands.convert_output)(&bytes).map_err(OutputError::TooNew)?,
        None => (bytes, hash_value(output)),
    };
    if bytes.len() >= MAX_OUTPUT_BYTES {
        return Ok((Bytes::from_static(&[OVERSIZED_OUTPUT]), hash));
    }
    Ok(([&[ENCODED_OUTPUT], &bytes[..]].concat().into(), hash))
}

/// Returns the formats of `version`, or `None` if it is that of `S`. The error explains why `S` cannot run it.
pub(super) fn previous_formats_for<S: StateMachine>(version: u32) -> Result<Option<Previous<S>>, String> {
    if version == S::VERSION {
        return Ok(None);
    }

    let previous = S::previous();
    let remedy = if version > S::VERSION {
        format!("an active version cannot be rolled back, so run version {version}")
    } else if let Some(previous) = previous {
        if previous.version == version {
            return Ok(Some(previous));
        }
        format!(
            "it upgrades only from version {}, so run each version in turn until it is active and has taken a snapshot",
            previous.version
        )
    } else {
        format!("describe version {version} in `StateMachine::previous`")
    };
    Err(format!(
        "the data has version {version} of {}, but this binary has version {}; {remedy}",
        S::name(),
        S::VERSION
    ))
}
