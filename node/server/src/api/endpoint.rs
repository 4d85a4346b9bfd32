//! Matches requests to operations and rejects parameters and headers that an operation does not support.
//!
//! An [`Endpoint`] declares its query parameters, its headers and whether it takes a body. `pipeline` rejects anything
//! undeclared before the handler runs. Ignoring it would be unsafe: a misspelt `ttl_ms` would store a key forever, and
//! an ignored `If-Match` would break a lock.

use std::str::FromStr;

use hyper::Method;
use hyper::header::{AUTHORIZATION, HeaderValue};
use hyper::http::request::Parts;

use super::problem::Problem;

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

/// One operation of a service.
#[derive(Clone, Copy, Debug)]
pub struct Endpoint<R> {
    pub method: &'static str,
    /// Path template with at most one `{parameter}`.
    pub path: &'static str,
    pub(super) route: R,
    pub query: &'static [&'static str],
    /// Accepted header names, in lower case.
    pub headers: &'static [&'static str],
    pub has_body: bool,
}

/// Declares an operation that takes no query parameters, headers or body.
pub const fn op<R: Copy>(method: &'static str, path: &'static str, route: R) -> Endpoint<R> {
    Endpoint { method, path, route, query: &[], headers: &[], has_body: false }
}

impl<R: Copy> Endpoint<R> {
    pub const fn query(self, query: &'static [&'static str]) -> Self {
        Self { query, ..self }
    }

    pub const fn headers(self, headers: &'static [&'static str]) -> Self {
        Self { headers, ..self }
    }

    pub const fn body(self) -> Self {
        Self { has_body: true, ..self }
    }

    /// Returns the declaration without its route, so that operations of different services can be compared.
    pub(super) fn declared(&self) -> Endpoint<()> {
        let Self { method, path, query, headers, has_body, .. } = *self;
        Endpoint { method, path, route: (), query, headers, has_body }
    }

    /// Matches `path` against the template and returns the path parameter, or `""` if the template has none. Only
    /// `{key}` may contain `/`.
    pub(super) fn match_path<'a>(&self, path: &'a str) -> Option<&'a str> {
        let Some((before, rest)) = self.path.split_once('{') else { return (self.path == path).then_some("") };
        let (name, after) = rest.split_once('}')?;
        path.strip_prefix(before)?.strip_suffix(after).filter(|value| name == "key" || !value.contains('/'))
    }

    /// Rejects undeclared or duplicate query parameters, and likewise headers for which `is_semantic` holds.
    pub(super) fn validate(&self, head: &Parts) -> Result<(), Problem> {
        for (at, (name, _)) in pairs(head).enumerate() {
            if !self.query.contains(&name) {
                return Err(self.unsupported("query parameter", name, self.query));
            }
            if pairs(head).take(at).any(|(earlier, _)| earlier == name) {
                return Err(Problem::malformed(format!("the query parameter {name} is repeated; send it once")));
            }
        }
        let has_repeats = head.headers.len() > head.headers.keys_len();
        for (name, value) in &head.headers {
            let text = name.as_str();
            let is_binding = is_semantic(text) && !(text == "content-encoding" && value == "identity");
            if is_binding && !self.headers.contains(&text) {
                return Err(self.unsupported("header", text, self.headers));
            }
            // Repeated lines of a list-valued header form a single list (RFC 9110 §5.3).
            let is_single = is_binding && !matches!(text, "if-match" | "if-none-match");
            if has_repeats && (is_single || name == AUTHORIZATION) && head.headers.get_all(name).iter().count() > 1 {
                return Err(Problem::malformed(format!("the header {text} is repeated; send it once")));
            }
        }
        Ok(())
    }

    fn unsupported(&self, kind: &str, name: &str, taken: &[&str]) -> Problem {
        let found = quotable(name).map_or(format!("this {kind}"), |name| format!("the {kind} {name}"));
        let advice = if taken.is_empty() { "omit it".into() } else { format!("it accepts {}", taken.join(", ")) };
        Problem::malformed(format!("{} {} does not accept {found}; {advice}", self.method, self.path))
    }
}

pub fn is_semantic(header: &str) -> bool {
    header.starts_with("if-") || SEMANTIC_HEADERS.contains(&header)
}

/// Returns a client-supplied parameter or field name if it is safe to echo in an error message.
pub(super) fn quotable(name: &str) -> Option<&str> {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    Some(name).filter(|name| is_plain && (1..=MAX_NAME_BYTES).contains(&name.len()))
}

/// Looks up a request in a route table. Returns the operation and the path parameter.
pub(super) fn find<'a, R: Copy>(
    table: &'static [Endpoint<R>],
    method: &Method,
    path: &'a str,
) -> Option<(&'static Endpoint<R>, &'a str)> {
    table.iter().filter(|it| it.method == method.as_str()).find_map(|it| Some((it, it.match_path(path)?)))
}

fn pairs(head: &Parts) -> impl Iterator<Item = (&str, &str)> {
    let pairs = head.uri.query().into_iter().flat_map(|query| query.split('&')).filter(|pair| !pair.is_empty());
    pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")))
}

/// The value of a declared query parameter, still percent-encoded. A name without `=` is an error.
pub fn parameter<'a>(head: &'a Parts, name: &str) -> Result<Option<&'a str>, Problem> {
    let pairs = head.uri.query().into_iter().flat_map(|query| query.split('&'));
    let Some(rest) =
        pairs.filter_map(|pair| pair.strip_prefix(name)).find(|rest| matches!(rest.bytes().next(), None | Some(b'=')))
    else {
        return Ok(None);
    };
    let bare = || Problem::malformed(format!("the query parameter {name} has no value; use {name}=VALUE"));
    rest.strip_prefix('=').map(Some).ok_or_else(bare)
}

/// The value of a declared header, if the request has it.
pub(super) fn header<T: FromStr>(head: &Parts, name: &'static str) -> Result<Option<T>, Problem> {
    let parse = |value: &HeaderValue| value.to_str().ok()?.parse().ok();
    let invalid = || Problem::malformed(format!("the header {name} is invalid; see /openapi.json"));
    head.headers.get(name).map(|value| parse(value).ok_or_else(invalid)).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_key_parameter_spans_path_segments() {
        const TABLE: &[Endpoint<u8>] =
            &[op("GET", "/a/{id}", 1), op("POST", "/a/{id}/call", 2), op("GET", "/a", 3), op("GET", "/kv/{key}", 4)];
        let ask = |method, path| find(TABLE, &method, path).map(|(found, id)| (found.route, id));
        let get = |path| ask(Method::GET, path);
        assert_eq!(["/a/call", "/a", "/kv/x/y"].map(get), [Some((1, "call")), Some((3, "")), Some((4, "x/y"))]);
        assert_eq!(["/a/x/call", "/a/x/y/call", "/ab"].map(get), [None; 3]);
        assert_eq!(ask(Method::POST, "/a/x/call"), Some((2, "x")));
    }

    #[test]
    fn query_parameter_requires_exact_name() {
        let head = hyper::Request::get("/?afterwards=1&after=a=b&&prefix=&limit").body(()).unwrap().into_parts().0;
        let found = ["after", "prefix", "pre", "limit"].map(|name| parameter(&head, name).ok());
        assert_eq!(found, [Some(Some("a=b")), Some(Some("")), Some(None), None]);
    }
}
