//! The selection of panels and details on a lesson page.

use quorumscope_lab::scenario::{ProtocolName, unknown};
use quorumscope_lesson::{SourceFile, SpannedString};

use super::Error;
use crate::Panel;
use crate::draw::cluster::Details;
use crate::draw::logs::TableParts;

/// Groups of mutually exclusive panels: those for the picture, and those below it.
const PANEL_GROUPS: [&[&str]; 2] = [&["cluster", "lanes", "round"], &["log", "board"]];

/// The transport bar, and the details of the cluster's picture.
const DETAILS: [&str; 11] = [
    "timeline",
    "terms",
    "roles",
    "timers",
    "disks",
    "clients",
    "heartbeats",
    "values",
    "quorums",
    "commits",
    "legend",
];

/// The panels on the stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Panels {
    /// The picture alone.
    Picture,
    /// The logs or the board alone.
    Table,
    /// The picture, with the logs or the board below it.
    Both,
}

/// The panels and details that a page shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageDisplay {
    /// The picture: the cluster, lanes or a round.
    pub picture: Panel,
    /// The logs or the board. They share the cluster's picture if `details` has a table, and are below it otherwise.
    pub below: Option<Panel>,
    /// The panels on a large screen.
    pub large: Panels,
    /// The panels on a phone or a projector, where two would squeeze each other: the one that the page names first.
    pub small: Panels,
    /// Whether the transport bar appears once the question is answered.
    pub timeline: bool,
    /// The details of the cluster.
    pub details: Details,
    /// The names of the panels, as a figure takes them.
    pub panels: String,
}

impl PageDisplay {
    pub(crate) fn read(file: &impl SourceFile, names: &[SpannedString], protocol: ProtocolName) -> Result<Self, Error> {
        let valid_names = [PANEL_GROUPS[0], PANEL_GROUPS[1], &DETAILS].concat();
        let mut panels: [Option<&str>; 2] = [None; 2];
        for SpannedString { text, offset } in names {
            if !valid_names.contains(&text.as_str()) {
                return Err(file.error(*offset, unknown("panel or detail", text, valid_names)));
            }
            let Some(group) = PANEL_GROUPS.iter().position(|group| group.contains(&text.as_str())) else { continue };
            let previous = panels[group].replace(text.as_str());
            if previous.is_some() {
                return Err(file.error(
                    *offset,
                    "a page can show only one of cluster, lanes and round, and only one of log and board",
                ));
            }
        }

        let shows = |name: &str| names.iter().any(|listed| listed.text == name);
        let [picture, below] = panels.map(|name| Panel::named(name?).ok());
        let first_position = |group: &[&str]| names.iter().position(|listed| group.contains(&listed.text.as_str()));
        // A chain of blocks is flat enough to fit below any picture.
        let is_flat = below == Some(Panel::Board) && protocol == ProtocolName::HotStuff;
        let is_cluster = picture.is_none_or(|picture| picture == Panel::Cluster);
        let table = match names {
            _ if !is_cluster => None,
            [] => Some(TableParts::LOGS_AND_VOTES),
            _ => TableParts::chosen(protocol, shows),
        };
        let (large, small) = match PANEL_GROUPS.map(first_position) {
            [_, None] => (Panels::Picture, Panels::Picture),
            [None, Some(_)] => (Panels::Table, Panels::Table),
            [Some(_), Some(_)] if is_flat => (Panels::Both, Panels::Both),
            [Some(picture_position), Some(table_position)] if picture_position < table_position => {
                (Panels::Both, if table.is_some() { Panels::Both } else { Panels::Picture })
            }
            [Some(_), Some(_)] => (Panels::Both, Panels::Table),
        };

        let [picture_name, table_name] = panels;
        let mut panel_names = vec![picture_name.unwrap_or("cluster")];
        if let Some(name) = table_name
            && table.is_none_or(|parts| parts.logs)
        {
            panel_names.push(name);
        }
        // A lesson that selects nothing uses the laboratory's defaults.
        let details =
            Details::for_lesson(|name| shows(name) || (names.is_empty() && !["values", "quorums"].contains(&name)));
        Ok(Self {
            picture: picture.unwrap_or(Panel::Cluster),
            below,
            large,
            small,
            timeline: shows("timeline"),
            details: Details { table, ..details },
            panels: panel_names.join(" "),
        })
    }
}
