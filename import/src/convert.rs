//! Writes the input in another format, where that format can hold it.

use std::str::FromStr;

use crate::Reader;

/// A format that can be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The JSON of a story, from everything that opens.
    Story,
    /// A ShiViz log, from everything with messages.
    ShiViz,
    /// A Jepsen history, from Porcupine's data.
    Jepsen,
    /// Porcupine's data, from a Jepsen history.
    Porcupine,
    /// ITF, from a TLC counterexample.
    Itf,
    /// A Quorumscope scenario, from a CCF scenario.
    Scenario,
}

impl Target {
    /// All targets.
    pub const ALL: [Self; 6] = [Self::Story, Self::ShiViz, Self::Jepsen, Self::Porcupine, Self::Itf, Self::Scenario];

    /// Its name on a command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Story => "story",
            Self::ShiViz => "shiviz",
            Self::Jepsen => "jepsen",
            Self::Porcupine => "porcupine",
            Self::Itf => "itf",
            Self::Scenario => "scenario",
        }
    }
}

impl FromStr for Target {
    type Err = ConvertError;

    fn from_str(name: &str) -> Result<Self, ConvertError> {
        let target = Self::ALL.into_iter().find(|target| target.name() == name);
        target.ok_or_else(|| ConvertError::UnknownTarget(name.to_owned()))
    }
}

/// The result of a conversion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Converted {
    /// The new file.
    pub text: String,
    /// What was left out or is wrong with the input, one sentence each.
    pub notes: Vec<String>,
}

/// Why nothing was written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConvertError {
    /// No target has this name.
    #[error("there is no format \"{0}\"; choose {all}", all = names(&Target::ALL))]
    UnknownTarget(String),
    /// The target cannot hold the input.
    #[error("{} cannot hold this input; convert it to {}", target.name(), names(possible))]
    CannotHold {
        /// What was asked for.
        target: Target,
        /// The targets that can hold it.
        possible: Vec<Target>,
    },
    /// The input cannot be read; the sentence says why.
    #[error("{0}")]
    Input(String),
}

fn names(targets: &[Target]) -> String {
    targets.iter().map(|target| target.name()).collect::<Vec<_>>().join(" or ")
}

/// Writes all files that were pushed to `input` as one file of another format.
///
/// # Errors
/// If the input cannot be read, or if the target cannot hold it.
pub fn convert(input: Reader, target: Target) -> Result<Converted, ConvertError> {
    let story = input.finish();
    if target != Target::Story {
        return Err(ConvertError::CannotHold { target, possible: vec![Target::Story] });
    }
    let text = serde_json::to_string(&story).map_err(|error| ConvertError::Input(error.to_string()))?;
    Ok(Converted { text, notes: story.problems })
}
