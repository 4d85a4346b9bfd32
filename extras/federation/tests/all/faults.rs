//! A sharded cluster under the faults of `quorumscope-tests`.

use std::time::Duration;

use quorumscope_harness::command::binary;
use quorumscope_tests::chaos::{self, Fault, Settings};
use quorumscope_tests::faults::cells;

#[test]
#[cfg(target_os = "linux")] // It needs LD_PRELOAD.
#[ignore = "starts the executable"]
fn sharded_keys_expire_after_restart_corrects_clocks() {
    cells::clocks_corrected_at_restart("shards");
}

#[test]
#[ignore = "starts the executable"]
fn corrupt_sharded_node_suggests_remedy() {
    cells::flipped_bit("shards");
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "it takes half a minute; `cargo xtask chaos --protocol shards` runs it for longer"]
    fn range_moves_preserve_counter_and_watch_events() {
        let length = Duration::ZERO;
        let hold_time = Duration::from_millis(400);
        let protocol = chaos::SHARDS;
        let report =
            chaos::run(&Settings { binary: &binary(), protocol, seed: 1, length, hold_time, stale_reads: false });
        println!("{report}");
        assert_eq!(report.rounds, Fault::fault_list(protocol, true).len());
    }
}
