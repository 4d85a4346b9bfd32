//! Request and response bodies, and the limit on their memory use.
//!
//! Small bodies count as per-connection overhead. Only large bodies are charged to a shared budget, so large uploads
//! cannot delay small requests. A request is charged for the bytes received so far, not for its declared length.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use axum::extract::{FromRequest, Request};
use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::StatusCode;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::endpoint::quotable;
use super::problem::Problem;
use super::service::{ApiState, Service};

pub use axum::response::Response;

/// Bodies up to this size bypass the budget.
const SMALL_BYTES: usize = 8 << 10;

pub const JSON: &str = "application/json";
pub const BYTES: &str = "application/octet-stream";

/// Memory budget shared by large bodies.
#[derive(Clone)]
pub struct Budget {
    used: Arc<AtomicUsize>,
    limit: usize,
}

/// Bytes reserved from a `Budget`. They are released on drop.
#[derive(Default)]
pub struct Charge {
    /// The budget's counter, or `None` for a small body.
    used: Option<Arc<AtomicUsize>>,
    bytes: usize,
}

/// Extracts a request body without reading it, so that a handler can authorize the request first.
///
/// Reading enforces a size limit, a timeout and a memory budget.
pub struct LimitedBody {
    body: Body,
    budget: Budget,
    timeout: Duration,
}

/// Bytes that keep `T` alive until the connection has written them.
struct Guarded<B, T> {
    bytes: B,
    _guard: T,
}

impl Budget {
    pub(super) fn new(limit: usize) -> Self {
        Self { used: Arc::default(), limit }
    }

    /// Reserves `bytes`, or fails if that would exceed the limit.
    pub(super) fn reserve(&self, bytes: usize) -> Result<Charge, Problem> {
        if bytes > SMALL_BYTES && self.used.load(Relaxed) + bytes > self.limit {
            return Err(Problem::busy("too many large request bodies are in flight; try again later"));
        }
        Ok(self.force_reserve(bytes))
    }

    /// Reserves `bytes` even if that exceeds the limit, because the response to a committed write must be sent.
    pub fn force_reserve(&self, bytes: usize) -> Charge {
        if bytes <= SMALL_BYTES {
            return Charge::default();
        }
        self.used.fetch_add(bytes, Relaxed);
        Charge { used: Some(self.used.clone()), bytes }
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        if let Some(used) = &self.used {
            used.fetch_sub(self.bytes, Relaxed);
        }
    }
}

impl<B: AsRef<[u8]>, T> AsRef<[u8]> for Guarded<B, T> {
    fn as_ref(&self) -> &[u8] {
        self.bytes.as_ref()
    }
}

/// Wraps `bytes` so that `guard` is dropped with the last clone of the returned buffer.
pub fn guarded(bytes: impl AsRef<[u8]> + Send + 'static, guard: impl Send + 'static) -> Bytes {
    Bytes::from_owner(Guarded { bytes, _guard: guard })
}

impl ApiState {
    /// Limits the body of an authenticated request.
    pub(super) fn limit_body(&self, body: Body) -> LimitedBody {
        LimitedBody { body, budget: self.bodies.clone(), timeout: self.limits.stall_timeout }
    }

    /// Limits a body that must be read before the client is authenticated.
    pub(super) fn limit_unverified(&self, body: Body) -> LimitedBody {
        LimitedBody { body, budget: self.unverified.clone(), timeout: self.limits.stall_timeout }
    }
}

impl<S: Service> FromRequest<Arc<S>> for LimitedBody {
    type Rejection = Infallible;

    async fn from_request(request: Request, api: &Arc<S>) -> Result<Self, Infallible> {
        Ok(api.limit_body(request.into_body()))
    }
}

impl LimitedBody {
    /// Reads at most `limit` bytes. The caller must hold the `Charge` while it holds the bytes.
    pub async fn read(self, limit: usize) -> Result<(Vec<u8>, Charge), Problem> {
        if self.body.size_hint().lower() > limit as u64 {
            return Err(Problem::too_large("this body", limit));
        }
        match tokio::time::timeout(self.timeout, self.read_frames(limit)).await {
            Ok(result) => result,
            Err(_) => Err(Problem::new(StatusCode::REQUEST_TIMEOUT, "slow-body", "timed out reading the request body")),
        }
    }

    /// Reads a small JSON body. `example` is an example of a valid body, for error messages.
    pub async fn json<T: DeserializeOwned>(self, example: &str) -> Result<T, Problem> {
        let (bytes, _charge) = self.read(SMALL_BYTES).await?;
        parse(&bytes, example)
    }

    async fn read_frames(mut self, limit: usize) -> Result<(Vec<u8>, Charge), Problem> {
        let mut bytes = Vec::new();
        let mut charge = Charge::default();
        while !self.body.is_end_stream()
            && let Some(frame) = self.body.frame().await
        {
            let frame = frame.map_err(|_| Problem::malformed("the body is incomplete or its chunks are invalid"))?;
            let Some(data) = frame.data_ref() else { continue };
            if bytes.len() + data.len() > limit {
                return Err(Problem::too_large("this body", limit));
            }
            bytes.extend_from_slice(data);
            drop(charge);
            charge = self.budget.reserve(bytes.capacity())?;
        }
        Ok((bytes, charge))
    }
}

/// Parses a JSON object. Serde's error message could echo a sensitive value, so the returned error contains only the
/// position or the name of an unknown field.
pub fn parse<T: DeserializeOwned>(bytes: &[u8], example: &str) -> Result<T, Problem> {
    // Serde would also deserialize a struct from a JSON array.
    if !bytes.trim_ascii_start().starts_with(b"{") {
        return Err(Problem::malformed(format!("the body is not a JSON object; send {example}")));
    }
    serde_json::from_slice(bytes).map_err(|error| {
        if let Some(name) = unknown_field_name(&error.to_string()) {
            return Problem::malformed(format!("the body has the unknown field {name}; send {example}"));
        }
        let line = error.line();
        let column = error.column();
        Problem::malformed(format!("the body is invalid at line {line}, column {column}; send {example}"))
    })
}

/// Returns the unknown field or variant that a serde error message names, if the name is safe to echo.
fn unknown_field_name(message: &str) -> Option<&str> {
    let name_onwards = message.strip_prefix("unknown field `").or_else(|| message.strip_prefix("unknown variant `"))?;
    quotable(name_onwards.split('`').next()?)
}

/// Builds a 200 response whose body is already in memory.
pub fn full(content_type: &'static str, bytes: Bytes) -> Response {
    let mut response = Response::new(Body::from(bytes));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

pub fn json(value: &impl Serialize) -> Response {
    full(JSON, sorted_json(value).into())
}

/// Serializes `value` with its object keys in alphabetical order.
pub fn sorted_json(value: &impl Serialize) -> String {
    json!(value).to_string()
}
