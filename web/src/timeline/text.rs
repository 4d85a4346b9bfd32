//! Text for the timeline.

use quorumscope_core::record::Names;
use quorumscope_core::types::Term;
use quorumscope_lab::scenario::ProtocolName;
use quorumscope_view::timeline::TermBand;
use quorumscope_view::view_model;

/// Label of the fastest playback speed.
pub const FASTEST: &str = "max";
/// Label of playback that waits at each step until its sentence can have been read.
pub const BY_STEPS: &str = "steps";
/// Accessible name of the timeline slider.
pub const CURSOR: &str = "Time";
/// Button that zooms out.
pub const ZOOM_OUT: &str = "Zoom out";
/// Button that zooms in.
pub const ZOOM_IN: &str = "Zoom in";
/// Accessible name of the timeline's menu.
pub const MENU: &str = "Marks and zoom";
/// Button that jumps back.
pub const PREVIOUS_MARK: &str = "Previous mark";
/// Button that jumps forward.
pub const NEXT_MARK: &str = "Next mark";
/// Button that pans back.
pub const PAN_LEFT: &str = "Pan left";
/// Button that pans forward.
pub const PAN_RIGHT: &str = "Pan right";
/// Button that fits the timeline to the marks.
pub const FIT: &str = "Fit activity";
/// Button that shows all known records.
pub const WHOLE_RUN: &str = "Show all";
/// Button that resumes following the live cluster.
pub const FOLLOW: &str = "Follow live";

/// The cursor's position among the records.
#[must_use]
pub fn position_label(position: u64, records: u64) -> String {
    format!("record {position} of {records}")
}

/// The label of a term's band. Paxos may have no leader, so its label says that the ballot's owner proposes.
#[must_use]
pub fn band_label(protocol: ProtocolName, band: &TermBand, names: &Names) -> String {
    let verb = if protocol == ProtocolName::Paxos { "proposes" } else { "leads" };
    format!("{} · {} {verb}", view_model::term_label(protocol, band.epoch, band.term), names.node(band.leader))
}

/// The label of a narrow band: only the term number.
#[must_use]
pub fn short_band_label(term: Term) -> String {
    term.within_instance().0.to_string()
}

/// The label of a playback speed.
#[must_use]
pub fn speed_label(name: &str, is_fastest: bool) -> String {
    if is_fastest { FASTEST.into() } else { format!("{name} ×") }
}

/// The description of the strip of latencies.
#[must_use]
pub fn latency_label(slowest: &str) -> String {
    format!("Latency of writes, up to {slowest}. Amber is 1 s or more.")
}
