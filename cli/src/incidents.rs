//! `quorumscope trace show` for the files in which nodes keep their symptoms.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use quorumscope_core::record::{Names, SymptomFileHeader};
use quorumscope_lab::scenario;
use quorumscope_lab::trace::symptoms::{ClusterSymptoms, MAX_FILE_BYTES};
use quorumscope_view::incidents::{Incident, find_incidents};
use serde_json::json;
use time::OffsetDateTime;

use crate::failure::Failure;
use crate::report::{Format, Output};

pub fn is_symptom_file(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == SymptomFileHeader::EXTENSION)
}

/// Prints one line for each incident that the files show together, or the scenario of the incident with this number.
pub fn show(paths: &[PathBuf], scenario_number: Option<usize>, format: Format) -> Result<(), Failure> {
    let mut cluster = ClusterSymptoms::default();
    for path in paths {
        let mut bytes = Vec::new();
        let read = File::open(path).and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut bytes));
        read.map_err(|error| Failure::reading(path, &error))?;
        cluster.add_file(&bytes).map_err(|error| Failure::input(format!("{}: {error}", path.display())))?;
    }
    let incidents = find_incidents(cluster.log.list(), Names::NONE);
    if let Some(number) = scenario_number {
        let scenario = scenario_of(&cluster, &incidents, number).map_err(Failure::input)?;
        return format.print(Output::new(json!({ "scenario": scenario }), scenario.trim_end().to_owned()));
    }
    for (number, Incident { unix_us, duration, nodes, text, .. }) in (1..).zip(&incidents) {
        let text = text.replace('\u{a0}', " ");
        let time = format_time(*unix_us);
        let nodes: Vec<_> = nodes.iter().map(ToString::to_string).collect();
        let json =
            json!({ "number": number, "time": time, "duration_ms": duration.0 / 1_000, "nodes": nodes, "text": text });
        format.print(Output::new(json, format!("{number:>3}  {time}  {text}")))?;
    }
    if incidents.is_empty() {
        let since = cluster.log.list().first().map(|first| format!(" since {}", format_time(first.unix_us)));
        eprintln!("quorumscope: no incident{}", since.unwrap_or_default());
    }
    for caveat in cluster.caveats() {
        eprintln!("quorumscope: {caveat}");
    }
    Ok(())
}

/// The scenario of an incident as TOML. The oldest incident has the number 1.
fn scenario_of(cluster: &ClusterSymptoms, incidents: &[Incident], number: usize) -> Result<String, String> {
    let Some(incident) = incidents.get(number.wrapping_sub(1)) else {
        return Err(format!("there is no incident {number}; without --scenario-of, each is listed with its number"));
    };
    if !incident.has_scenario() {
        return Err(format!("incident {number} has no pause, outage, slow disk or cut link that could be simulated"));
    }
    let protocol = scenario::protocol(&cluster.protocol).map_err(|error| error.to_string())?;
    Ok(incident.scenario(protocol, &cluster.voters).to_toml())
}

/// Formats a time as in RFC 3339, in UTC and to the second.
fn format_time(unix_us: u64) -> String {
    match OffsetDateTime::from_unix_timestamp_nanos(i128::from(unix_us) * 1_000) {
        Ok(time) => format!("{}T{:02}:{:02}:{:02}Z", time.date(), time.hour(), time.minute(), time.second()),
        Err(_) => "an invalid time".into(),
    }
}
