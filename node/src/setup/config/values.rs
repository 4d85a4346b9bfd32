//! Parsers for IDs, addresses and durations. Each error message describes the expected format.

use std::fmt::Display;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use quorumscope_core::protocols::raft::Profile;
use quorumscope_core::types::{NodeId, TimeDelta};
use serde::de::{Deserialize, Deserializer, Error};

/// The maximum duration, ten years, chosen so that time arithmetic cannot overflow.
pub(super) const MAX_DURATION: Duration = Duration::from_secs(3_650 * 86_400);

/// Parses a duration in the same syntax as [`TimeDelta`].
///
/// # Errors
/// Fails if the text is malformed or the duration exceeds ten years.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let delta = text.parse::<TimeDelta>().map_err(|error| error.to_string())?;
    let duration = Duration::from_micros(delta.0);
    if duration > MAX_DURATION {
        return Err(format!("{text} is too long; the maximum is 3650d"));
    }
    Ok(duration)
}

/// Splits `host:port` or `[IPv6]:port`. The host is returned without brackets.
#[must_use]
pub fn split_address(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let host = match host.strip_prefix('[') {
        Some(after_bracket) => after_bracket.strip_suffix(']').filter(|host| host.parse::<Ipv6Addr>().is_ok())?,
        None if !host.is_empty() && host.chars().all(is_host_character) => host,
        None => return None,
    };
    Some((host, port.parse().ok()?))
}

fn is_host_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || "-._".contains(character)
}

pub(crate) fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

/// The bind address: the host's own for a loopback host, otherwise all interfaces.
pub(crate) fn listen_address(address: &str) -> SocketAddr {
    let (host, port) = split_address(address).unwrap_or_default();
    let ip = match host.parse::<IpAddr>() {
        Ok(ip) if ip.is_loopback() => ip,
        Ok(IpAddr::V6(_)) => Ipv6Addr::UNSPECIFIED.into(),
        _ if is_loopback(host) => Ipv4Addr::LOCALHOST.into(),
        _ => Ipv4Addr::UNSPECIFIED.into(),
    };
    SocketAddr::new(ip, port)
}

fn parse_string<'de, D: Deserializer<'de>, T, E: Display>(
    deserializer: D,
    parse: impl FnOnce(&str) -> Result<T, E>,
) -> Result<T, D::Error> {
    parse(&String::deserialize(deserializer)?).map_err(Error::custom)
}

pub(super) fn default_true() -> bool {
    true
}

pub(super) fn optional_duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    let text =
        String::deserialize(deserializer).map_err(|_| Error::custom("expected a quoted duration such as \"150ms\""))?;
    parse_duration(&text).map(Some).map_err(Error::custom)
}

pub(super) fn node_id<'de, D: Deserializer<'de>>(deserializer: D) -> Result<NodeId, D::Error> {
    let text =
        String::deserialize(deserializer).map_err(|_| Error::custom("expected a quoted node id such as \"n1\""))?;
    text.parse().map_err(Error::custom)
}

pub(super) fn node_ids<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<NodeId>, D::Error> {
    Vec::<String>::deserialize(deserializer)?.iter().map(|text| text.parse().map_err(Error::custom)).collect()
}

pub(super) fn cluster_id<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    parse_string(deserializer, |text| {
        let is_well_formed = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        match u64::from_str_radix(text, 16) {
            Ok(id) if is_well_formed => Ok(id),
            _ => Err("the cluster id must be 16 hexadecimal digits"),
        }
    })
}

pub(super) fn profile<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Profile, D::Error> {
    parse_string(deserializer, |text| {
        let profile = Profile::ALL.into_iter().find(|profile| profile.name() == text);
        profile.ok_or_else(|| format!("\"{text}\" is not a profile; expected lan, wan or throughput"))
    })
}

pub(super) fn socket_address<'de, D: Deserializer<'de>>(deserializer: D) -> Result<SocketAddr, D::Error> {
    parse_string(deserializer, |text| {
        text.parse().map_err(|_| format!("\"{text}\" is not an IP address and port; use a form such as 0.0.0.0:7101"))
    })
}

pub(super) fn optional_socket_address<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<SocketAddr>, D::Error> {
    socket_address(deserializer).map(Some)
}

pub(super) fn host_and_port<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    parse_string(deserializer, |text| match split_address(text) {
        Some(_) => Ok(text.to_owned()),
        None => Err(format!("\"{text}\" is not an address; expected host:port")),
    })
}

pub(super) fn base_url<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    parse_string(deserializer, parse_base_url)
}

pub(super) fn optional_base_url<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    base_url(deserializer).map(Some)
}

pub(super) fn endpoints<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    let texts = Vec::<String>::deserialize(deserializer)?;
    if texts.is_empty() {
        return Err(Error::custom("list at least one endpoint, as in [\"http://127.0.0.1:7101\"]"));
    }
    texts.iter().map(|text| parse_base_url(text).map_err(Error::custom)).collect()
}

/// Validates a base URL and strips trailing slashes.
pub fn parse_base_url(text: &str) -> Result<String, String> {
    let base = text.trim_end_matches('/');
    let address = base.strip_prefix("http://").or_else(|| base.strip_prefix("https://"));
    match address.and_then(split_address) {
        Some(_) => Ok(base.to_owned()),
        None => Err(format!("\"{text}\" is not a base URL; expected http://host:port or https://host:port")),
    }
}
