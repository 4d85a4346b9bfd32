//! Checks folding and scrolling for arbitrary logs and panel sizes.

use std::collections::BTreeSet;
use std::sync::Arc;

use proptest::prelude::*;
use quorumscope_core::entry::{DurabilityClass, Entry, EntryKind, Tags};
use quorumscope_core::snapshot::LogBase;
use quorumscope_core::types::{ClientId, LogIndex, NodeId, RequestNumber, Term, WallTime};
use quorumscope_lab::state::{Liveness, NodeView};
use quorumscope_view::View;

use super::sheet::Sheet;
use super::tests::{PANEL_SIZE, find_by_class};
use super::{draw, height, scroll_range, scrolled};
use crate::draw::TableOptions;
use crate::draw::round_tests::{find_by_test_id, run_timeline, texts};
use crate::scene::columns::Column;
use crate::scene::layout::Size;
use crate::shape::legibility_faults;

/// A log's number of discarded entries, and its numbers of further entries in term 1 and in a term of its own.
type LogShape = (u64, u64, u64);

fn cluster_with_logs(logs: &[LogShape]) -> View {
    let mut view = View::default();
    for (id, &(base, shared_count, own_count)) in (1..).zip(logs) {
        let entry = |index| Entry {
            index: LogIndex(index),
            term: Term(if index <= base + shared_count { 1 } else { 1 + u64::from(id) }),
            kind: EntryKind::Tick,
            log_time: WallTime(0),
            client: ClientId(0),
            number: RequestNumber(0),
            class: DurabilityClass::Critical,
            tags: Tags::new(),
            payload: bytes::Bytes::new(),
        };
        let log = (base + 1..=base + shared_count + own_count).map(entry).map(Arc::new).collect();
        let base = LogBase { index: LogIndex(base), term: Term(1) };
        view.nodes.insert(NodeId(id), NodeView { liveness: Liveness::Up, base, log, ..NodeView::default() });
        view.voters.push(NodeId(id));
    }
    view
}

fn arbitrary_logs() -> impl Strategy<Value = Vec<LogShape>> {
    let log = (
        prop_oneof![3 => Just(0_u64), 1 => 0..30_u64],
        prop_oneof![3 => Just(40_u64), 1 => 0..60_u64],
        prop_oneof![Just(0_u64), 0..20_u64],
    );
    prop::collection::vec(log, 1..=7)
}

fn held_indexes(view: &View) -> BTreeSet<LogIndex> {
    view.nodes.values().flat_map(|node| &node.log).map(|entry| entry.index).collect()
}

proptest! {
    #![proptest_config(quorumscope_testing::property_config!(48))]

    #[test]
    fn folding_keeps_first_divergence(
        logs in arbitrary_logs(),
        width in 340.0..2560.0,
        extra_height in prop_oneof![Just(0.0), 0.0..900.0],
        scroll in prop::option::of((0..120_u64).prop_map(LogIndex)),
    ) {
        let view = cluster_with_logs(&logs);
        let size = Size { width, height: height(&view, width) + extra_height };
        let table = Sheet::new(&view, &TableOptions::logs(size), scroll).table;

        let log_lengths = logs.iter().map(|(discarded, shared_count, own_count)| discarded + shared_count + own_count);
        let last_index = log_lengths.max().unwrap_or(0);
        let diverges = |index: &LogIndex| {
            let terms: BTreeSet<_> = view.nodes.values().filter_map(|node| Some(node.entry(*index)?.term)).collect();
            terms.len() > 1 || view.nodes.values().any(|node| node.last_index() < *index)
        };
        let first_divergence = (1..=last_index).map(LogIndex).find(diverges);
        let target = scroll.filter(|index| held_indexes(&view).contains(index));
        for index in first_divergence.into_iter().chain(target) {
            prop_assert!(table.columns.contains(&Column::Index(index)), "{index:?} in {:?}", table.columns);
        }

        for (row, node) in table.rows.iter().zip(view.nodes.values()) {
            prop_assert_eq!(row.cells.iter().map(|cell| cell.count).sum::<u64>(), node.log.len() as u64);
        }

        let has_fold = table.columns.iter().any(|column| matches!(column, Column::Fold(..)));
        prop_assert_eq!(scroll_range(&view, &TableOptions::logs(size)).is_some(), has_fold);
        prop_assert_eq!(legibility_faults(&draw(&view, &TableOptions::logs(size), scroll, None), size, &[]), Vec::<String>::new());
    }

    #[test]
    fn single_steps_reach_every_index(logs in arbitrary_logs(), width in 340.0..1600.0) {
        let view = cluster_with_logs(&logs);
        let size = Size { width, height: height(&view, width) };
        let mut scroll = None;
        for step in [-1, 1] {
            let mut unseen = held_indexes(&view);
            loop {
                let columns = Sheet::new(&view, &TableOptions::logs(size), scroll).table.columns;
                unseen.retain(|index| !columns.contains(&Column::Index(*index)));
                let next = scrolled(&view, &TableOptions::logs(size), scroll, step);
                if next == scroll {
                    break;
                }
                scroll = next;
            }
            prop_assert!(unseen.is_empty(), "{unseen:?}");
        }
        prop_assert_eq!(scroll, None, "the table follows the end again");
    }
}

#[test]
fn only_agreed_ranges_are_called_equal() {
    let shapes = draw(
        &cluster_with_logs(&[(0, 5_000, 0), (0, 1_001, 20)]),
        &TableOptions::logs(Size { height: 100.0, ..PANEL_SIZE }),
        None,
        None,
    );
    let folds: Vec<_> = find_by_test_id(&shapes, "fold").iter().flat_map(|fold| texts(fold.children())).collect();
    assert_eq!(folds, ["1000 equal", "3993 more", "1000 equal", "19 more"]);

    let behind_snapshot =
        draw(&cluster_with_logs(&[(100, 5, 0), (0, 0, 50)]), &TableOptions::logs(PANEL_SIZE), None, None);
    assert!(texts(&behind_snapshot).contains(&"49 more".into()), "{:?}", texts(&behind_snapshot));

    let partly_compacted =
        texts(&draw(&cluster_with_logs(&[(30, 70, 0), (0, 100, 0)]), &TableOptions::logs(PANEL_SIZE), None, None));
    let equal_counts = partly_compacted.iter().filter_map(|text| text.strip_suffix(" equal")?.parse::<u64>().ok());
    assert!(equal_counts.max() <= Some(70), "{partly_compacted:?}");
}

#[test]
fn figure_7_shows_every_term() {
    let logs = [
        "1 1 1 4 4 5 5 6 6 6",
        "1 1 1 4 4 5 5 6 6",
        "1 1 1 4",
        "1 1 1 4 4 5 5 6 6 6 6",
        "1 1 1 4 4 5 5 6 6 6 7 7",
        "1 1 1 4 4 4 4",
        "1 1 1 2 2 2 3 3 3 3 3",
    ];
    let lines: Vec<_> = (1..).zip(logs).map(|(node, log)| format!("n{node} = '{log}'")).collect();
    let mut timeline = run_timeline(&format!("nodes = 7\n[logs]\n{}", lines.join("\n")), 1);
    for (width, height) in [(360.0, 233.0), (360.0, 420.0), (487.0, 420.0), (706.0, 218.0), (1800.0, 1100.0)] {
        let size = Size { width, height };
        let shapes = draw(timeline.view_at(u64::MAX), &TableOptions::logs(size), None, None);
        let terms: Vec<_> = find_by_class(&shapes, "entry-term").into_iter().cloned().collect();
        assert_eq!(texts(&terms).join(" ").replace("term ", "").replace('t', ""), logs.join(" "), "{size:?}");
        assert_eq!(legibility_faults(&shapes, size, &[]), Vec::<String>::new());
    }
}
