//! The lesson layout: a lesson page beside its picture, with only the panels that the page specifies.

use std::sync::Arc;

use quorumscope_figure::Panel;
use quorumscope_figure::draw::logs::TableOptions;
use quorumscope_figure::lessons::{File, Lesson, PageDisplay, Panels};
use quorumscope_lab::scenario::Scenario;
use yew::prelude::*;

use super::model::{LessonAction, LessonScreen, Phase};
use super::text;
use super::view::{ListProps, PageProps, list, page};
use crate::app::App;
use crate::glossary::view::Glossary;
use crate::model::selection::Views;
use crate::model::{Action, Notice};
use crate::parts::part::memoized;
use crate::parts::rich_text;
use crate::scene::layout::Size;
use crate::scene::sides::is_weakened;
use crate::text::regions;
use crate::{board, log_table};

/// The part of the lessons that the page shows.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum LessonLayout {
    /// No lesson is open.
    Closed,
    /// A page of a lesson.
    Page,
    /// The list of lessons, which covers the page.
    List,
}

/// Returns the action that opens a TOML file, either as a lesson or as a plain scenario in the laboratory.
pub(crate) fn open_file_action(name: &str, text: &str) -> Action {
    if quorumscope_figure::challenges::File::is_challenge(text) {
        return crate::challenge::app::open_file_action(name, text);
    }
    // Only lessons have a `scenario` key, so it identifies a lesson file even if the pages are missing.
    let has_scenario_key =
        text.lines().filter_map(|line| line.split_once('=')).any(|(key, _)| key.trim() == "scenario");
    let action = if File::is_lesson(text) || has_scenario_key {
        let open = |lesson| Action::Lesson(LessonAction::Open(Arc::new(lesson), 0));
        Lesson::read(text).map(open).map_err(|error| text::invalid_file(name, &error))
    } else {
        let open = |scenario: Scenario| Action::Open { scenario: scenario.into(), at: None };
        Scenario::from_toml(text).map(open).map_err(|error| text::invalid_file(name, &error))
    };
    action.unwrap_or_else(|text| Action::Notice(Some(Notice { text, is_error: true, offers_undo: false })))
}

impl App {
    /// Moves the focus into the list of lessons and back. Returns whether a lesson has just opened or closed.
    pub(crate) fn sync_lesson_layout(&mut self) -> bool {
        let current = match self.model.lesson() {
            None => LessonLayout::Closed,
            Some(state) if state.listing => LessonLayout::List,
            Some(_) => LessonLayout::Page,
        };
        let Some(previous) = self.last_lesson_layout.replace(current) else { return true };

        if previous == LessonLayout::Page && current == LessonLayout::List {
            self.pending_focus = Some(if self.model.scenario_list.is_some() { "#scenario" } else { "#close-lessons" });
        } else if previous == LessonLayout::List && current == LessonLayout::Page {
            self.pending_focus = Some(".slide");
        }

        let was_open = previous != LessonLayout::Closed;
        let is_open = current != LessonLayout::Closed;
        was_open != is_open
    }

    /// Renders the logs or the board of a lesson page in a drawing of `size`.
    pub(crate) fn lesson_table(&self, display: &PageDisplay, size: Size) -> Html {
        let model = &self.model;
        let view = model.run().cursor.view.clone();
        // The stage has not been measured yet.
        if size.width < 1.0 || size.height < 1.0 {
            return Html::default();
        }
        if display.below == Some(Panel::Board) {
            let weakened = model.run().scenario.parsed().is_some_and(is_weakened);
            return memoized((view, size, weakened, model.player().compared()), board::view::fitted_board);
        }
        html! {
            <log_table::view::LogTable {view} time={model.run().cursor.time} pace={model.preferences.pace} options={TableOptions::logs(size)}
                selection={model.player().selection} compared={model.player().compared()} on_action={self.on_action.clone()} />
        }
    }

    /// Renders the whole page while a lesson is open.
    pub(crate) fn lesson_screen(&self, screen: &LessonScreen) -> Html {
        let model = &self.model;
        let viewport = self.viewport();
        let state = &screen.state;
        let display = &state.slide().show;
        let inert = model.is_blank || state.listing;
        // The timeline would reveal the outcome, so it appears only after the answer. Small viewports omit it.
        let has_timeline = display.timeline && viewport.fits_two_views() && !viewport.is_narrow();
        let is_answered = matches!(state.phase, Phase::Answered(_));
        let shows_timeline = has_timeline && is_answered;
        let panels = viewport.lesson_panels(display);
        let picture = match panels {
            Panels::Table => self.lesson_table(display, self.picture_size),
            Panels::Picture | Panels::Both => self.render_picture(model.run(), &self.on_action),
        };
        // A step's caption quotes keys and values, so it is not rich text.
        let caption = match model.player().step_caption() {
            Some(text) => html! { { text } },
            None => rich_text::formatted(screen.caption().unwrap_or_default()),
        };
        let class = classes!(
            "app",
            "learning",
            viewport.class_names(),
            model.preferences.lecture.then_some("lecture"),
            model.player().playback.playing.then_some("playing"),
            has_timeline.then_some("timed"),
            (!is_answered).then_some("undecided")
        );
        html! {
            <div key="learning" {class} style={self.lecture_zoom_style()}>
                { self.page_header(false) }
                <section class="slide" tabindex="-1" {inert} aria-label={text::PANEL}>
                    { memoized(PageProps { lesson_state: state.clone(), playing: model.player().playback.playing, is_embedded: model.preferences.is_embedded, on_action: self.on_action.clone() }, page) }
                </section>
                <main ref={self.stage_ref.clone()} class="stage" {inert} aria-label={regions::STAGE}>
                    <div class="ring-box">
                        <div class="picture" inert={model.player().views != Views::Ring} ref={self.picture_ref.clone()}>{ picture }</div>
                        <div class="caption">
                            <p class="hint" aria-live="polite" data-testid="hint">{ caption }</p>
                            if !state.listing { { self.notice() } }
                        </div>
                    </div>
                    if panels == Panels::Both && display.details.table.is_none() { { self.lesson_table(display, viewport.table_size(display, &model.run().cursor.view, self.stage_width)) } }
                </main>
                if !state.listing { { self.side_panel() } }
                <footer class={classes!("time", shows_timeline.then_some("shown"))} {inert} aria-label={regions::TIMELINE}>{ self.timeline() }</footer>
                if state.listing {
                    <section class="lessons" inert={model.is_blank} aria-label={text::LESSONS}>
                        { self.notice() }
                        { memoized(ListProps { open_lesson: state.lesson.number, progress: model.preferences.progress.clone(), search: model.scenario_list.clone(), on_file: self.on_file.clone(), on_action: self.on_action.clone() }, list) }
                    </section>
                }
                if model.is_blank { { self.blank_overlay() } }
                <Glossary />
            </div>
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lesson_without_pages_is_rejected() {
        let lesson = include_str!("../../figure/lessons/stale-read.toml");
        assert!(matches!(open_file_action("a.toml", lesson), Action::Lesson(_)));
        let (without_pages, _) = lesson.split_once("[[page]]").expect("it has pages");
        let Action::Notice(Some(notice)) = open_file_action("a.toml", without_pages) else { panic!("it opens") };
        assert!(notice.text.ends_with("a lesson needs at least one [[page]]"), "{notice:?}");
        assert!(matches!(open_file_action("a.toml", crate::scenarios::first().toml), Action::Open { .. }));
    }
}
