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
pub const MARK: u8 = 0x43;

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
    pub word: String,
    /// The verb's numeric argument: a capacity, amount or version. 0 if the verb takes none.
    pub number: u64,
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
    /// Updates a setting. `number` is the new version.
    Configure,
    /// Quarantines a node, with a reason. No new agents or resources are placed on it.
    Quarantine,
    /// Lifts a node's quarantine.
    Release,
    /// Penalizes a node by an amount. Each piece of evidence counts only once.
    Slash,
}

/// The syntax of each verb: its keyword, the kind of object, and whether a word and a number follow the name.
const FORMS: [(Verb, &str, &str, bool, bool); 10] = [
    (Verb::Join, "join", "node", true, true),
    (Verb::Leave, "leave", "node", false, false),
    (Verb::Spawn, "spawn", "agent", true, false),
    (Verb::Kill, "kill", "agent", false, false),
    (Verb::Allocate, "allocate", "resource", true, true),
    (Verb::Free, "free", "resource", false, false),
    (Verb::Configure, "configure", "setting", true, true),
    (Verb::Quarantine, "quarantine", "node", true, false),
    (Verb::Release, "release", "node", false, false),
    (Verb::Slash, "slash", "node", true, true),
];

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
    fn form(self) -> (&'static str, &'static str, bool, bool) {
        let found = FORMS.iter().find(|form| form.0 == self);
        found.map_or(("", "", false, false), |(_, verb, kind, word, number)| (verb, kind, *word, *number))
    }
}

impl Command {
    /// Encodes the command for a log entry.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        postcard::to_extend(self, vec![MARK]).expect("strings always encode").into()
    }

    /// Decodes a command. Each name must be a single word.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let command: Self = postcard::from_bytes(bytes.strip_prefix(&[MARK])?).ok()?;
        let (_, _, word, number) = command.verb.form();
        let fits = is_word(&command.name)
            && (if word { is_word(&command.word) } else { command.word.is_empty() })
            && (number || command.number == 0)
            && (command.verb == Verb::Allocate || command.ttl == TimeDelta(0));
        fits.then_some(command)
    }

    /// A short label for displaying the command in a log view.
    #[must_use]
    pub fn label(&self) -> String {
        format!("{} {}", self.verb.form().0, self.name)
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (verb, kind, word, number) = self.verb.form();
        if self.epoch > 0 {
            write!(f, "epoch {} ", self.epoch)?;
        }
        write!(f, "{verb} {kind} {}", self.name)?;
        if word {
            write!(f, " {}", self.word)?;
        }
        if number {
            write!(f, " {}", self.number)?;
        }
        if self.ttl > TimeDelta(0) {
            write!(f, " for {}", self.ttl.0 / 1_000)?;
        }
        Ok(())
    }
}

impl FromStr for Command {
    type Err = ParseCommandError;

    fn from_str(text: &str) -> Result<Self, ParseCommandError> {
        let mut words = text.split_whitespace();
        let mut next = || words.next().ok_or(ParseCommandError);
        let number = |word: &str| word.parse::<u64>().map_err(|_| ParseCommandError);
        let mut verb = next()?;
        let mut epoch = 0;
        if verb == "epoch" {
            epoch = number(next()?)?;
            verb = next()?;
        }
        let kind = next()?;
        let form = FORMS.iter().find(|form| form.1 == verb && form.2 == kind).ok_or(ParseCommandError)?;
        let name = next()?.into();
        let word = if form.3 { next()?.into() } else { String::new() };
        let amount = if form.4 { number(next()?)? } else { 0 };
        let ttl = match next() {
            Ok("for") if form.0 == Verb::Allocate => {
                TimeDelta(number(next()?)?.checked_mul(1_000).ok_or(ParseCommandError)?)
            }
            Ok(_) => return Err(ParseCommandError),
            Err(_) => TimeDelta(0),
        };
        if next().is_ok() {
            return Err(ParseCommandError);
        }
        Ok(Self { epoch, verb: form.0, name, word, number: amount, ttl })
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
