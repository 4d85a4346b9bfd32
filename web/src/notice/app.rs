//! Shows and dismisses the notice.
//!
//! A notice replaces the caption, never the picture or the board, and times out unless it is hovered or focused.

use yew::prelude::*;

use crate::app::{App, Message};
use crate::compare::model::{CompareWith, PairAction};
use crate::model::Action;
use crate::parts::click_handler;
use crate::parts::icons::{Icon, glyph};
use crate::text::CLOSE;
use crate::{compare, js, menu};

/// How long a notice stays, in milliseconds: long enough to read it twice.
const NOTICE_TIMEOUT_MS: i32 = 7_000;

/// The delay, in milliseconds, before checking again whether a notice is in use.
const RECHECK_MS: i32 = 1_500;

/// Selects a notice that is hovered or focused.
const NOTICE_IN_USE: &str = ".notice:hover, .notice:focus-within";

impl App {
    /// The current notice.
    pub(crate) fn notice(&self) -> Html {
        let Some(notice) = &self.model.player().notice else { return Html::default() };
        let on_click = |action: Action| click_handler(&self.on_action, action);
        html! {
            <div class={classes!("notice", notice.is_error.then_some("bad"))} role="status" data-testid="notice">
                <span>{ &notice.text }</span>
                if notice.offers_undo && self.model.player().can_undo() { <button onclick={on_click(Action::Undo)}>{ menu::text::UNDO }</button> }
                if notice.offers_undo && self.model.player().scenario_before_edit().is_some() {
                    <button data-testid="compare-futures" onclick={on_click(Action::Pair(PairAction::Open(CompareWith::Before)))}>{ compare::text::COMPARE_BOTH }</button>
                }
                <button class="square small" data-testid="notice-close" aria-label={CLOSE} onclick={on_click(Action::Notice(None))}>{ glyph(Icon::Close) }</button>
            </div>
        }
    }

    /// Starts the timeout of a new notice.
    pub(crate) fn start_notice_timer(&mut self, context: &Context<Self>) {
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
    pub(crate) fn dismiss_notice(&mut self, context: &Context<Self>, notice_number: u32) {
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
