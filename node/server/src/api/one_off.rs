//! Session IDs for one-off writes, which a node issues without a log entry.
//!
//! An ID holds the write's nonce and deadline. The nonce has a checksum of the subject and the cluster, so a cluster
//! that was restored from a backup rejects all older IDs. The checksum is not a secret: a subject that forges an ID
//! gains only another write of its own.

use hyper::http::request::Parts;
use quorumscope_core::machine::session::{OneOff, Owner, SESSION_IDLE_LIMIT};
use quorumscope_core::types::{ClientId, LogIndex, RequestNumber, TimeDelta, WallTime};
use quorumscope_node::os::entropy::random_seed;
use quorumscope_node::runtime::handle::{Session, SessionRequest};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::endpoint::parameter;
use super::problem::Problem;

/// The longest lifetime of an ID. It leaves a minute for the difference between a node's time and log time.
pub(super) const MAX_LIFETIME_MS: u64 = SESSION_IDLE_LIMIT.0 / 1_000 - 60_000;

/// The only request number of a one-off session.
pub(super) const REQUEST_NUMBER: RequestNumber = RequestNumber(2);

/// The bit of a nonce that no gateway's client ID has.
const ONE_OFF_BIT: u64 = 1 << 63;

/// The bits of a nonce that hold the checksum.
const CHECKSUM_MASK: u64 = 0xffff_ffff;

#[derive(Serialize, Deserialize, ToSchema)]
pub(super) struct TimeResponse {
    /// The log time that an entry would get now, in Unix milliseconds.
    pub(super) time_ms: u64,
}

/// Parses the query parameter `one_off_ms`.
pub fn lifetime_parameter(head: &Parts) -> Result<Option<TimeDelta>, Problem> {
    match parameter(head, "one_off_ms")?.map(str::parse) {
        None => Ok(None),
        Some(Ok(lifetime_ms @ 1..=MAX_LIFETIME_MS)) => Ok(Some(TimeDelta::from_millis(lifetime_ms))),
        Some(_) => Err(Problem::malformed(format!("one_off_ms must be a whole number from 1 to {MAX_LIFETIME_MS}"))),
    }
}

/// Creates the ID of a one-off session.
pub(super) fn issue(cluster: u64, owner: Owner, deadline: WallTime) -> Result<Session, Problem> {
    let random = random_seed().map_err(|error| Problem::unavailable("stopped", error.to_string()))?;
    let nonce = ONE_OFF_BIT | (random & !CHECKSUM_MASK) | checksum(cluster, owner, deadline);
    Ok(Session { client: ClientId(nonce), opened: LogIndex(deadline.0) })
}

/// Returns the one-off write that `request` identifies, if it has a one-off session of this cluster and subject.
pub(super) fn resolve(cluster: u64, subject: &str, request: SessionRequest) -> Option<OneOff> {
    let nonce = request.session.client.0;
    if nonce & ONE_OFF_BIT == 0 || request.number != REQUEST_NUMBER {
        return None;
    }
    let deadline = WallTime(request.session.opened.0);
    if nonce & CHECKSUM_MASK != checksum(cluster, Owner::named(subject), deadline) {
        return None;
    }
    Some(OneOff { nonce, deadline })
}

fn checksum(cluster: u64, owner: Owner, deadline: WallTime) -> u64 {
    owner.bind(cluster ^ deadline.0) & CHECKSUM_MASK
}
