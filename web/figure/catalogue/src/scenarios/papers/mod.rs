//! The runs that the Raft paper (extended version) and the PBFT paper show or describe.
//!
//! Each is a built-in scenario with captioned stages. Only the page shows the stages. The figure engine omits them,
//! to keep its download small.

use quorumscope_core::types::{NodeId, Time};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_view::paper::PaperRule;

use super::BuiltInScenario;

mod runs;
#[cfg(test)]
mod tests;

pub use runs::PAPER_RUNS;

/// A run from a paper.
#[derive(Debug, PartialEq, Eq)]
pub struct PaperRun {
    /// The scenario. It opens exactly at its `key_moment_ms`, which is the time of a stage.
    pub scenario: BuiltInScenario,
    /// The paper's sections. For Raft, an example is `§5.3, §5.4.1`.
    pub sections: &'static str,
    /// How the paper's names map to those in the picture.
    pub key: &'static str,
    /// The view in which the run opens, named as in share links.
    pub view: &'static str,
    /// The handlers and single rules of `paper.toml` for which this run is the example.
    pub rules: &'static [&'static str],
    /// The stages, in chronological order.
    pub stages: &'static [Stage],
}

/// A captioned moment of a [`PaperRun`].
#[derive(Debug, PartialEq, Eq)]
pub struct Stage {
    /// The time in milliseconds.
    pub at_ms: u32,
    /// A short name, such as `(c)`.
    pub label: &'static str,
    /// The caption.
    pub text: &'static str,
    /// A rule of the protocol's `paper.toml` and a node. The node's first rejection since the previous stage explains
    /// this one, or else its latest step with that rule.
    pub rule: Option<(&'static str, NodeId)>,
}

impl Stage {
    /// The time of the stage.
    #[must_use]
    pub fn time(&self) -> Time {
        Time(u64::from(self.at_ms) * 1_000)
    }
}

/// Looks up a run by its scenario's id.
#[must_use]
pub fn by_id(id: &str) -> Option<&'static PaperRun> {
    PAPER_RUNS.iter().find(|run| run.scenario.id == id)
}

/// Looks up a run by its scenario's title.
#[must_use]
pub fn by_title(title: &str) -> Option<&'static PaperRun> {
    PAPER_RUNS.iter().find(|run| run.scenario.title == title)
}

/// Looks up a run in which a node evaluates this rule of a paper.
#[must_use]
pub fn by_rule(protocol: ProtocolName, rule: &PaperRule) -> Option<&'static PaperRun> {
    if rule.is_extension {
        return None;
    }
    let example_of =
        |name: &str| PAPER_RUNS.iter().find(|run| run.rules.contains(&name) && run.scenario.protocol() == protocol);
    if let Some(run) = example_of(&rule.name) {
        return Some(run);
    }
    let (handler, _) = rule.name.split_once('.')?;
    example_of(handler)
}
