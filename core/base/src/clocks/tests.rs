//! Tests that the agreed time follows a majority of the clocks and ignores a minority.

use proptest::prelude::*;

use super::*;
use crate::rules::{AllOn, Switches};

const SECOND_US: i64 = 1_000_000;
const HOUR_US: i64 = 3_600 * SECOND_US;
const START_US: u64 = 1_000 * HOUR_US as u64;

/// A fully connected cluster whose nodes exchange clock readings ten times per second.
struct TestCluster {
    mono: MonoTime,
    /// How far each wall clock is ahead of the true time, in microseconds.
    offsets: Vec<i64>,
    /// `None` for a node that is down.
    nodes: Vec<Option<Clocks>>,
    voters: Vec<NodeId>,
    stamp_tolerance: Option<TimeDelta>,
}

impl TestCluster {
    fn with_offsets(offsets: &[i64]) -> Self {
        Self::with_tolerance(offsets, Some(TOLERANCE))
    }

    fn with_tolerance(offsets: &[i64], stamp_tolerance: Option<TimeDelta>) -> Self {
        let voters: Vec<_> = (0..offsets.len() as u32).map(NodeId).collect();
        let mut cluster = Self {
            mono: MonoTime(0),
            offsets: offsets.to_vec(),
            nodes: vec![None; offsets.len()],
            voters,
            stamp_tolerance,
        };
        for node in 0..offsets.len() {
            cluster.start(node, WallTime(0));
        }
        cluster.advance_secs(1);
        cluster
    }

    fn start(&mut self, node: usize, log_time: WallTime) {
        let mut clocks = Clocks::new(self.voters[node], self.stamp_tolerance, &AllOn, self.now(node));
        clocks.resume(self.mono, log_time);
        self.nodes[node] = Some(clocks);
    }

    fn now(&self, node: usize) -> Now {
        Now { mono: self.mono, wall: WallTime((START_US + self.mono.0).saturating_add_signed(self.offsets[node])) }
    }

    fn advance_secs(&mut self, seconds: u64) {
        for _ in 0..seconds * 10 {
            self.mono = self.mono + REVIEW_INTERVAL;
            let mut readings = Vec::new();
            for (node, clocks) in self.nodes.iter().enumerate() {
                if let Some(clocks) = clocks {
                    readings.push((self.voters[node], clocks.reading(self.now(node))));
                }
            }

            for node in 0..self.nodes.len() {
                let now = self.now(node);
                let Some(clocks) = &mut self.nodes[node] else { continue };
                for &(from, reading) in &readings {
                    if from != self.voters[node] {
                        clocks.on_reading(now.mono, from, reading);
                    }
                }
                clocks.review(now, &self.voters);
            }
        }
    }

    /// How far each running node's time is ahead of the true time, in microseconds.
    fn errors_us(&self) -> Vec<i64> {
        let true_time = WallTime(START_US + self.mono.0);
        let running = (0..self.nodes.len()).filter(|node| self.nodes[*node].is_some());
        running.map(|node| ahead_us(self.agreed_time(node), true_time)).collect()
    }

    fn agreed_time(&self, node: usize) -> WallTime {
        self.nodes[node].as_ref().unwrap().agreed().read(self.now(node)).wall
    }

    fn commit(&mut self, log_time: WallTime) {
        for clocks in self.nodes.iter_mut().flatten() {
            clocks.on_commit(self.mono, log_time);
        }
    }

    fn survey(&self, node: usize) -> ClockSurvey {
        self.nodes[node].as_ref().unwrap().survey(self.now(node), &self.voters).unwrap()
    }
}

proptest! {
    #![proptest_config(crate::property_config!(48))]

    #[test]
    fn one_faulty_clock_shifts_time_at_most_half_tolerance(
        voters in 3usize..=5,
        offsets in prop::collection::vec(prop_oneof![-99 * HOUR_US..99 * HOUR_US, -2 * SECOND_US..2 * SECOND_US], 1..5),
    ) {
        let mut initial_offsets = vec![0; voters];
        initial_offsets[0] = offsets[0];
        let mut cluster = TestCluster::with_offsets(&initial_offsets);
        for offset in offsets {
            cluster.offsets[0] = offset;
            cluster.advance_secs(2);
            let errors_us = cluster.errors_us();
            let is_close = errors_us.iter().all(|error| error.unsigned_abs() <= MAX_OWN_CLOCK_ERROR.0);
            prop_assert!(is_close, "{:?}", errors_us);
        }
    }
}

#[test]
fn faulty_clock_is_outvoted_with_one_voter_down() {
    for (voters, offset) in [(3, HOUR_US), (3, -HOUR_US), (4, HOUR_US), (4, -HOUR_US)] {
        let mut cluster = TestCluster::with_offsets(&vec![0; voters]);
        cluster.nodes[1] = None;
        cluster.advance_secs(5);
        cluster.offsets[0] = offset;
        cluster.advance_secs(20);
        assert_eq!(cluster.errors_us(), vec![0; voters - 1]);
        assert_eq!(cluster.survey(2).skews_us[..2], [(NodeId(2), 0), (NodeId(0), offset)]);
    }
}

#[test]
fn lagging_clock_learns_time_from_half_the_voters() {
    let mut cluster = TestCluster::with_offsets(&[-HOUR_US, 0, 0, 0]);
    cluster.nodes[1] = None;
    cluster.start(0, WallTime(0));
    cluster.advance_secs(5);
    assert!(
        cluster.errors_us().iter().all(|error| error.unsigned_abs() <= MAX_OWN_CLOCK_ERROR.0),
        "{:?}",
        cluster.errors_us()
    );
}

#[test]
fn evenly_split_clocks_agree_on_earlier_time() {
    let cluster = TestCluster::with_offsets(&[0, 0, 3 * SECOND_US, 3 * SECOND_US]);
    assert_eq!(cluster.errors_us(), [0; 4]);
    assert_eq!(cluster.survey(3).skews_us[0], (NodeId(3), 3 * SECOND_US));
    assert!(cluster.survey(3).opposed_by.is_empty());
}

#[test]
fn majority_forward_jump_is_followed_immediately() {
    let mut cluster = TestCluster::with_offsets(&[0; 3]);
    cluster.offsets = vec![72 * HOUR_US, 72 * HOUR_US, 0];
    cluster.advance_secs(1);
    assert_eq!(cluster.errors_us(), [72 * HOUR_US; 3]);
}

#[test]
fn majority_backward_jump_slews_at_nine_tenths() {
    let mut cluster = TestCluster::with_offsets(&[10 * SECOND_US; 4]);

    // All clocks jump back by 10 s. After 50 s, the agreed time has given up half of its lead.
    cluster.offsets = vec![0; 4];
    cluster.advance_secs(20);
    cluster.start(0, WallTime(START_US));
    cluster.advance_secs(30);
    assert_eq!(cluster.errors_us(), [5 * SECOND_US; 4]);
    assert_eq!(cluster.survey(0).lead, TimeDelta::from_secs(5));

    // After another 50 s, the clocks have caught up.
    cluster.advance_secs(50);
    assert_eq!(cluster.errors_us(), [0; 4]);
}

#[test]
fn time_resumes_from_log_ahead_of_clocks() {
    let mut cluster = TestCluster::with_tolerance(&[0; 3], None);
    let log_time = WallTime(START_US + cluster.mono.0 + HOUR_US as u64);
    for node in 0..3 {
        cluster.start(node, log_time);
    }
    cluster.advance_secs(10);
    assert_eq!(cluster.errors_us(), [HOUR_US - SECOND_US; 3]);
}

#[test]
fn time_continues_from_commit_ahead_of_clocks() {
    for (tolerance, margin) in [(None, SECOND_US / 2), (Some(TOLERANCE), SECOND_US)] {
        let mut cluster = TestCluster::with_tolerance(&[0; 4], tolerance);
        cluster.nodes[1] = None;
        cluster.commit(cluster.agreed_time(0) + TimeDelta(HOUR_US as u64));
        cluster.advance_secs(10);
        assert_eq!(cluster.errors_us(), [HOUR_US - margin - SECOND_US; 3]);
    }
}

/// Each timestamp is the latest that the replicas accept. Half of them restart after it.
#[test]
fn byzantine_timestamps_do_not_move_time() {
    let mut cluster = TestCluster::with_offsets(&[0; 4]);
    for _ in 0..20 {
        let stamp = cluster.agreed_time(0) + TOLERANCE;
        cluster.commit(stamp);
        cluster.start(0, stamp);
        cluster.start(1, stamp);
        cluster.advance_secs(1);
    }
    assert_eq!(cluster.errors_us(), [0; 4]);
}

/// The leader's clock gains so slowly that it would stay close to an agreed time that followed its timestamps.
#[test]
fn fast_leader_clock_does_not_move_time() {
    let mut cluster = TestCluster::with_tolerance(&[0; 3], None);
    for _ in 0..20 {
        cluster.offsets[0] += SECOND_US / 4;
        cluster.commit(cluster.agreed_time(0));
        cluster.advance_secs(1);
    }
    assert_eq!(cluster.errors_us(), [0; 3]);
}

#[test]
fn one_log_moves_only_estimate_and_local_time() {
    let mut cluster = TestCluster::with_tolerance(&[0; 3], None);
    let now = cluster.now(0);
    let stamp = now.wall + TimeDelta(HOUR_US as u64);
    let clocks = cluster.nodes[0].as_mut().unwrap();
    clocks.on_commit(now.mono, stamp);
    assert_eq!(clocks.log_time(now), stamp);

    cluster.advance_secs(10);
    let clocks = cluster.nodes[0].as_ref().unwrap();
    let continued = stamp + TimeDelta::from_millis(8_500);
    assert_eq!(clocks.log_time(cluster.now(0)), continued);
    assert_eq!(clocks.local().read(cluster.now(0)).wall, continued);
    assert_eq!(cluster.errors_us(), [0; 3]);
}

#[test]
fn delayed_readings_do_not_turn_time_back() {
    let mut cluster = TestCluster::with_offsets(&[0; 3]);
    let late_reading = cluster.nodes[1].as_ref().unwrap().reading(cluster.now(1));
    cluster.mono = cluster.mono + TimeDelta::from_secs(20);
    let now = cluster.now(0);
    let clocks = cluster.nodes[0].as_mut().unwrap();
    for peer in &cluster.voters[1..] {
        clocks.on_reading(now.mono, *peer, late_reading);
    }
    clocks.review(now, &cluster.voters);
    assert_eq!(clocks.agreed().read(now), now);
}

#[test]
fn leader_without_majority_keeps_log_time() {
    let now = Now { mono: MonoTime(7), wall: WallTime(START_US) };
    let voters = [1, 2, 3].map(NodeId);
    let agreed_time_under = |rules: Switches| {
        let mut clocks = Clocks::new(NodeId(1), None, &rules, now);
        clocks.resume(now.mono, WallTime(5));
        clocks.review(now, &voters);
        assert_eq!(clocks.survey(now, &voters), None);
        clocks.agreed().read(now).wall
    };
    assert_eq!(agreed_time_under(Switches::all_on()), WallTime(5));
    assert_eq!(agreed_time_under(Switches::all_on().without(Rule::MajorityConfirmsTime)), now.wall);
}

#[test]
fn survey_lists_opposing_voters() {
    let mut cluster = TestCluster::with_offsets(&[0; 4]);
    let now = cluster.now(0);
    let later_reading = ClockReading { wall: now.wall, floor: WallTime(START_US + HOUR_US as u64) };
    for (peer, opponents) in [(1, vec![]), (2, vec![NodeId(1), NodeId(2)])] {
        cluster.nodes[0].as_mut().unwrap().on_reading(now.mono, NodeId(peer), later_reading);
        assert_eq!(cluster.survey(0).opposed_by, opponents);
    }
}
