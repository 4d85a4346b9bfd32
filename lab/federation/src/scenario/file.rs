//! The TOML schema of a scenario file. Values that `read` may reject keep their position for error messages.

use serde::Deserialize;
use toml::Spanned;

use super::Status;
use crate::agents::Service;

/// A string value with its position: a name, a time or a keyword.
pub(super) type Word = Spanned<String>;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct File {
    pub name: String,
    pub about: String,
    pub seed: Option<u64>,
    pub script: Option<Word>,
    pub nodes: Option<Spanned<u32>>,
    pub zones: Option<Spanned<u32>>,
    pub voters: Option<Spanned<u32>>,
    pub edges: Option<Spanned<u32>>,
    pub room: Option<Spanned<u32>>,
    pub regions: Vec<Spanned<Vec<Word>>>,
    pub topology: Option<Word>,
    #[serde(rename = "rule-off", alias = "without")]
    pub without: Vec<Word>,
    pub until: Option<Word>,
    pub agent: Vec<Spanned<Agent>>,
    pub step: Vec<Spanned<Step>>,
    pub expect: Vec<Spanned<Expect>>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Agent {
    pub replicas: Option<Spanned<u32>>,
    pub zone: Option<Word>,
    pub kind: Option<Word>,
    pub data: Option<Word>,
    pub beside: Option<Word>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Step {
    pub at: Word,
    pub during: Option<Word>,
    pub crash: Option<Word>,
    pub restart: Option<Word>,
    pub pause: Option<Word>,
    pub stall: Option<Word>,
    pub delay: Option<Word>,
    #[serde(rename = "for")]
    pub lasts: Option<Word>,
    pub cut: Option<Word>,
    #[serde(default)]
    pub heal: bool,
    #[serde(rename = "move")]
    pub migrate: Option<Move>,
    pub start: Option<Start>,
    pub end: Option<Word>,
    pub quarantine: Option<Word>,
    pub leave: Option<Word>,
    pub join: Option<Word>,
    pub promote: Option<Word>,
    pub demote: Option<Word>,
    #[serde(rename = "lose-disk")]
    pub lose_disk: Option<Word>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Move {
    pub agent: Word,
    pub to: Option<Word>,
    pub mode: Option<Word>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Start {
    pub replicas: Option<Spanned<u32>>,
    pub zone: Option<Word>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Expect {
    pub at: Option<Word>,
    pub by: Option<Word>,
    pub node: Option<Word>,
    pub is: Option<Status>,
    pub agent: Option<Word>,
    pub on: Option<Word>,
    pub epoch: Option<u64>,
    pub writes: Option<Service>,
    pub reads: Option<Service>,
    pub leader: Option<Word>,
}
