//! Tests that a chart holds the run's own messages, in the phases of its protocol.

use quorumscope_core::types::{NodeId, Term, Time};
use quorumscope_lab::scenario::{Run, Scenario};

use super::{Chart, Charts};
use crate::lanes::FlightEnd;
use crate::timeline::{MarkKind, Timeline};
use crate::view_model::Glyph;

const PBFT: &str = include_str!("../../../../scenarios/pbft-silent-primary.toml");
const DUEL: &str = include_str!("../../../../scenarios/paxos-duelling-proposers.toml");
const HYBRID: &str = include_str!("../../../../scenarios/hybrid-calm.toml");
const HOTSTUFF: &str = include_str!("../../../../scenarios/hotstuff-silent-leader.toml");
const RAFT: &str = include_str!("../../../../scenarios/leader-lost.toml");

fn run_scenario(toml: &str, until_ms: u64) -> Timeline {
    let mut run = Run::new(&Scenario::from_toml(toml).expect("it can be read")).expect("it can run");
    run.run_until(Time(until_ms * 1_000));
    let mut timeline = Timeline::new();
    timeline.push(run.take_records());
    timeline
}

fn chart_at(timeline: &Timeline, time_ms: u64) -> Chart {
    Charts::default().chart_if_changed(timeline, Time(time_ms * 1_000)).expect("the first call returns a chart")
}

fn message_counts(chart: &Chart) -> Vec<(&'static str, usize)> {
    chart.columns.iter().map(|column| (column.phase, column.flights.len())).collect()
}

/// PBFT §4.2: the primary multicasts a pre-prepare, each backup a prepare, and each replica a commit.
#[test]
fn pbft_normal_case_matches_paper_figure() {
    let timeline = run_scenario(PBFT, 900);
    let first_chart = chart_at(&timeline, 500);
    assert_eq!(
        message_counts(&first_chart),
        [("request", 1), ("pre-prepare", 3), ("prepare", 9), ("commit", 12), ("reply", 4)]
    );
    assert_eq!(first_chart.columns[0].title, "View 0, sequence number 2: set x = 1");
    assert!((500..600).step_by(7).all(|ms| chart_at(&timeline, ms) == first_chart));
}

#[test]
fn view_change_shows_crashed_primary_and_losses() {
    let timeline = run_scenario(PBFT, 2_100);
    let view_change = chart_at(&timeline, 1_915);
    assert_eq!(message_counts(&view_change), [("view-change", 9), ("new-view", 3)]);
    assert!(view_change.columns.iter().all(|column| column.down == [NodeId(1)]));
    assert_eq!(view_change.flights().filter(|flight| matches!(flight.end, FlightEnd::Lost(..))).count(), 4);
    assert_eq!(chart_at(&timeline, 2_050).columns[0].title, "View 1, sequence number 3: set x = 2");
}

/// The primary crashes at 1 s, and a request waits from 1.1 s until the view change.
#[test]
fn chart_shows_no_view_before_it_begins() {
    let timeline = run_scenario(PBFT, 2_100);
    assert_eq!(chart_at(&timeline, 991).columns[0].title, "View 0, sequence number 2: set x = 1");
    for ms in (1_100..1_900).step_by(100) {
        assert_eq!(chart_at(&timeline, ms).columns[0].title, "Request, not ordered yet: set x = 2", "at {ms} ms");
    }
}

#[test]
fn duelling_proposers_show_rejected_accept() {
    let duel = chart_at(&run_scenario(DUEL, 200), 112);
    let column_index = |phase, round| {
        duel.columns.iter().position(|column| (column.phase, &*column.round) == (phase, round)).expect(round)
    };

    // Ballot 3 starts between the two phases of ballot 2.
    assert!(column_index("prepare", "2.n2") < column_index("prepare", "3.n3"));
    assert!(column_index("prepare", "3.n3") < column_index("accept", "2.n2"));

    // The acceptors therefore reject the value of ballot 2.
    let rejected_column = &duel.columns[column_index("accepted", "2.n2")];
    assert!(rejected_column.flights.iter().all(|flight| flight.display.glyph == Some(Glyph::Minus)));
    assert_eq!(
        (rejected_column.term, duel.columns[column_index("prepare", "3.n3")].term),
        (Some(Term(2)), Some(Term(3)))
    );
}

#[test]
fn chart_messages_match_space_time_diagram() {
    for (toml, cursor_ms, expected_phases) in [
        (RAFT, 1_020, &["request", "AppendEntries", "response", "reply"][..]),
        (HYBRID, 30, &["request", "append", "ack", "prepared", "confirm", "committed", "reply"]),
        (HOTSTUFF, 20, &["proposal", "vote", "QC", "proposal"]),
        (PBFT, 20, &["request", "pre-prepare"]),
    ] {
        let mut timeline = run_scenario(toml, cursor_ms + 200);
        let chart = chart_at(&timeline, cursor_ms);
        let lanes = timeline.lanes(Time(0), Time((cursor_ms + 200) * 1_000));

        let actual_phases: Vec<&str> = chart.columns.iter().map(|column| column.phase).collect();
        assert!(actual_phases.starts_with(expected_phases), "{actual_phases:?}");
        for flight in chart.flights() {
            assert_eq!(lanes.flights.iter().find(|other| other.key == flight.key), Some(flight));
        }
    }
}

#[test]
fn stalled_round_shows_unreached_phases() {
    let toml = "name = 'few'\nprotocol = 'pbft'\nnodes = 4\nuntil = '1s'\n[[client]]\nid = 'c1'\n\
                [[step]]\nat = '0s'\ncrash = 'n3'\n[[step]]\nat = '0s'\ncrash = 'n4'";
    let stalled_chart = chart_at(&run_scenario(toml, 90), 80);
    assert_eq!(
        message_counts(&stalled_chart),
        [("request", 1), ("pre-prepare", 3), ("prepare", 3), ("commit", 0), ("reply", 0)]
    );
    assert_eq!(chart_at(&Timeline::new(), 0), Chart::default());
}

#[test]
fn rotating_leaders_mark_only_timed_out_views() {
    let timeline = run_scenario(HOTSTUFF, 1_600);
    let kinds = timeline.marks().iter().map(|mark| mark.kind).filter(|kind| *kind != MarkKind::Commit);
    assert_eq!(kinds.take(2).collect::<Vec<_>>(), [MarkKind::Crash, MarkKind::Election]);
    let election_marks = timeline.marks().iter().filter(|mark| mark.kind == MarkKind::Election).count();
    assert!(election_marks <= 2 && timeline.terms().len() > 20, "{election_marks} marks");
}
