//! Tests of the complete hybrid protocol: no committed entry is lost in a switch to PBFT or back.

mod byzantine;
mod events;
mod evidence;
mod liveness;
mod random;
mod returning;
mod rules;
mod switching;

use quorumscope_base::rules::Switches;
use quorumscope_testing::cluster;

use crate::config::{PBFT_PHASE, ROUNDS_PHASE, instance_number};
use crate::{Hybrid, Message};

type Cluster = cluster::Cluster<Hybrid<Switches>>;

/// The number of forged messages from one peer that makes the threat level *high*.
const FORGERIES_PER_ALARM: usize = 6;

/// The instance number of the two-round protocol in `era`.
fn rounds_instance(era: u64) -> u64 {
    instance_number(era, ROUNDS_PHASE)
}

/// The instance number of PBFT in `era`.
fn pbft_instance(era: u64) -> u64 {
    instance_number(era, PBFT_PHASE)
}
