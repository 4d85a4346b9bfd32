//! Connects the pictures and tables of a run to the model.

use quorumscope_figure::Panel;
use quorumscope_figure::draw::cluster::Details;
use quorumscope_figure::draw::logs::{self, TableOptions, TableParts};
use quorumscope_figure::lessons::PageDisplay;
use quorumscope_view::View;
use quorumscope_view::view_model;
use yew::prelude::*;

use super::App;
use crate::cluster_ring::view::Stage;
use crate::model::selection::{Tool, Views};
use crate::model::{Action, Player, Run};
use crate::parts::part::memoized;
use crate::scene::layout::Size;
use crate::scene::sides::is_weakened;
use crate::{board, fault_buttons, lanes, log_table, menu};

/// The height of the stage that logs leave free for its padding and a notice, if they are its only view.
const STAGE_MARGIN: f64 = 70.0;
/// The maximum width of the table below the picture, in unscaled pixels. The style sheet centres and enlarges it.
const MAX_TABLE_WIDTH: f64 = 880.0;
/// With more nodes than this, a low phone has no space for a challenge's clients.
const MAX_UNCROWDED_NODES: usize = 5;

impl App {
    /// Returns the optional elements to show in the cluster picture.
    fn cluster_details(&self) -> Details {
        if self.model.is_projector() {
            // The writes are in the table, and in a list below it.
            let table = (self.model.shown_views() == Views::Both).then_some(TableParts::LOGS_AND_VOTES);
            return Details { legend: false, disks: false, clients: false, table, ..Details::default() };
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
        let has_spare_space = self.viewport().fits_table_and_details() && !is_paired;
        let has_table = model.shown_views() == Views::Both && model.laboratory.editor.logs.is_none();
        Details {
            legend: (has_spare_space || !has_table) && !model.shows_counterexample(),
            client_ids: has_panel,
            disks: has_spare_space || !has_table,
            clients: !(model.preferences.lecture && is_paired),
            table: has_table.then_some(TableParts {
                notes: true,
                progress: !model.preferences.lecture,
                ..TableParts::LOGS_AND_VOTES
            }),
            ..Details::default()
        }
    }

    /// Whether the fault buttons are in the tool bar, because lecture mode has no row for them on the stage.
    pub(crate) fn has_faults_in_bar(&self) -> bool {
        self.model.preferences.lecture && !self.viewport().is_phone()
    }

    /// Renders the Laboratory's fault buttons, if its run has any.
    pub(crate) fn fault_buttons(&self) -> Html {
        let buttons = self.model.laboratory.fault_buttons(&self.model.preferences);
        // The buttons that confirm a choice of nodes take their place.
        if buttons.is_empty() || self.model.player().tool != Tool::Select {
            return Html::default();
        }
        html! {
            <div class="faults" role="group" aria-label={fault_buttons::text::FAULTS}>
                { memoized((buttons, self.on_action.clone()), fault_buttons::view::buttons) }
            </div>
        }
    }

    /// Returns the optional elements for a lesson's page or a challenge.
    fn lesson_details(&self, display: &PageDisplay) -> Details {
        let details = self.viewport().lesson_details(display);
        // A low phone cannot show a large ring, its clients, its votes and a challenge's moves at once.
        let is_crowded = self.viewport().is_phone()
            && !self.model.preferences.fits_two_views
            && self.model.run().cursor.view.nodes.len() > MAX_UNCROWDED_NODES;
        // The clients' messages must be drawn, because the player can act on them.
        let is_hard = self.model.game().is_some_and(|game| game.challenge.is_hard());
        Details {
            clients: is_hard || (details.clients && !is_crowded),
            client_ids: is_hard,
            table: details.table.filter(|_| !is_crowded || display.below == Some(Panel::Logs)),
            ..details
        }
    }

    /// Renders a run's cluster picture or its sequence diagram (lanes).
    pub(crate) fn render_picture(&self, run: &Run, on_action: &Callback<Action>) -> Html {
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
        let space = self.viewport().cluster_space(self.picture_size, details);
        let details = Details { stale_reads: !run.is_live() && scenario.parsed().is_some(), ..details };
        // A challenge has the layout of a lesson, but its nodes can be selected.
        let details = Details { controls: details.controls || self.model.game().is_some(), ..details };
        let details = Details { exposes_dots: details.controls && !self.model.player().playback.playing, ..details };
        let inspecting_player = self.inspecting_player(run);
        let menu = if inspecting_player.is_some() { self.model.menu(!self.model.shows_selection()) } else { None };
        let tool = inspecting_player.map(|player| player.tool.clone()).unwrap_or_default();
        let selection = inspecting_player.and_then(Player::drawn_selection);
        let compared = inspecting_player.and_then(Player::compared);
        let can_undo = inspecting_player.is_some_and(Player::can_undo);
        let can_redo = inspecting_player.is_some_and(Player::can_redo);
        let mut capabilities = run.capabilities();
        // A fault button heals the network.
        capabilities.network &=
            !self.model.is_laboratory() || self.model.laboratory.fault_buttons(&self.model.preferences).is_empty();
        html! {
            <Stage view={cursor.view.clone()} recent={cursor.recent.clone()} insight={run.insight.clone()}
                {space} {details} {menu} step={run.narration.step.clone()} weakened={scenario.parsed().is_some_and(is_weakened)}
                time={cursor.time} linger={self.model.player().linger()} pace={self.model.preferences.pace} {selection} {compared} {tool}
                {capabilities} {can_undo} {can_redo} on_action={on_action.clone()} />
        }
    }

    /// Renders the selection's menu as a row, if the stage has no cluster picture to place it in.
    pub(crate) fn docked_menu(&self) -> Html {
        let model = &self.model;
        if model.shows_cluster() || model.page_display().is_some() {
            return Html::default();
        }
        let Some(menu) = model.menu(!model.shows_selection()) else { return Html::default() };
        memoized(menu::view::Props { menu, surroundings: None, on_action: self.on_action.clone() }, menu::view::menu)
    }

    fn render_lanes(&self, run: &Run, on_action: &Callback<Action>) -> Html {
        let cursor = &run.cursor;
        let inspecting_player = self.inspecting_player(run);
        let props = lanes::view::Props {
            view: cursor.view.clone(),
            lanes: cursor.lanes.clone(),
            chart: (self.model.shown_views() == Views::Round).then(|| cursor.chart.clone()),
            pace: self.model.preferences.pace,
            is_lecture: self.model.preferences.lecture,
            window: cursor.window,
            time: cursor.time,
            size: self.picture_size,
            weakened: run.scenario.parsed().is_some_and(is_weakened),
            has_recent_loss: !cursor.recent.losses.is_empty(),
            selection: inspecting_player.and_then(Player::drawn_selection),
            compared: inspecting_player.and_then(Player::compared),
            on_action: on_action.clone(),
        };
        memoized(props, lanes::view::lanes)
    }

    /// Whether the table is the run's board, and not its logs.
    fn shows_board(&self, view: &View) -> bool {
        self.model.shown_views() != Views::Log && view_model::board_name(view).is_some()
    }

    /// Renders a run's board or its logs.
    pub(crate) fn render_table(&self, run: &Run, on_action: &Callback<Action>) -> Html {
        let view = run.cursor.view.clone();
        let views = self.model.shown_views();
        let width = self.table_width();
        let inspecting_player = self.inspecting_player(run);
        let selection = inspecting_player.and_then(|player| player.selection);
        let compared = inspecting_player.and_then(Player::compared);
        let on_action = on_action.clone();
        if self.shows_board(&view) {
            let is_only_view = views == Views::Board;
            let weakened = run.scenario.parsed().is_some_and(is_weakened);
            memoized(
                board::view::Props { view, width, is_only_view, weakened, selection, compared, on_action },
                board::view::board,
            )
        } else {
            let is_only_view = views == Views::Log && self.model.player().pair().is_none();
            // The cells grow to fill the stage, so enlarging them would only cost columns.
            let width = if is_only_view && !self.model.preferences.lecture { self.stage_width } else { width };
            let available_height = (self.stage_height - STAGE_MARGIN) * width / self.stage_width;
            let min_height = logs::height(&view, width);
            let height = if is_only_view { available_height.max(min_height) } else { min_height };
            let options = TableOptions::logs(Size { width, height });
            html! { <log_table::view::LogTable {view} time={run.cursor.time} pace={self.model.preferences.pace} {options} {selection} {compared} {on_action} /> }
        }
    }

    /// Returns the width for logs and boards in unscaled pixels. They are enlarged in lecture mode and when they fill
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
