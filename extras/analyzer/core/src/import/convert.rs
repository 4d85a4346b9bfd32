//! Converts the input to another format, if that format can represent it.

use strum::{EnumString, IntoStaticStr};

use super::format::Format;
use super::reader::{Document, Reader};
use super::{behaviour, ccf_scenario, itf, jepsen, own_trace, porcupine, shiviz_writer, tlc};

/// An output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr, EnumString)]
#[strum(serialize_all = "lowercase", parse_err_ty = ConvertError, parse_err_fn = unknown_target)]
pub enum Target {
    /// An analysis as JSON, from any input that can be opened. Also parsed from `story`.
    #[strum(to_string = "analysis", serialize = "story")]
    Analysis,
    /// A ShiViz log, from any input that contains messages.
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
    pub const ALL: [Self; 6] = [Self::Analysis, Self::ShiViz, Self::Jepsen, Self::Porcupine, Self::Itf, Self::Scenario];

    /// Returns the name used on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
}

fn unknown_target(name: &str) -> ConvertError {
    ConvertError::UnknownTarget(name.to_owned())
}

/// The result of a conversion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Converted {
    /// The contents of the output file.
    pub text: String,
    /// Omissions and input errors, one sentence each.
    pub notes: Vec<String>,
}

/// The reason why a conversion failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConvertError {
    /// No target has this name.
    #[error("unknown format \"{0}\"; choose {all}", all = join_names(&Target::ALL))]
    UnknownTarget(String),
    /// The target format cannot represent the input.
    #[error("{} cannot represent this input; convert it to {}", target.name(), join_names(possible))]
    Unrepresentable {
        /// The requested target.
        target: Target,
        /// The targets that can represent the input.
        possible: Vec<Target>,
    },
    /// The input cannot be read. Contains the error message.
    #[error("{0}")]
    Input(String),
}

fn join_names(targets: &[Target]) -> String {
    targets.iter().map(|target| target.name()).collect::<Vec<_>>().join(" or ")
}

/// Converts all files that were pushed to `input` into a single file in the `target` format.
///
/// # Errors
/// Fails if the input cannot be read or if `target` cannot represent it.
pub fn convert(mut input: Reader, target: Target) -> Result<Converted, ConvertError> {
    let document = input.only_document();
    let dedicated_target = document.and_then(|document| dedicated_target_for(document.format));
    if dedicated_target == Some(target)
        && let Some(document) = document
    {
        let mut converted = convert_directly(document, target).map_err(ConvertError::Input)?;
        converted.notes.extend_from_slice(input.problems());
        return Ok(converted);
    }

    let can_be_analyzed =
        document.is_none_or(|document| !matches!(document.format, Format::CcfScenario | Format::OwnTrace));
    let analysis = input.finish();
    if can_be_analyzed && analysis.lanes.is_empty() && analysis.values.is_empty() {
        let problem = analysis.problems.into_iter().next();
        return Err(ConvertError::Input(problem.unwrap_or_else(|| "The input contains nothing to convert.".into())));
    }

    let mut possible = Vec::new();
    if can_be_analyzed {
        possible.push(Target::Analysis);
    }
    if !analysis.arrows.is_empty() {
        possible.push(Target::ShiViz);
    }

    if let Some(dedicated_target) = dedicated_target {
        possible.push(dedicated_target);
    }
    if !possible.contains(&target) {
        return Err(ConvertError::Unrepresentable { target, possible });
    }

    let text = match target {
        Target::ShiViz => shiviz_writer::write(&analysis),
        _ => serde_json::to_string(&analysis).map_err(|error| error.to_string()),
    };
    Ok(Converted { text: text.map_err(ConvertError::Input)?, notes: analysis.problems })
}

/// Returns the target that preserves more of `format` than a conversion through an analysis would.
fn dedicated_target_for(format: Format) -> Option<Target> {
    match format {
        Format::Jepsen => Some(Target::Porcupine),
        Format::Porcupine => Some(Target::Jepsen),
        Format::Tlc => Some(Target::Itf),
        Format::CcfScenario => Some(Target::Scenario),
        Format::OwnTrace => Some(Target::ShiViz),
        Format::Analysis
        | Format::EtcdTrace
        | Format::CcfTrace
        | Format::Otlp
        | Format::ShiViz
        | Format::Itf
        | Format::Journal
        | Format::OwnScenario => None,
    }
}

/// Converts a document to the dedicated target of its format.
fn convert_directly(document: &Document, target: Target) -> Result<Converted, String> {
    let name = &document.name;
    let (text, analysis, note) = match target {
        Target::Scenario => return ccf_scenario::translate(document),
        Target::Itf => {
            let behaviour = tlc::read(&document.text);
            let note = "TLC's JSON loses types, so sets become lists, and functions over names become records.";
            (itf::write(&behaviour, name), behaviour::to_analysis(document, &behaviour)?, note)
        }
        Target::Porcupine => {
            let history = jepsen::read_history(document);
            let note = "Failed operations and nemesis events are omitted, and no linearization is included.";
            (porcupine::write(&history), history.draft.finish()?, note)
        }
        Target::Jepsen => {
            let history = porcupine::read_history(document);
            let text = jepsen::write(&history);
            let analysis = history.draft.finish()?;
            let rejection =
                || format!("{name} contains non-register operations; convert it to the format \"analysis\".");
            (text.ok_or_else(rejection)?, analysis, "Annotations and Porcupine's linearizations are omitted.")
        }
        Target::ShiViz | Target::Analysis => {
            let analysis = own_trace::read(document)?;
            (shiviz_writer::write(&analysis)?, analysis, "Only the messages between nodes are written.")
        }
    };

    let mut notes = analysis.problems;
    notes.push(note.to_owned());
    Ok(Converted { text, notes })
}
