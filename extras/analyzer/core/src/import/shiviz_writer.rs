//! Exports an analysis with arrows as a ShiViz log.
//!
//! Each lane becomes a host. Everything that happens in one lane at one time is a single event, and the vector clocks
//! follow the arrows. ShiViz draws an arrow only if it advances the receiver's clock, and cannot draw lost messages.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::rc::Rc;

use crate::{Analysis, LaneId, Timestamp};

use super::shiviz::CLOCK_FIRST;

/// The output size limit, well above what ShiViz can display. Each event repeats its whole clock, so the log can be far
/// larger than the analysis.
const MAX_WRITTEN_BYTES: usize = 256 << 20;

type Clock<'a> = BTreeMap<&'a str, u64>;

#[derive(Default)]
struct Event<'a> {
    marks: Vec<&'a str>,
    /// Indexes into `Analysis::arrows`.
    sends: Vec<usize>,
    receives: Vec<usize>,
}

pub(crate) fn write(analysis: &Analysis) -> Result<String, String> {
    // A message with zero latency is received in a second round, after all sends at that time.
    let mut events: BTreeMap<(Timestamp, bool, LaneId), Event<'_>> = BTreeMap::new();
    for mark in &analysis.marks {
        let Some(lane) = mark.lane else { continue };
        events.entry((mark.at, false, lane)).or_default().marks.push(&mark.text);
    }
    for (index, arrow) in analysis.arrows.iter().enumerate() {
        events.entry((arrow.sent, false, arrow.from)).or_default().sends.push(index);
        if let Some(received) = arrow.received {
            let is_second_round = received <= arrow.sent;
            let key = (received.max(arrow.sent), is_second_round, arrow.to);
            events.entry(key).or_default().receives.push(index);
        }
    }

    let hosts = unique_host_names(analysis);
    let host_name = |lane: LaneId| hosts[lane.0 as usize].as_str();
    let mut clocks: BTreeMap<LaneId, Clock<'_>> = BTreeMap::new();
    let mut clocks_in_flight: BTreeMap<usize, Rc<Clock<'_>>> = BTreeMap::new();
    let mut log = format!("{CLOCK_FIRST}\n\n");
    for ((_, _, lane), event) in events {
        let clock = clocks.entry(lane).or_default();
        for sender_clock in event.receives.iter().filter_map(|arrow| clocks_in_flight.remove(arrow)) {
            for (other_host, count) in sender_clock.iter() {
                let entry = clock.entry(other_host).or_insert(*count);
                *entry = (*entry).max(*count);
            }
        }

        *clock.entry(host_name(lane)).or_default() += 1;
        let shared_clock = Rc::new(clock.clone());
        clocks_in_flight.extend(event.sends.iter().map(|arrow| (*arrow, shared_clock.clone())));

        let receives = event.receives.iter().map(|index| &analysis.arrows[*index]);
        let sends = event.sends.iter().map(|index| &analysis.arrows[*index]);
        let mut texts: Vec<_> = event.marks.iter().map(|text| (*text).to_owned()).collect();
        if texts.is_empty() {
            texts.extend(receives.map(|arrow| format!("receive {} from {}", arrow.text, host_name(arrow.from))));
            texts.extend(sends.map(|arrow| format!("send {} to {}", arrow.text, host_name(arrow.to))));
        }

        // JavaScript also treats U+2028 and U+2029 as line terminators.
        let text = texts.join("; ").replace(['\n', '\r', '\u{2028}', '\u{2029}'], " ");
        let _ = writeln!(log, "{} {}\n{text}", host_name(lane), serde_json::to_string(clock).unwrap_or_default());
        if log.len() > MAX_WRITTEN_BYTES {
            return Err(format!(
                "The ShiViz log would exceed {} MiB; convert a smaller part.",
                MAX_WRITTEN_BYTES >> 20
            ));
        }
    }
    Ok(log)
}

/// Returns a unique host name without whitespace for each lane.
fn unique_host_names(analysis: &Analysis) -> Vec<String> {
    let is_forbidden = |c: char| c.is_whitespace() || c.is_control() || "\"\\".contains(c);
    let mut used_names = BTreeSet::<String>::new();
    let mut hosts = Vec::new();
    for (index, lane) in analysis.lanes.iter().enumerate() {
        let mut name = lane.name.replace(is_forbidden, "_");
        while name.is_empty() || used_names.contains(&name) {
            name += &format!("_{index}");
        }
        used_names.insert(name.clone());
        hosts.push(name);
    }
    hosts
}
