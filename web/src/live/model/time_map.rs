//! Maps the progress of a slow-motion replay to the time of the run.
//!
//! A constant speed would hide the messages: on loopback one takes 50 µs, between disk syncs of several milliseconds.
//! So every message gets at least one *hop* of screen time, and all waiting shares one more.

use litemap::LiteMap;
use quorumscope_core::internal::small_sort;
use quorumscope_core::record::{Body, Names, Record};
use quorumscope_core::types::{RecordId, Time};
use quorumscope_view::timeline::Timeline;
use quorumscope_view::view_model::{self, MessageKind};

use super::PeriodKind;
use crate::scene::motion::Micros;

/// The maximum number of records to examine, so that a map takes less than a frame to build.
const MAX_RECORDS: u64 = 4_096;

/// The maximum number of messages that get a hop. One PBFT round of seven replicas has about 100.
const MAX_FLIGHTS: usize = 128;

/// An increasing, piecewise linear function from hops to time.
pub(super) struct TimeMap {
    /// The corners of the function. The first is at zero hops.
    points: Vec<Point>,
}

#[derive(Clone, Copy)]
struct Point {
    /// The number of hops since the start.
    hops: f64,
    time: Micros,
}

impl TimeMap {
    pub(super) fn new(timeline: &Timeline, kind: &PeriodKind, start: Time, end: Time) -> Self {
        let flights = find_flights(timeline, kind, start, end);
        let times = small_sort::set(flights.iter().flatten().copied().chain([end]));

        let mut points = vec![Point { hops: 0.0, time: Micros::from(start) }];
        let mut hops = 0.0;
        let mut previous_time = start;
        for time in times.into_iter().filter(|time| *time > start) {
            let in_flight = flights.iter().filter(|[departed, arrived]| *departed <= previous_time && time <= *arrived);
            let shortest_flight =
                in_flight.map(|[departed, arrived]| *arrived - *departed).min().unwrap_or(end - start);
            // The shortest message in flight takes one hop. Without one, the whole period does.
            hops += (time - previous_time).0 as f64 / shortest_flight.0 as f64;
            points.push(Point { hops, time: Micros::from(time) });
            previous_time = time;
        }
        Self { points }
    }

    /// The length of the replay in hops.
    pub(super) fn total_hops(&self) -> f64 {
        self.points.last().map_or(0.0, |point| point.hops)
    }

    /// The time at `progress`, which starts at 0. From 1 on, the result is the end.
    pub(super) fn time_at(&self, progress: f64) -> Micros {
        let hops = progress * self.total_hops();
        for pair in self.points.windows(2) {
            if let [start, end] = *pair
                && hops < end.hops
            {
                return start.time + (end.time - start.time) * (hops - start.hops) / (end.hops - start.hops);
            }
        }
        self.points.last().map_or(Micros::ZERO, |point| point.time)
    }
}

/// The departure and arrival times of the period's messages between `from` and `to`.
fn find_flights(timeline: &Timeline, kind: &PeriodKind, from: Time, to: Time) -> Vec<[Time; 2]> {
    let end_position = timeline.position_at(to);
    let first_position =
        timeline.position_at(Time(from.0.saturating_sub(1))).max(end_position.saturating_sub(MAX_RECORDS));

    let mut departures = LiteMap::new_vec();
    let mut flights = Vec::new();
    let mut unrelated_delivery = None;
    for record in (first_position..end_position).filter_map(|position| timeline.record(position)) {
        if let Body::Departed { message, .. } = &record.body {
            if let Some(departed) = departures.get_mut(message) {
                *departed = record.at;
            }
        } else if let Body::Delivered { message } = &record.body {
            match departures.get(message) {
                Some(departed) => flights.push([*departed, record.at]),
                None => unrelated_delivery = Some(record.id),
            }
        } else if departures.len() < MAX_FLIGHTS && sends_period_message(&record, kind, unrelated_delivery) {
            departures.insert(record.id, record.at);
        }
    }
    flights
}

fn sends_period_message(record: &Record, period: &PeriodKind, unrelated_delivery: Option<RecordId>) -> bool {
    let Body::Sent { message, .. } = &record.body else {
        let is_client_message = matches!(record.body, Body::RequestSent { .. } | Body::ResponseSent { .. });
        return is_client_message && matches!(period, PeriodKind::Request(Some(_)));
    };
    let kind = view_model::peer_message_display(message, Names::NONE).kind;
    if kind == MessageKind::AppendReply && record.cause == unrelated_delivery {
        // The reply to a heartbeat.
        return false;
    }

    match period {
        PeriodKind::Snapshot(_) => matches!(kind, MessageKind::Snapshot | MessageKind::SnapshotReply),
        PeriodKind::LeaderChange(_) => !matches!(kind, MessageKind::Query | MessageKind::Forwarded),
        PeriodKind::Request(_) => !matches!(kind, MessageKind::Query | MessageKind::Heartbeat),
    }
}
