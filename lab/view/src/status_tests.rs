//! Tests that recording only changes, or only an outline, loses nothing.

use quorumscope_core::record::{Body, Detail, Record};
use quorumscope_core::types::Time;
use quorumscope_lab::scenario::{Run, Scenario};
use quorumscope_lab::sim::RecordingLevel;

use crate::View;
use crate::run_summary::Summary;
use crate::timeline::{MarkKind, Timeline};

/// A large prime, so that its multiples visit the positions in a scattered order.
const SCATTER_STRIDE: usize = 7_919;

const PROTOCOLS: [&str; 5] = ["raft", "paxos", "pbft", "hotstuff", "hybrid"];

/// The leader crashes and misses several snapshots. Later all nodes crash.
fn faulty_run(protocol: &str) -> Run {
    let settings = match protocol {
        "raft" | "paxos" => "[protocol-config]\nsnapshot_threshold = 4\nretained_entries = 0\ncatch_up_bytes = 0",
        _ => "signer = 'cheap'\n[protocol-config]\ncheckpoint_interval = 4\nsnapshot_log_bytes = 0",
    };
    let toml = format!(
        "protocol = '{protocol}'\nnodes = 4\nuntil = '7s'\n{settings}\n\
         [[client]]\noperations = 100\nthink = '100ms'\n[[client]]\noperations = 100\nthink = '130ms'\n\
         [[step]]\nat = '700ms'\ncrash = 'foremost'\n[[step]]\nat = '4500ms'\nrestart = 'down'\n\
         [[step]]\nat = '6s'\ncrash = 'all'\n[[step]]\nat = '6100ms'\nrestart = 'all'"
    );
    Run::new(&Scenario::from_toml(&toml).unwrap()).unwrap()
}

/// The expected views come from the nodes of a second run, which records nothing.
#[test]
#[ignore = "slow without optimisation"]
fn view_at_any_cursor_equals_node_state() {
    for protocol in PROTOCOLS {
        let mut recorded = faulty_run(protocol);
        let mut reference = recorded.clone();
        reference.set_recording(false);
        let mut timeline = Timeline::new();
        let mut expected_views = Vec::new();
        while recorded.step() && reference.step() {
            timeline.push(recorded.take_records());
            expected_views.push((timeline.len(), View::of(reference.simulation())));
        }

        // The run must include the events that are hardest to fold.
        assert_eq!(recorded.error(), None);
        for kind in [MarkKind::Crash, MarkKind::Restart, MarkKind::SnapshotInstalled] {
            assert!(timeline.marks().iter().any(|mark| mark.kind == kind), "{protocol} lacks {kind:?}");
        }
        assert!(timeline.terms().iter().any(|band| band.leader != timeline.terms()[0].leader), "{protocol}");

        // Seek forward, backward and at random.
        let backward = expected_views.iter().rev().step_by(37);
        let scattered = (0..100).map(|jump| &expected_views[jump * SCATTER_STRIDE % expected_views.len()]);
        for (position, expected) in expected_views.iter().chain(backward).chain(scattered) {
            let actual = View { at: expected.at, last: expected.last, ..timeline.view_at(*position).clone() };
            assert!(actual == *expected, "{protocol} at position {position}");
        }
    }
}

#[test]
fn outline_gives_same_summary_from_fewer_records() {
    for protocol in PROTOCOLS {
        let summarize = |level| {
            let mut run = faulty_run(protocol);
            run.set_recording_level(level);
            run.run_to_end();
            let records = run.take_records();
            let mut summary = Summary::new(run.scenario());
            for record in &records {
                assert!(record.evaluations.is_empty() || record.at == Time(0));
                summary.push(record, run.scenario().protocol);
            }
            (summary.finish(), records.len())
        };

        let (outline_summary, outline_records) = summarize(RecordingLevel::Outline);
        let (full_summary, all_records) = summarize(RecordingLevel::Records);
        assert_eq!(outline_summary, full_summary);
        assert!(outline_records * 2 < all_records, "{protocol}: {outline_records} of {all_records}");
    }
}

/// The number of table rows in a status record.
fn table_row_count(record: &Record) -> Option<usize> {
    let Body::Status(change) = &record.body else { return None };
    Some(match change.status.detail.as_deref() {
        None | Some(Detail::Paxos(_)) => change.status.progress.len(),
        Some(Detail::Pbft(replica)) => replica.slots.len(),
        Some(Detail::HotStuff(replica)) => replica.blocks.len(),
        Some(Detail::Hybrid(replica)) => replica.rounds.as_ref()?.links.len(),
    })
}

#[test]
fn status_records_hold_few_rows() {
    for protocol in ["raft", "pbft", "hotstuff", "hybrid"] {
        let signer = if protocol == "raft" { "" } else { "signer = 'cheap'" };
        let client = "[[client]]\noperations = 30\nthink = '1ms'";
        let toml = format!("protocol = '{protocol}'\n{signer}\nnodes = 7\nuntil = '2s'\n{client}");
        let mut run = Run::new(&Scenario::from_toml(&toml).unwrap()).unwrap();
        run.run_to_end();
        let counts: Vec<usize> =
            run.take_records().iter().filter_map(table_row_count).filter(|count| *count > 0).collect();
        let total: usize = counts.iter().sum();
        assert!(total < 4 * counts.len(), "{protocol}: {total} rows in {} records", counts.len());
    }
}
