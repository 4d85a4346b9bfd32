//! How does a scenario file read and write a protocol's settings?

use quorumscope_core::protocols::raft::Profile;
use quorumscope_core::types::NodeId;

use super::error::ScenarioError;
use super::print::{list, quote, range, span};
use super::read::read_lists;
use super::table::Table;
use super::units::print_ppm;
use crate::protocols::{Field, ProtocolName, Settings};

/// The keys of `[protocol-config]`.
pub(super) fn keys(protocol: ProtocolName) -> Vec<&'static str> {
    let mut settings = Settings::default();
    let profile = settings.profile(protocol).map(|_| "profile");
    profile.into_iter().chain(settings.of_mut(protocol).fields().into_iter().map(|(key, _)| key)).collect()
}

/// Applies a table to settings.
pub(super) fn read(
    table: &Table<'_, '_>,
    protocol: ProtocolName,
    nodes: &[NodeId],
    mut all: Settings,
) -> Result<Settings, ScenarioError> {
    let (source, settings) = (table.source, all.of_mut(protocol));
    if let Some(value) = table.get("profile") {
        settings.set_profile(source.one_of("profile", value, &Profile::ALL, Profile::name)?);
    }
    for (key, field) in settings.fields() {
        let Some(value) = table.get(key) else { continue };
        match field {
            Field::Count(count) => *count = source.small(value)?,
            Field::Flag(flag) => *flag = source.boolean(value)?,
            Field::Duration(span) => *span = source.span(value)?,
            Field::Range(low, high) => (*low, *high) = source.range(value)?,
            Field::Chance(ppm) => *ppm = source.chance(value)?,
            Field::Zones(zones) => {
                *zones = read_lists(source, value)?;
                if let Some(node) = zones.iter().flatten().find(|node| !nodes.contains(node)) {
                    return Err(source
                        .error(&table.place_of(key), format!("{key} names {node}, which is not one of the nodes")));
                }
            }
        }
    }
    settings.check().map_err(|error| table.error(error))?;
    Ok(all)
}

/// The lines for the settings that differ from `base`.
pub(super) fn print(protocol: ProtocolName, mut settings: Settings, mut base: Settings) -> Vec<String> {
    let (settings, base) = (settings.of_mut(protocol), base.of_mut(protocol));
    let mut lines = Vec::new();
    if let Some(profile) = settings.profile().filter(|profile| Some(*profile) != base.profile()) {
        lines.push(format!("profile = {}", quote(profile.name())));
        base.set_profile(profile);
    }
    let zone = |nodes: &Vec<NodeId>| list(nodes.iter().map(|node| quote(&node.to_string())));
    for ((key, field), _) in settings.fields().into_iter().zip(base.fields()).filter(|(own, base)| own != base) {
        let value = match field {
            Field::Count(count) => count.to_string(),
            Field::Flag(flag) => flag.to_string(),
            Field::Duration(duration) => span(*duration),
            Field::Range(low, high) => range((*low, *high)),
            Field::Chance(ppm) => print_ppm(*ppm),
            Field::Zones(zones) => list(zones.iter().map(zone)),
        };
        lines.push(format!("{key} = {value}"));
    }
    lines
}
