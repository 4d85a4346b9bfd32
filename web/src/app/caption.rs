//! The caption below the picture, and temporary notices.
//!
//! The caption suggests what to try next; in lecture mode it describes the latest event. A share link's note appears
//! above it. A notice replaces the caption, never the picture or the board, and times out unless it is hovered or
//! focused.

use quorumscope_figure::glossary::literal;
use yew::prelude::*;

use super::App;
use super::Message;
use crate::js;
use crate::model::Action;
use crate::model::pair::{CompareWith, PairAction};
use crate::model::selection::Tool;
use crate::parts::connect::ConnectPage;
use crate::parts::icons::{Icon, glyph};
use crate::parts::part::memoized;
use crate::parts::stage::{HintProps, hint_line};
use crate::parts::{activity, click_handler, live_status};
use crate::words::{self, act, hints, inspect, share};

/// How long a notice stays, in milliseconds: long enough to read it twice.
const NOTICE_TIMEOUT_MS: i32 = 7_000;

/// The delay, in milliseconds, before checking again whether a notice is in use.
const RECHECK_MS: i32 = 1_500;

/// Selects a notice that is hovered or focused.
const NOTICE_IN_USE: &str = ".notice:hover, .notice:focus-within";

impl App {
    /// The caption below the picture, with the note and the notice.
    pub(super) fn caption(&self) -> Html {
        let model = &self.model;
        let is_choosing = matches!(model.player().tool, Tool::Partition(_)) && !model.shown_views().has_lanes();
        let replacement = self.hint_replacement(is_choosing);
        let props = HintProps {
            view: model.run().cursor.view.clone(),
            playing: model.player().playback.playing,
            is_choosing,
            capabilities: model.run().capabilities(),
            replacement,
        };
        html! { <div class="caption">{ self.docked_menu() }{ self.note() }{ memoized(props, hint_line) }{ self.notice() }</div> }
    }

    /// The text that replaces the hint, if any. `is_choosing` says whether the user is selecting a partition's nodes.
    fn hint_replacement(&self, is_choosing: bool) -> Option<String> {
        let model = &self.model;
        let player = model.player();
        if let Some(computing) = player.computing() {
            return Some(words::computing_status(&computing));
        }
        if is_choosing {
            return None;
        }
        if let Some(age) = model.laboratory.staleness_warning() {
            return Some(age);
        }
        if let Some(caption) = player.step_caption() {
            return Some(literal(&caption));
        }
        if model.is_projector() && player.follows_stream() {
            return if model.laboratory.has_native_node() { Some(words::live::SCAN_PROMPT.into()) } else { None };
        }
        if let Some(suggestion) = model.laboratory.first_suggestion() {
            return Some(suggestion.into());
        }
        if let Some(sentence) = model.lecture_sentence() {
            return Some(literal(sentence));
        }
        if player.is_fast_forwarding() { Some(hints::FAST_FORWARDING.into()) } else { None }
    }

    /// The speed of a live view, and the switch of its demo client.
    pub(super) fn live_status(&self) -> Html {
        let Some(status) = self.model.laboratory.live_status(&self.model.preferences) else { return Html::default() };
        memoized((status, self.on_action.clone()), live_status::live_status)
    }

    /// What the honest nodes have rejected and, on a projector, the students' requests.
    pub(super) fn tab_activity(&self) -> Html {
        let view = &self.model.run().cursor.view;
        html! {
            <>
                if !view.tabs.rejections.is_empty() { { memoized(view.clone(), activity::rejection_table) } }
                if self.model.is_projector() { { memoized(view.clone(), activity::request_list) } }
            </>
        }
    }

    /// Renders the page that prompts for the link to a live cluster.
    pub(super) fn connect_page(&self) -> Html {
        let problem = self.model.player().notice.as_ref().map(|notice| notice.text.clone()).unwrap_or_default();
        html! { <div class={classes!("app", self.viewport().class_names())}>{ self.page_header(false) }<ConnectPage {problem} /></div> }
    }

    /// The note attached to a share link, until the user closes it.
    pub(super) fn note(&self) -> Html {
        if self.model.player().note.is_empty() {
            return Html::default();
        }
        let close = click_handler(&self.on_action, Action::Note(String::new()));
        html! {
            <aside class="from-link" aria-label={share::NOTE_LABEL} data-testid="shared-note">
                <span>{ &self.model.player().note }</span>
                <button class="square small" data-testid="note-close" aria-label={inspect::CLOSE} onclick={close}>{ glyph(Icon::Close) }</button>
            </aside>
        }
    }

    /// The current notice.
    pub(super) fn notice(&self) -> Html {
        let Some(notice) = &self.model.player().notice else { return Html::default() };
        let on_click = |action: Action| click_handler(&self.on_action, action);
        html! {
            <div class={classes!("notice", notice.is_error.then_some("bad"))} role="status" data-testid="notice">
                <span>{ &notice.text }</span>
                if notice.offers_undo && self.model.player().can_undo() { <button onclick={on_click(Action::Undo)}>{ act::UNDO }</button> }
                if notice.offers_undo && self.model.player().scenario_before_edit().is_some() {
                    <button data-testid="compare-futures" onclick={on_click(Action::Pair(PairAction::Open(CompareWith::Before)))}>{ words::pair::COMPARE_BOTH }</button>
                }
                <button class="square small" data-testid="notice-close" aria-label={inspect::CLOSE} onclick={on_click(Action::Notice(None))}>{ glyph(Icon::Close) }</button>
            </div>
        }
    }

    /// Starts the timeout of a new notice.
    pub(super) fn start_notice_timer(&mut self, context: &Context<Self>) {
        if self.last_notice == self.model.player().notice {
            return;
        }
        self.last_notice = self.model.player().notice.clone();
        self.notice_number = self.notice_number.wrapping_add(1);
        if self.last_notice.is_some() {
            dismiss_later(context, self.notice_number, NOTICE_TIMEOUT_MS);
        }
    }

    /// Dismisses notice `notice_number` after its timeout if it is still shown and is neither hovered nor focused.
    pub(super) fn dismiss_notice(&mut self, context: &Context<Self>, notice_number: u32) {
        // If the connection to a live cluster failed, keep the notice, which gives the reason.
        if self.notice_number != notice_number || self.model.run().has_failed_to_connect() {
            return;
        }
        if js::element_exists(NOTICE_IN_USE) {
            dismiss_later(context, notice_number, RECHECK_MS);
        } else {
            self.model.player_mut().notice = None;
        }
    }
}

fn dismiss_later(context: &Context<App>, notice_number: u32, delay_ms: i32) {
    let link = context.link().clone();
    js::set_timeout(delay_ms, move || link.send_message(Message::DismissNotice(notice_number)));
}
