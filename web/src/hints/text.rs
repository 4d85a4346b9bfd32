//! Text for the hints.

/// The input device, which determines whether hints mention keyboard shortcuts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Device {
    /// A device with a keyboard. Hints mention shortcuts.
    Keyboard,
    /// A touch screen. Hints omit shortcuts.
    Touch,
}

impl Device {
    fn shortcut_hint(self, shortcut: &str) -> &str {
        if self == Self::Keyboard { shortcut } else { "" }
    }
}

/// Hint while playback fast-forwards through an idle period.
pub const FAST_FORWARDING: &str = "» Nothing new happens for a while: fast-forwarding.";

/// Hint while Raft or Paxos has no leader.
pub const NEXT_ELECTION: &str = "The first server whose [[timer|election timeout]] runs out campaigns.";

/// Hint for a node that is down.
#[must_use]
pub fn restart(node: &str, device: Device) -> String {
    format!("{node} is down. Restart it{} and watch its [[log]] catch up.", device.shortcut_hint(" (K)"))
}

/// Hint for a paused node.
#[must_use]
pub fn resume(node: &str, device: Device) -> String {
    format!("{node} is paused. Resume it{} and watch its [[log]] catch up.", device.shortcut_hint(" (Z)"))
}

/// Hint for a node that only its own browser can restart.
#[must_use]
pub fn reopen_tab(tab: &str) -> String {
    format!("{tab} is down. Once that tab is open again, its [[log]] catches up.")
}

/// Hint for a voter that is down while a spare node is available.
#[must_use]
pub fn replace_voter(down: &str, spare: &str, device: Device) -> String {
    let crash_key = device.shortcut_hint(" (K)");
    format!("{down} is down. Restart it{crash_key}, or select {spare} and replace {down} with {spare}.")
}

/// Hint for a leader that only its own browser can crash.
#[must_use]
pub fn close_leaders_tab(leader: &str) -> String {
    format!("Write from any tab, or close {leader}'s tab to crash the leader.")
}

/// Hint for a proposer that has won its ballot in leaderless Paxos.
#[must_use]
pub fn start_higher_ballot(device: Device) -> String {
    format!("Time out another node{} to start a higher [[ballot]].", device.shortcut_hint(" (T)"))
}

/// Hint for an honest leader of a simulated Byzantine cluster.
#[must_use]
pub fn attack_or_crash(leader: &str, device: Device) -> String {
    let crash_key = device.shortcut_hint(" (K)");
    format!("Select {leader} and make it [[Byzantine]], or crash it{crash_key}: which of the two costs more?")
}

/// Hint for any other leader.
#[must_use]
pub fn request_or_crash(leader: &str, device: Device) -> String {
    let propose_key = device.shortcut_hint(" (P)");
    let crash_key = device.shortcut_hint(" (K)");
    format!(
        "Send a request{propose_key} and follow it into the [[logs|log]], or select {leader} and crash it{crash_key}."
    )
}
