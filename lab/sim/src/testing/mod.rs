//! Fixtures that the tests of this crate share with those of `quorumscope-view`. They are not a stable interface.

pub mod attacks;
pub mod random_faults;
