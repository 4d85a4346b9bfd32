//! The built-in scenarios.
//!
//! These are ordinary scenario files, each with its own description. The web app opens the first one by default, and
//! lessons build on some of them. Lookups match a scenario's name, its synonyms, and its former name, which older links
//! still use.

use quorumscope_lab::scenario::ProtocolName;

mod others;
pub mod papers;

pub use others::OTHERS;

/// A built-in scenario.
#[derive(Debug, PartialEq, Eq)]
pub struct BuiltInScenario {
    /// The identifier used in forms and lookups.
    pub id: &'static str,
    /// The display title. Equals the `name` in the scenario file.
    pub title: &'static str,
    /// Aliases separated by `|`: first the former name (empty if there is none), then synonyms.
    pub aliases: &'static str,
    /// The time of the key event, in milliseconds. The scenario opens shortly before it. 0 means the first timer
    /// expiry.
    pub key_moment_ms: u32,
    /// Suggestions for the user. The first one says what to look at when the scenario opens.
    pub suggestions: &'static [&'static str],
    /// The contents of the scenario file.
    pub toml: &'static str,
}

/// Shorthand constructor for the scenario tables.
const fn built_in(
    id: &'static str,
    title: &'static str,
    aliases: &'static str,
    key_moment_ms: u32,
    suggestions: &'static [&'static str],
    toml: &'static str,
) -> BuiltInScenario {
    BuiltInScenario { id, title, aliases, key_moment_ms, suggestions, toml }
}

/// The best-known scenarios, in lesson order.
pub static CLASSICS: [BuiltInScenario; 8] = [
    built_in(
        "first-election",
        "Leader election",
        "The first election|vote|term|timeout|candidate",
        0,
        &[
            "There is no leader yet. Press play: whose election timeout expires first?",
            "Crash the leader. How long do the others take to notice?",
        ],
        include_str!("../../scenarios/first-election.toml"),
    ),
    built_in(
        "log-replication",
        "Log replication",
        "|committed|commit index|quorum loss|majority",
        420,
        &[
            "A client is about to write x = 1. How many nodes have stored it when it is committed?",
            "At [900 ms] a third follower crashes. What happens to x = 3?",
        ],
        include_str!("../../scenarios/log-replication.toml"),
    ),
    built_in(
        "split-vote",
        "Split vote",
        "A split vote|tie|random timeout|livelock",
        0,
        &["Two nodes request votes at once. What breaks the tie?", "Try other seeds: who wins the next term?"],
        include_str!("../../../../scenarios/split-vote.toml"),
    ),
    built_in(
        "cut-off-leader",
        "Split brain",
        "A cut-off leader cannot commit|network partition|two leaders|minority",
        600,
        &[
            "A partition is about to isolate the leader. How long does it believe that it still leads?",
            "At [1.7 s] the network heals. What happens to x = 2?",
        ],
        include_str!("../../scenarios/cut-off-leader.toml"),
    ),
    built_in(
        "stale-read",
        "Stale read",
        "|linearizable read|read index|old leader",
        1_500,
        &[
            "The old leader is cut off and does not know it. Select it and read x: which read mode returns a stale value?",
        ],
        include_str!("../../scenarios/stale-read.toml"),
    ),
    built_in(
        "snapshot",
        "Snapshot install",
        "A node comes back after the log is gone|log compaction|InstallSnapshot",
        4_000,
        &["n3 is about to restart, but the entries that it needs have been compacted. What does the leader send?"],
        include_str!("../../../../scenarios/snapshot.toml"),
    ),
    built_in(
        "pbft-two-faced-primary",
        "Equivocating primary",
        "PBFT: the primary has two faces|byzantine|lying leader|equivocation",
        500,
        &[
            "The primary is about to propose Ann's booking to n2 and n3, and Bob's to n4. Which one gets a quorum?",
            "Select n1 later: what evidence is there against it?",
        ],
        include_str!("../../../../scenarios/pbft-two-faced-primary.toml"),
    ),
    built_in(
        "paxos-single-decree",
        "Single-decree Paxos",
        "|synod|ballot|promise",
        90,
        &[
            "A client is about to send x = 1 to n1. What does each acceptor store in each phase?",
            "Crash n1 before the value is chosen, then make n2 time out. What do the promises report?",
        ],
        include_str!("../../../../scenarios/paxos-single-decree.toml"),
    ),
];

/// Iterates over all built-in scenarios.
pub fn all() -> impl Iterator<Item = &'static BuiltInScenario> {
    without_papers().chain(papers::PAPER_RUNS.iter().map(|run| &run.scenario))
}

/// Iterates over all built-in scenarios but the [`papers`]' runs.
pub fn without_papers() -> impl Iterator<Item = &'static BuiltInScenario> {
    CLASSICS.iter().chain(&OTHERS)
}

/// Returns the metadata of the scenario with this id. For a name from a user, call [`find`](crate::find) first.
#[must_use]
pub fn by_id(id: &str) -> Option<&'static BuiltInScenario> {
    all().find(|entry| entry.id == id)
}

/// Looks up a scenario by its title or, failing that, its former name.
#[must_use]
pub fn by_name(name: &str) -> Option<&'static BuiltInScenario> {
    let has_former_name = |entry: &&BuiltInScenario| !name.is_empty() && entry.aliases.split('|').next() == Some(name);
    all().find(|entry| entry.title == name).or_else(|| all().find(has_former_name))
}

/// The scenario that the web app opens by default.
#[must_use]
pub fn first() -> &'static BuiltInScenario {
    &CLASSICS[0]
}

impl BuiltInScenario {
    /// The protocol that the scenario runs.
    #[must_use]
    pub fn protocol(&self) -> ProtocolName {
        let is_declared = |name: &ProtocolName| self.toml.contains(&format!("protocol = \"{}\"", name.name()));
        ProtocolName::ALL.into_iter().find(is_declared).unwrap_or(ProtocolName::Raft)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorumscope_lab::scenario::Scenario;

    /// Each title and protocol matches the scenario file, and each scenario has a description, expectations and
    /// suggestions, and ends within a minute.
    #[test]
    fn metadata_matches_scenario_files() {
        for entry in all() {
            let scenario = Scenario::from_toml(entry.toml).expect("it can be read");
            assert_eq!(scenario.name, entry.title);
            assert_eq!(scenario.protocol, entry.protocol());
            assert!(!scenario.about.is_empty(), "{}", entry.title);
            assert!(!scenario.expect.is_empty(), "{}", entry.title);
            assert!(scenario.until.0 <= 60_000_000, "{}", entry.title);
            assert!(!entry.suggestions.is_empty(), "{}", entry.title);
        }
    }

    /// Old links use the former names.
    #[test]
    fn by_name_accepts_former_names() {
        for (name, id) in [
            ("The first election", "first-election"),
            ("A cut-off leader cannot commit", "cut-off-leader"),
            ("A bad network", "lossy"),
            ("Members come and go", "members"),
            ("PBFT: two of four lie", "pbft-two-liars"),
        ] {
            assert_eq!(by_name(name).map(|entry| entry.id), Some(id));
        }
    }
}
