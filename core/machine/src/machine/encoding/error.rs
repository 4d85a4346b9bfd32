//! The error of encoding and decoding.

use core::convert::Infallible;
use core::fmt;

use cbor4ii::core::error::{DecodeError, EncodeError};

/// Limits the length of a reason. serde quotes an unexpected string, which may be as long as a command.
const MAX_REASON_CHARS: usize = 400;

/// A value that cannot be converted to or from its bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodingError(Box<ErrorDetail>);

/// The content of an error. It is boxed, because every item of a value returns a `Result`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ErrorDetail {
    /// A path such as `.jobs[3].worker`, or empty for the whole value.
    path: String,
    reason: String,
    is_unordered: bool,
}

impl EncodingError {
    #[cold]
    pub(crate) fn new(reason: impl fmt::Display) -> Self {
        let reason = reason.to_string().chars().take(MAX_REASON_CHARS).collect();
        Self(Box::new(ErrorDetail { path: String::new(), reason, is_unordered: false }))
    }

    pub(super) fn malformed() -> Self {
        Self::new("the bytes are truncated or have another format")
    }

    pub(super) fn too_deep(max_depth: usize) -> Self {
        Self::new(format_args!("the value is nested more than {max_depth} levels deep; keep its nodes in a `Vec`"))
    }

    pub(super) fn unordered() -> Self {
        let mut error = Self::new(
            "a collection has no fixed order, but a Byzantine protocol needs equal bytes on all nodes; use a `BTreeMap` \
             or `BTreeSet` instead of a `HashMap` or `HashSet`",
        );
        error.0.is_unordered = true;
        error
    }

    pub(in crate::machine) fn is_unordered(&self) -> bool {
        self.0.is_unordered
    }

    pub(super) fn into_path(self) -> String {
        self.0.path
    }

    /// Prepends `segment` to the path.
    pub(super) fn prepend_path(mut self, segment: &str) -> Self {
        self.0.path.insert_str(0, segment);
        self
    }
}

impl fmt::Display for EncodingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.0.path.is_empty() {
            write!(f, "at `{}`, ", self.0.path)?;
        }
        f.write_str(&self.0.reason)
    }
}

impl core::error::Error for EncodingError {}

impl serde::ser::Error for EncodingError {
    fn custom<T: fmt::Display>(reason: T) -> Self {
        Self::new(reason)
    }
}

impl serde::de::Error for EncodingError {
    fn custom<T: fmt::Display>(reason: T) -> Self {
        Self::new(reason)
    }

    fn missing_field(field: &'static str) -> Self {
        Self::new(format_args!("the field `{field}` is missing; give it `#[serde(default)]`"))
    }
}

#[doc(hidden)]
impl From<DecodeError<Infallible>> for EncodingError {
    fn from(_: DecodeError<Infallible>) -> Self {
        Self::malformed()
    }
}

#[doc(hidden)]
impl From<EncodeError<Infallible>> for EncodingError {
    fn from(error: EncodeError<Infallible>) -> Self {
        Self::new(error)
    }
}
