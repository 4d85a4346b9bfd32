//! Signed requests and replies.
//!
//! Byzantine protocols order only signed requests, and each replica signs its reply. Read `request`, then `reply`.

pub mod reply;
pub mod request;

use crate::crypto::{Domain, Family};

/// What clients and replicas sign to each other belongs to a cluster, whichever protocol orders it: a request that is
/// asked again after a switch of protocols is the same request.
#[must_use]
pub fn session(cluster: u64) -> Domain {
    Domain { cluster, configuration: 0, instance: 0, family: Family::Session }
}
