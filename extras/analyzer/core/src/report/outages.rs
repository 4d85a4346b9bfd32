//! Describes the times without a leader, which lie between the end of one leadership and the start of the next.

use crate::{Analysis, Axis, Timestamp, time};

/// A time without a leader that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outage {
    /// The index in [`Analysis::leaders`] of the leadership that ends the outage.
    pub next_leader: usize,
    /// The time at which the previous leadership ended.
    pub from: Timestamp,
    /// The duration, in microseconds.
    pub length_us: i64,
    /// Whether the input would show any leader during this time.
    pub is_certain: bool,
    /// Whether the outage may have begun before `from`, because that is only the first symptom of a failure.
    pub is_lower_bound: bool,
}

impl Outage {
    /// States the duration, without a full stop: `No leader for 3.1 s`.
    pub fn describe(&self) -> String {
        let qualifier = if self.is_certain { "" } else { "known " };
        format!("No {qualifier}leader for {}", self.format_length())
    }

    pub(super) fn format_length(&self) -> String {
        let bound = if self.is_lower_bound { "at least " } else { "" };
        format!("{bound}{}", time::format_duration(self.length_us))
    }
}

/// Returns the outages in order. An analysis without timestamps has none.
pub fn outages(analysis: &Analysis) -> Vec<Outage> {
    if analysis.axis == Axis::Step {
        return Vec::new();
    }
    // A poll, a journal and a trace may show a leader only some time after its election.
    let has_complete_logs =
        analysis.coverage.is_empty() && analysis.formats.iter().all(|format| crate::logs::is_format_name(format));

    let mut outages = Vec::new();
    // An old leader may outlast its successor.
    let mut led_until = Timestamp::MIN;
    for (index, leadership) in analysis.leaders.iter().enumerate() {
        if index > 0 && leadership.from > led_until {
            let ending = analysis.leaders[index - 1].ending.as_ref();
            outages.push(Outage {
                next_leader: index,
                from: led_until,
                length_us: leadership.from.saturating_sub(led_until),
                is_certain: has_complete_logs,
                is_lower_bound: has_complete_logs && ending.is_none_or(|ending| !ending.cause.is_orderly()),
            });
        }
        led_until = led_until.max(leadership.until.unwrap_or(analysis.end));
    }
    outages
}

/// Returns the longest outage.
pub fn longest_outage(analysis: &Analysis) -> Option<Outage> {
    outages(analysis).into_iter().max_by_key(|outage| outage.length_us)
}

/// Returns a sentence about the longest outage, if there is one.
pub fn outage_summary(analysis: &Analysis) -> Option<String> {
    let longest = longest_outage(analysis)?;
    let leader = if longest.is_certain { "leader" } else { "known leader" };
    let length = longest.format_length();
    let from = time::format(analysis.axis, longest.from);
    Some(if analysis.leaderless.is_some() {
        format!("Earlier, the longest time without a {leader} was {length}, from {from}.")
    } else if outages(analysis).len() > 1 {
        format!("The longest time without a {leader} was {length}, from {from}.")
    } else {
        format!("There was no {leader} for {length}, from {from}.")
    })
}
