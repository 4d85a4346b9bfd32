//! Signed requests and replies.
//!
//! Byzantine protocols order only signed requests, and each replica signs its reply. Read `request`, then `reply`.

pub mod reply;
pub mod request;

use crate::crypto::{Domain, Family};

/// Returns the signature domain for client requests and replies.
///
/// The domain depends on the cluster but not on the protocol, so a request that is retried after a protocol switch
/// keeps its signature.
#[must_use]
pub fn session(cluster: u64) -> Domain {
    Domain { cluster, configuration: 0, instance: 0, family: Family::Session }
}
