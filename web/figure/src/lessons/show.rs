//! The selection of panels and details on a lesson page.

use quorumscope_lab::scenario::unknown;
use quorumscope_lesson::{SourceFile, SpannedString};

use super::Error;
use crate::Panel;
use crate::draw::cluster::Details;

/// Groups of mutually exclusive panels: those for the picture, and those below it.
const PLACES: [&[&str]; 2] = [&["cluster", "lanes", "round"], &["log", "board"]];

/// The transport bar, and the details of the cluster's picture.
const DETAILS: [&str; 12] = [
    "timeline",
    "terms",
    "roles",
    "timers",
    "disks",
    "clients",
    "heartbeats",
    "values",
    "entries",
    "quorums",
    "commits",
    "legend",
];

/// The panels and details that a page shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageDisplay {
    /// The picture: the cluster, lanes or a round.
    pub picture: Panel,
    /// The logs or the board, below the picture.
    pub below: Option<Panel>,
    /// Whether the transport bar appears once the question is answered.
    pub timeline: bool,
    /// The details of the cluster.
    pub details: Details,
    /// The names of the panels, as a figure takes them.
    pub panels: String,
}

impl PageDisplay {
    pub(crate) fn read(file: &impl SourceFile, words: &[SpannedString]) -> Result<Self, Error> {
        let (known, mut panels) = ([PLACES[0], PLACES[1], &DETAILS].concat(), [None; 2]);
        for SpannedString { text, offset: place } in words {
            if !known.contains(&text.as_str()) {
                return Err(file.error(*place, unknown("panel or detail", text, known)));
            }
            let taken = PLACES.iter().zip(&mut panels).find(|(names, _)| names.contains(&text.as_str()));
            if taken.is_some_and(|(_, panel)| panel.replace(text.as_str()).is_some()) {
                return Err(file.error(
                    *place,
                    "a page can show only one of cluster, lanes and round, and only one of log and board",
                ));
            }
        }
        let shows = |name: &str| words.iter().any(|word| word.text == name);
        let [picture, below] = panels.map(|name| Panel::named(name?).ok());
        Ok(Self {
            picture: picture.unwrap_or(Panel::Cluster),
            below,
            timeline: shows("timeline"),
            // A lesson that selects nothing uses the laboratory's defaults.
            details: Details::of_lesson(|name| {
                shows(name) || (words.is_empty() && !["values", "entries", "quorums"].contains(&name))
            }),
            panels: panels[0].or(Some("cluster")).into_iter().chain(panels[1]).collect::<Vec<_>>().join(" "),
        })
    }
}
