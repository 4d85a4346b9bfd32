//! The JSON that tells a client about a key: in an answer, in a list and in an event.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use quorumscope_core::types::Span;
use serde::Serialize;

use crate::server::api::body::{self, Charge, Response};

/// Each kind of answer fills some of these.
#[derive(Default, Serialize)]
pub(in crate::server::api) struct Fields<'a> {
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub(super) kind: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) key: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) index: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) term: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) group: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) revision: Option<u64>,
    /// The inner `None` is JSON's null.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) value: Option<Option<&'a str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) value_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) previous: Option<Option<&'a str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) previous_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) ttl_ms: Option<u64>,
}

impl<'a> Fields<'a> {
    pub(in crate::server::api) fn of(key: &'a str) -> Self {
        Self { key: Some(key), ..Self::default() }
    }

    /// The answer to a get says with null that the key has no value.
    pub(in crate::server::api) fn without_value(self) -> Self {
        Self { value: Some(None), ..self }
    }

    /// Bytes that are not UTF-8 have `value_base64` and no `value`. So no reader can take their encoding for the value.
    pub(in crate::server::api) fn with_value(self, value: &'a [u8], ttl: Option<Span>) -> Self {
        let ttl_ms = ttl.map(|ttl| ttl.0.div_ceil(1_000));
        match str::from_utf8(value) {
            Ok(text) => Self { value: Some(Some(text)), ttl_ms, ..self },
            Err(_) => Self { value_base64: Some(BASE64.encode(value)), ttl_ms, ..self },
        }
    }

    /// `previous` is null only if the key had no value.
    pub(super) fn with_previous(self, previous: Option<&'a [u8]>) -> Self {
        match previous.map(str::from_utf8).transpose() {
            Ok(text) => Self { previous: Some(text), ..self },
            Err(_) => Self { previous: Some(Some("")), previous_base64: previous.map(|it| BASE64.encode(it)), ..self },
        }
    }
}

/// Builds an answer in one buffer, if `value_bytes` of it are values that need no escapes.
pub(in crate::server::api) fn encode(answer: &impl Serialize, value_bytes: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(value_bytes + 112);
    serde_json::to_writer(&mut bytes, answer).expect("numbers and strings serialize, and a vector takes all bytes");
    bytes
}

pub(in crate::server::api) fn respond(bytes: Vec<u8>, charge: Charge) -> Response {
    body::full(body::JSON, body::guarded(bytes, charge))
}
