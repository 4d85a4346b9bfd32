//! Draws the table of a new view: what each replica has reported as prepared, and below a line the primary's proposal.
//!
//! All lengths are in multiples of the font size, unless they say otherwise.

use quorumscope_core::record::Names;
use quorumscope_core::types::Term;
use quorumscope_view::View;
use quorumscope_view::view_model::{NewViewTable, Report, ReportColumn};

use super::board::described;
use super::text_fit::label;
use super::{lanes, tally, wording};
use crate::scene::geometry::Point;
use crate::scene::layout::{Anchor, Size};
use crate::scene::names::ShortNames;
use crate::shape::colour::{FAINT, FOREGROUND, LINE, MUTED};
use crate::shape::{Font, Shape, font, stroke, tint};

const PADDING: f64 = 0.5;
const TITLE_HEIGHT: f64 = 1.3;
const HEADING_HEIGHT: f64 = 1.2;
const ROW_PITCH: f64 = 1.55;
const CELL_HEIGHT: f64 = 1.35;
/// The space beside the text of a cell, and between two columns.
const CELL_PADDING: f64 = 0.2;
const COLUMN_GAP: f64 = 0.25;
/// The space that the line above the proposal takes.
const RULE_HEIGHT: f64 = 0.4;
/// The size of all texts but the title.
const DETAIL_SIZE: f64 = 0.9;

/// A table at one font size.
#[derive(Clone, Copy)]
pub(super) struct TableDrawing<'a> {
    pub table: &'a NewViewTable,
    pub names: &'a ShortNames,
    /// Whether a short title shares its line with the headings of the columns.
    pub is_compact: bool,
    /// The font size of the title, in pixels.
    pub font_size: f64,
}

impl TableDrawing<'_> {
    /// The names of the nodes, shortened for the first column.
    pub fn short_names(view: &View) -> ShortNames {
        const MAX_NAME_WIDTH: f64 = 6.5;
        ShortNames::new(view, MAX_NAME_WIDTH)
    }

    /// The size of the frame, in pixels.
    pub fn size(self) -> Size {
        let title_width = self.title_font().width(self.title());
        let name_width =
            if self.is_compact { title_width } else { self.cell_font().width(&wording::term("view", self.table.term)) };
        let reporter_widths = self.table.reporters.iter().map(|node| self.cell_font().width(&self.names.get(*node)));
        let name_width = reporter_widths.fold(name_width, f64::max);
        let row_count = self.table.reporters.len() as f64 + 1.0;
        let mut width = title_width.max(name_width + self.columns_width());
        let mut height = 2.0 * PADDING + self.header_height() + row_count * ROW_PITCH + RULE_HEIGHT;
        if self.has_footnote() {
            width = width.max(self.heading_font().width(wording::ONE_PROOF_IS_ENOUGH));
            height += HEADING_HEIGHT;
        }
        Size { width: width + 2.0 * PADDING * self.font_size, height: height * self.font_size }
    }

    /// Draws the table with its upper left corner at `corner`.
    pub fn draw(self, corner: Point, whole_names: &Names) -> Shape {
        let Self { table, font_size, .. } = self;
        let size = self.size();
        let colour = lanes::colour(table.term);
        let left = PADDING * font_size;
        let right = size.width - left;
        let rows_top = (PADDING + self.header_height()) * font_size;
        let row_middle = |row: usize| rows_top + (row as f64 + 0.5) * ROW_PITCH * font_size;
        let proposal_y = row_middle(table.reporters.len()) + RULE_HEIGHT * font_size;
        let rule_y = proposal_y - (ROW_PITCH + RULE_HEIGHT) / 2.0 * font_size;

        let name_font = self.cell_font().anchor(Anchor::Start);
        let title_position = Point::new(left, (PADDING + TITLE_HEIGHT / 2.0) * font_size);
        let mut shapes = vec![
            tally::frame(size, font_size, colour),
            label(title_position, self.title(), self.title_font()),
            Shape::line(Point::new(left, rule_y), Point::new(right, rule_y), stroke(LINE, 1.0)),
            label(Point::new(left, proposal_y), wording::term("view", table.term), Font { colour, ..name_font }),
        ];
        for (row, reporter) in table.reporters.iter().enumerate() {
            shapes.push(label(Point::new(left, row_middle(row)), self.names.get(*reporter), name_font));
        }
        if self.has_footnote() {
            let position = Point::new(left, proposal_y + (ROW_PITCH + HEADING_HEIGHT) / 2.0 * font_size);
            shapes.push(label(position, wording::ONE_PROOF_IS_ENOUGH, self.heading_font().anchor(Anchor::Start)));
        }

        let mut column_left = right - self.columns_width();
        for column in &table.columns {
            let width = self.column_width(column);
            let x = column_left + COLUMN_GAP * font_size + width / 2.0;
            let heading_position = Point::new(x, rows_top - HEADING_HEIGHT / 2.0 * font_size);
            shapes.push(label(heading_position, wording::sequences(column), self.heading_font()));
            for (row, report) in column.reports.iter().enumerate() {
                let text = wording::report(column, report);
                shapes.push(self.draw_cell(Point::new(x, row_middle(row)), width, text, term_of(report), false));
            }
            let text = wording::proposal(column);
            shapes.push(self.draw_cell(Point::new(x, proposal_y), width, text, term_of(&column.proposal), true));
            column_left = x + width / 2.0;
        }
        described(Shape::placed(corner, 1.0, shapes), wording::describe_new_view(table, whole_names)).test("new-view")
    }

    /// A certificate has a solid outline. A proposal is dashed like a log entry that is not committed.
    fn draw_cell(self, center: Point, width: f64, text: String, term: Option<Term>, is_proposal: bool) -> Shape {
        let (paint, text_font, test_id) = match term.map(lanes::colour) {
            None => (stroke(FAINT, 0.8), self.heading_font(), "nothing"),
            Some(colour) if is_proposal => {
                (stroke(colour, 1.3).dashed(3.0, 3.0), Font { colour, ..self.cell_font() }, "proposal")
            }
            Some(colour) => (tint(colour, 0.14).stroke(colour, 1.5), self.cell_font(), "certificate"),
        };
        let height = CELL_HEIGHT * self.font_size;
        let outline = Shape::rect(center.moved(-width / 2.0, -height / 2.0), (width, height), 3.0, paint);
        Shape::group(vec![outline, label(center, text, text_font)]).test(test_id)
    }

    /// The width of all columns with the gaps before them, in pixels.
    fn columns_width(self) -> f64 {
        self.table.columns.iter().map(|column| self.column_width(column) + COLUMN_GAP * self.font_size).sum()
    }

    fn column_width(self, column: &ReportColumn) -> f64 {
        let mut width = self.heading_font().width(&wording::sequences(column));
        width = width.max(self.cell_font().width(&wording::proposal(column)));
        for report in &column.reports {
            width = width.max(self.cell_font().width(&wording::report(column, report)));
        }
        width + 2.0 * CELL_PADDING * self.font_size
    }

    /// Whether the table says that it is not a vote. It does if the primary keeps a batch that some replica has not
    /// reported.
    fn has_footnote(self) -> bool {
        let is_kept_without_all_reports = |column: &ReportColumn| {
            let Report::Batch { label: proposed, .. } = &column.proposal else { return false };
            let is_proof = |report: &Report| matches!(report, Report::Batch { label, .. } if label == proposed);
            column.reports.iter().any(is_proof) && column.reports.contains(&Report::Nothing)
        };
        !self.is_compact && self.table.columns.iter().any(is_kept_without_all_reports)
    }

    fn header_height(self) -> f64 {
        if self.is_compact { TITLE_HEIGHT } else { TITLE_HEIGHT + HEADING_HEIGHT }
    }

    fn title(self) -> &'static str {
        if self.is_compact { wording::WHAT_WAS_PREPARED_SHORT } else { wording::WHAT_WAS_PREPARED }
    }

    fn title_font(self) -> Font {
        font(FOREGROUND, self.font_size).bold().anchor(Anchor::Start)
    }

    fn heading_font(self) -> Font {
        font(MUTED, DETAIL_SIZE * self.font_size)
    }

    fn cell_font(self) -> Font {
        font(FOREGROUND, DETAIL_SIZE * self.font_size).bold()
    }
}

fn term_of(report: &Report) -> Option<Term> {
    match report {
        Report::Nothing => None,
        Report::Batch { term, .. } | Report::Matching { term, .. } => Some(*term),
    }
}
