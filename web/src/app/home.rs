//! Switches between the first screen and the rest of the page.

use yew::prelude::*;

use super::App;
use crate::home::Home;
use crate::model::Action;
use crate::parts::help;
use crate::parts::part::part;

impl App {
    /// Shows the first screen if the URL has no fragment, and returns whether it does. An open run is paused.
    pub(super) fn show_home(&mut self, fragment: &str) -> bool {
        self.set_home(matches!(fragment, "" | "#"));
        self.model.playing &= !self.is_home;
        self.is_home
    }

    /// Leaves the first screen if `action` opens something, such as a dropped file.
    pub(super) fn leave_home_for(&mut self, action: &Action) {
        if matches!(action, Action::Open { .. } | Action::Trace(_) | Action::Learn(_) | Action::Challenge(_)) {
            self.set_home(false);
        }
    }

    fn set_home(&mut self, is_home: bool) {
        if core::mem::replace(&mut self.is_home, is_home) != is_home {
            // The next render creates new elements, whose sizes must be observed.
            self.staged = None;
        }
    }

    pub(super) fn home_page(&self) -> Html {
        html! {
            <div key="home" class="app at-home">
                <div class="top">
                    <shell-header page="home" />
                    if let Some(place) = &self.help { { create_portal(part((), |()| help::signs()), place.clone()) } }
                </div>
                <Home pace={self.model.pace} frames={self.frames.clone()} />
                { self.notice() }
            </div>
        }
    }
}
