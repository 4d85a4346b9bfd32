//! Connects the pictures and tables of a run to the model.

use quorumscope_figure::draw::cluster::Details;
use quorumscope_figure::draw::logs;
use quorumscope_figure::lessons::PageDisplay;
use quorumscope_figure::scene::board::width_of_row;
use quorumscope_lab::presentation::view_model;
use yew::prelude::*;

use super::App;
use crate::model::selection::Views;
use crate::model::{Action, Player, Run};
use crate::parts::part::memoized;
use crate::parts::stage::Stage;
use crate::parts::{board, lanes, menu, table};
use crate::scene::sides::is_weakened;

/// The minimum scale of the board in a side-by-side comparison.
const MIN_BOARD_SCALE: f64 = 0.65;
/// The height of the stage that logs leave free for its padding and a notice, if they are its only view.
const STAGE_MARGIN: f64 = 70.0;
/// The height of the stage below which the nodes have no logs next to them, in pixels.
const MIN_HEIGHT_FOR_LOGS: f64 = 440.0;
/// The maximum width of the table below the picture, in unscaled pixels. The style sheet centres and enlarges it.
const MAX_TABLE_WIDTH: f64 = 880.0;
/// With more nodes than this, a projector needs a smaller font to keep names and logs outside the ring.
const MAX_UNCROWDED_NODES: usize = 5;
const CROWDED_FONT_SIZE: f64 = 11.5;

impl App {
    /// Returns the optional elements to show in the cluster picture.
    fn cluster_details(&self) -> Details {
        if self.model.is_projector() {
            // The writes are next to the nodes and in a list below them.
            let plain = Details { legend: false, disks: false, clients: false, ..Details::default() };
            return Details { entries: true, ..plain };
        }
        match self.model.page_display() {
            Some(display) => self.lesson_details(display),
            None => self.laboratory_details(),
        }
    }

    fn laboratory_details(&self) -> Details {
        let model = &self.model;
        let is_paired = model.player().pair().is_some();
        let has_panel = model.player().sheet.is_some();
        // A small picture needs all its space for the nodes.
        let has_spare_space = model.preferences.fits_two_views || (!is_paired && model.shown_views() != Views::Both);
        let is_cramped = model.preferences.lecture || (self.viewport().is_narrow() && has_panel);

        // Logs would take the place of the promises and accepted values of single-decree Paxos.
        let view = &model.run().cursor.view;
        let has_notes = view.nodes.values().any(|node| !view.notes(node).is_empty());
        let has_space_for_logs = self.stage_height >= MIN_HEIGHT_FOR_LOGS && !is_cramped && !has_notes;
        let fits_logs = model.shows_counterexample() || has_space_for_logs;

        Details {
            legend: has_spare_space && !model.shows_counterexample(),
            client_ids: has_panel,
            disks: has_spare_space,
            clients: !(model.preferences.lecture && is_paired),
            // Without the table, the logs are next to their nodes, as on the first screen.
            entries: fits_logs && model.shown_views() == Views::Ring,
            ..Details::default()
        }
    }

    /// Returns the optional elements for a lesson's page or a challenge.
    fn lesson_details(&self, display: &PageDisplay) -> Details {
        let details = self.viewport().lesson_details(display);
        // A low phone cannot show a large ring, its clients and a challenge's moves at once.
        let is_crowded = self.viewport().is_phone()
            && !self.model.preferences.fits_two_views
            && self.model.run().cursor.view.nodes.len() > MAX_UNCROWDED_NODES;
        // The clients' messages must be drawn, because the player can act on them.
        let is_hard = self.model.game().is_some_and(|game| game.challenge.is_hard());
        Details {
            clients: is_hard || (details.clients && !is_crowded),
            client_ids: is_hard,
            entries: details.entries || self.has_logs_at_nodes(),
            ..details
        }
    }

    /// Renders a run's cluster picture or its sequence diagram (lanes).
    pub(super) fn render_picture(&self, run: &Run, on_action: &Callback<Action>) -> Html {
        if self.model.shown_views().has_lanes() {
            self.render_lanes(run, on_action)
        } else {
            self.render_cluster(run, on_action)
        }
    }

    /// The player whose selection and tool apply to `run`. `None` for the run of a pair that is not inspected.
    fn inspecting_player(&self, run: &Run) -> Option<&Player> {
        let player = self.model.player();
        core::ptr::eq(run, player.run()).then_some(player)
    }

    fn render_cluster(&self, run: &Run, on_action: &Callback<Action>) -> Html {
        let Run { cursor, scenario, .. } = run;
        let details = self.cluster_details();
        let mut space = self.viewport().cluster_space(self.picture_size, details);
        if self.model.is_projector() && cursor.view.nodes.len() > MAX_UNCROWDED_NODES {
            space.font_size = CROWDED_FONT_SIZE;
        }
        let details = Details { stale_reads: !run.is_live() && scenario.parsed().is_some(), ..details };
        // A challenge has the layout of a lesson, but its nodes can be selected.
        let details = Details { controls: details.controls || self.model.game().is_some(), ..details };
        let inspecting_player = self.inspecting_player(run);
        let menu = if inspecting_player.is_some() { self.model.menu(!self.model.shows_selection()) } else { None };
        let tool = inspecting_player.map(|player| player.tool.clone()).unwrap_or_default();
        let selection = inspecting_player.and_then(Player::drawn_selection);
        let compared = inspecting_player.and_then(Player::compared);
        let can_undo = inspecting_player.is_some_and(Player::can_undo);
        let can_redo = inspecting_player.is_some_and(Player::can_redo);
        html! {
            <Stage view={cursor.view.clone()} recent={cursor.recent.clone()} insight={run.insight.clone()}
                {space} {details} {menu} weakened={scenario.parsed().is_some_and(is_weakened)}
                time={cursor.time} linger={self.model.player().linger()} pace={self.model.preferences.pace} {selection} {compared} {tool}
                capabilities={run.capabilities()} {can_undo} {can_redo} on_action={on_action.clone()} />
        }
    }

    /// Renders the selection's menu as a row, if the stage has no cluster picture to place it in.
    pub(super) fn docked_menu(&self) -> Html {
        let model = &self.model;
        if model.shows_cluster() || model.page_display().is_some() {
            return Html::default();
        }
        let Some(menu) = model.menu(!model.shows_selection()) else { return Html::default() };
        memoized(
            menu::Props::new(menu, None, &model.run().cursor.view, &model.run().insight, &self.on_action),
            menu::menu,
        )
    }

    fn render_lanes(&self, run: &Run, on_action: &Callback<Action>) -> Html {
        let cursor = &run.cursor;
        let inspecting_player = self.inspecting_player(run);
        let props = lanes::Props {
            view: cursor.view.clone(),
            lanes: cursor.lanes.clone(),
            chart: (self.model.shown_views() == Views::Round).then(|| cursor.chart.clone()),
            pace: self.model.preferences.pace,
            is_lecture: self.model.preferences.lecture,
            window: cursor.window,
            time: cursor.time,
            size: self.picture_size,
            has_recent_loss: !cursor.recent.losses.is_empty(),
            selection: inspecting_player.and_then(Player::drawn_selection),
            compared: inspecting_player.and_then(Player::compared),
            on_action: on_action.clone(),
        };
        memoized(props, lanes::lanes)
    }

    /// Renders a run's board, or its logs if the log view is selected or the protocol has no board.
    pub(super) fn render_table(&self, run: &Run, on_action: &Callback<Action>) -> Html {
        let view = run.cursor.view.clone();
        let views = self.model.shown_views();
        let width = self.table_width();
        let inspecting_player = self.inspecting_player(run);
        let selection = inspecting_player.and_then(|player| player.selection);
        let compared = inspecting_player.and_then(Player::compared);
        let on_action = on_action.clone();
        if views != Views::Log && view_model::board_name(&view).is_some() {
            let is_only_view = views == Views::Board;
            let fits_two_rows = is_only_view && self.viewport().fits_two_views();
            // Two rows of grids do not fit in half the stage, so scale down a single row instead.
            let row_width = width_of_row(view.nodes.len()).min(width / MIN_BOARD_SCALE);
            let width = if self.model.player().pair().is_some() { width.max(row_width) } else { width };
            memoized(
                board::Props { view, width, is_only_view, fits_two_rows, selection, compared, on_action },
                board::board,
            )
        } else {
            let is_only_view = views == Views::Log && self.model.player().pair().is_none();
            // The cells grow to fill the stage, so enlarging them would only cost columns.
            let width = if is_only_view && !self.model.preferences.lecture { self.stage_width } else { width };
            let available_height = (self.stage_height - STAGE_MARGIN) * width / self.stage_width;
            let height = is_only_view.then(|| available_height.max(logs::height(&view, width)));
            html! { <table::LogTable {view} time={run.cursor.time} pace={self.model.preferences.pace} {width} {height} {selection} {compared} {on_action} /> }
        }
    }

    /// Returns the width for logs and grids in unscaled pixels. They are enlarged in lecture mode and when they fill
    /// the stage.
    fn table_width(&self) -> f64 {
        const ENLARGED_SCALE: f64 = 1.45;
        let preferences = &self.model.preferences;
        let is_phone = self.viewport().is_phone();
        if self.model.player().pair().is_some() {
            return if is_phone { self.stage_width } else { self.stage_width / 2.0 };
        }

        let is_enlarged =
            (preferences.lecture && preferences.fits_two_views) || !self.model.shown_views().has_picture();
        if !is_enlarged {
            self.stage_width.min(MAX_TABLE_WIDTH)
        } else if is_phone {
            self.stage_width
        } else {
            self.stage_width / ENLARGED_SCALE
        }
    }
}
