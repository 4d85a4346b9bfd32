//! Connects the pictures and tables of a run to its model.

use quorumscope_figure::draw::cluster::Details;
use quorumscope_figure::draw::logs;
use quorumscope_figure::scene::board::width_of_row;
use quorumscope_lab::presentation::view_model;
use yew::prelude::*;

use super::App;
use crate::model::selection::Views;
use crate::model::{Action, Model};
use crate::parts::part::part;
use crate::parts::stage::Stage;
use crate::parts::{board, lanes, menu, table};
use crate::scene::sides::is_weakened;

/// The minimum scale of the board in a side-by-side comparison.
const SMALLEST: f64 = 0.65;
/// The height of the stage that logs leave free for its padding and a notice, if they are its only view.
const STAGE_MARGIN: f64 = 70.0;
/// The height of the stage below which the nodes have no logs next to them, in pixels.
const MIN_HEIGHT_FOR_LOGS: f64 = 440.0;
/// The maximum width of the table below the picture, in unscaled pixels. The style sheet centres and enlarges it.
const MAX_TABLE_WIDTH: f64 = 880.0;
/// With more seats than this, a projector needs a smaller font to keep names and logs outside the ring.
const ROOMY_SEATS: usize = 5;
const CROWDED_FONT_SIZE: f64 = 11.5;

impl App {
    /// Returns the optional elements to show in the cluster picture.
    fn details(&self) -> Details {
        if self.model.is_projector() {
            // The writes are next to the nodes and in a list below them.
            let plain = Details { legend: false, disks: false, clients: false, ..Details::default() };
            return Details { entries: true, ..plain };
        }
        let Some(show) = self.model.display() else {
            // A small picture needs all its space for the nodes.
            let roomy = self.model.has_two || self.model.pair.is_none() && self.model.shown_views() != Views::Both;
            let is_cramped = self.model.lecture || self.viewport().is_narrow() && self.model.sheet.is_some();
            // Logs would take the place of the promises and accepted values of single-decree Paxos.
            let view = &self.model.cursor.view;
            let has_notes = view.nodes.values().any(|node| !view.notes(node).is_empty());
            let fits_logs = self.model.shows_counterexample()
                || (self.stage_height >= MIN_HEIGHT_FOR_LOGS && !is_cramped && !has_notes);
            return Details {
                legend: roomy && !self.model.shows_counterexample(),
                client_ids: self.model.sheet.is_some(),
                disks: roomy,
                clients: !(self.model.lecture && self.model.pair.is_some()),
                // Without the table, the logs are next to their nodes, as on the first screen.
                entries: fits_logs && self.model.shown_views() == Views::Ring,
                ..Details::default()
            };
        };
        let details = self.viewport().details(show);
        // A low phone cannot show a large ring, its clients and a challenge's moves at once.
        let is_crowded =
            self.viewport().is_phone() && !self.model.has_two && self.model.cursor.view.nodes.len() > ROOMY_SEATS;
        // The clients' messages must be drawn, because the player can act on them.
        let is_hard = self.model.challenges.game().is_some_and(|game| game.challenge.is_hard());
        Details {
            clients: is_hard || (details.clients && !is_crowded),
            client_ids: is_hard,
            entries: details.entries || self.has_logs_at_nodes(),
            ..details
        }
    }

    /// Renders a run's cluster picture or its sequence diagram (lanes).
    pub(super) fn picture_of(&self, run: &Model, on: &Callback<Action>) -> Html {
        if self.model.shown_views().has_lanes() { self.lanes_of(run, on) } else { self.cluster_of(run, on) }
    }

    fn cluster_of(&self, run: &Model, on: &Callback<Action>) -> Html {
        let (Model { cursor, scenario, .. }, details) = (run, self.details());
        let mut space = self.viewport().space(self.ring_size, details);
        if self.model.is_projector() && cursor.view.nodes.len() > ROOMY_SEATS {
            space.font_size = CROWDED_FONT_SIZE;
        }
        let details = Details { stale_reads: run.offers.past && scenario.parsed().is_some(), ..details };
        // A challenge has the layout of a lesson, but its nodes can be selected.
        let details = Details { controls: details.controls || self.model.challenges.game().is_some(), ..details };
        let is_inspected = core::ptr::eq(run, &self.model);
        let menu = if is_inspected { run.menu(!self.model.shows_selection()) } else { None };
        html! {
            <Stage view={cursor.view.clone()} recent={cursor.recent.clone()} insight={run.insight.clone()}
                {space} {details} {menu} weakened={scenario.parsed().is_some_and(is_weakened)}
                time={cursor.time} linger={run.linger()} pace={run.pace} selection={run.drawn_selection()} compared={run.compared()} tool={run.tool.clone()}
                offers={run.offered()} history={(run.can_undo(), run.can_redo())} on={on.clone()} />
        }
    }

    /// Renders the selection's menu as a row, if the stage has no cluster picture to place it in.
    pub(super) fn docked_menu(&self) -> Html {
        let model = &self.model;
        if model.shows_cluster() || model.display().is_some() {
            return Html::default();
        }
        let Some(menu) = model.menu(!model.shows_selection()) else { return Html::default() };
        part(menu::Props::new(menu, None, &model.cursor.view, &model.insight, &self.on), menu::menu)
    }

    fn lanes_of(&self, model: &Model, on: &Callback<Action>) -> Html {
        let (view, lanes) = (model.cursor.view.clone(), model.cursor.lanes.clone());
        let props = lanes::Props {
            view,
            lanes,
            chart: (self.model.shown_views() == Views::Round).then(|| model.cursor.chart.clone()),
            pace: model.pace,
            large: self.model.lecture,
            window: model.cursor.window,
            time: model.cursor.time,
            size: self.ring_size,
            losing: !model.cursor.recent.losses.is_empty(),
            selection: model.drawn_selection(),
            compared: model.compared(),
            on: on.clone(),
        };
        part(props, lanes::lanes)
    }

    /// Renders a run's board, or its logs if the log view is selected or the protocol has no board.
    pub(super) fn table_of(&self, run: &Model, on: &Callback<Action>) -> Html {
        let (view, shown, width) = (run.cursor.view.clone(), self.model.shown_views(), self.table_width());
        let (selection, on) = (run.selection, on.clone());
        if shown != Views::Log && view_model::board_kind(&view).is_some() {
            let (alone, tall) = (shown == Views::Board, shown == Views::Board && self.viewport().has_two());
            // Two rows of grids do not fit in half the stage, so scale down a single row instead.
            let one_row = width_of_row(view.nodes.len()).min(width / SMALLEST);
            let width = if self.model.pair.is_some() { width.max(one_row) } else { width };
            part(board::Props { view, width, alone, tall, selection, compared: run.compared(), on }, board::board)
        } else {
            let is_alone = shown == Views::Log && self.model.pair.is_none();
            // The cells grow to fill the stage, so enlarging them would only cost columns.
            let width = if is_alone && !self.model.lecture { self.stage_width } else { width };
            let filling = (self.stage_height - STAGE_MARGIN) * width / self.stage_width;
            let height = is_alone.then(|| filling.max(logs::height(&view, width)));
            let (time, pace) = (run.cursor.time, run.pace);
            html! { <table::LogTable {view} {time} {pace} {width} {height} {selection} compared={run.compared()} {on} /> }
        }
    }

    /// Returns the width for logs and grids in unscaled pixels. They are enlarged in lecture mode and when they fill
    /// the stage.
    fn table_width(&self) -> f64 {
        const ENLARGED: f64 = 1.45;
        let is_large = self.model.lecture && self.model.has_two || !self.model.shown_views().has_picture();
        let is_large = is_large && self.model.pair.is_none();
        if !is_large && self.model.pair.is_none() {
            return self.stage_width.min(MAX_TABLE_WIDTH);
        }
        let across = if self.model.pair.is_some() && !self.viewport().is_phone() { 2.0 } else { 1.0 };
        self.stage_width / across / if is_large && !self.viewport().is_phone() { ENLARGED } else { 1.0 }
    }
}
