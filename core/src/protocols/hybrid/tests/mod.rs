//! Tests of the whole hybrid: it loses no proven entry when it switches to PBFT and back.

mod evidence;
mod liars;
mod returning;
mod rules;
mod switching;
mod telling;
mod wandering;

use crate::protocols::hybrid::{Hybrid, Message};
use crate::replica::testing::cluster;
use crate::rules::Switches;

type Cluster = cluster::Cluster<Hybrid<Switches>>;
