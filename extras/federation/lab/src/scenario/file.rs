//! The TOML schema of a scenario file. Values that `read` may reject keep their position for error messages.

use serde::Deserialize;
use toml::Spanned;

use super::Status;
use crate::agents::ServiceLevel;

/// A string value with its position: a name, a time or a keyword.
pub(super) type SpannedString = Spanned<String>;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct File {
    pub name: String,
    pub about: String,
    pub seed: Option<u64>,
    pub script: Option<SpannedString>,
    pub nodes: Option<Spanned<u32>>,
    pub zones: Option<Spanned<u32>>,
    pub voters: Option<Spanned<u32>>,
    pub edges: Option<Spanned<u32>>,
    #[serde(rename = "room")]
    pub agents_per_node: Option<Spanned<u32>>,
    pub regions: Vec<Spanned<Vec<SpannedString>>>,
    pub topology: Option<SpannedString>,
    #[serde(rename = "rule-off")]
    pub disabled_rules: Vec<SpannedString>,
    pub until: Option<SpannedString>,
    pub agent: Vec<Spanned<Agent>>,
    pub step: Vec<Spanned<Step>>,
    pub expect: Vec<Spanned<Expect>>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Agent {
    pub replicas: Option<Spanned<u32>>,
    pub zone: Option<SpannedString>,
    pub kind: Option<SpannedString>,
    pub data: Option<SpannedString>,
    pub beside: Option<SpannedString>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Step {
    pub at: SpannedString,
    pub during: Option<SpannedString>,
    pub crash: Option<SpannedString>,
    pub restart: Option<SpannedString>,
    pub pause: Option<SpannedString>,
    pub stall: Option<SpannedString>,
    pub delay: Option<SpannedString>,
    #[serde(rename = "for")]
    pub duration: Option<SpannedString>,
    pub cut: Option<SpannedString>,
    #[serde(default)]
    pub heal: bool,
    #[serde(rename = "move")]
    pub migrate: Option<Move>,
    pub start: Option<Start>,
    pub end: Option<SpannedString>,
    pub quarantine: Option<SpannedString>,
    pub leave: Option<SpannedString>,
    pub join: Option<SpannedString>,
    pub promote: Option<SpannedString>,
    pub demote: Option<SpannedString>,
    #[serde(rename = "lose-disk")]
    pub lose_disk: Option<SpannedString>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Move {
    pub agent: SpannedString,
    pub to: Option<SpannedString>,
    pub mode: Option<SpannedString>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Start {
    pub replicas: Option<Spanned<u32>>,
    pub zone: Option<SpannedString>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Expect {
    pub at: Option<SpannedString>,
    pub by: Option<SpannedString>,
    pub node: Option<SpannedString>,
    pub is: Option<Status>,
    pub agent: Option<SpannedString>,
    pub on: Option<SpannedString>,
    pub epoch: Option<u64>,
    pub writes: Option<ServiceLevel>,
    pub reads: Option<ServiceLevel>,
    pub leader: Option<SpannedString>,
}
