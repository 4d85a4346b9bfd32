//! Tests of HotStuff: the claims of the paper and of DiemBFT v4, and bugs that other systems have shipped.
//!
//! Most tests run the shared test cluster. `paper`, `beside`, `catch_up` and `traps` pass messages from `craft` to a
//! single replica.

mod arbitrary;
mod beside;
mod catch_up;
mod cluster;
mod craft;
mod epochs;
mod evidence;
mod liars;
mod live;
mod paper;
mod random;
mod traps;
