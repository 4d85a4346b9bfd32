//! Declares an operation, and rejects the parameters and headers that it does not support.
//!
//! An [`Endpoint`] declares its query parameters, its headers and whether it takes a body. Anything undeclared is
//! rejected before the handler runs. Ignoring it would be unsafe: a misspelt `ttl_ms` would store a key forever, and an
//! ignored `If-Match` would break a lock.

use std::str::FromStr;
use std::sync::Arc;

use axum::body::{Body, HttpBody as _};
use axum::extract::Request;
use axum::handler::Handler;
use futures_util::future::BoxFuture;
use hyper::Method;
use hyper::header::AUTHORIZATION;
use hyper::http::request::Parts;

use super::body::Response;
use super::openapi::Spec;
use super::problem::Problem;
use super::service::Service;

/// Headers that change the meaning of a request, in addition to those starting with `if-`. A test checks that this list
/// covers every header declared in a route table.
pub const SEMANTIC_HEADERS: [&str; 13] = [
    "session",
    "request-number",
    "acknowledged",
    "signed-by",
    "signed-at",
    "last-event-id",
    "if",
    "range",
    "content-range",
    "content-encoding",
    "content-digest",
    "idempotency-key",
    "x-http-method-override",
];

/// Maximum length of a name echoed in an error message. A longer name could be a misplaced token or value.
const MAX_NAME_BYTES: usize = 32;

/// One operation of the service `S`.
pub struct Endpoint<S> {
    pub method: Method,
    /// OpenAPI path template with at most one `{parameter}`.
    pub path: &'static str,
    pub query: &'static [&'static str],
    /// Accepted header names, in lower case.
    pub headers: &'static [&'static str],
    pub has_body: bool,
    /// Builds the operation's description for the OpenAPI document.
    pub(super) spec: Box<dyn Describe>,
    handler: BoxedHandler<S>,
}

/// An axum handler without its type, so that routing is compiled once per service and not once per handler.
type BoxedHandler<S> = Box<dyn Fn(Request, Arc<S>) -> BoxFuture<'static, Response> + Send + Sync>;

/// A function that builds the description of an operation.
pub trait Describe: Fn() -> Spec + Send + Sync + 'static {}

impl<F: Fn() -> Spec + Send + Sync + 'static> Describe for F {}

impl<S: Service> Endpoint<S> {
    /// Declares an operation that takes no query parameters, headers or body.
    fn new<T: 'static>(
        method: Method,
        path: &'static str,
        handler: impl Handler<T, Arc<S>>,
        spec: impl Describe,
    ) -> Self {
        let handler: BoxedHandler<S> = Box::new(move |request, api| Box::pin(handler.clone().call(request, api)));
        Self { method, path, query: &[], headers: &[], has_body: false, spec: Box::new(spec), handler }
    }

    pub fn get<T: 'static>(path: &'static str, handler: impl Handler<T, Arc<S>>, spec: impl Describe) -> Self {
        Self::new(Method::GET, path, handler, spec)
    }

    pub fn put<T: 'static>(path: &'static str, handler: impl Handler<T, Arc<S>>, spec: impl Describe) -> Self {
        Self::new(Method::PUT, path, handler, spec)
    }

    pub fn post<T: 'static>(path: &'static str, handler: impl Handler<T, Arc<S>>, spec: impl Describe) -> Self {
        Self::new(Method::POST, path, handler, spec)
    }

    pub fn patch<T: 'static>(path: &'static str, handler: impl Handler<T, Arc<S>>, spec: impl Describe) -> Self {
        Self::new(Method::PATCH, path, handler, spec)
    }

    pub fn delete<T: 'static>(path: &'static str, handler: impl Handler<T, Arc<S>>, spec: impl Describe) -> Self {
        Self::new(Method::DELETE, path, handler, spec)
    }

    pub fn query(self, query: &'static [&'static str]) -> Self {
        Self { query, ..self }
    }

    pub fn headers(self, headers: &'static [&'static str]) -> Self {
        Self { headers, ..self }
    }

    pub fn body(self) -> Self {
        Self { has_body: true, ..self }
    }

    /// Validates the request against the declaration, and then runs the handler.
    pub(super) async fn call(&self, api: Arc<S>, request: Request) -> Result<Response, Problem> {
        let (head, mut body) = request.into_parts();
        self.validate_query(&head)?;
        self.validate_headers(&head)?;
        if !self.has_body && !body.is_end_stream() {
            self.require_empty(&api, body).await?;
            body = Body::empty();
        }
        Ok((self.handler)(Request::from_parts(head, body), api).await)
    }

    /// An operation that takes no body also accepts `{}`.
    async fn require_empty(&self, api: &S, body: Body) -> Result<(), Problem> {
        if let Ok((bytes, _)) = api.limit_unverified(body).read(b"{}\r\n".len()).await
            && matches!(bytes.trim_ascii(), b"" | b"{}")
        {
            return Ok(());
        }
        Err(Problem::malformed(format!("{} {} does not accept a request body; omit it", self.method, self.path)))
    }

    /// Rejects query parameters that are undeclared or repeated.
    fn validate_query(&self, head: &Parts) -> Result<(), Problem> {
        for (index, name) in parameter_names(head).enumerate() {
            if !self.query.contains(&name) {
                return Err(self.unsupported_input("query parameter", name, self.query));
            }
            if parameter_names(head).take(index).any(|earlier| earlier == name) {
                return Err(Problem::malformed(format!("the query parameter {name} is repeated; send it once")));
            }
        }
        Ok(())
    }

    /// Rejects [semantic](is_semantic) headers that are undeclared or repeated, and a repeated `Authorization`.
    fn validate_headers(&self, head: &Parts) -> Result<(), Problem> {
        let has_repeats = head.headers.len() > head.headers.keys_len();
        for (header, value) in &head.headers {
            let name = header.as_str();
            let changes_meaning = is_semantic(name) && !(name == "content-encoding" && value == "identity");
            if changes_meaning && !self.headers.contains(&name) {
                return Err(self.unsupported_input("header", name, self.headers));
            }
            // Repeated lines of a list-valued header form a single list (RFC 9110 §5.3).
            let is_list = matches!(name, "if-match" | "if-none-match");
            let must_be_unique = (changes_meaning && !is_list) || header == AUTHORIZATION;
            if has_repeats && must_be_unique && head.headers.get_all(header).iter().count() > 1 {
                return Err(Problem::malformed(format!("the header {name} is repeated; send it once")));
            }
        }
        Ok(())
    }

    fn unsupported_input(&self, kind: &str, name: &str, accepted: &[&str]) -> Problem {
        let subject = match quotable(name) {
            Some(name) => format!("the {kind} {name}"),
            None => format!("this {kind}"),
        };
        let advice = if accepted.is_empty() { "omit it".into() } else { format!("it accepts {}", accepted.join(", ")) };
        Problem::malformed(format!("{} {} does not accept {subject}; {advice}", self.method, self.path))
    }
}

pub fn is_semantic(header: &str) -> bool {
    header.starts_with("if-") || SEMANTIC_HEADERS.contains(&header)
}

/// Returns a client-supplied parameter or field name if it is safe to echo in an error message.
pub(super) fn quotable(name: &str) -> Option<&str> {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    if is_plain && (1..=MAX_NAME_BYTES).contains(&name.len()) { Some(name) } else { None }
}

/// Returns the elements of the query string, each of the form `name=value` or `name`.
fn query_pairs(head: &Parts) -> impl Iterator<Item = &str> {
    head.uri.query().unwrap_or_default().split('&').filter(|pair| !pair.is_empty())
}

fn parameter_names(head: &Parts) -> impl Iterator<Item = &str> {
    query_pairs(head).map(|pair| pair.split_once('=').map_or(pair, |(name, _)| name))
}

/// The value of a declared query parameter, still percent-encoded. A name without `=` is an error.
pub fn parameter<'a>(head: &'a Parts, name: &str) -> Result<Option<&'a str>, Problem> {
    for pair in query_pairs(head) {
        if pair == name {
            return Err(Problem::malformed(format!("the query parameter {name} has no value; use {name}=VALUE")));
        }
        if let Some((pair_name, value)) = pair.split_once('=')
            && pair_name == name
        {
            return Ok(Some(value));
        }
    }
    Ok(None)
}

/// The value of a declared header, if the request has it.
pub(super) fn header<T: FromStr>(head: &Parts, name: &'static str) -> Result<Option<T>, Problem> {
    let Some(value) = head.headers.get(name) else { return Ok(None) };
    match value.to_str().map(str::parse) {
        Ok(Ok(parsed)) => Ok(Some(parsed)),
        _ => Err(Problem::malformed(format!("the header {name} is invalid; see /openapi.json"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn query_parameter_requires_exact_name() {
        let head = hyper::Request::get("/?afterwards=1&after=a=b&&prefix=&limit").body(()).unwrap().into_parts().0;
        let values = ["after", "prefix", "pre", "limit"].map(|name| parameter(&head, name).ok());
        assert_eq!(values, [Some(Some("a=b")), Some(Some("")), Some(None), None]);
    }
}
