//! Detects a file's format from its first bytes. Files in none of these formats are passed to the log readers.

use crate::Analysis;

use super::slices::Notation::{self, Edn, Json};
use super::slices::strip_quoting;

/// Substrings that identify Jepsen output: an invocation, or a logger name in a log file or on the console.
const JEPSEN_MARKERS: [&str; 6] =
    ["\t:invoke\t", ":type :invoke", "] jepsen.", " - jepsen.", " jepsen.util - ", " jepsen.core - "];

/// The formats that are loaded into memory whole instead of being streamed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Format {
    Analysis,
    EtcdTrace,
    CcfTrace,
    Otlp,
    Jepsen,
    Porcupine,
    ShiViz,
    Itf,
    Tlc,
    Journal,
    CcfScenario,
    OwnTrace,
    OwnScenario,
}

impl Format {
    /// Returns the display name.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Analysis => "saved analysis",
            Self::EtcdTrace => "etcd-io/raft state trace",
            Self::CcfTrace => "CCF trace",
            Self::Otlp => "OTLP/JSON spans",
            Self::Jepsen => "Jepsen history",
            Self::Porcupine => "Porcupine history",
            Self::ShiViz => "ShiViz log",
            Self::Itf => "ITF trace",
            Self::Tlc => "TLC counterexample",
            Self::Journal => "quorumscope test journal",
            Self::CcfScenario => "CCF scenario",
            Self::OwnTrace => "Quorumscope trace",
            Self::OwnScenario => "Quorumscope scenario",
        }
    }

    /// Detects the format of a file that starts with `head`.
    pub(crate) fn detect(head: &str) -> Option<Self> {
        let head = head.trim_start_matches('\u{feff}');
        Self::detect_from_document(head)
            .or_else(|| head.lines().find_map(Self::detect_from_line))
            .or_else(|| Self::detect_from_script(head))
    }

    fn detect_from_document(head: &str) -> Option<Self> {
        let text = head.trim_start();
        if text.starts_with('<') && text.contains("<title>Porcupine") || text.starts_with("const data = {") {
            return Some(Self::Porcupine);
        }
        let mut first_value = Edn.values(text).next()?;
        if first_value.starts_with(['[', '(']) {
            first_value = Edn.items(first_value).next()?;
        }

        let is_operation = |notation: &Notation| {
            let is_call = notation.field(first_value, "type").is_some_and(|kind| strip_quoting(kind) == "invoke");
            is_call || ["process", "f"].iter().all(|key| notation.field(first_value, key).is_some())
        };
        if [Edn, Json].iter().any(is_operation) {
            return Some(Self::Jepsen);
        }

        Json.fields(text).find_map(|(key, value)| match key {
            "quorumscope_trace" => Some(Self::OwnTrace),
            "quorumscope_journal" => Some(Self::Journal),
            "axis" | "lanes" => Some(Self::Analysis),
            "resourceSpans" | "resource_spans" => Some(Self::Otlp),
            "Partitions" => Some(Self::Porcupine),
            "partitions" if Json.field(Json.items(value).next()?, "history").is_some() => Some(Self::Porcupine),
            "counterexample" => Some(Self::Tlc),
            "action" | "state" if value.strip_prefix('[')?.trim_start().starts_with('[') => Some(Self::Tlc),
            "#meta" | "states" => Some(Self::Itf),
            _ => None,
        })
    }

    /// Detects the format from a single line, because trace lines may be interleaved with other log lines.
    fn detect_from_line(line: &str) -> Option<Self> {
        let contains = |text| line.contains(text);
        if contains("\"nid\"") && contains("\"role\"") {
            Some(Self::EtcdTrace)
        } else if contains("\"raft_trace\"") {
            Some(Self::CcfTrace)
        } else if contains("(?<clock>") {
            Some(Self::ShiViz)
        } else if JEPSEN_MARKERS.into_iter().any(contains) {
            Some(Self::Jepsen)
        } else {
            None
        }
    }

    fn detect_from_script(head: &str) -> Option<Self> {
        let mut lines = head.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        let is_ccf_start_command =
            |command| ["start_node", "nodes", "pre_vote_enabled", "create_new_node"].contains(&command);
        let first_line = lines.clone().next()?;
        if first_line.split_once(',').is_some_and(|(command, _)| is_ccf_start_command(command)) {
            Some(Self::CcfScenario)
        } else if lines.clone().take(2).any(is_clock_line) {
            Some(Self::ShiViz)
        } else {
            let sets_protocol = |line: &str| line.split_once('=').is_some_and(|(key, _)| key.trim() == "protocol");
            lines.any(sets_protocol).then_some(Self::OwnScenario)
        }
    }
}

/// Whether an analysis comes only from traces, histories and counterexamples.
pub(crate) fn has_no_log(analysis: &Analysis) -> bool {
    use Format::{CcfTrace, EtcdTrace, Itf, Jepsen, Journal, Otlp, Porcupine, ShiViz, Tlc};
    let other_formats = [EtcdTrace, CcfTrace, Otlp, Jepsen, Porcupine, ShiViz, Itf, Tlc, Journal].map(Format::name);
    !analysis.formats.is_empty() && analysis.formats.iter().all(|format| other_formats.contains(&format.as_str()))
}

/// Whether `line` is a host followed by its vector clock, such as `n1 {"n1":1}`.
pub(crate) fn is_clock_line(line: &str) -> bool {
    let own_entry = line.split_once(' ').and_then(|(host, clock)| Json.field(clock, host));
    own_entry.is_some_and(|count| count.parse::<u64>().is_ok())
}
