//! Tests of the number of syncs that a PBFT write waits for.

use quorumscope_core::types::Time;

use crate::scenario::{Run, Scenario};

/// Each write follows the previous reply at once, so a sync after the commit would delay it too. The links take no
/// time. Probes of the primary add a few syncs.
#[test]
fn pbft_write_waits_for_three_syncs() {
    const WRITES: u64 = 20;
    const SYNCS_PER_WRITE: u64 = 3;
    const PROBE_SYNCS: u64 = 3;

    for (nodes, sync_ms) in [(4, 1), (4, 10), (7, 10), (4, 100)] {
        let text = format!(
            r#"
            protocol = "pbft"
            signer = "cheap"
            nodes = {nodes}
            until = "10s"
            disk = "{sync_ms}ms"
            open_sessions = true
            network = {{ latency = "1us" }}
            protocol-config = {{ request_timeout = ["2s", "8s"] }}
            client = [{{ operations = {WRITES}, think = "1us" }}]
            "#
        );
        let mut run = Run::new(&Scenario::from_toml(&text).unwrap()).unwrap();
        let after_syncs = |count: u64| Time(count * sync_ms * 1_000);

        run.run_until(after_syncs(SYNCS_PER_WRITE * WRITES));
        assert!(run.simulation().coverage().operations_ok < WRITES);
        run.run_until(after_syncs(SYNCS_PER_WRITE * WRITES + PROBE_SYNCS));
        assert_eq!(run.simulation().coverage().operations_ok, WRITES, "{nodes} nodes, {sync_ms} ms");

        run.run_to_end();
        for node in run.simulation().state().nodes.values() {
            assert_eq!(node.durable, node.status.applied, "a deferred write is synced in the end");
        }
    }
}
