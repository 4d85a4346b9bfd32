//! Test drivers that more than one program runs.
//!
//! `chaos` injects a series of faults into real processes under load, and [`faults`] has one experiment for each fault.
//! The tests in `tests/all/native` and those of the federation run them. [`fuzz`] has the entry points of `tests/fuzz`.
//! All cross-crate tests are in `tests/all`: one binary, so that it links once.

#[cfg(feature = "lab")]
pub mod chaos;
pub mod faults;
pub mod fuzz;
