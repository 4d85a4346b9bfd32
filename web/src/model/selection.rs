//! The selection, the tool, the views and the sheets.

use std::collections::BTreeSet;

use quorumscope_core::types::NodeId;
pub use quorumscope_figure::shape::Selection;

/// The effect of a click on the stage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Tool {
    /// Selects.
    #[default]
    Select,
    /// Chooses the nodes of one side of a partition.
    Partition(BTreeSet<NodeId>),
}

/// The views on the stage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Views {
    /// The ring, and below it the board if the run has one, or else the log.
    #[default]
    Both,
    /// The ring alone.
    Ring,
    /// One lane per node over time, and below them the board or the log.
    Lanes,
    /// The lanes of one round, with a column for each phase and the votes beside them.
    Round,
    /// The log alone.
    Log,
    /// The board alone: the votes that each replica has received.
    Board,
}

impl Views {
    /// The next in the cycle of views. Skips the board if the run has none, and `Both` if the stage has no room.
    #[must_use]
    pub fn next(self, has_board: bool, has_two: bool) -> Self {
        match self {
            Self::Both => Self::Ring,
            Self::Ring => Self::lanes(has_board),
            Self::Lanes | Self::Round => Self::Log,
            Self::Log if has_board => Self::Board,
            Self::Log | Self::Board if has_two => Self::Both,
            Self::Log | Self::Board => Self::Ring,
        }
    }

    /// The lanes that a run opens with. A protocol with a board has phases of votes, which show best by phase.
    #[must_use]
    pub fn lanes(has_board: bool) -> Self {
        if has_board { Self::Round } else { Self::Lanes }
    }

    /// The lanes on the other axis: by phase, unless they are already.
    #[must_use]
    pub fn other_axis(self) -> Self {
        if self == Self::Round { Self::Lanes } else { Self::Round }
    }

    /// Whether the picture is lanes, on either axis.
    #[must_use]
    pub fn has_lanes(self) -> bool {
        matches!(self, Self::Lanes | Self::Round)
    }

    /// The views to show, depending on whether the run has a board.
    #[must_use]
    pub fn shown(self, has_board: bool) -> Self {
        match self {
            Self::Board if !has_board => Self::Both,
            Self::Both | Self::Ring | Self::Lanes | Self::Round | Self::Log | Self::Board => self,
        }
    }

    /// Whether a picture of the nodes is among them: the ring, or lanes in its place.
    #[must_use]
    pub fn has_picture(self) -> bool {
        matches!(self, Self::Both | Self::Ring | Self::Lanes | Self::Round)
    }

    /// Whether the log, or the run's board if it has one, appears below the picture.
    #[must_use]
    pub fn has_two(self) -> bool {
        matches!(self, Self::Both | Self::Lanes)
    }

    /// Its name in a share link.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Both => "both",
            Self::Ring => "ring",
            Self::Lanes => "lanes",
            Self::Round => "round",
            Self::Log => "log",
            Self::Board => "board",
        }
    }

    /// The views with this name in a share link.
    #[must_use]
    pub fn named(name: &str) -> Self {
        match name {
            "ring" => Self::Ring,
            "lanes" => Self::Lanes,
            "round" => Self::Round,
            "log" => Self::Log,
            "board" => Self::Board,
            _ => Self::Both,
        }
    }
}

/// A panel that opens over the stage if there is no room beside it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sheet {
    /// The scenario.
    Lesson,
    /// The inspector.
    Inspector,
}
