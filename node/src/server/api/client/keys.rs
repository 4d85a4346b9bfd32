//! The client's requests about keys: set, get, delete, renew and list.
//!
//! They are the same for an ordinary and a sharded cluster. Read `watch` next.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use hyper::Method;
use hyper::header::{ETAG, HeaderName, IF_MATCH, IF_NONE_MATCH};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorumscope_core::protocol::ReadHow;
use serde::Deserialize;

use super::{Call, Client, ClientError, Kind, parse};
use crate::server::api::MAX_KEY_BYTES;

/// The state that a key must have for a write to happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// Any state.
    Always,
    /// The key has no value.
    Absent,
    /// The key has a value.
    Present,
    /// The key has a value with this revision.
    Revision(u64),
}

/// A committed set, delete or renewal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Written {
    /// Its log index. In a sharded cluster: its revision.
    pub index: u64,
    /// Its term or view. In a sharded cluster: 0.
    pub term: u64,
    /// The key's revision after a set or a renewal.
    pub revision: Option<u64>,
    /// The value that a set or a delete replaced. It is empty if the token may not get the key, and in a sharded
    /// cluster.
    pub previous: Option<Bytes>,
}

/// A key with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The key.
    pub key: String,
    /// Its value.
    pub value: Bytes,
    /// The revision of the set that stored the value.
    pub revision: u64,
    /// The time that it has left, if it expires.
    pub ttl: Option<Duration>,
}

/// A part of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// The entries, in the order of their keys' bytes.
    pub entries: Vec<Entry>,
    /// Whether more keys may follow the last entry.
    pub more: bool,
    /// A watch from the first page's cursor misses no change that the list lacks.
    pub cursor: String,
}

/// The fields that an answer or an event has about a key.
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
    /// Stores a text, for `ttl` if given.
    ///
    /// # Errors
    /// Only [`ClientError::Unknown`] leaves open whether it happened.
    pub async fn set(&mut self, key: &str, value: &str, ttl: Option<Duration>) -> Result<Written, ClientError> {
        self.set_if(key, value.to_owned(), ttl, Condition::Always).await
    }

    /// Stores any bytes if the condition holds, for `ttl` if given.
    ///
    /// # Errors
    /// [`ClientError::ConditionFailed`], or as for [`Self::set`].
    pub async fn set_if(
        &mut self,
        key: &str,
        value: impl Into<Bytes>,
        ttl: Option<Duration>,
        condition: Condition,
    ) -> Result<Written, ClientError> {
        self.change(Method::PUT, key, value.into(), ttl, condition).await
    }

    /// Removes a key.
    ///
    /// # Errors
    /// As for [`Self::set`].
    pub async fn delete(&mut self, key: &str) -> Result<Written, ClientError> {
        self.delete_if(key, Condition::Always).await
    }

    /// Removes a key if the condition holds.
    ///
    /// # Errors
    /// As for [`Self::set_if`].
    pub async fn delete_if(&mut self, key: &str, condition: Condition) -> Result<Written, ClientError> {
        self.change(Method::DELETE, key, Bytes::new(), None, condition).await
    }

    /// Lets a key live for `ttl` from now. Its value and its revision stay. `None`: the key has no value.
    ///
    /// # Errors
    /// As for [`Self::set_if`].
    pub async fn renew(
        &mut self,
        key: &str,
        ttl: Duration,
        condition: Condition,
    ) -> Result<Option<Written>, ClientError> {
        unless_absent(self.change(Method::PATCH, key, Bytes::new(), Some(ttl), condition).await)
    }

    /// Reads a key that holds text.
    ///
    /// # Errors
    /// The value is not UTF-8, or as for [`Self::entry`].
    pub async fn get(&mut self, key: &str, how: ReadHow) -> Result<Option<String>, ClientError> {
        let binary = |_| ClientError::Config("the value is not UTF-8 text; read it with `Client::entry`".into());
        self.entry(key, how).await?.map(|entry| String::from_utf8(entry.value.into()).map_err(binary)).transpose()
    }

    /// Reads a key with its revision.
    ///
    /// # Errors
    /// The cluster refuses the read or does not answer in time.
    pub async fn entry(&mut self, key: &str, how: ReadHow) -> Result<Option<Entry>, ClientError> {
        let target = format!("/kv/{}?consistency={}", encode(key)?, name_of(how));
        let answer = unless_absent(self.call(&Call::new(Kind::Read, Method::GET, &target)).await)?;
        answer.map(|answer| Item { key: key.into(), ..parse(&answer)? }.into_entry()).transpose()
    }

    /// Reads up to `limit` keys that start with `prefix` and follow the key `after`. The token's prefixes filter them.
    ///
    /// # Errors
    /// As for [`Self::entry`].
    pub async fn list(
        &mut self,
        prefix: &str,
        after: Option<&str>,
        limit: u32,
        how: ReadHow,
    ) -> Result<Page, ClientError> {
        #[derive(Deserialize)]
        struct Listed {
            items: Vec<Item>,
            more: bool,
            cursor: String,
        }
        let mut target = format!("/kv?prefix={}&limit={limit}&consistency={}", encode(prefix)?, name_of(how));
        if let Some(after) = after {
            target = format!("{target}&after={}", encode(after)?);
        }
        let Listed { items, more, cursor } = parse(&self.call(&Call::new(Kind::Read, Method::GET, &target)).await?)?;
        Ok(Page { entries: items.into_iter().map(Item::into_entry).collect::<Result<_, _>>()?, more, cursor })
    }

    async fn change(
        &mut self,
        method: Method,
        key: &str,
        body: Bytes,
        ttl: Option<Duration>,
        condition: Condition,
    ) -> Result<Written, ClientError> {
        #[derive(Deserialize)]
        struct Changed {
            #[serde(alias = "revision")]
            index: u64,
            #[serde(default)]
            term: u64,
            previous: Option<String>,
            previous_base64: Option<String>,
        }
        let query = ttl.map(|ttl| format!("?ttl_ms={}", ttl.as_millis())).unwrap_or_default();
        let target = format!("/kv/{}{query}", encode(key)?);
        let call = Call { body, condition: condition.header(), ..Call::new(Kind::Write, method, &target) };
        let answer = self.write(call).await?;
        let revision = answer.headers().get(ETAG).and_then(|tag| tag.to_str().ok()?.trim_matches('"').parse().ok());
        let Changed { index, term, previous, previous_base64 } = parse(answer.body())?;
        Ok(Written { index, term, revision, previous: bytes_of(previous, previous_base64) })
    }
}

impl Condition {
    fn header(self) -> Option<(HeaderName, String)> {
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
        let value = bytes_of(value, value_base64).ok_or_else(super::stranger)?;
        Ok(Entry { key, value, revision, ttl: ttl_ms.map(Duration::from_millis) })
    }
}

fn bytes_of(text: Option<String>, base64: Option<String>) -> Option<Bytes> {
    base64.map_or(text.map(Bytes::from), |base64| BASE64.decode(base64).ok().map(Bytes::from))
}

fn unless_absent<T>(answer: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    match answer {
        Err(ClientError::Refused { code, .. }) if code == "no-key" => Ok(None),
        answer => answer.map(Some),
    }
}

fn name_of(how: ReadHow) -> &'static str {
    match how {
        ReadHow::Index => "linearizable",
        ReadHow::Lease => "lease",
        ReadHow::Stale => "stale",
    }
}

/// Refuses a long key here, because its URL might be too long to send.
pub(super) fn encode(key: &str) -> Result<String, ClientError> {
    if key.len() > MAX_KEY_BYTES {
        let detail = format!("a key may have at most {MAX_KEY_BYTES} bytes");
        return Err(ClientError::Refused { status: 413, code: "too-large".into(), detail });
    }
    Ok(utf8_percent_encode(key, NON_ALPHANUMERIC).to_string())
}
