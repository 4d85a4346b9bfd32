//! Connects the pictures and tables of a run to the model.

use quorumscope_figure::draw::cluster::Details;
use quorumscope_figure::draw::logs;
use quorumscope_figure::lessons::PageDisplay;
use quorumscope_view::View;
use quorumscope_view::view_model::{self, Board};
use yew::prelude::*;

use super::App;
use crate::cluster_ring::view::Stage;
use crate::model::selection::Views;
use crate::model::{Action, Player, Run};
use crate::parts::part::memoized;
use crate::scene::layout::{Layout, Space};
use crate::scene::sides::is_weakened;
use crate::{board, lanes, log_table, menu};

/// The height of the stage that logs leave free for its padding and a notice, if they are its only view.
const STAGE_MARGIN: f64 = 70.0;
/// The share of the stage's width that a table beside the ring takes. The style sheet has the same value.
const TABLE_BESIDE_SHARE: f64 = 0.44;
/// The distance between the rows of the logs beside the ring, in pixels.
const TABLE_BESIDE_ROW_PITCH: f64 = 38.0;
/// The maximum width of the table below the picture, in unscaled pixels. The style sheet centres and enlarges it.
const MAX_TABLE_WIDTH: f64 = 880.0;
/// With more nodes than this, or two runs, a projector needs a smaller font to keep names and logs outside the ring.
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

        // Logs would take the place of the promises and accepted values of single-decree Paxos.
        let view = &model.run().cursor.view;
        let has_notes = view.nodes.values().any(|node| !view.notes(node).is_empty());
        let has_log_table = model.shown_views() == Views::Both && !self.shows_board(view);
        // Beside the nodes, logs are too small for an audience. Only a comparison has no other place for them.
        let is_slide = model.preferences.lecture && !is_paired;
        // On a low phone, the messages that a paper's stages describe need the space.
        let is_low_figure = self.narrates_in_stage_bar() && !model.preferences.fits_two_views;
        let fits_logs = model.shows_counterexample() || !(has_notes || is_slide || is_low_figure);

        Details {
            legend: has_spare_space && !model.shows_counterexample(),
            client_ids: has_panel,
            disks: has_spare_space,
            clients: !(model.preferences.lecture && is_paired),
            // Without the table, the logs are next to their nodes, as on the first screen.
            entries: fits_logs && !has_log_table,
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

    /// Whether the logs stay next to the nodes. The Laboratory would rather omit them than scroll, unless they are the
    /// subject of a counterexample or of a class.
    fn has_space_for_logs(&self, run: &Run, space: Space, details: Details) -> bool {
        let model = &self.model;
        if !model.is_laboratory() || model.shows_counterexample() || model.is_projector() {
            return true;
        }
        // The search for a stale read is too slow for every frame.
        let participants = Details { stale_reads: false, ..details }.participants(&run.cursor.view);
        Layout::without_scrolling(space, &participants).is_some()
    }

    fn render_cluster(&self, run: &Run, on_action: &Callback<Action>) -> Html {
        let Run { cursor, scenario, .. } = run;
        let details = self.cluster_details();
        let mut space = self.viewport().cluster_space(self.picture_size, details);
        let is_crowded_projector = self.model.is_projector() && cursor.view.nodes.len() > MAX_UNCROWDED_NODES;
        let is_projected_pair = self.model.preferences.lecture && self.model.player().pair().is_some();
        if is_crowded_projector || is_projected_pair {
            space.font_size = CROWDED_FONT_SIZE;
        }
        let details = Details { entries: details.entries && self.has_space_for_logs(run, space, details), ..details };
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
        html! {
            <Stage view={cursor.view.clone()} recent={cursor.recent.clone()} insight={run.insight.clone()}
                {space} {details} {menu} weakened={scenario.parsed().is_some_and(is_weakened)}
                time={cursor.time} linger={self.model.player().linger()} pace={self.model.preferences.pace} {selection} {compared} {tool}
                capabilities={run.capabilities()} {can_undo} {can_redo} on_action={on_action.clone()} />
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

    /// Whether the table is the run's board, and not its logs. The ring has the tallies beside its nodes already.
    fn shows_board(&self, view: &View) -> bool {
        let views = self.model.shown_views();
        match view_model::board(view, 1) {
            Some(Board::Tallies(_)) => views != Views::Log && views != Views::Both,
            Some(Board::Tree(_) | Board::Table(_)) => views != Views::Log,
            None => false,
        }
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
            let height = if is_only_view {
                Some(available_height)
            } else if self.has_table_beside() {
                Some((self.stage_height - STAGE_MARGIN).min(logs::height_with_pitch(
                    &view,
                    width,
                    TABLE_BESIDE_ROW_PITCH,
                )))
            } else {
                None
            };
            let height = height.map(|height| height.max(logs::height(&view, width)));
            html! { <log_table::view::LogTable {view} time={run.cursor.time} pace={self.model.preferences.pace} {width} {height} {selection} {compared} {on_action} /> }
        }
    }

    /// Whether the stage has a table beside the ring. Lanes and the log editor need its whole width.
    pub(crate) fn has_table_beside(&self) -> bool {
        let model = &self.model;
        self.viewport().has_table_beside()
            && model.is_laboratory()
            && model.shown_views() == Views::Both
            && model.player().pair().is_none()
            && model.laboratory.editor.logs.is_none()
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

        if self.has_table_beside() {
            return self.stage_width * TABLE_BESIDE_SHARE;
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
