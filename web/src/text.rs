//! The user-facing text that several features share.
//!
//! Each feature has its own text in a module `text`. The names of messages, roles and events come from the laboratory's
//! crates. A lesson's text is in its own file.

use quorumscope_core::types::Time;

/// The text that replaces a run while it is being computed.
#[must_use]
pub fn computing_status(computing: &crate::model::Computing) -> String {
    let crate::model::Computing { name, known_until, until } = computing;
    let progress = if until.0 > 0.0 {
        format!(" up to {}; {} done", format_micros(until.0), format_micros(known_until.min(*until).0))
    } else {
        String::new()
    };
    format!("Computing “{name}”{progress}.")
}

/// Joins the names of nodes or clients.
pub fn join_names<T: ToString>(items: impl IntoIterator<Item = T>, separator: &str) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(separator)
}

/// The names of the regions, for screen readers.
pub mod regions {
    /// The tool bar.
    pub const BAR: &str = "Scenario and view";
    /// The stage.
    pub const STAGE: &str = "Cluster";
    /// The drawing on the stage.
    pub const RING: &str = "Ring of nodes with the messages between them";
    /// The space-time diagram.
    pub const LANES: &str = "Timelines of clients and nodes with the messages between them; the up and down arrow keys move between messages";
    /// The log table.
    pub const LOG: &str = "Logs of all nodes";
    /// The scroll bar of the log table.
    pub const LOG_SCROLL: &str = "Scroll to log index";
    /// The board.
    pub const BOARD: &str = "Votes that the replicas have received";
    /// The blank screen.
    pub const BLANK: &str = "Show the picture again";
    /// The bar at the bottom.
    pub const TIMELINE: &str = "Timeline";
}

/// Closes the selection, a sheet or a notice.
pub const CLOSE: &str = "Close";

/// Formats a time in milliseconds, or in seconds from 10 s on.
#[must_use]
pub fn format_time(time: Time) -> String {
    format_micros(time.0 as f64)
}

/// Formats a time in milliseconds, or in seconds from 10 s on.
#[must_use]
pub fn format_micros(micros: f64) -> String {
    // A link stores whole microseconds, and must show the same time.
    let micros = micros.trunc();
    if micros < 10_000_000.0 { format!("{:.1} ms", micros / 1_000.0) } else { format!("{:.3} s", micros / 1_000_000.0) }
}

#[cfg(test)]
mod tests {
    use super::format_micros;

    #[test]
    fn clock_ignores_fractions_of_a_microsecond() {
        assert_eq!(format_micros(728_650.4), format_micros(728_650.0));
    }
}
