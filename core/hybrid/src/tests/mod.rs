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

use crate::{Hybrid, Message};

type Cluster = cluster::Cluster<Hybrid<Switches>>;
