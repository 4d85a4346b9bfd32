//! Bounds the messages of one run, and identifies the type that exhausts the bound.

use std::collections::BTreeMap;

use quorumscope_core::types::Time;

use super::output::ENTRY_BYTES;
use super::scenario::Scenario;
use super::wire::sanitize_for_quote;

/// The default number of messages per node and second. Heartbeats every 10 ms need less than 200.
const MESSAGES_PER_SECOND: u64 = 500;

/// The time that the default budget allows for the closing requests.
const CLOSING_SECONDS: u64 = 20;

/// The maximum total size of the messages in a journal. Each CPU core keeps one journal in memory.
const MAX_JOURNAL_BYTES: u64 = 256 << 20;

const MICROS_PER_SECOND: u64 = 1_000_000;

pub(super) struct MessageBudget {
    max_messages: u64,
    total: Usage,
    by_type: BTreeMap<String, Usage>,
}

#[derive(Clone, Copy, Default)]
struct Usage {
    messages: u64,
    bytes: u64,
}

impl MessageBudget {
    pub(super) fn new(scenario: &Scenario, max_messages: Option<u64>) -> Self {
        let seconds = scenario.until.0.div_ceil(MICROS_PER_SECOND) + CLOSING_SECONDS;
        let max_messages = max_messages.unwrap_or(MESSAGES_PER_SECOND * u64::from(scenario.nodes) * seconds);
        Self { max_messages, total: Usage::default(), by_type: BTreeMap::new() }
    }

    /// Counts a message whose `type` is the JSON text `kind`. The error explains why the run must stop.
    pub(super) fn charge(&mut self, now: Time, kind: &str, bytes: usize) -> Result<(), String> {
        for usage in [&mut self.total, self.by_type.entry(sanitize_for_quote(kind)).or_default()] {
            usage.messages += 1;
            usage.bytes += (bytes + ENTRY_BYTES) as u64;
        }

        let (limit, remedy, share) = if self.total.messages > self.max_messages {
            let remedy = "Look for messages that trigger each other without end, or raise --max-messages";
            (format!("{} messages", self.max_messages), remedy, self.describe_largest_share(|usage| usage.messages))
        } else if self.total.bytes > MAX_JOURNAL_BYTES {
            let remedy = "Send smaller messages, or shorten --until";
            (format!("{} MiB", MAX_JOURNAL_BYTES >> 20), remedy, self.describe_largest_share(|usage| usage.bytes))
        } else {
            return Ok(());
        };
        let seconds = now.0.div_ceil(MICROS_PER_SECOND);
        Err(format!("The nodes exceeded the run's budget of {limit} within {seconds} s. {share}. {remedy}."))
    }

    fn describe_largest_share(&self, measure: fn(&Usage) -> u64) -> String {
        let largest = self.by_type.iter().max_by_key(|(_, usage)| measure(usage));
        let Some((kind, usage)) = largest else { return String::new() };
        let percent = 100 * measure(usage) / measure(&self.total);
        format!("Messages of type {kind} used {percent} % of it")
    }
}
