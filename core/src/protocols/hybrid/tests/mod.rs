//! Tests of the complete hybrid protocol: no committed entry is lost in a switch to PBFT or back.

mod evidence;
mod byzantine;
mod returning;
mod rules;
mod switching;
mod events;
mod random;

use crate::protocols::hybrid::{Hybrid, Message};
use crate::replica::testing::cluster;
use crate::rules::Switches;

type Cluster = cluster::Cluster<Hybrid<Switches>>;
