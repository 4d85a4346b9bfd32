//! Text for the timeline.

/// The timeline.
pub mod time {
    /// The fastest speed.
    pub const FASTEST: &str = "max";
    /// The cursor.
    pub const CURSOR: &str = "Time";
    /// A wider window.
    pub const WIDER: &str = "Show more time";
    /// A narrower window.
    pub const NARROWER: &str = "Show less time";
    /// Follow the live cluster again.
    pub const FOLLOW: &str = "Follow live";
}

/// The timeline's texts.
pub mod marks {
    use quorumscope_core::types::Term;
    use quorumscope_lab::scenario::ProtocolName;
    use quorumscope_lab::trace::face;
    use quorumscope_lab::trace::timeline::TermBand;

    /// The cursor's time.
    #[must_use]
    pub fn clock(micros: f64) -> String {
        if micros < 10_000_000.0 {
            format!("{:.1} ms", micros / 1_000.0)
        } else {
            format!("{:.3} s", micros / 1_000_000.0)
        }
    }

    /// The cursor's position among the records.
    #[must_use]
    pub fn position(position: u64, records: u64) -> String {
        format!("record {position} of {records}")
    }

    /// A band. Paxos may run without a leader, but the owner of a ballot always proposes.
    #[must_use]
    pub fn band(protocol: ProtocolName, band: &TermBand) -> String {
        let does = if protocol == ProtocolName::Paxos { "proposes" } else { "leads" };
        format!("{} · {} {does}", face::term(protocol, band.epoch, band.term), band.leader)
    }

    /// A narrow band.
    #[must_use]
    pub fn short_band(term: Term) -> String {
        term.within_instance().0.to_string()
    }

    /// A speed.
    #[must_use]
    pub fn speed(name: &str, fastest: bool) -> String {
        if fastest { super::time::FASTEST.into() } else { format!("{name} ×") }
    }
}

/// The search.
pub mod search {
    /// Opens it.
    pub const OPEN: &str = "Search messages and events (/)";
    /// The field.
    pub const LABEL: &str = "Search messages and events";
    /// The field's placeholder.
    pub const EXAMPLE: &str = "n3, heartbeat, crashed …";
    /// To the next hit.
    pub const NEXT: &str = "Next (Enter, or N on the page)";
    /// To the previous hit.
    pub const BEFORE: &str = "Previous (Shift Enter)";

    /// The number of hits, and which one is selected.
    #[must_use]
    pub fn found(text: &str, place: Option<usize>, count: usize) -> String {
        match (place, count) {
            _ if text.trim().is_empty() => String::new(),
            (_, 0) => "nothing found".into(),
            (Some(place), _) => format!("{place} of {count}"),
            (None, _) => format!("{count} found"),
        }
    }
}
