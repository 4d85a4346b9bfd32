//! Validates the `Origin` and `Host` headers.
//!
//! Another site must not reach the relay through a visitor's browser:
//! - `Origin` must match the requested host, or have an allowed name. A proxy may have changed `Host`.
//! - `Host` must be an IP address, `localhost` or an allowed name. This prevents DNS rebinding.
//!
//! The page's scripts are public, and load under any `Origin`. So the page can show why its connection is rejected.
//!
//! Non-browser clients send no `Origin` and are authenticated by their token. Tabs that join the switch may come from
//! any origin, because they must sign a challenge with a key that browsers do not attach automatically.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::header::{HOST, ORIGIN};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, StatusCode, Version};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

/// A rejection quotes at most this many characters of a foreign origin.
const MAX_QUOTED_CHARS: usize = 100;

/// Host names under which the relay may be accessed, in addition to IP addresses and `localhost`.
pub(crate) type AllowedHosts = Arc<[String]>;

/// Middleware that responds with 403 and a reason if the header checks fail.
pub(crate) async fn reject_foreign_requests(
    State(allowed_hosts): State<AllowedHosts>,
    request: Request,
    next: Next,
) -> Response {
    match check_host_and_origin(request.headers(), request.version(), request.uri().authority(), &allowed_hosts) {
        Ok(()) => next.run(request).await,
        Err(HeaderRejection::ForeignOrigin(_)) if is_open_to_any_origin(request.uri().path()) => {
            next.run(request).await
        }
        Err(rejection) => (StatusCode::FORBIDDEN, format!("{rejection}\n")).into_response(),
    }
}

fn is_open_to_any_origin(path: &str) -> bool {
    path == quorumscope_tabs::frame::PATH || [".js", ".wasm", ".css"].iter().any(|suffix| path.ends_with(suffix))
}

/// Reason for rejecting a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum HeaderRejection {
    /// The `Host` header is missing, malformed or repeated.
    #[error("rejected: the request must specify exactly one host")]
    NoHost,
    /// The host name is not allowed.
    #[error(
        "rejected: the host \"{0}\" is not served here; start the relay with --allow-host {0}, or use its IP address"
    )]
    ForeignHost(String),
    /// The request comes from a different origin.
    #[error(
        "rejected: the origin {0} does not match the Host header; if a proxy serves this page, let it forward that \
         header (nginx: proxy_set_header Host $http_host), or start the relay with --allow-host NAME"
    )]
    ForeignOrigin(String),
}

fn check_host_and_origin(
    headers: &HeaderMap,
    version: Version,
    target: Option<&Authority>,
    allowed_hosts: &[String],
) -> Result<(), HeaderRejection> {
    let host = requested_host(headers, version, target).ok_or(HeaderRejection::NoHost)?;
    if host.as_str().contains('@') {
        return Err(HeaderRejection::NoHost);
    }
    if !is_allowed_host(host.host(), allowed_hosts) {
        return Err(HeaderRejection::ForeignHost(host.host().into()));
    }
    check_origin(headers, &host, allowed_hosts)
}

/// Returns the value of the only `Host` header. An HTTP/2 request may name the host in its `target` instead.
fn requested_host(headers: &HeaderMap, version: Version, target: Option<&Authority>) -> Option<Authority> {
    let mut hosts = headers.get_all(HOST).iter();
    let Some(host) = hosts.next() else {
        return if version == Version::HTTP_2 { target.cloned() } else { None };
    };
    if hosts.next().is_some() {
        return None;
    }
    host.to_str().ok()?.parse().ok()
}

/// Checks that the `Origin` header, if there is one, names `host` or an allowed host.
fn check_origin(headers: &HeaderMap, host: &Authority, allowed_hosts: &[String]) -> Result<(), HeaderRejection> {
    let mut origins = headers.get_all(ORIGIN).iter();
    let Some(origin) = origins.next() else { return Ok(()) };
    if origins.next().is_some() {
        return Err(HeaderRejection::ForeignOrigin("several origins".into()));
    }

    let origin = String::from_utf8_lossy(origin.as_bytes());
    let authority = origin.strip_prefix("http://").or_else(|| origin.strip_prefix("https://"));
    let is_same_origin = authority.is_some_and(|authority| authority.eq_ignore_ascii_case(host.as_str()));
    // Unlike a `Host`, an origin with an IP address is not trusted, because any site has one.
    let origin_host = authority.and_then(|authority| authority.parse::<Authority>().ok());
    let has_allowed_name = origin_host.is_some_and(|origin| {
        !origin.as_str().contains('@') && allowed_hosts.iter().any(|name| name.eq_ignore_ascii_case(origin.host()))
    });
    if !is_same_origin && !has_allowed_name {
        return Err(HeaderRejection::ForeignOrigin(origin.chars().take(MAX_QUOTED_CHARS).collect()));
    }
    Ok(())
}

fn is_allowed_host(host: &str, allowed_hosts: &[String]) -> bool {
    let without_brackets = host.trim_start_matches('[').trim_end_matches(']');
    host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok()
        || without_brackets.parse::<Ipv6Addr>().is_ok()
        || allowed_hosts.iter().any(|name| name.eq_ignore_ascii_case(host))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_headers(host: &str, origin: Option<&str>) -> Result<(), HeaderRejection> {
        let mut headers = HeaderMap::new();
        headers.insert(HOST, host.parse().unwrap());
        if let Some(origin) = origin {
            headers.insert(ORIGIN, origin.parse().unwrap());
        }
        check_host_and_origin(&headers, Version::HTTP_11, None, &["lab.example".into()])
    }

    #[test]
    fn accepts_ips_localhost_and_allowed_hosts() {
        for host in ["127.0.0.1:8080", "localhost:8080", "LOCALHOST", "[::1]:8080", "192.168.1.7", "lab.example:80"] {
            assert_eq!(check_headers(host, None), Ok(()), "{host}");
        }
    }

    #[test]
    fn rejects_dns_rebinding_hosts() {
        for host in ["evil.example:8080", "127.0.0.1.evil.example", "localhost.evil.example", "lab.example.evil"] {
            assert!(matches!(check_headers(host, None), Err(HeaderRejection::ForeignHost(_))), "{host}");
        }
        assert_eq!(check_headers("user@127.0.0.1", None), Err(HeaderRejection::NoHost));
    }

    #[test]
    fn rejects_cross_origin_requests() {
        assert_eq!(check_headers("127.0.0.1:8080", Some("http://127.0.0.1:8080")), Ok(()));
        for origin in [
            "http://evil.example",
            "null",
            "http://127.0.0.1:3000",
            "http://127.0.0.1:8080.evil.example",
            "file://127.0.0.1:8080",
            "",
        ] {
            assert!(
                matches!(check_headers("127.0.0.1:8080", Some(origin)), Err(HeaderRejection::ForeignOrigin(_))),
                "{origin}"
            );
        }
    }

    #[test]
    fn accepts_origin_with_allowed_name_behind_proxy() {
        assert_eq!(check_headers("127.0.0.1:8080", Some("https://lab.example:8443")), Ok(()));
        let rejection = check_headers("127.0.0.1:8080", Some("https://other.example")).unwrap_err().to_string();
        assert!(rejection.contains("Host $http_host") && rejection.contains("--allow-host"), "{rejection}");
    }

    #[test]
    fn rejects_missing_or_duplicate_host() {
        let mut headers = HeaderMap::new();
        assert_eq!(check_host_and_origin(&headers, Version::HTTP_11, None, &[]), Err(HeaderRejection::NoHost));
        headers.append(HOST, "127.0.0.1".parse().unwrap());
        headers.append(HOST, "evil.example".parse().unwrap());
        assert_eq!(check_host_and_origin(&headers, Version::HTTP_11, None, &[]), Err(HeaderRejection::NoHost));
    }
}
