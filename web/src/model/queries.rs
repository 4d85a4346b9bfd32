//! The model's queries for the components.
//!
//! They derive their results from the model and change nothing.

use quorumscope_core::record::ClientOperation;
use quorumscope_core::types::Time;
use quorumscope_lab::presentation::view_model;
use quorumscope_lab::protocols::ProtocolName;

use super::selection::Views;
use super::{Computing, Model};
use crate::lessons::PageDisplay;
use crate::scenarios;
use crate::scene::motion::Micros;
use crate::source::{Capabilities, Expectation};

/// How long a past event stays visible, in milliseconds of real time.
const LINGER_MS: f64 = 1_400.0;

impl Model {
    /// The name of the run's board, if it has one.
    #[must_use]
    pub fn board_kind(&self) -> Option<&'static str> {
        view_model::board_kind(&self.cursor.view).or_else(|| self.pair.as_ref()?.other.board_kind())
    }

    /// The panels and details that the open lesson page or challenge selects.
    #[must_use]
    pub fn display(&self) -> Option<&PageDisplay> {
        let of_challenge = || self.challenges.game().map(|game| &game.challenge.show);
        self.learning.as_ref().map(|learning| &learning.slide().show).or_else(of_challenge)
    }

    /// Whether a board or a log fits below the ring. HotStuff's single row of blocks also fits in lecture mode.
    #[must_use]
    pub fn has_both(&self) -> bool {
        // A counterexample has its logs next to the nodes.
        if self.shows_counterexample() {
            return false;
        }
        self.has_two
            || self.lecture && self.pair.is_none() && self.cursor.view.protocol_name() == ProtocolName::HotStuff
    }

    /// The views that the stage shows for this run.
    #[must_use]
    pub fn shown_views(&self) -> Views {
        match self.views.shown(self.board_kind().is_some()) {
            Views::Both if !self.has_both() && self.is_about_logs() => Views::Log,
            Views::Both if !self.has_both() => Views::Ring,
            shown => shown,
        }
    }

    /// Whether the logs take precedence over the cluster if only one of them fits.
    fn is_about_logs(&self) -> bool {
        self.paper_run().is_some() && self.board_kind().is_none()
    }

    /// In lecture mode, the latest event as one sentence.
    #[must_use]
    pub fn sentence(&self) -> Option<String> {
        let line = self.cursor.latest.headline.as_ref();
        let told = if self.playing { Some(&self.narration) } else { line };
        // The hint describes a violation in the terms of the picture.
        if !self.lecture || !self.cursor.view.violations.is_empty() {
            return None;
        }
        told.filter(|told| !told.is_empty()).cloned()
    }

    /// The capabilities that apply to the current view.
    #[must_use]
    pub fn offered(&self) -> Capabilities {
        self.offers.within(&self.cursor.view)
    }

    /// The requested run, while it is not shown yet. The stage then shows another run, or nothing.
    #[must_use]
    pub fn computing(&self) -> Option<Computing> {
        let (name, until) = self.opening.as_ref()?;
        Some(Computing { name: name.clone(), known: self.cursor.known, until: *until })
    }

    /// Whether the cursor has reached its requested destination.
    #[must_use]
    pub fn has_arrived(&self) -> bool {
        self.goal.is_none()
    }

    /// The name of the shown run. Before the first is shown, the name of the run being computed.
    #[must_use]
    pub fn name(&self) -> String {
        match &self.opening {
            Some((name, _)) if self.cursor.view.nodes.is_empty() => name.clone(),
            Some(_) | None if self.has_class => self.cursor.view.name.clone(),
            Some(_) | None => {
                crate::words::live::with_tabs(&self.cursor.view.name, self.cursor.view.tabs.roster.tabs.len())
            }
        }
    }

    /// The first suggestion, while the run is still paused at its opening moment.
    #[must_use]
    pub fn first_suggestion(&self) -> Option<&'static str> {
        if self.playing || self.key != Some(self.cursor.time) || self.paper_run().is_some() {
            return None;
        }
        scenarios::by_name(&self.cursor.view.name)?.tries.first().copied()
    }

    /// The results of the expectations at the cursor. Those settled later count as open.
    #[must_use]
    pub fn verdicts(&self) -> Vec<Option<bool>> {
        let settled = |expected: &Expectation| expected.settled.is_some_and(|at| at.0 as f64 <= self.cursor.time);
        self.expectations.iter().map(|expected| expected.held.filter(|_| settled(expected))).collect()
    }

    /// Whether there is an edit to undo.
    #[must_use]
    pub fn can_undo(&self) -> bool {
        self.pair.as_ref().map_or(!self.undo.is_empty(), |pair| !pair.undo.is_empty())
    }

    /// Whether there is an edit to redo.
    #[must_use]
    pub fn can_redo(&self) -> bool {
        self.pair.as_ref().map_or(!self.redo.is_empty(), |pair| !pair.redo.is_empty())
    }

    /// How long a past event stays visible, in microseconds of the run.
    #[must_use]
    pub fn linger(&self) -> Micros {
        self.speed.span(LINGER_MS).min(400_000.0)
    }

    /// The operations requested up to the cursor that no client has sent yet.
    #[must_use]
    pub fn pending(&self) -> Vec<String> {
        let sent = |at: &Time, requested: &ClientOperation| {
            let mut operations = self.cursor.view.clients.values().flat_map(|client| &client.operations);
            operations.any(|operation| *operation.operation == *requested && operation.invoked_at >= *at)
        };
        let here =
            self.pending.iter().filter(|(at, requested)| at.0 as f64 <= self.cursor.time && !sent(at, requested));
        here.map(|(_, requested)| requested.to_string()).collect()
    }
}
