//! JSON representation of a key in responses, listings and watch events.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use quorumscope_core::types::TimeDelta;
use serde::Serialize;
use utoipa::ToSchema;

use super::spec;
use crate::api::body::{self, Charge, Response};

/// An estimate of a response's size without its values.
const METADATA_BYTES: usize = 112;

/// All JSON fields that can describe a key. Each kind of response sets a subset. In a nested `Option`, the
/// inner `None` is JSON's null.
#[derive(Default, Serialize, ToSchema)]
pub(in crate::api) struct Fields<'a> {
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub(super) kind: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = spec::key_schema)]
    pub(super) key: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) index: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) term: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) group: Option<String>,
    /// A key's revisions increase and never repeat.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) revision: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String)]
    pub(super) value: Option<Option<&'a str>>,
    /// Replaces `value` if the value is not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, content_encoding = "base64")]
    pub(super) value_base64: Option<String>,
    /// The replaced value, or null if the key did not exist. Empty if `previous_base64` or `previous_omitted` is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub(super) previous: Option<Option<&'a str>>,
    /// The replaced value, if it is not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, content_encoding = "base64")]
    pub(super) previous_base64: Option<String>,
    /// True if the replaced value is not shown: the client may not read the key, the cluster is sharded, or a one-off
    /// write was retried.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) previous_omitted: Option<bool>,
    /// The remaining time to live in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) ttl_ms: Option<u64>,
}

impl<'a> Fields<'a> {
    pub(in crate::api) fn for_key(key: &'a str) -> Self {
        Self { key: Some(key), ..Self::default() }
    }

    /// Sets `value` to null, which is how a get response reports a missing key.
    pub(in crate::api) fn without_value(self) -> Self {
        Self { value: Some(None), ..self }
    }

    /// Sets the value and TTL. Non-UTF-8 bytes go in `value_base64` and `value` is omitted, so clients cannot mistake
    /// the encoding for the value.
    pub(in crate::api) fn with_value(self, value: &'a [u8], ttl: Option<TimeDelta>) -> Self {
        let ttl_ms = ttl.map(|ttl| ttl.0.div_ceil(1_000));
        match str::from_utf8(value) {
            Ok(text) => Self { value: Some(Some(text)), ttl_ms, ..self },
            Err(_) => Self { value_base64: Some(BASE64.encode(value)), ttl_ms, ..self },
        }
    }

    /// `previous` is null only if the key had no value.
    pub(super) fn with_previous(self, existed: bool, previous: Option<&'a [u8]>) -> Self {
        if existed && previous.is_none() {
            return Self { previous: Some(Some("")), previous_omitted: Some(true), ..self };
        }
        match previous.map(str::from_utf8).transpose() {
            Ok(text) => Self { previous: Some(text), ..self },
            Err(_) => {
                Self { previous: Some(Some("")), previous_base64: previous.map(|bytes| BASE64.encode(bytes)), ..self }
            }
        }
    }
}

/// Serializes a response. `value_bytes` is the total size of its values, used to preallocate the buffer.
pub(in crate::api) fn encode(response: &impl Serialize, value_bytes: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(value_bytes + METADATA_BYTES);
    serde_json::to_writer(&mut bytes, response).expect("serializing numbers and strings into a Vec cannot fail");
    bytes
}

pub(in crate::api) fn respond(bytes: Vec<u8>, charge: Charge) -> Response {
    body::full(body::JSON, body::guarded(bytes, charge))
}
