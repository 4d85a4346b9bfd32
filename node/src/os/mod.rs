//! The operating system's clocks and random bytes.

pub(crate) mod clock;
pub(crate) mod entropy;
