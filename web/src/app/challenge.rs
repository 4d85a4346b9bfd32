//! The layout of the challenges: the list, or a challenge's panel beside its picture.

use std::sync::Arc;

use quorumscope_figure::Panel;
use quorumscope_figure::challenges::Challenge;
use yew::prelude::*;

use super::App;
use crate::js;
use crate::model::challenge::{ChallengeAction, ChallengeScreen};
use crate::model::{Action, Notice};
use crate::parts::challenge::{ListProps, PanelProps, list, panel};
use crate::parts::emits;
use crate::parts::glossary::Glossary;
use crate::parts::part::part;
use crate::words::{challenge as words, learn, regions};

/// The storage key of the solved challenges.
pub(super) const SOLVED: &str = "quorumscope.challenges";

/// Returns the action that opens a challenge file, or that reports its error.
pub(super) fn opening(name: &str, text: &str) -> Action {
    match Challenge::read(text) {
        Ok(challenge) => Action::Challenge(ChallengeAction::Open(Arc::new(challenge), String::new())),
        Err(error) => Action::Notice(Some(Notice { text: learn::invalid_file(name, &error), bad: true, undo: false })),
    }
}

impl App {
    /// Renders the whole page for a challenge, or for the list without one.
    pub(super) fn challenge_screen(&self, challenge: Option<&ChallengeScreen>) -> Html {
        let model = &self.model;
        let viewport = self.viewport();
        let class = classes!(
            "app",
            "learning",
            "challenges",
            viewport.names(),
            model.preferences.lecture.then_some("lecture"),
            model.player().playback.playing.then_some("playing")
        );
        let style = model.preferences.lecture.then(|| format!("zoom:{0:.3};--scale:{0:.3}", viewport.scale));
        html! {
            <div key="challenges" {class} {style} onclick={Callback::from(|event: MouseEvent| js::release(&event))}>
                { self.top(false) }
                if let Some(challenge) = challenge { { self.open_challenge_view(challenge) } } else {
                    <main key="list" class="lessons" inert={model.blank} aria-label={words::CHALLENGES}>
                        { self.notice() }
                        { part(ListProps { solved: model.preferences.solved.clone(), files: self.files.clone() }, list) }
                    </main>
                }
                { self.side_panel() }
                if model.blank { { self.blank() } }
                <Glossary />
            </div>
        }
    }

    /// Whether a challenge's logs are drawn next to their nodes, because a phone has no space for the table. A hard
    /// challenge needs the space for its messages on a projector too.
    pub(super) fn has_logs_at_nodes(&self) -> bool {
        let Some(game) = self.model.game() else { return false };
        if game.challenge.is_hard() {
            return game.challenge.show.below.is_some() && !self.viewport().is_roomy();
        }
        self.viewport().is_phone() && game.challenge.show.below == Some(Panel::Logs)
    }

    /// Renders the panel and the stage of an open challenge.
    fn open_challenge_view(&self, screen: &ChallengeScreen) -> Html {
        let model = &self.model;
        let game = &screen.game;
        let show = &game.challenge.show;
        let finished = screen.finished_turns();
        let inert = model.blank;
        let has_space = self.viewport().has_two() || !self.viewport().is_phone();
        let has_table = show.below.is_some() && has_space && !self.has_logs_at_nodes();
        let props =
            PanelProps { game: game.clone(), finished, selected: model.player().selected_nodes(), on: self.on.clone() };
        html! {
            <>
                // The key resets the scroll position for each challenge.
                <section key={model.player().run_number} class="slide" tabindex="-1" {inert} aria-label={words::PANEL}>{ part(props, panel) }</section>
                <main key="stage" ref={self.stage.clone()} class="stage" {inert} aria-busy={(!model.run().has_arrived()).to_string()} aria-label={regions::STAGE}>
                    <div class="ring-box">
                        <div class="picture" ref={self.ring.clone()}>{ self.picture_of(model.run(), &self.on) }</div>
                        <div class="caption">{ self.turn_caption(screen, finished) }{ self.notice() }</div>
                    </div>
                    if has_table { { self.lesson_table(show, self.viewport().table_size(show, &model.run().cursor.view, self.stage_width)) } }
                </main>
            </>
        }
    }

    /// Renders the latest move, its outcome, and the button that skips or replays it.
    fn turn_caption(&self, screen: &ChallengeScreen, finished_turns: usize) -> Html {
        let game = &screen.game;
        if let Some(text) = self.model.player().step_caption() {
            return html! { <p class="hint" data-testid="hint">{ text }</p> };
        }
        let moves = &game.attempt.moves;
        let index = finished_turns.min(moves.len().saturating_sub(1));
        let Some(latest_move) = moves.get(index) else {
            let has_nodes = !game.challenge.selectable().is_empty();
            let text =
                if game.challenge.is_hard() { words::FIRST_HARD_MOVE.into() } else { words::first_move(has_nodes) };
            return html! { <p class="hint" data-testid="hint">{ text }</p> };
        };

        // The first turn is the opening, which has no move.
        let label = &game.attempt.turns[index + 1].label;
        let move_number = game.challenge.score(&moves[..=index]);
        let title =
            if game.challenge.is_scored(latest_move) { words::numbered(move_number, label) } else { label.clone() };
        let (text, action) = if finished_turns < moves.len() {
            (words::SKIP, ChallengeAction::Skip)
        } else {
            (words::REPLAY, ChallengeAction::Replay)
        };
        html! {
            <div class="turn">
                <p class="hint" aria-live="polite" data-testid="hint">
                    <b>{ title }</b>{ " " }
                    <span>{ screen.turn_outcome().unwrap_or_default() }</span>
                </p>
                <button data-testid="skip" onclick={emits(&self.on, Action::Challenge(action))}>{ text }</button>
            </div>
        }
    }
}
