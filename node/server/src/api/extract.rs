//! Extractors for a request's token and path parameters.
//!
//! axum runs a handler's extractors from left to right, and the first rejection becomes the response. The extractor for
//! bodies is [`LimitedBody`](super::body::LimitedBody).

use std::convert::Infallible;
use std::sync::Arc;

use axum::extract::FromRequestParts;
use hyper::http::request::Parts;
use quorumscope_node::setup::token::{Capability, Operation};

use super::auth;
use super::problem::Problem;
use super::service::Service;

/// The permissions of a valid bearer token.
pub struct Token(pub Arc<Capability>);

/// A valid bearer token with the `admin` permission.
pub struct Admin(Arc<Capability>);

/// A segment of the path, counted from 1.
///
/// Unlike [`axum::extract::Path`], it is not percent-decoded and never fails. IDs and names need no escapes, and their
/// handlers reject invalid ones.
pub struct Segment<const POSITION: usize>(pub String);

impl<S: Service> FromRequestParts<Arc<S>> for Token {
    type Rejection = Problem;

    async fn from_request_parts(head: &mut Parts, api: &Arc<S>) -> Result<Self, Problem> {
        Ok(Self(api.authenticate(head)?))
    }
}

impl<S: Service> FromRequestParts<Arc<S>> for Admin {
    type Rejection = Problem;

    async fn from_request_parts(head: &mut Parts, api: &Arc<S>) -> Result<Self, Problem> {
        let capability = api.authenticate(head)?;
        auth::check_permission(&capability, Operation::Admin, "")?;
        Ok(Self(capability))
    }
}

impl Admin {
    /// Writes the name of an admin request and its outcome to the log, and returns `result`.
    pub fn audit<T>(&self, request: &str, result: Result<T, Problem>) -> Result<T, Problem> {
        let outcome = match &result {
            Ok(_) => "done",
            Err(problem) => problem.code(),
        };
        tracing::info!(subject = self.0.subject, request, outcome, "handled an admin request");
        result
    }
}

impl<S: Sync, const POSITION: usize> FromRequestParts<S> for Segment<POSITION> {
    type Rejection = Infallible;

    async fn from_request_parts(head: &mut Parts, _: &S) -> Result<Self, Infallible> {
        let segment = head.uri.path().split('/').nth(POSITION).unwrap_or_default();
        Ok(Self(segment.to_owned()))
    }
}
