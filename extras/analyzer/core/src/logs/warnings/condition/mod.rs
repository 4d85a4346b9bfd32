//! Errors that state what is wrong, whichever message carries them.
//!
//! Many come from the operating system or a storage library, so they are the same in every system and version.

mod blocking;
mod faults;
mod symptoms;

use crate::Cause;

/// A class of errors with one remedy.
pub(in crate::logs) struct Condition {
    pub cause: Cause,
    pub weight: Weight,
    /// The object of the sentence "The member logged …".
    pub description: &'static str,
    /// Parts of a message, in lower case.
    phrases: &'static [&'static str],
    pub advice: &'static str,
}

/// The subject of a condition, which determines the events that end it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::logs) enum Topic {
    Crash,
    Snapshot,
    Connection,
    Other,
}

impl Condition {
    pub fn topic(&self) -> Topic {
        match self.description {
            faults::CRASH => Topic::Crash,
            faults::SNAPSHOT => Topic::Snapshot,
            faults::REFUSED | faults::UNREACHABLE => Topic::Connection,
            _ => Topic::Other,
        }
    }
}

/// How much a condition explains, least first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::logs) enum Weight {
    Symptom,
    Fault,
    Blocking,
}

/// Returns the first condition that `message` states. The tables list causes before their effects.
pub(in crate::logs) fn find_in_message(message: &str) -> Option<&'static Condition> {
    let message = message.to_ascii_lowercase();
    // Linux reports its limit on file watches as a full disk.
    if message.contains("inotify") {
        return None;
    }
    let mut conditions = [blocking::ALL, faults::ALL, symptoms::ALL].into_iter().flatten();
    conditions.find(|condition| condition.phrases.iter().any(|phrase| message.contains(phrase)))
}
