//! Key operations of the client: set, get, delete, renew and list.
//!
//! They work on both unsharded and sharded clusters. See `watch` for change notifications.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use hyper::Method;
use hyper::header::{ETAG, HeaderName, HeaderValue, IF_MATCH, IF_NONE_MATCH};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorumscope_core::machine::kv::{self, Action, ListRequest, Update};
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::types::TimeDelta;
use serde::Deserialize;

use super::{Call, CallKind, Client, ClientError, parse};
use crate::api::MAX_KEY_BYTES;

/// Precondition on a key's current state for a conditional write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// No precondition.
    Always,
    /// The key must not exist.
    Absent,
    /// The key must exist.
    Present,
    /// The key must exist and have this revision.
    Revision(u64),
}

/// Result of a committed set, delete or TTL renewal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteResponse {
    /// Log index of the write. In a sharded cluster, this is the revision.
    pub index: u64,
    /// Term or view of the write. Always 0 in a sharded cluster.
    pub term: u64,
    /// The key's revision after a set or a renewal.
    pub revision: Option<u64>,
    /// The value that a set or delete replaced, if any. The bytes are empty if `previous_omitted` is set.
    pub previous: Option<Bytes>,
    /// Whether the replaced value is not shown: the token lacks `get` permission on the key, the cluster is sharded, or
    /// a one-off write was retried.
    pub previous_omitted: bool,
}

/// A key-value pair with its metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The key.
    pub key: String,
    /// The value.
    pub value: Bytes,
    /// Revision of the write that stored the value.
    pub revision: u64,
    /// Remaining time to live, or `None` if the key does not expire.
    pub ttl: Option<Duration>,
}

/// One page of a key listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// The entries, sorted bytewise by key.
    pub entries: Vec<Entry>,
    /// Whether more keys may follow the last entry.
    pub more: bool,
    /// Watch cursor. A watch started from the first page's cursor sees every change that the listing does not reflect.
    pub cursor: String,
}

/// The per-key fields of a response or watch event.
#[derive(Deserialize)]
pub(super) struct Item {
    #[serde(default)]
    pub(super) key: String,
    #[serde(default)]
    pub(super) revision: u64,
    value: Option<String>,
    value_base64: Option<String>,
    ttl_ms: Option<u64>,
}

impl Client {
    /// Sets `key` to a string value. If `ttl` is given, the key expires after that time.
    ///
    /// # Errors
    /// After [`ClientError::Unknown`], the write may or may not have been applied. After any other error, it was not.
    pub async fn set(&mut self, key: &str, value: &str, ttl: Option<Duration>) -> Result<WriteResponse, ClientError> {
        self.set_if(key, value.to_owned(), ttl, Condition::Always).await
    }

    /// Sets `key` to arbitrary bytes if `condition` holds. If `ttl` is given, the key expires after that time.
    ///
    /// # Errors
    /// [`ClientError::ConditionFailed`] if the condition is false; otherwise the same as [`Self::set`].
    pub async fn set_if(
        &mut self,
        key: &str,
        value: impl Into<Bytes>,
        ttl: Option<Duration>,
        condition: Condition,
    ) -> Result<WriteResponse, ClientError> {
        self.send_update(key, Action::Set { value: value.into(), ttl: ttl.map(to_time_delta) }, condition).await
    }

    /// Removes a key.
    ///
    /// # Errors
    /// Same as [`Self::set`].
    pub async fn delete(&mut self, key: &str) -> Result<WriteResponse, ClientError> {
        self.delete_if(key, Condition::Always).await
    }

    /// Removes a key if the condition holds.
    ///
    /// # Errors
    /// Same as [`Self::set_if`].
    pub async fn delete_if(&mut self, key: &str, condition: Condition) -> Result<WriteResponse, ClientError> {
        self.send_update(key, Action::Delete, condition).await
    }

    /// Resets the key's time to live to `ttl` without changing its value or revision. Returns `None` if the key does
    /// not exist.
    ///
    /// # Errors
    /// Same as [`Self::set_if`].
    pub async fn renew(
        &mut self,
        key: &str,
        ttl: Duration,
        condition: Condition,
    ) -> Result<Option<WriteResponse>, ClientError> {
        none_if_absent(self.send_update(key, Action::Renew { ttl: to_time_delta(ttl) }, condition).await)
    }

    /// Returns the key's value as a string, or `None` if the key does not exist.
    ///
    /// # Errors
    /// Fails if the value is not UTF-8; otherwise the same as [`Self::entry`].
    pub async fn get(&mut self, key: &str, consistency: ReadConsistency) -> Result<Option<String>, ClientError> {
        let Some(entry) = self.entry(key, consistency).await? else { return Ok(None) };
        match String::from_utf8(entry.value.into()) {
            Ok(text) => Ok(Some(text)),
            Err(_) => Err(ClientError::Config("the value is not UTF-8 text; read it with `Client::entry`".into())),
        }
    }

    /// Returns the key's value, revision and TTL, or `None` if the key does not exist. A stale read is never verified.
    ///
    /// # Errors
    /// Fails if the cluster rejects the read or the request times out.
    pub async fn entry(&mut self, key: &str, consistency: ReadConsistency) -> Result<Option<Entry>, ClientError> {
        if let Some(verifier) = &self.verifier
            && consistency != ReadConsistency::Stale
        {
            return verifier.entry(key).await;
        }

        let target = format!("/kv/{}?consistency={}", encode_key(key)?, consistency_name(consistency));
        let call = Call::new(CallKind::Read, Method::GET, &target);
        let Some(body) = none_if_absent(self.fetch_body(&call).await)? else { return Ok(None) };
        let item = Item { key: key.into(), ..parse(&body)? };
        item.into_entry().map(Some)
    }

    /// Lists up to `limit` keys that start with `prefix` and sort after `after`. Keys outside the token's prefixes are
    /// omitted.
    ///
    /// # Errors
    /// Same as [`Self::entry`].
    pub async fn list(
        &mut self,
        prefix: &str,
        after: Option<&str>,
        limit: u32,
        consistency: ReadConsistency,
    ) -> Result<Page, ClientError> {
        #[derive(Deserialize)]
        struct ListBody {
            items: Vec<Item>,
            more: bool,
            cursor: String,
        }
        if let Some(verifier) = &self.verifier
            && consistency != ReadConsistency::Stale
        {
            return verifier.list(ListRequest { prefix: prefix.into(), after: after.map(str::to_owned), limit }).await;
        }

        let mut target =
            format!("/kv?prefix={}&limit={limit}&consistency={}", encode_key(prefix)?, consistency_name(consistency));
        if let Some(after) = after {
            target = format!("{target}&after={}", encode_key(after)?);
        }
        let call = Call::new(CallKind::Read, Method::GET, &target);
        let ListBody { items, more, cursor } = parse(&self.fetch_body(&call).await?)?;
        let entries = items.into_iter().map(Item::into_entry).collect::<Result<_, _>>()?;
        Ok(Page { entries, more, cursor })
    }

    async fn send_update(
        &mut self,
        key: &str,
        action: Action,
        condition: Condition,
    ) -> Result<WriteResponse, ClientError> {
        #[derive(Deserialize)]
        struct WriteBody {
            #[serde(alias = "revision")]
            index: u64,
            #[serde(default)]
            term: u64,
            previous: Option<String>,
            previous_base64: Option<String>,
            #[serde(default)]
            previous_omitted: bool,
        }
        if let Some(verifier) = &self.verifier {
            let update = Update { key: key.into(), action, condition: condition.to_store_condition() };
            return verifier.update(update, self.prefers_one_off).await;
        }

        let (method, body, ttl) = match action {
            Action::Set { value, ttl } => (Method::PUT, value, ttl),
            Action::Delete => (Method::DELETE, Bytes::new(), None),
            Action::Renew { ttl } => (Method::PATCH, Bytes::new(), Some(ttl)),
        };
        let query = ttl.map(|ttl| format!("?ttl_ms={}", ttl.0 / 1_000)).unwrap_or_default();
        let target = format!("/kv/{}{query}", encode_key(key)?);
        let call = Call { body, condition: condition.to_header(), ..Call::new(CallKind::Write, method, &target) };
        let response = self.write(call).await?;

        let revision = response.headers().get(ETAG).and_then(parse_revision);
        let WriteBody { index, term, previous, previous_base64, previous_omitted } = parse(response.body())?;
        Ok(WriteResponse { index, term, revision, previous: decode_value(previous, previous_base64), previous_omitted })
    }
}

impl Condition {
    fn to_store_condition(self) -> kv::Condition {
        match self {
            Self::Always => kv::Condition::default(),
            Self::Absent => kv::Condition::absent(),
            Self::Present => kv::Condition::exists(),
            Self::Revision(revision) => kv::Condition::revision(revision),
        }
    }

    fn to_header(self) -> Option<(HeaderName, String)> {
        match self {
            Self::Always => None,
            Self::Absent => Some((IF_NONE_MATCH, "*".into())),
            Self::Present => Some((IF_MATCH, "*".into())),
            Self::Revision(revision) => Some((IF_MATCH, format!("\"{revision}\""))),
        }
    }
}

impl Item {
    pub(super) fn into_entry(self) -> Result<Entry, ClientError> {
        let Self { key, revision, value, value_base64, ttl_ms } = self;
        let value = decode_value(value, value_base64).ok_or_else(super::unexpected_response)?;
        Ok(Entry { key, value, revision, ttl: ttl_ms.map(Duration::from_millis) })
    }
}

/// Parses an `ETag`, which is a revision in quotes.
fn parse_revision(etag: &HeaderValue) -> Option<u64> {
    etag.to_str().ok()?.trim_matches('"').parse().ok()
}

fn to_time_delta(ttl: Duration) -> TimeDelta {
    TimeDelta(ttl.as_micros().try_into().unwrap_or(u64::MAX))
}

fn decode_value(text: Option<String>, base64: Option<String>) -> Option<Bytes> {
    match base64 {
        Some(base64) => BASE64.decode(base64).ok().map(Bytes::from),
        None => text.map(Bytes::from),
    }
}

fn none_if_absent<T>(response: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    match response {
        Err(ClientError::Rejected { code, .. }) if code == "no-key" => Ok(None),
        response => response.map(Some),
    }
}

fn consistency_name(consistency: ReadConsistency) -> &'static str {
    match consistency {
        ReadConsistency::Index => "linearizable",
        ReadConsistency::Lease => "lease",
        ReadConsistency::Stale => "stale",
    }
}

/// Percent-encodes a key. Oversized keys are rejected on the client, because the URL might be too long to send.
pub(super) fn encode_key(key: &str) -> Result<String, ClientError> {
    if key.len() > MAX_KEY_BYTES {
        let detail = format!("a key may have at most {MAX_KEY_BYTES} bytes");
        return Err(ClientError::Rejected { status: 413, code: "too-large".into(), detail });
    }
    Ok(utf8_percent_encode(key, NON_ALPHANUMERIC).to_string())
}
