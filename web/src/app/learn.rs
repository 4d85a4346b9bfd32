//! The lesson layout: a lesson page beside its picture, with only the panels that the page specifies.

use std::sync::Arc;

use quorumscope_figure::Panel;
use quorumscope_figure::lessons::{File, Lesson, PageDisplay, Panels};
use quorumscope_lab::scenario::Scenario;
use yew::prelude::*;

use super::App;
use crate::js;
use crate::model::lesson::{LessonAction, LessonScreen, Phase};
use crate::model::selection::Views;
use crate::model::{Action, Notice};
use crate::parts::glossary::Glossary;
use crate::parts::learn::{ListProps, PageProps, list, page};
use crate::parts::part::part;
use crate::parts::{board, table};
use crate::scene::layout::Size;
use crate::words::{learn as words, regions};

/// What the page shows of the lessons.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum LessonLayout {
    /// No lesson is open.
    Closed,
    /// A page of a lesson.
    Page,
    /// The list of lessons, which covers the page.
    List,
}

/// Returns the action that opens a TOML file, either as a lesson or as a plain scenario in the laboratory.
pub(super) fn opening(name: &str, text: &str) -> Action {
    if quorumscope_figure::challenges::File::is_challenge(text) {
        return super::challenge::opening(name, text);
    }
    // Only lessons have a `scenario` key, so it identifies a lesson file even if the pages are missing.
    let has_scenario_key =
        text.lines().filter_map(|line| line.split_once('=')).any(|(key, _)| key.trim() == "scenario");
    let action = if File::is_lesson(text) || has_scenario_key {
        let open = |lesson| Action::Lesson(LessonAction::Open(Arc::new(lesson), 0));
        Lesson::read(text).map(open).map_err(|error| words::invalid_file(name, &error))
    } else {
        let open = |scenario: Scenario| Action::Open { scenario: scenario.into(), at: None };
        Scenario::from_toml(text).map(open).map_err(|error| words::invalid_file(name, &error))
    };
    action.unwrap_or_else(|text| Action::Notice(Some(Notice { text, is_error: true, offers_undo: false })))
}

impl App {
    /// Moves the focus into the list of lessons and back. Returns whether a lesson has just opened or closed.
    pub(super) fn sync_lesson_layout(&mut self) -> bool {
        let current = match self.model.lesson() {
            None => LessonLayout::Closed,
            Some(learning) if learning.listing => LessonLayout::List,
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
    pub(super) fn lesson_table(&self, show: &PageDisplay, size: Size) -> Html {
        let model = &self.model;
        let view = model.run().cursor.view.clone();
        // The stage has not been measured yet.
        if size.width < 1.0 || size.height < 1.0 {
            return Html::default();
        }
        if show.below == Some(Panel::Board) {
            return part((view, size, model.player().compared()), board::fitted);
        }
        html! {
            <table::LogTable {view} time={model.run().cursor.time} pace={model.preferences.pace} width={size.width} height={Some(size.height)}
                selection={model.player().selection} compared={model.player().compared()} on={self.on.clone()} />
        }
    }

    /// Renders the whole page while a lesson is open.
    pub(super) fn lesson_stage(&self, screen: &LessonScreen) -> Html {
        let model = &self.model;
        let viewport = self.viewport();
        let learning = &screen.state;
        let show = &learning.slide().show;
        let inert = model.is_blank || learning.listing;
        // The timeline would reveal the outcome, so it appears only after the answer. Small viewports omit it.
        let has_timeline = show.timeline && viewport.has_two() && !viewport.is_narrow();
        let shows_timeline = has_timeline && matches!(learning.phase, Phase::Answered(_));
        let panels = viewport.panels(show);
        let picture = match panels {
            Panels::Table => self.lesson_table(show, self.ring_size),
            Panels::Picture | Panels::Both => self.picture_of(model.run(), &self.on),
        };
        let class = classes!(
            "app",
            "learning",
            viewport.names(),
            model.preferences.lecture.then_some("lecture"),
            model.player().playback.playing.then_some("playing"),
            has_timeline.then_some("timed"),
            (!matches!(learning.phase, Phase::Answered(_))).then_some("undecided")
        );
        html! {
            <div key="learning" {class} style={model.preferences.lecture.then(|| format!("zoom:{0:.3};--scale:{0:.3}", viewport.scale))} onclick={Callback::from(|event: MouseEvent| js::release(&event))}>
                { self.top(false) }
                <section class="slide" tabindex="-1" {inert} aria-label={words::PANEL}>
                    { part(PageProps { learning: learning.clone(), playing: model.player().playback.playing, is_embedded: model.preferences.is_embedded, on: self.on.clone() }, page) }
                </section>
                <main ref={self.stage.clone()} class="stage" {inert} aria-label={regions::STAGE}>
                    <div class="ring-box">
                        <div class="picture" inert={model.player().views != Views::Ring} ref={self.ring.clone()}>{ picture }</div>
                        <div class="caption">
                            <p class="hint" aria-live="polite" data-testid="hint">{ model.player().step_caption().as_deref().or(screen.caption()).unwrap_or_default() }</p>
                            if !learning.listing { { self.notice() } }
                        </div>
                    </div>
                    if panels == Panels::Both { { self.lesson_table(show, viewport.table_size(show, &model.run().cursor.view, self.stage_width)) } }
                </main>
                if !learning.listing { { self.side_panel() } }
                <footer class={classes!("time", shows_timeline.then_some("shown"))} {inert} aria-label={regions::TIMELINE}>{ self.timeline() }</footer>
                if learning.listing {
                    <section class="lessons" inert={model.is_blank} aria-label={words::LESSONS}>
                        { self.notice() }
                        { part(ListProps { open: learning.lesson.number, progress: model.preferences.progress.clone(), search: model.scenario_list.clone(), files: self.files.clone(), on: self.on.clone() }, list) }
                    </section>
                }
                if model.is_blank { { self.blank() } }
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
        assert!(matches!(opening("a.toml", lesson), Action::Lesson(_)));
        let (head, _) = lesson.split_once("[[page]]").expect("it has pages");
        let Action::Notice(Some(notice)) = opening("a.toml", head) else { panic!("it opens") };
        assert!(notice.text.ends_with("a lesson needs at least one [[page]]"), "{notice:?}");
        assert!(matches!(opening("a.toml", crate::scenarios::first().toml), Action::Open { .. }));
    }
}
