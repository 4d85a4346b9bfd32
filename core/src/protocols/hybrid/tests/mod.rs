//! Tests of the complete hybrid protocol: no committed entry is lost in a switch to PBFT or back.

mod byzantine;
mod events;
mod evidence;
mod random;
mod returning;
mod rules;
mod switching;

use crate::protocols::hybrid::{Hybrid, Message};
use crate::replica::testing::cluster;
use crate::rules::Switches;

type Cluster = cluster::Cluster<Hybrid<Switches>>;
