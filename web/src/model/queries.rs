//! The queries whose results depend on the screen.
//!
//! They derive their results from the model and change nothing.

use super::Model;
use super::selection::Views;
use crate::lessons::PageDisplay;
use crate::live;

impl Model {
    /// The panels and details that the open lesson page or challenge selects.
    #[must_use]
    pub fn page_display(&self) -> Option<&PageDisplay> {
        match self.lesson() {
            Some(lesson) => Some(&lesson.slide().show),
            None => Some(&self.game()?.challenge.show),
        }
    }

    /// The views that the stage shows for this run.
    #[must_use]
    pub fn shown_views(&self) -> Views {
        if self.is_laboratory() {
            return self.laboratory.shown_views(&self.preferences);
        }
        self.player().shown_views()
    }

    /// Whether the stage shows the cluster picture.
    #[must_use]
    pub fn shows_cluster(&self) -> bool {
        matches!(self.shown_views(), Views::Both | Views::Ring)
    }

    /// Whether the page steps through a pinned violation by its captions.
    #[must_use]
    pub fn shows_counterexample(&self) -> bool {
        self.is_laboratory() && self.laboratory.shows_counterexample()
    }

    /// Whether the page shows a class's cluster in lecture mode.
    #[must_use]
    pub fn is_projector(&self) -> bool {
        self.preferences.has_class && self.preferences.lecture && self.run().is_live()
    }

    /// The name of the shown run. Before the first is shown, the name of the run being computed.
    #[must_use]
    pub fn run_name(&self) -> String {
        let view = &self.run().cursor.view;
        match &self.player().playback.opening {
            Some((name, _)) if view.nodes.is_empty() => name.clone(),
            Some(_) | None if self.preferences.has_class => view.name.clone(),
            Some(_) | None => live::text::name_with_tab_count(&view.name, view.tabs.roster.tabs.len()),
        }
    }
}
