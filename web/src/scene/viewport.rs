//! The page's responsive breakpoints.
//!
//! A phone, browser zoom and lecture mode all give a small viewport and are handled alike. The style sheet uses the
//! class names from here instead of widths. Lecture mode lays out a small viewport and scales it to fill the window.

use quorumscope_figure::Panel;
use quorumscope_figure::draw::cluster::Details;
use quorumscope_figure::draw::{board, logs};
use quorumscope_figure::lessons::{PageDisplay, Panels};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_view::View;
use quorumscope_view::view_model::{self, Board};

use super::layout::{Size, Space};

/// The viewport size that lecture mode lays out for, so that everything is readable when projected.
const LECTURE_SIZE: Size = Size { width: 800.0, height: 450.0 };
/// Up to this width, the tools are in a menu.
const TOOL_MENU_WIDTH: f64 = 1180.0;
/// Up to this width, a selection does not open the side panel.
const NARROW_WIDTH: f64 = 900.0;
/// Up to this width, the page uses the phone layout, with bottom sheets.
const PHONE_WIDTH: f64 = 560.0;
/// Up to this height, the bars are more compact.
const LOW_HEIGHT: f64 = 760.0;
/// Up to this height, only one view fits on the stage.
const SHORT_HEIGHT: f64 = 600.0;
/// The height of the picture's top row if it has the tools.
const TOOLS_HEIGHT: f64 = 40.0;
/// The height of the picture's top row if it has only the legend.
const LEGEND_HEIGHT: f64 = 24.0;
/// The size of the picture in multiples of its font size.
const WIDTH_IN_EMS: f64 = 46.0;
const WIDTH_WITH_TABLE_IN_EMS: f64 = 74.0;
const HEIGHT_IN_EMS: f64 = 32.0;

/// The smallest text in a picture, in unscaled pixels.
pub const MIN_FONT_SIZE: f64 = 12.0;
/// The same in lecture mode, which makes it 20 pixels in a window of 1280×720.
const MIN_LECTURE_FONT_SIZE: f64 = 12.5;

/// The page's viewport, in unscaled pixels.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Viewport {
    size: Size,
    /// The page's zoom factor. It is 1 outside lecture mode.
    pub scale: f64,
    lecture: bool,
}

impl Viewport {
    /// Creates the viewport for a window of this size.
    #[must_use]
    pub fn new(window: Size, lecture: bool) -> Self {
        let lecture_scale = (window.width / LECTURE_SIZE.width).min(window.height / LECTURE_SIZE.height).max(1.0);
        let scale = if lecture { lecture_scale } else { 1.0 };
        Self { size: Size { width: window.width / scale, height: window.height / scale }, scale, lecture }
    }

    /// Whether the tools do not fit in a row.
    #[must_use]
    pub fn needs_tool_menu(self) -> bool {
        self.size.width <= TOOL_MENU_WIDTH
    }

    /// Whether a panel beside the stage would leave little space for it.
    #[must_use]
    pub fn is_narrow(self) -> bool {
        self.size.width <= NARROW_WIDTH
    }

    /// Whether the page uses the phone layout.
    #[must_use]
    pub fn is_phone(self) -> bool {
        self.size.width <= PHONE_WIDTH
    }

    /// Whether the log fits below the picture.
    #[must_use]
    pub fn fits_two_views(self) -> bool {
        let threshold = if self.is_phone() { LOW_HEIGHT } else { SHORT_HEIGHT };
        self.size.height > threshold
    }

    /// Whether a table below the picture leaves space for all of its details.
    #[must_use]
    pub fn fits_table_and_details(self) -> bool {
        self.fits_two_views() && !self.is_phone()
    }

    /// Returns the panels of a lesson page that fit into this viewport.
    #[must_use]
    pub fn lesson_panels(self, display: &PageDisplay) -> Panels {
        if self.fits_table_and_details() { display.large } else { display.small }
    }

    /// Returns the optional elements of a lesson's cluster picture. In a small viewport with a panel below, the clients
    /// and the legend are hidden.
    #[must_use]
    pub fn lesson_details(self, display: &PageDisplay) -> Details {
        let has_space = self.fits_table_and_details() || self.lesson_panels(display) != Panels::Both;
        Details {
            clients: display.details.clients && has_space,
            legend: display.details.legend && has_space,
            ..display.details
        }
    }

    /// Returns the size of the drawing of a lesson's logs or board below its picture. The drawing is scaled to the
    /// width of the stage: HotStuff's blocks need little height, so a tall viewport scales them up.
    #[must_use]
    pub fn table_size(self, display: &PageDisplay, view: &View, stage_width: f64) -> Size {
        /// The width below which a chain of four blocks is not enlarged.
        const FOUR_BLOCKS_WIDTH: f64 = 488.0;
        let is_tall = self.size.height > LOW_HEIGHT;
        let board = if display.below == Some(Panel::Board) { view_model::board(view, 1) } else { None };
        let (width, height) = match board {
            None => {
                let row_pitch = if is_tall { 32.0 } else { 25.0 };
                (stage_width, logs::height_with_pitch(view, stage_width, row_pitch))
            }
            Some(Board::Tallies(_)) => {
                let board_height = if is_tall { 224.0 } else { 182.0 };
                (stage_width, board_height)
            }
            Some(Board::Tree(_) | Board::Table(_)) => {
                let scale = if view.protocol_name() == ProtocolName::HotStuff && is_tall { 1.6 } else { 1.0 };
                let width = (stage_width / scale).max(stage_width.min(FOUR_BLOCKS_WIDTH));
                (width, board::draw(view, width, false, None, None).map_or(0.0, |(_, height)| height))
            }
        };
        Size { width, height }
    }

    /// Returns the space for the cluster in a picture of this size, reserving a top row for the legend and the tools.
    /// On a phone that row is outside the picture, and lecture mode has no tools.
    #[must_use]
    pub fn cluster_space(self, size: Size, details: Details) -> Space {
        let has_tools = details.controls && !self.lecture;
        let top_row_height = if self.is_phone() {
            0.0
        } else if has_tools {
            TOOLS_HEIGHT
        } else if details.legend {
            LEGEND_HEIGHT
        } else {
            0.0
        };

        // The font size scales with the picture, of which a table takes up to half.
        let min_font_size = if self.lecture && !self.is_phone() { MIN_LECTURE_FONT_SIZE } else { MIN_FONT_SIZE };
        let smallest = if self.is_phone() || self.lecture { min_font_size } else { 13.0 };
        let largest = if details.controls { 17.0 } else { 20.0 };
        let width_in_ems = if details.table.is_some() { WIDTH_WITH_TABLE_IN_EMS } else { WIDTH_IN_EMS };
        let font_size = (size.width / width_in_ems).min(size.height / HEIGHT_IN_EMS).clamp(smallest, largest);
        Space { size, reserved: (top_row_height, 0.0), font_size, min_font_size }
    }

    /// The class names for the style sheet.
    #[must_use]
    pub fn class_names(self) -> Vec<&'static str> {
        let names = [
            ("snug", self.needs_tool_menu()),
            ("narrow", self.is_narrow()),
            ("phone", self.is_phone()),
            ("low", self.size.height <= LOW_HEIGHT),
            ("short", self.size.height <= SHORT_HEIGHT),
        ];
        names.into_iter().filter(|(_, applies)| *applies).map(|(name, _)| name).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn viewport(width: f64, height: f64, lecture: bool) -> Viewport {
        Viewport::new(Size { width, height }, lecture)
    }

    #[test]
    fn lecture_layout_is_resolution_independent() {
        for (width, height) in [(1280.0, 720.0), (1920.0, 1080.0), (3840.0, 2160.0)] {
            let viewport = viewport(width, height, true);
            assert_eq!(viewport.class_names(), ["snug", "narrow", "low", "short"]);
            assert!(height / 450.0 - viewport.scale < 0.01, "{viewport:?}");
        }
        assert_eq!(viewport(390.0, 844.0, true).scale, 1.0, "nothing is made smaller");
    }

    #[test]
    fn lecture_and_small_window_share_size_classes() {
        assert_eq!(viewport(853.0, 480.0, false).class_names(), viewport(1280.0, 720.0, true).class_names());
        assert!(viewport(1440.0, 900.0, false).class_names().is_empty());
        assert!(viewport(390.0, 844.0, false).fits_two_views() && !viewport(853.0, 480.0, false).fits_two_views());
    }
}
