//! Which panels and details does a page show?

use quorumscope_lab::scenario::unknown;
use quorumscope_lesson::Word;

use super::{Error, File};

/// A panel, or a detail of the cluster's picture.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Item {
    /// The nodes and their messages. It is the picture of a page that names none.
    Cluster,
    /// Lanes in real time.
    Lanes,
    /// Lanes with one column for each phase.
    Round,
    /// The logs, below the picture.
    Log,
    /// The votes, blocks or instances, below the picture.
    Board,
    /// The transport bar, once the question is answered.
    Timeline,
    /// The term of each node.
    Terms,
    /// The timer of each node.
    Timers,
    /// The disk of each node.
    Disks,
    /// The clients.
    Clients,
    /// The role of each node, and the leader's crown.
    Roles,
    /// Heartbeats and their replies.
    Heartbeats,
    /// The state machine's value at each node.
    Values,
    /// The legend.
    Legend,
}

const NAMES: [(&str, Item); 14] = [
    ("cluster", Item::Cluster),
    ("lanes", Item::Lanes),
    ("round", Item::Round),
    ("log", Item::Log),
    ("board", Item::Board),
    ("timeline", Item::Timeline),
    ("terms", Item::Terms),
    ("timers", Item::Timers),
    ("disks", Item::Disks),
    ("clients", Item::Clients),
    ("roles", Item::Roles),
    ("heartbeats", Item::Heartbeats),
    ("values", Item::Values),
    ("legend", Item::Legend),
];

/// What a page shows if its lesson does not say.
const USUAL: [Item; 7] =
    [Item::Cluster, Item::Terms, Item::Timers, Item::Clients, Item::Roles, Item::Heartbeats, Item::Legend];

/// Items that take the same place.
const RIVALS: [&[Item]; 2] = [&[Item::Cluster, Item::Lanes, Item::Round], &[Item::Log, Item::Board]];

/// The items that a page shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Show(Vec<Item>);

impl Show {
    pub(super) fn read(file: &File, words: &[Word]) -> Result<Self, Error> {
        let mut items = Vec::new();
        for Word { text, place } in words {
            let Some((_, item)) = NAMES.into_iter().find(|(name, _)| name == text) else {
                return Err(file.error(*place, unknown("panel or detail", text, NAMES.map(|(name, _)| name).to_vec())));
            };
            let is_taken = |rivals: &&[Item]| rivals.contains(&item) && rivals.iter().any(|it| items.contains(it));
            if RIVALS.iter().any(is_taken) {
                return Err(
                    file.error(*place, "a page shows one of cluster, lanes and round, and one of log and board")
                );
            }
            items.push(item);
        }
        Ok(Self(if items.is_empty() { USUAL.into() } else { items }))
    }

    /// Whether the page shows an item.
    #[must_use]
    pub fn has(&self, item: Item) -> bool {
        self.0.contains(&item)
    }

    /// The names of its panels, as a figure takes them.
    #[must_use]
    pub fn panels(&self) -> String {
        let name = |rivals: &[Item]| NAMES.iter().find(|(_, it)| rivals.contains(it) && self.has(*it)).map(|it| it.0);
        let picture = name(RIVALS[0]).unwrap_or("cluster");
        name(RIVALS[1]).map_or_else(|| picture.into(), |below| format!("{picture} {below}"))
    }
}
