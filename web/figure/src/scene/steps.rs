//! The layout of a round: lanes, one equal-width column per phase, and space for each node's vote tally.
//!
//! A chart with too many columns is split into pages, and the page with the latest phase is shown.

use core::ops::Range;

use quorumscope_lab::presentation::chart::{Chart, PhaseColumn};
use quorumscope_lab::presentation::view_model::{self, Board};
use quorumscope_lab::view::View;

use super::geometry::Point;
use super::lanes::LanesLayout;
use super::layout::Size;
use super::motion::Micros;
use crate::shape::{colour, font};

/// The minimum column width of a paginated chart, in pixels.
const MIN_COLUMN: f64 = 60.0;
/// The maximum column width, in pixels.
const MAX_COLUMN: f64 = 250.0;
/// The height of one row of tallies below the lanes.
pub const TALLY_ROW: f64 = 36.0;
/// The minimum lane spacing for showing tallies beside the lanes.
const TALLY_PITCH: f64 = 20.5;
/// The width of a tally's label, in pixels.
pub const TALLY_WORDS: f64 = 92.0;
/// The height of the chain of blocks below the lanes.
const CHAIN: f64 = 104.0;
/// The minimum lane spacing for showing tallies or blocks below the lanes.
const MIN_PITCH: f64 = 26.0;

/// The geometry of a round.
#[derive(Clone, Debug, PartialEq)]
pub struct RoundLayout {
    /// The lane geometry. Its `head` is the y coordinate of the title.
    pub frame: LanesLayout,
    /// The columns of the chart that are shown.
    pub shown: Range<usize>,
    /// The index of the latest column that has started, or 0 if none has.
    pub current: usize,
    /// Whether any column has begun.
    pub begun: bool,
    /// The width of a column.
    pub width: f64,
    /// The upper edge of the columns.
    pub top: f64,
    /// The font size of the phase names.
    pub font_size: f64,
    /// Whether the phase names fit in bold.
    pub bold: bool,
    /// Whether the phase names are wider than their columns and therefore alternate between two rows.
    pub staggered: bool,
    /// The maximum width of the title.
    pub title: f64,
    /// The position of the vote tallies.
    pub aside: TallyPosition,
}

/// The position of the vote tallies relative to the lanes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum TallyPosition {
    /// Not shown, because the protocol has no tallies or there is no space.
    Nowhere,
    /// Beside each lane: the left edge and the width.
    Beside(f64, f64),
    /// Below the lanes in two columns, starting at this y coordinate.
    Below(f64),
    /// One chain of blocks below the lanes, with this corner and size.
    Chain(Point, Size),
}

impl RoundLayout {
    /// Lays out `chart` at `time`, leaving `reserved` pixels free to the right of the title.
    #[must_use]
    pub fn new(size: Size, reserved: f64, view: &View, chart: &Chart, time: Micros) -> Self {
        let mut frame = LanesLayout::compact(size, view, (Micros::ZERO, Micros::ZERO));
        let (top, lanes) = (if reserved > 0.0 { 35.0 } else { 30.0 }, frame.lanes().len() as f64);
        let spare = size.height - top - 62.0 - (lanes - 1.0) * MIN_PITCH;
        let aside = aside(size, view, spare, (size.height - top - 76.0) / (lanes - 1.0).max(1.0));
        let (right, bottom) = match aside {
            TallyPosition::Nowhere => (size.width - 8.0, size.height),
            TallyPosition::Beside(left, _) => (left - 8.0, size.height),
            TallyPosition::Below(top) | TallyPosition::Chain(Point { y: top, .. }, _) => (size.width - 8.0, top - 2.0),
        };
        frame.gutter = if frame.is_narrow() { 32.0 } else { 72.0 };
        let (room, all) = (right - frame.gutter, chart.columns.len());
        let has_begun =
            |column: &PhaseColumn| column.flights.first().is_some_and(|first| Micros::from(first.departed) <= time);
        let newest = chart.columns.iter().rposition(has_begun);
        let (current, begun) = (newest.unwrap_or(0), newest.is_some());
        let rounds: Vec<&str> = chart.columns.iter().map(|column| &*column.round).collect();
        let is_chain = rounds.iter().any(|round| !round.is_empty());
        let plain = font(colour::FOREGROUND, 10.5);
        let least = chart.columns.iter().map(|column| plain.width(column.phase) + 4.0).fold(MIN_COLUMN, f64::max);
        let shown = if is_chain { page(&rounds, ((room / least) as usize).max(2), current) } else { 0..all };
        let width = if all == 0 { room } else { (room / shown.len() as f64).min(MAX_COLUMN) };
        let names = || chart.columns[shown.clone()].iter().map(|column| column.phase);
        let widest = |bold: bool| {
            let font = if bold { font(colour::FOREGROUND, 1.0).bold() } else { font(colour::FOREGROUND, 1.0) };
            names().map(|name| font.width(name)).fold(1.0, f64::max)
        };
        let bold = widest(true) * 10.5 <= width - 4.0;
        let letters = if bold { ((width - 4.0) / widest(true)).min(13.5) } else { 10.5 };
        let mut words = names().flat_map(|name| name.split_inclusive([' ', '-']));
        let staggered = !is_chain && words.any(|word| plain.width(word) > width - 2.0);
        let first = top + if is_chain || widest(bold) * letters > width - 2.0 { 46.0 } else { 36.0 };
        (frame.head, frame.ends) = (15.0, (first, (bottom - 16.0).max(first + 20.0)));
        let title = size.width - 18.0 - reserved;
        Self { frame, shown, current, begun, width, top, font_size: letters, bold, staggered, title, aside }
    }

    /// The left edge of the column at `index` of the current page.
    #[must_use]
    pub fn x(&self, index: usize) -> f64 {
        self.frame.gutter + self.width * index as f64
    }

    /// Whether the column at `index` of the current page lies ahead of the cursor.
    #[must_use]
    pub fn is_ahead(&self, index: usize) -> bool {
        !self.begun || self.shown.start + index > self.current
    }

    /// Iterates over the visible columns and their indices within the page.
    pub fn columns<'a>(&self, chart: &'a Chart) -> impl Iterator<Item = (usize, &'a PhaseColumn)> + use<'a> {
        chart.columns.get(self.shown.clone()).unwrap_or_default().iter().enumerate()
    }
}

/// The side length of a tally cell for the given number of voters, in pixels.
#[must_use]
pub fn cell(voters: usize) -> f64 {
    (84.0 / voters.max(1) as f64).min(15.0)
}

fn aside(size: Size, view: &View, spare: f64, pitch: f64) -> TallyPosition {
    let width = match view_model::board(view, 1) {
        Some(Board::Grids(_)) => cell(view.voters.len()) * view.voters.len() as f64 + TALLY_WORDS + 6.0,
        Some(Board::Table(_)) => 132.0,
        Some(Board::Tree(_)) if spare >= CHAIN => {
            return TallyPosition::Chain(Point::new(0.0, size.height - CHAIN), Size { height: CHAIN, ..size });
        }
        Some(Board::Tree(_)) | None => return TallyPosition::Nowhere,
    };
    let below = view.nodes.len().div_ceil(2) as f64 * TALLY_ROW + 14.0;
    match (size.width >= 560.0, spare >= below) {
        (true, _) if pitch >= TALLY_PITCH => TallyPosition::Beside(size.width - width - 6.0, width),
        (false, true) => TallyPosition::Below(size.height - below),
        (true, _) | (false, false) => TallyPosition::Nowhere,
    }
}

/// Returns the page of at most `most` columns that contains `column`. `rounds` names the round of each column. Pages
/// break at round boundaries if possible.
fn page(rounds: &[&str], most: usize, column: usize) -> Range<usize> {
    let begins = |index: &usize| !rounds[..*index].contains(&rounds[*index]);
    let mut first = 0;
    while first + most < rounds.len() {
        let end = (first + most / 2 + 1..=first + most).rfind(begins).unwrap_or(first + most);
        if column < end {
            return first..end;
        }
        first = end;
    }
    // Extend the last page backwards, so that it does not show only one or two columns.
    (rounds.len().saturating_sub(most)..first).find(begins).unwrap_or(first)..rounds.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_contain_column_and_start_at_round_boundaries() {
        let rounds = ["1", "2", "3", "4", "5", "6", "7"].map(|round| [round; 3]).concat();
        for (all, most) in (1..=rounds.len()).flat_map(|all| (2..14).map(move |most| (all, most))) {
            for column in 0..all {
                let page = page(&rounds[..all], most, column);
                assert!(page.contains(&column) && page.len() <= most && page.end <= all, "{all} {most} {column}");
                assert!(most < 5 || page.start.is_multiple_of(3), "{all} {most} {column}: {page:?}");
            }
        }
    }
}
