//! Tests of the progress checks, on samples that are 100 ms apart.

use super::*;
use quorumscope_core::record::Names;

const BOUNDS: Bounds = Bounds {
    quorum: 2,
    response: TimeDelta::from_secs(2),
    view_changes: Some(3),
    latency: Some(TimeDelta::from_millis(200)),
};

/// The time that a lagging replica has to catch up.
const ALLOWANCE: TimeDelta = TimeDelta::from_secs(5);

/// Sample `tick` of a cluster of three that commits one operation per sample.
fn healthy_sample(tick: u64) -> Sample {
    let replica = |node| ReplicaSample { node: NodeId(node), is_voter: true, applied: LogIndex(tick) };
    Sample {
        at: Time(tick * 100_000),
        committed: LogIndex(tick),
        view: Term(1),
        replicas: (1..=3).map(replica).collect(),
        clients: vec![ClientSample {
            client: ClientId(1),
            operations: tick,
            max_think_time: TimeDelta::from_millis(50),
        }],
    }
}

/// The violations in 20 s of healthy samples after `change`.
fn violations_after(bounds: Bounds, change: impl Fn(u64, &mut Sample)) -> Vec<Violation> {
    let sample = |tick| {
        let mut sample = healthy_sample(tick);
        change(tick, &mut sample);
        sample
    };
    let mut checks = ProgressChecks::new(bounds, &sample(0), Names::NONE);
    for tick in 0..200 {
        checks.observe(&sample(tick), &|_| ALLOWANCE);
    }
    checks.take_findings()
}

fn single_violation(violations: Vec<Violation>, property: &str) -> Violation {
    assert_eq!(violations.iter().map(|violation| violation.property.as_str()).collect::<Vec<_>>(), [property]);
    violations[0].clone()
}

#[test]
fn replica_may_trail_or_return_in_time() {
    let trail_slightly =
        |tick: u64, sample: &mut Sample| sample.replicas[2].applied.0 = tick.saturating_sub(LAG_SAMPLES);
    assert_eq!(violations_after(BOUNDS, trail_slightly), []);
    let catch_up_late = |tick: u64, sample: &mut Sample| {
        if tick < 60 {
            sample.replicas[2].applied = LogIndex::ZERO;
        }
    };
    assert_eq!(violations_after(BOUNDS, catch_up_late), []);
}

#[test]
fn replica_that_installs_only_old_snapshots_fails() {
    let install_old_snapshots =
        |tick: u64, sample: &mut Sample| sample.replicas[2].applied.0 = (tick / 20 * 20).saturating_sub(20);
    let violation = single_violation(violations_after(BOUNDS, install_old_snapshots), REPLICAS_CONVERGE);
    let detail = "n3 is reachable, but has been behind since 900 ms, and its links allow it to catch up in 5000 ms: it \
                  went from index 0 to 40, and the cluster has committed 60";
    assert_eq!((violation.node, violation.detail.as_str()), (Some(NodeId(3)), detail));
}

#[test]
fn starved_client_fails_although_others_commit() {
    let starve_client = |tick: u64, sample: &mut Sample| sample.clients[0].operations = tick.min(10);
    let violation =
        single_violation(violations_after(Bounds { latency: None, ..BOUNDS }, starve_client), COMMITS_UNDER_LOAD);
    assert!(violation.detail.contains("c1 has had no response since 1000 ms"), "{}", violation.detail);
    assert!(violation.detail.ends_with("went from 10 to 31"), "{}", violation.detail);
}

#[test]
fn client_may_wait_while_quorum_catches_up() {
    let stall_quorum = |tick: u64, sample: &mut Sample| {
        if tick < 55 {
            sample.clients[0].operations = 0;
            sample.replicas[1].applied = LogIndex::ZERO;
            sample.replicas[2].applied = LogIndex::ZERO;
        }
    };
    assert_eq!(violations_after(BOUNDS, stall_quorum), []);
}

#[test]
fn view_changes_are_bounded_within_an_instance() {
    let change_views_up_to =
        |max_view: u64| move |tick: u64, sample: &mut Sample| sample.view = Term((tick / 10).min(max_view));
    assert_eq!(violations_after(BOUNDS, change_views_up_to(3)), []);
    assert_eq!(single_violation(violations_after(BOUNDS, change_views_up_to(4)), VIEWS_STABILIZE).at, Time(4_000_000));
    assert_eq!(violations_after(Bounds { view_changes: None, ..BOUNDS }, change_views_up_to(20)), []);
    assert_eq!(violations_after(BOUNDS, |tick, sample| sample.view = Term(tick % 40 / 10).in_instance(tick / 40)), []);
}

#[test]
fn mean_latency_is_bounded_after_settling() {
    let complete_once_in =
        |ticks: u64| move |tick: u64, sample: &mut Sample| sample.clients[0].operations = tick / ticks;
    assert_eq!(violations_after(BOUNDS, complete_once_in(2)), []);
    assert!(
        single_violation(violations_after(BOUNDS, complete_once_in(4)), LATENCY_UNDER_LOAD)
            .detail
            .contains("only 13 operations since 2000 ms")
    );
    assert_eq!(violations_after(Bounds { response: TimeDelta::from_secs(16), ..BOUNDS }, complete_once_in(4)), []);
}
