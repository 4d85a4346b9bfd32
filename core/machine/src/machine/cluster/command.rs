//! Commands of the cluster state machine.
//!
//! A command has three forms: a value, bytes in a log entry, and text. Each argument must be a single word, so that
//! every command has a text form. `cluster` executes commands.

use core::fmt;
use core::str::FromStr;

use bytes::Bytes;
use quorumscope_base::types::TimeDelta;
use serde::{Deserialize, Serialize};
use strum::VariantArray;

use crate::machine::is_word;

/// The first byte of every encoded command, which distinguishes it from commands of other state machines.
pub const COMMAND_PREFIX: u8 = 0x43;

/// A controller's command.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Command {
    /// The controller's epoch.
    pub epoch: u64,
    /// The operation.
    pub verb: Verb,
    /// The name of the target node, agent, resource or setting.
    pub name: String,
    /// The verb's text argument: a zone, node, agent, value, reason or evidence. Empty if the verb takes none.
    pub text_argument: String,
    /// The verb's numeric argument: a capacity, amount or version. 0 if the verb takes none.
    pub numeric_argument: u64,
    /// The allocation's lifetime; 0 for unlimited.
    pub ttl: TimeDelta,
}

/// The operation that a command performs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, VariantArray)]
pub enum Verb {
    /// Adds a node with a zone and a capacity.
    Join,
    /// Removes a node. Rejected while agents run on it.
    Leave,
    /// Starts an agent on a node.
    Spawn,
    /// Stops an agent and frees its resources.
    Kill,
    /// Allocates part of a node's capacity to an agent on that node, as a named resource.
    Allocate,
    /// Frees a resource.
    Free,
    /// Updates a setting. `numeric_argument` is the new version.
    Configure,
    /// Quarantines a node, with a reason. No new agents or resources are placed on it.
    Quarantine,
    /// Lifts a node's quarantine.
    Release,
    /// Penalizes a node by an amount. Each piece of evidence counts only once.
    Slash,
}

const MICROS_PER_MILLI: u64 = 1_000;

/// The error for text that is not a cluster command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "expected \"join node n1 zone-a 8\", \"leave node n1\", \"spawn agent a1 n1\", \"kill agent a1\", \"allocate \
     resource r1 a1 3\" (optionally \"for 500\" milliseconds), \"free resource r1\", \"configure setting size big 1\", \
     \"quarantine node n1 reason\", \"release node n1\", \"slash node n1 evidence 5\" or \"get node/n1\", optionally \
     prefixed with \"epoch 2\""
)]
pub struct ParseCommandError;

impl Verb {
    fn from_keyword(keyword: &str) -> Option<Self> {
        Self::VARIANTS.iter().copied().find(|verb| verb.keyword() == keyword)
    }

    /// The first word of the verb's text form.
    fn keyword(self) -> &'static str {
        match self {
            Self::Join => "join",
            Self::Leave => "leave",
            Self::Spawn => "spawn",
            Self::Kill => "kill",
            Self::Allocate => "allocate",
            Self::Free => "free",
            Self::Configure => "configure",
            Self::Quarantine => "quarantine",
            Self::Release => "release",
            Self::Slash => "slash",
        }
    }

    /// The kind of object that the verb acts on, which follows the keyword.
    fn object_kind(self) -> &'static str {
        match self {
            Self::Join | Self::Leave | Self::Quarantine | Self::Release | Self::Slash => "node",
            Self::Spawn | Self::Kill => "agent",
            Self::Allocate | Self::Free => "resource",
            Self::Configure => "setting",
        }
    }

    fn takes_text_argument(self) -> bool {
        match self {
            Self::Join | Self::Spawn | Self::Allocate | Self::Configure | Self::Quarantine | Self::Slash => true,
            Self::Leave | Self::Kill | Self::Free | Self::Release => false,
        }
    }

    fn takes_numeric_argument(self) -> bool {
        match self {
            Self::Join | Self::Allocate | Self::Configure | Self::Slash => true,
            Self::Leave | Self::Spawn | Self::Kill | Self::Free | Self::Quarantine | Self::Release => false,
        }
    }
}

impl Command {
    /// Encodes the command for a log entry.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        postcard::to_extend(self, vec![COMMAND_PREFIX]).expect("strings always encode").into()
    }

    /// Decodes a command. Each name must be a single word.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let command: Self = postcard::from_bytes(bytes.strip_prefix(&[COMMAND_PREFIX])?).ok()?;
        if command.is_well_formed() { Some(command) } else { None }
    }

    /// Whether the command has exactly the arguments that its verb takes.
    fn is_well_formed(&self) -> bool {
        let is_text_valid =
            if self.verb.takes_text_argument() { is_word(&self.text_argument) } else { self.text_argument.is_empty() };
        let is_number_valid = self.verb.takes_numeric_argument() || self.numeric_argument == 0;
        let is_ttl_valid = self.verb == Verb::Allocate || self.ttl == TimeDelta(0);
        is_word(&self.name) && is_text_valid && is_number_valid && is_ttl_valid
    }

    /// A short label for displaying the command in a log view.
    #[must_use]
    pub fn label(&self) -> String {
        format!("{} {}", self.verb.keyword(), self.name)
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.epoch > 0 {
            write!(f, "epoch {} ", self.epoch)?;
        }
        write!(f, "{} {} {}", self.verb.keyword(), self.verb.object_kind(), self.name)?;
        if self.verb.takes_text_argument() {
            write!(f, " {}", self.text_argument)?;
        }
        if self.verb.takes_numeric_argument() {
            write!(f, " {}", self.numeric_argument)?;
        }
        if self.ttl > TimeDelta(0) {
            write!(f, " for {}", self.ttl.0 / MICROS_PER_MILLI)?;
        }
        Ok(())
    }
}

impl FromStr for Command {
    type Err = ParseCommandError;

    fn from_str(text: &str) -> Result<Self, ParseCommandError> {
        let mut words = text.split_whitespace();
        let mut next_word = || words.next().ok_or(ParseCommandError);
        let parse_number = |word: &str| word.parse::<u64>().map_err(|_| ParseCommandError);

        let mut keyword = next_word()?;
        let mut epoch = 0;
        if keyword == "epoch" {
            epoch = parse_number(next_word()?)?;
            keyword = next_word()?;
        }
        let verb = Verb::from_keyword(keyword).ok_or(ParseCommandError)?;
        if next_word()? != verb.object_kind() {
            return Err(ParseCommandError);
        }

        let name = next_word()?.into();
        let text_argument = if verb.takes_text_argument() { next_word()?.into() } else { String::new() };
        let numeric_argument = if verb.takes_numeric_argument() { parse_number(next_word()?)? } else { 0 };
        let ttl = match next_word() {
            Ok("for") if verb == Verb::Allocate => {
                let millis = parse_number(next_word()?)?;
                TimeDelta(millis.checked_mul(MICROS_PER_MILLI).ok_or(ParseCommandError)?)
            }
            Ok(_) => return Err(ParseCommandError),
            Err(_) => TimeDelta(0),
        };
        if next_word().is_ok() {
            return Err(ParseCommandError);
        }
        Ok(Self { epoch, verb, name, text_argument, numeric_argument, ttl })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_rejects_invalid_commands() {
        for text in
            ["", "epoch", "epoch x join node n1 z 1", "join agent n1 z 1", "join node n1 z", "free resource r1 x"]
        {
            assert_eq!(text.parse::<Command>(), Err(ParseCommandError), "{text}");
        }
    }
}
