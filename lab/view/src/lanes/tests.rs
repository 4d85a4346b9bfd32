//! Tests that the space-time diagram matches the records.

use quorumscope_core::record::Body;
use quorumscope_core::types::{NodeId, Time};
use quorumscope_lab::scenario::{Run, Scenario};
use quorumscope_lab::state::Liveness;

use super::{FlightEnd, Lanes};
use crate::timeline::Timeline;

const PBFT: &str = include_str!("../../../../scenarios/pbft-silent-primary.toml");
const HYBRID: &str = include_str!("../../../../scenarios/hybrid-calm.toml");
const HOTSTUFF: &str = include_str!("../../../../scenarios/hotstuff-silent-leader.toml");
const RAFT: &str = include_str!("../../../../scenarios/leader-lost.toml");

fn run_scenario(toml: &str, until_ms: u64) -> Timeline {
    let scenario = Scenario::from_toml(toml).expect("the scenario can be read");
    let mut run = Run::new(&scenario).expect("the scenario can run");
    run.run_until(Time(until_ms * 1_000));
    let mut timeline = Timeline::new();
    timeline.push(run.take_records());
    timeline
}

fn lanes_between(timeline: &mut Timeline, from_ms: u64, to_ms: u64) -> Lanes {
    timeline.lanes(Time(from_ms * 1_000), Time(to_ms * 1_000))
}

#[test]
fn message_outcomes_match_records() {
    for toml in [PBFT, HYBRID, HOTSTUFF, RAFT] {
        let mut timeline = run_scenario(toml, 2_000);
        let lanes = lanes_between(&mut timeline, 0, 2_000);
        assert_eq!(lanes.omitted, 0);
        let records = || (0..timeline.len()).filter_map(|position| timeline.record(position));

        // Each flight that has ended has a matching record.
        let mut arrived = 0;
        let mut lost = 0;
        for flight in &lanes.flights {
            let is_end = |body: &Body| match (flight.end, body) {
                (FlightEnd::Arrived(_), Body::Delivered { message }) => *message == flight.key.0,
                (FlightEnd::Lost(_, reason), Body::Dropped { message, reason: recorded_reason }) => {
                    *message == flight.key.0 && reason == *recorded_reason
                }
                _ => false,
            };
            match flight.end {
                FlightEnd::Arrived(at) | FlightEnd::Lost(at, _) => {
                    assert!(at >= flight.departed);
                    assert!(records().any(|record| record.at == at && is_end(&record.body)), "{flight:?}");
                }
                FlightEnd::InFlight(arrives) => assert!(arrives.is_none_or(|at| at >= Time(2_000_000)), "{flight:?}"),
            }
            arrived += u32::from(matches!(flight.end, FlightEnd::Arrived(_)));
            lost += u32::from(matches!(flight.end, FlightEnd::Lost(..)));
        }

        // The totals match the records.
        let count_records =
            |predicate: &dyn Fn(&Body) -> bool| records().filter(|record| predicate(&record.body)).count() as u32;
        assert_eq!(arrived, count_records(&|body| matches!(body, Body::Delivered { .. })));
        // A message that waits for a write is never sent if its sender crashes first.
        assert!(lost <= count_records(&|body| matches!(body, Body::Dropped { .. })) && lost > 0);
    }
}

#[test]
fn window_includes_messages_sent_before_it() {
    let mut timeline = run_scenario(HOTSTUFF, 600);
    let all_flights = lanes_between(&mut timeline, 0, 600).flights;
    for from_ms in [200, 303, 411] {
        let window_flights = lanes_between(&mut timeline, from_ms, from_ms + 50).flights;
        for flight in &all_flights {
            let end_time = match flight.end {
                FlightEnd::Arrived(at) | FlightEnd::Lost(at, _) => at,
                FlightEnd::InFlight(_) => Time(u64::MAX),
            };
            let overlaps_window = flight.departed <= Time((from_ms + 50) * 1_000) && end_time >= Time(from_ms * 1_000);
            assert_eq!(
                overlaps_window,
                window_flights.iter().any(|other| other.key == flight.key),
                "{from_ms}: {flight:?}"
            );
        }
    }
}

#[test]
fn crash_and_restart_split_node_lane() {
    let mut timeline = run_scenario(HYBRID, 4_400);
    let lanes = lanes_between(&mut timeline, 900, 4_400);
    let n1_states: Vec<(Liveness, u64)> = lanes
        .intervals
        .iter()
        .filter(|interval| interval.node == NodeId(1))
        .map(|interval| (interval.state.liveness, interval.from.0 / 1_000))
        .collect();
    let crash = n1_states.iter().find(|(liveness, _)| *liveness == Liveness::Crashed);
    assert_eq!(crash, Some(&(Liveness::Crashed, 1_000)), "{n1_states:?}");
    assert!(n1_states.contains(&(Liveness::Up, 4_000)), "{n1_states:?}");

    for pair in lanes.intervals.iter().filter(|interval| interval.node == NodeId(1)).collect::<Vec<_>>().windows(2) {
        assert_eq!(pair[0].to, Some(pair[1].from), "a lane has no gaps");
    }
}

#[test]
fn rounds_follow_protocol_phases_in_order() {
    for (toml, expected_phases) in [
        (PBFT, &["pre-prepare", "prepare", "commit"][..]),
        (HYBRID, &["append", "acknowledge", "name"]),
        (HOTSTUFF, &["propose", "vote"]),
        (RAFT, &["replicate"]),
    ] {
        let mut timeline = run_scenario(toml, 900);
        let rounds = lanes_between(&mut timeline, 0, 900).rounds;
        let complete_round = rounds
            .iter()
            .find(|round| round.span().1.is_some())
            .unwrap_or_else(|| panic!("{expected_phases:?}: {rounds:?}"));
        assert_eq!(complete_round.phases.iter().map(|phase| phase.name).collect::<Vec<_>>(), expected_phases);
        for pair in complete_round.phases.windows(2) {
            assert_eq!(pair[0].to, Some(pair[1].from));
            assert!(pair[0].from <= pair[1].from);
        }
    }
}
