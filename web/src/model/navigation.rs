//! Changes the screen.
//!
//! Leaving a screen drops its state. The Laboratory is the exception: it is suspended, and resumes as the user left it.
//! A run moves between screens in two cases only. The Laboratory continues the run of the first screen or of a lesson
//! on request, and the first screen plays a copy of the Laboratory's run if that came from there.

use std::sync::Arc;

use quorumscope_figure::challenges::{Challenge, link};
use quorumscope_lab::protocols::ProtocolName;

use super::player::Handover;
use super::selection::Views;
use super::{Effect, Laboratory, Model, Player, Screen};
use crate::challenge::model::ChallengeScreen;
use crate::document::Document;
use crate::home::model::Home;
use crate::lesson::model::LessonScreen;
use crate::lessons::Lesson;
use crate::share::link::{LinkContent, Route, Target};
use crate::{challenge, lesson, notice, scenarios};

impl Model {
    /// Shows the target of a route, and returns the effects.
    pub fn navigate(&mut self, route: Route) -> Vec<Effect> {
        let mut effects = if self.is_laboratory() { self.laboratory.finish_edits() } else { Vec::new() };
        self.is_blank = false;
        self.player_mut().notice = None;

        if self.ends_lecture(&route.target) {
            self.preferences.lecture = false;
        }
        self.preferences.lecture |= route.lecture;

        effects.extend(self.show_target(route.target));
        effects.extend(self.update_derived_state(self.run().cursor.time, false));
        effects
    }

    /// Whether a link to `target` without the lecture option ends lecture mode. Only links to a run or to a lesson's
    /// page do. In a class, only the presenter ends it.
    fn ends_lecture(&self, target: &Target) -> bool {
        let continues_home = matches!(target, Target::Laboratory) && self.home().is_some();
        let names_run = matches!(
            target,
            Target::Laboratory | Target::Return | Target::Run(_) | Target::HomeRun(_) | Target::Lesson(..)
        );
        names_run && !continues_home && !self.preferences.has_class
    }

    fn show_target(&mut self, target: Target) -> Vec<Effect> {
        match target {
            Target::Home { protocol, servers, template } => self.show_home(protocol, servers, template),
            Target::HomeRun(link) => {
                let mut home = Home::new(self.next_player(), None, self.preferences.pace);
                let effects = home.open_link(link);
                self.screen = Screen::Home(home);
                effects
            }
            Target::Laboratory if self.is_laboratory() => self.open_first_scenario(),
            Target::Laboratory => self.show_laboratory(),
            Target::Return => self.enter_laboratory().player.resume(),
            Target::Run(link) => self.enter_laboratory().open_link(link),
            Target::InvalidRun(reason) => self.reject_link(&reason),
            Target::Lessons => self.show_lessons(false),
            Target::Lesson(lesson, page) => self.show_lesson(lesson, page),
            Target::InvalidLesson(reason) => {
                let effects = self.show_lessons(true);
                self.player_mut().report_error(notice::text::with_fallback(&reason, lesson::text::CHOOSE_FROM_LIST));
                effects
            }
            Target::Challenges => {
                self.screen = Screen::ChallengeList(self.next_player());
                Vec::new()
            }
            Target::Challenge(challenge, moves) => self.show_challenge(challenge, &moves),
            Target::InvalidChallenge(reason) => {
                self.reject_challenge(&reason);
                Vec::new()
            }
            // The page chooses its source when it loads, and the Laboratory then shows the cluster.
            Target::Live(_) => Vec::new(),
        }
    }

    /// Drops the shown screen, or suspends it if it is the Laboratory. The first screen leaves its run to a Laboratory
    /// that has none, unless the visitor has only watched it and `keeps_watched_run` is false.
    fn leave_screen(&mut self, keeps_watched_run: bool) -> Handover {
        let handover = self.player_mut().hand_over();
        match self.take_screen() {
            Screen::Home(home) => {
                if self.laboratory.player.run().is_empty() && (keeps_watched_run || home.has_visitor_faults()) {
                    self.laboratory.adopt_player(home.player);
                    self.laboratory.suspend();
                }
            }
            Screen::Laboratory => self.laboratory.suspend(),
            Screen::Lesson(_) | Screen::Challenge(_) | Screen::ChallengeList(_) => {}
        }
        handover
    }

    /// Removes the shown screen and everything that covers it.
    fn take_screen(&mut self) -> Screen {
        self.is_blank = false;
        self.scenario_list = None;
        core::mem::replace(&mut self.screen, Screen::Laboratory)
    }

    /// Leaves the shown screen, and returns a player for the next one.
    fn next_player(&mut self) -> Player {
        let mut player = Player::default();
        player.take_over(&self.leave_screen(true));
        player
    }

    /// Shows the Laboratory. Its run may be suspended, so the caller must resume that or open another one.
    pub(super) fn enter_laboratory(&mut self) -> &mut Laboratory {
        if !self.is_laboratory() {
            let handover = self.leave_screen(false);
            self.laboratory.player.take_over(&handover);
        }
        &mut self.laboratory
    }

    fn open_first_scenario(&mut self) -> Vec<Effect> {
        self.enter_laboratory().open_link(LinkContent::from_built_in(scenarios::first()))
    }

    /// Moves from another screen to the Laboratory: with the first screen's run, its own run, or the first scenario.
    fn show_laboratory(&mut self) -> Vec<Effect> {
        let laboratory_run = self.laboratory.player.run();
        if self.home().is_some_and(|home| home.should_replace(laboratory_run)) {
            self.continue_home_in_laboratory();
            return Vec::new();
        }
        if laboratory_run.is_empty() { self.open_first_scenario() } else { self.enter_laboratory().player.resume() }
    }

    /// Moves the first screen's run to the Laboratory, and shows it there.
    pub(super) fn continue_home_in_laboratory(&mut self) {
        if let Screen::Home(home) = self.take_screen() {
            self.laboratory.adopt_player(home.player);
        }
    }

    /// Reports an invalid link to a run. The screens that have no run to keep open give way to the Laboratory.
    fn reject_link(&mut self, reason: &str) -> Vec<Effect> {
        let has_run = !self.run().is_empty() || !self.laboratory.player.run().is_empty();
        if let Screen::Home(home) = &mut self.screen {
            home.player.playback.playing = false;
        }
        let effects = match self.screen {
            Screen::Laboratory if !has_run => self.open_first_scenario(),
            Screen::Home(_) | Screen::ChallengeList(_) => self.show_laboratory(),
            Screen::Laboratory | Screen::Lesson(_) | Screen::Challenge(_) => Vec::new(),
        };
        let outcome = if has_run { notice::text::RUN_STAYS_OPEN } else { notice::text::OTHER_RUN_OPENED };
        self.player_mut().report_error(notice::text::with_fallback(reason, outcome));
        effects
    }

    fn show_home(
        &mut self,
        protocol: Option<ProtocolName>,
        servers: Option<usize>,
        template: Option<Document>,
    ) -> Vec<Effect> {
        if let Screen::Home(home) = &mut self.screen {
            return home.switch_to(protocol.unwrap_or(Home::FIRST_PROTOCOL), servers);
        }
        let mut home = Home::new(self.next_player(), template, self.preferences.pace);
        let effects = home.open(protocol, servers, &self.laboratory.player, self.home_bookmark.take());
        self.screen = Screen::Home(home);
        effects
    }

    /// Resumes the most recent lesson, or the next unfinished one. The list covers it if all are finished, if a lesson
    /// was open already, or if `needs_list` is set.
    fn show_lessons(&mut self, needs_list: bool) -> Vec<Effect> {
        let mut effects = Vec::new();
        let mut needs_list = needs_list || self.lesson().is_some();
        if self.lesson().is_none() {
            let unfinished = lesson::model::next_unfinished(&self.preferences.progress);
            needs_list |= unfinished.is_none();
            if let Some(lesson) = unfinished.or_else(|| crate::lessons::nth(0)) {
                let page = lesson::model::resume_page(&self.preferences.progress, &lesson);
                effects = self.show_lesson(lesson, page);
            }
        }
        if let Screen::Lesson(lesson) = &mut self.screen {
            lesson.show_list(needs_list);
        }
        effects
    }

    pub(super) fn show_lesson(&mut self, lesson: Arc<Lesson>, page: usize) -> Vec<Effect> {
        if page >= lesson.slides.len() {
            return Vec::new();
        }
        // The picture of the open page stays until the next one has been computed.
        if let Screen::Lesson(screen) = &mut self.screen {
            return screen.open_page(lesson, page);
        }
        let mut screen = LessonScreen::new(self.next_player(), lesson, page);
        let effects = screen.start();
        self.screen = Screen::Lesson(screen);
        effects
    }

    /// Opens the run of the lesson's page in the Laboratory, at the same moment.
    pub(super) fn continue_lesson_in_laboratory(&mut self) -> Vec<Effect> {
        let Screen::Lesson(LessonScreen { player, state }) = &self.screen else { return Vec::new() };
        let scenario = state.scenario();
        let location = player.destination();
        let views = if player.views == Views::Ring { Views::Both } else { player.views };
        let sheet = player.sheet;

        let laboratory = self.enter_laboratory();
        laboratory.player.views = views;
        laboratory.player.sheet = sheet;
        laboratory.open(scenario, Some(location))
    }

    /// Opens `challenge` at the end of `moves`. If they are rejected, opens it at its start and says why.
    pub(super) fn show_challenge(&mut self, challenge: Arc<Challenge>, moves: &str) -> Vec<Effect> {
        let mut rejection = None;
        let attempt = link::replay(&challenge, moves).or_else(|reason| {
            rejection = Some(reason);
            link::replay(&challenge, "")
        });
        let Ok(attempt) = attempt else {
            self.reject_challenge(&rejection.unwrap_or_default());
            return Vec::new();
        };

        let mut screen = ChallengeScreen::new(self.next_player(), challenge, attempt);
        let effects = screen.start();
        if let Some(reason) = rejection {
            screen.player.report_error(notice::text::with_fallback(&reason, challenge::text::STARTS_OVER));
        }
        self.screen = Screen::Challenge(screen);
        effects
    }

    /// Shows the list of challenges, with the reason why one cannot open.
    fn reject_challenge(&mut self, reason: &str) {
        let mut player = self.next_player();
        player.report_error(notice::text::with_fallback(reason, challenge::text::CHOOSE_FROM_LIST));
        self.screen = Screen::ChallengeList(player);
    }
}
