//! Integrates the laboratory with the shared page shell: header attributes, the toolbar, and commands from shortcuts
//! and buttons.
//!
//! `static/shell/shell.js` renders the header and its dialogs for all pages, and documents the attributes.

use quorumscope_figure::{challenges, lessons};
use yew::prelude::*;

use super::App;
use crate::home::model::film_frames;
use crate::model::cursor::to_record_time;
use crate::model::selection::{Sheet, Views};
use crate::model::{Action, Model, Screen};
use crate::parts::part::memoized;
use crate::rules::extensions;
use crate::shortcuts::{self, Command};
use crate::text::regions;
use crate::{help, js, toolbar};

impl App {
    /// Renders the header and, if `has_tools` is set, the toolbar. Lessons have no toolbar.
    pub(crate) fn page_header(&self, has_tools: bool) -> Html {
        let model = &self.model;
        let (page, keys, link, offers) = match &model.screen {
            Screen::Challenge(_) => ("challenges", Some("challenge"), "page", "embed"),
            Screen::ChallengeList(_) => ("challenges", Some("challenge"), "page", ""),
            Screen::Lesson(_) => ("learn", None, "lesson", "embed"),
            Screen::Home(_) | Screen::Laboratory => {
                let page = if model.run().is_live() { "live" } else { "laboratory" };
                // A link holds a scenario, so a run without one can only be saved.
                match model.run().scenario.parsed() {
                    Some(_) => (page, None, "run", "save-trace embed"),
                    None => (page, None, "none", "save-trace"),
                }
            }
        };
        html! {
            <div class="top" inert={model.is_blank}>
                <shell-header {page} {keys} {link} {offers}
                    note={model.player().note.clone()} lecture={model.preferences.lecture.to_string()} blank={model.is_blank.to_string()} />
                if has_tools { <section class="bar" aria-label={regions::BAR}>{ self.run_title() }if self.has_faults_in_bar() { { self.fault_buttons() } }{ self.toolbox() }</section> }
                else { { self.debugger_button() } }
                if let Some(container) = &self.legend_container { { create_portal(memoized((), |()| help::view::symbol_legend()), container.clone()) } }
            </div>
        }
    }

    fn run_title(&self) -> Html {
        let model = &self.model;
        if model.preferences.is_embedded {
            return html! { <h1 class="run-name">{ model.run_name() }</h1> };
        }
        let props = toolbar::view::TitleProps {
            name: model.run_name(),
            is_live: model.run().is_live(),
            is_disconnected: model.run().is_disconnected() || model.laboratory.is_reconnecting(),
            list: model.scenario_list.clone(),
            on_action: self.on_action.clone(),
        };
        memoized(props, toolbar::view::title)
    }

    /// Renders the tools in a row, or behind one button if space is short or a counterexample needs the attention.
    fn toolbox(&self) -> Html {
        let model = &self.model;
        let is_menu = self.viewport().needs_tool_menu() || model.preferences.lecture || model.shows_counterexample();
        let views = toolbar::view::ViewsProps {
            views: model.shown_views(),
            board: model.player().board_kind(),
            on_action: self.on_action.clone(),
        };
        let panels = toolbar::view::PanelsProps {
            open_panel: model.player().sheet,
            is_editable: model.laboratory.is_editable() && !model.preferences.is_embedded,
            has_debugger: model.player().paper().is_some(),
            on_action: self.on_action.clone(),
        };
        // A counterexample and a comparison state their violations themselves.
        let has_alert =
            model.laboratory.has_failed_check() && !model.shows_counterexample() && model.player().pair().is_none();
        html! {
            <>
                if has_alert { { memoized(self.on_action.clone(), toolbar::view::failed_check_alert) } }
                if is_menu { { memoized((), |()| toolbar::view::menu_button()) } }
                <div id={toolbar::view::TOOLBOX} popover={is_menu.then_some("auto")}>
                    { memoized(self.switches(), extensions::view::extension_switches) }
                    { memoized(views, toolbar::view::view_menu) }{ memoized(panels, toolbar::view::panel_buttons) }{ self.by_hand_button() }{ self.rules_button() }{ self.compare_button() }
                </div>
            </>
        }
    }

    /// Executes a command from a keyboard shortcut or a shell button.
    pub(super) fn run_command(&mut self, context: &Context<Self>, name: &str, value: &str) {
        // `static/laboratory/presenter.js` sends this once it knows that the server hosts a class.
        if name == "class" {
            return self.dispatch(context, Action::PresentClass);
        }
        // `static/laboratory/start.js` sends the milliseconds that the placeholder's film has played.
        if name == "catch-up" {
            for frame_ms in film_frames(value.parse().unwrap_or(0)) {
                self.dispatch(context, Action::Frame(frame_ms));
            }
            self.has_caught_up = true;
            return;
        }
        if name == "host-call" {
            return self.call_from_host(context, value);
        }
        // The first screen plays by itself, and would move on from the moment that the visitor wants to share.
        if name == "share" && self.model.home().is_some() {
            self.model.player_mut().playback.playing = false;
        }
        match shortcuts::resolve_command(name, value, &self.model) {
            Some(Command::Dispatch(action)) => self.dispatch(context, action),
            Some(Command::Focus(selector, sheet)) => {
                if sheet.is_some() {
                    self.dispatch(context, Action::Sheet(sheet));
                }
                self.pending_focus = Some(selector);
            }
            Some(Command::OpenRules) => js::dialog::open(crate::rules::view::LIST_DIALOG),
            Some(Command::ShowLegend) => self.legend_container = js::shell::legend_container(),
            Some(Command::OpenEmbedPage) => open_embed_page(&self.model),
            Some(Command::CopyLink { lecture }) => {
                self.dispatch(context, Action::Note(value.into()));
                self.dispatch(context, Action::Share { lecture });
            }
            None => {}
        }
    }
}

/// Opens the page with the embed code of the challenge, the lesson or the run that is on the screen.
fn open_embed_page(model: &Model) {
    if let Some(game) = model.game() {
        let link = challenges::link::fragment(&game.challenge, &[]);
        return js::files::open_snippets(&[("challenge", link.trim_start_matches(challenges::link::PREFIX))]);
    }
    if let Some(state) = model.lesson() {
        let link = lessons::link::fragment(&state.lesson, state.page);
        return js::files::open_snippets(&[("lesson", link.trim_start_matches(lessons::link::PREFIX))]);
    }

    let at_us = to_record_time(model.run().cursor.time).0;
    let at_ms = format!("{}.{:03}", at_us / 1000, at_us % 1000);
    let scenario = ("scenario", model.run().scenario.text());
    if model.player().sheet == Some(Sheet::Debugger) {
        js::files::open_snippets(&[("debugger", &model.player().debugger_link()), ("start", &at_ms), scenario]);
        return;
    }

    // The element shows the first screen's cluster by default, but only a figure can replay a visitor's faults.
    let is_default = model.home().is_some_and(|home| !home.has_visitor_faults());
    let protocol = if is_default { model.run().cursor.view.protocol_name().name() } else { "" };
    js::files::open_snippets(&[
        ("protocol", protocol),
        ("at", &at_ms),
        ("panels", figure_panels(model.player().views)),
        scenario,
    ]);
}

/// Returns the panels of an embedded figure that best match the page's views.
fn figure_panels(views: Views) -> &'static str {
    match views {
        Views::Both | Views::Ring => "cluster",
        Views::Round => "round",
        Views::Board => "board",
        Views::Lanes => "cluster lanes",
        Views::Log => "log",
    }
}
