//! The table of `docs/reference/faults.md`: each kind of cluster under each fault, on real processes.
//!
//! The cells are in `quorumscope_tests::faults`. `cargo xtask faults` runs them and writes their results into the page.
//! The gate runs a few cheap ones.

use std::path::Path;
use std::sync::Mutex;
use std::time::Instant;
use std::{env, fs, panic, thread};

use quorumscope_tests::faults::{CellResult, cells, full_disk};

const CLUSTER_KINDS: [&str; 7] = ["raft", "paxos", "pbft", "hotstuff", "hybrid", "shards", "federation"];

/// The kinds that have a row in the page. Each other kind behaves like one of these.
const DOCUMENTED_KINDS: [&str; 3] = ["raft", "pbft", "federation"];

type FaultTest = fn(&'static str) -> CellResult;

const FAULTS: [(&str, FaultTest); 8] = [
    ("full disk", full_disk::survive_at_all_sizes),
    ("power loss", cells::power_loss),
    ("three days off", cells::three_days_off),
    ("clock jump", cells::clock_jump),
    ("old copy of a directory", cells::old_copy),
    ("flipped bit", cells::flipped_bit),
    ("backup and restore", cells::backup_and_restore),
    ("replacement", cells::replacement),
];

/// The cells mostly wait, so this many run at once.
const WORKERS: usize = 3;

/// Whether the name contains one of the comma-separated words in this variable. An empty list selects all.
fn is_selected(variable: &str, name: &str) -> bool {
    env::var(variable).unwrap_or_default().split(',').any(|word| name.contains(word))
}

/// Replaces one cell of the page's table.
fn replace_table_cell(page: &str, kind: &str, column: usize, text: &str) -> String {
    let row = page.lines().find(|line| line.starts_with(&format!("| {kind} |"))).expect("each kind has a row");
    let mut cells: Vec<_> = row.split('|').map(str::trim).collect();
    let text = text.replace('|', "/");
    cells[column + 2] = &text;
    page.replacen(row, cells.join(" | ").trim(), 1)
}

fn page_path() -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/faults.md")
}

#[test]
fn documented_fault_matrix_is_complete_and_passing() {
    let page = fs::read_to_string(page_path()).unwrap();
    assert!(page.contains(&format!("| | {} |", FAULTS.map(|(fault, _)| fault).join(" | "))));
    for kind in DOCUMENTED_KINDS {
        let row = page.lines().find(|line| line.starts_with(&format!("| {kind} |"))).expect(kind);
        assert!(
            row.split('|').count() == FAULTS.len() + 3 && row.matches("**Client:**").count() == FAULTS.len(),
            "{row}"
        );
    }
}

#[test]
#[cfg(target_os = "linux")] // It needs LD_PRELOAD.
#[ignore = "starts the executable"]
fn keys_expire_after_restart_corrects_clocks() {
    cells::clocks_corrected_at_restart("raft");
}

#[test]
#[ignore = "starts the executable"]
fn raft_process_repairs_old_copy_by_itself() {
    cells::old_copy_with_stable_leader("raft");
}

#[test]
#[ignore = "starts the executable"]
fn raft_survives_full_filesystem() {
    if full_disk::can_mount() {
        full_disk::survive_full_disk("raft", 24);
    } else {
        quorumscope_testing::skip("`unshare -rm` cannot mount a tmpfs on this machine");
    }
}

mod nightly {
    use super::*;

    /// `FAULTS_ROWS` and `FAULTS_COLUMNS` select cells. With `BLESS` each result goes into the page, also a failure.
    #[test]
    #[ignore = "it takes minutes; `cargo xtask faults` runs it"]
    fn clusters_survive_fault_matrix() {
        let rows = CLUSTER_KINDS.into_iter().filter(|kind| is_selected("FAULTS_ROWS", kind));
        let columns = (0..FAULTS.len()).filter(|column| is_selected("FAULTS_COLUMNS", FAULTS[*column].0));
        let cells: Vec<_> = columns.flat_map(|column| rows.clone().map(move |kind| (kind, column))).collect();
        assert!(
            !cells.is_empty(),
            "no cell is selected; the rows are {CLUSTER_KINDS:?}, the columns {:?}",
            FAULTS.map(|(name, _)| name)
        );
        let cells = Mutex::new(cells.into_iter());
        let failures = Mutex::new(Vec::new());
        let next_cell = || cells.lock().unwrap().next();
        let run_cells = || {
            while let Some((kind, column)) = next_cell() {
                let (fault, run_fault_test) = FAULTS[column];
                let start = Instant::now();
                let result = panic::catch_unwind(|| run_fault_test(kind));
                let text = match &result {
                    Ok(CellResult { client, operator }) => format!("**Client:** {client}. **Operator:** {operator}."),
                    Err(_) => "**The test failed.**".to_owned(),
                };
                println!("{kind}, {fault}, {} s: {text}", start.elapsed().as_secs());
                let mut failures = failures.lock().unwrap();
                if result.is_err() {
                    failures.push((kind, fault));
                }
                if env::var_os("BLESS").is_some() && DOCUMENTED_KINDS.contains(&kind) {
                    fs::write(
                        page_path(),
                        replace_table_cell(&fs::read_to_string(page_path()).unwrap(), kind, column, &text),
                    )
                    .unwrap();
                }
            }
        };
        thread::scope(|scope| {
            for _ in 0..WORKERS {
                scope.spawn(run_cells);
            }
        });
        assert_eq!(failures.into_inner().unwrap(), []);
    }
}
