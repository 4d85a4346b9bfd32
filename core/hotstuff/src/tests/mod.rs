//! HotStuff tests: properties from the paper and from DiemBFT v4, and known bugs of other implementations.
//!
//! Most tests run the shared test cluster. `paper`, `forks`, `catch_up` and `traps` pass messages from `craft` to a
//! single replica.

mod arbitrary;
mod byzantine;
mod catch_up;
mod cluster;
mod craft;
mod epochs;
mod evidence;
mod forks;
mod limits;
mod live;
mod paper;
mod random;
mod traps;
