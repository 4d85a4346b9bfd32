//! Tests of state on disk, through the public API. `extras/stores/sqlite` has further tests with a real database.

#![cfg(target_os = "linux")]

mod faults;
mod kit;
mod ledger;
