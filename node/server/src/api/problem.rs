//! Error responses in `application/problem+json` format (RFC 9457).
//!
//! The status tells the client whether its request may have taken effect: 504 means the outcome is unknown, and any
//! other status means it did not. Error responses never echo a token, key or value.

use std::borrow::Cow;

use axum::Extension;
use axum::response::IntoResponse;
use hyper::StatusCode;
use hyper::header::{self, HeaderValue};
use quorumscope_core::driver::ProposeError;
use quorumscope_core::types::NodeId;
use serde::Serialize;
use utoipa::ToSchema;

use super::admin::NodeName;
use super::body::{self, Response};
use quorumscope_node::net::peers::Peers;

pub(super) const PROBLEM_JSON: &str = "application/problem+json";

/// An API error, convertible to an HTTP response.
#[derive(Clone, Debug)]
pub struct Problem {
    status: StatusCode,
    code: &'static str,
    detail: Cow<'static, str>,
    /// The node to redirect the client to.
    leader: Option<NodeId>,
    /// Value of the `Allow` header for a 405, or of the `ETag` header for a 412.
    hint: Option<HeaderValue>,
}

/// The body of an error response (RFC 9457).
#[derive(Serialize, ToSchema)]
#[schema(as = Problem)]
pub(super) struct ProblemDetails {
    title: &'static str,
    status: u16,
    /// A stable, machine-readable identifier.
    code: &'static str,
    detail: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    leader: Option<NodeName>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    leader_api: Option<String>,
}

impl Problem {
    /// `code` is a stable, machine-readable identifier. `detail` is a human-readable message that suggests a fix.
    pub fn new(status: StatusCode, code: &'static str, detail: impl Into<Cow<'static, str>>) -> Self {
        Self { status, code, detail: detail.into(), leader: None, hint: None }
    }

    pub(super) fn with_tag(self, tag: Option<HeaderValue>) -> Self {
        Self { hint: tag, ..self }
    }

    pub fn code(&self) -> &'static str {
        self.code
    }

    pub(super) fn no_path() -> Self {
        Self::new(StatusCode::NOT_FOUND, "no-path", "this path does not exist; see /openapi.json")
    }

    /// Error for a path that supports only `methods`.
    pub(super) fn method_not_allowed(methods: &[&str]) -> Self {
        let methods = methods.join(", ").replace("GET", "GET, HEAD");
        let problem = Self::new(StatusCode::METHOD_NOT_ALLOWED, "no-method", format!("this path accepts {methods}"));
        Self { hint: methods.try_into().ok(), ..problem }
    }

    pub fn malformed(detail: impl Into<Cow<'static, str>>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "malformed", detail)
    }

    pub(super) fn unauthorized(detail: impl Into<Cow<'static, str>>) -> Self {
        Self::new(StatusCode::UNAUTHORIZED, "unauthorized", detail)
    }

    pub fn forbidden(detail: impl Into<Cow<'static, str>>) -> Self {
        Self::new(StatusCode::FORBIDDEN, "forbidden", detail)
    }

    pub fn conflict(code: &'static str, detail: impl Into<Cow<'static, str>>) -> Self {
        Self::new(StatusCode::CONFLICT, code, detail)
    }

    pub fn too_large(subject: &str, limit: usize) -> Self {
        Self::new(StatusCode::PAYLOAD_TOO_LARGE, "too-large", format!("{subject} may have at most {limit} bytes"))
    }

    pub fn busy(detail: impl Into<Cow<'static, str>>) -> Self {
        Self::new(StatusCode::TOO_MANY_REQUESTS, "overloaded", detail)
    }

    pub fn unavailable(code: &'static str, detail: impl Into<Cow<'static, str>>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, code, detail)
    }

    pub fn stopped() -> Self {
        Self::unavailable("stopped", "this node is not responding; try another node")
    }

    /// Error for a read or a read barrier that got no response in time. The request has changed nothing.
    pub fn read_timed_out() -> Self {
        Self::unavailable("timeout", "timed out waiting for a quorum to confirm the read; try again")
    }

    pub fn not_leader(leader: Option<NodeId>) -> Self {
        Self { leader, ..Self::unavailable("no-leader", "this node does not know the leader's address; try again") }
    }

    /// Builds the HTTP response. If the leader's address is known, the response redirects to `target` on the leader.
    pub(super) fn render(mut self, peers: &Peers, target: &hyper::Uri) -> Response {
        let leader_api = self.leader.and_then(|leader| peers.api_url_of(leader));
        let path = target.path_and_query().map_or("/", |path| path.as_str());
        let location =
            leader_api.as_ref().and_then(|leader_api| HeaderValue::try_from(format!("{leader_api}{path}")).ok());
        if location.is_some() {
            self.status = StatusCode::TEMPORARY_REDIRECT;
            self.code = "not-leader";
            self.detail = "this node is not the leader; send the request to the leader".into();
        }

        let details = ProblemDetails {
            title: self.status.canonical_reason().unwrap_or_default(),
            status: self.status.as_u16(),
            code: self.code,
            detail: self.detail.into_owned(),
            leader: if leader_api.is_some() { self.leader.map(NodeName) } else { None },
            leader_api,
        };
        let mut response = body::full(PROBLEM_JSON, body::sorted_json(&details).into());
        *response.status_mut() = self.status;

        let extra_header = match self.status {
            StatusCode::UNAUTHORIZED => Some((header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"))),
            StatusCode::METHOD_NOT_ALLOWED => self.hint.map(|methods| (header::ALLOW, methods)),
            StatusCode::PRECONDITION_FAILED => self.hint.map(|tag| (header::ETAG, tag)),
            StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => {
                Some((header::RETRY_AFTER, HeaderValue::from_static("1")))
            }
            _ => location.map(|location| (header::LOCATION, location)),
        };
        response.headers_mut().extend(extra_header);
        response
    }
}

/// Only attaches the error to an empty response. The router renders it, because a redirect needs the request's target.
impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        (self.status, Extension(self)).into_response()
    }
}

impl From<ProposeError> for Problem {
    fn from(error: ProposeError) -> Self {
        let (status, code) = match error {
            ProposeError::NotLeader { leader } => return Self::not_leader(leader),
            ProposeError::NoVote => (StatusCode::SERVICE_UNAVAILABLE, "not-ready"),
            ProposeError::Overloaded => (StatusCode::TOO_MANY_REQUESTS, "overloaded"),
            ProposeError::Unacknowledged => (StatusCode::TOO_MANY_REQUESTS, "unacknowledged"),
            ProposeError::TooLarge { .. } => (StatusCode::PAYLOAD_TOO_LARGE, "too-large"),
            ProposeError::DiskFull => (StatusCode::SERVICE_UNAVAILABLE, "disk-full"),
            ProposeError::NoSession => (StatusCode::CONFLICT, "no-session"),
            ProposeError::NumberReused => (StatusCode::CONFLICT, "number-reused"),
            ProposeError::Forgotten => (StatusCode::CONFLICT, "forgotten"),
            ProposeError::Declined => (StatusCode::CONFLICT, "declined"),
            ProposeError::Expired => (StatusCode::GATEWAY_TIMEOUT, "expired"),
            ProposeError::AlreadyPending => {
                let detail = "an earlier attempt of this request is still pending and may commit; retry later";
                return Self::new(StatusCode::GATEWAY_TIMEOUT, "unknown-outcome", detail);
            }
            // The storage error contains local file paths, so it is only logged.
            ProposeError::Storage(_) => return ProposeError::Stopped.into(),
            ProposeError::LeadershipLost | ProposeError::TimedOut(_) | ProposeError::Stopped => {
                (StatusCode::GATEWAY_TIMEOUT, "unknown-outcome")
            }
        };
        Self::new(status, code, error.to_string())
    }
}
