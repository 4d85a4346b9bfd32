//! Connects the first screen to the model, and switches between it and the rest of the page.

use yew::prelude::*;

use super::App;
use crate::home::{self, Controls};
use crate::model::Action;
use crate::model::home::{Home, HomeAction};
use crate::parts::help;
use crate::parts::part::part;
use crate::parts::timeline::TimelineBar;
use crate::words::regions;

impl App {
    /// Shows the first screen if the URL has no fragment, and returns whether it does.
    pub(super) fn show_home(&mut self, context: &Context<Self>, fragment: &str) -> bool {
        let is_home = matches!(fragment, "" | "#");
        if is_home {
            self.dispatch(context, Action::Home(HomeAction::Enter));
        }
        is_home
    }

    /// Leaves the first screen if `action` opens something, such as a dropped file.
    pub(super) fn leave_home_for(&mut self, action: &Action) {
        if matches!(action, Action::Open { .. } | Action::Trace(_) | Action::Learn(_) | Action::Challenge(_)) {
            self.model.leave_home();
        }
    }

    pub(super) fn home_page(&self, home: &Home) -> Html {
        let model = &self.model;
        let has_run = !home.view.nodes.is_empty();
        // Before the picture is measured, its nodes would appear in the wrong places.
        let is_measured = self.ring_watch.is_some();
        // `static/laboratory/start.js` shows the still image for as long as the page is starting.
        let is_starting = if has_run { !is_measured } else { model.computing().is_some() };
        let is_slowed = model.speed.factor().is_some_and(|factor| factor < 1.0);
        html! {
            <div key="home" class={classes!("app", "at-home", is_starting.then_some("starting"), model.playing.then_some("playing"))}>
                <div class="top">
                    <shell-header page="home" link="run" offers="save-trace embed" note={model.note.clone()} />
                    if let Some(place) = &self.help { { create_portal(part((), |()| help::signs()), place.clone()) } }
                </div>
                if has_run {
                    <main ref={self.stage.clone()} class="home" data-testid="home">
                        { part((home.view.clone(), is_slowed), home::pitch) }
                        <div class="picture" ref={self.ring.clone()}>if is_measured { { home::picture(model, home, self.ring_size, &self.on_home) } }</div>
                        <p class="narration" data-testid="narration">{ home.narration() }</p>
                        { part(Controls { view: home.view.clone(), committed: home.committed, on: self.on.clone() }, home::controls) }
                        <section class="time" aria-label={regions::TIMELINE}>
                            <TimelineBar second={None} marks={model.cursor.marks.clone()} hits={None} protocol={home.view.protocol_name()}
                                time={model.cursor.time} position={model.cursor.position} shown={home.span()} width={self.strip_width}
                                playing={model.playing} following={None} speed={model.speed} strip={self.strip.clone()} on={self.on_home.clone()} />
                        </section>
                        { part((), |()| home::links()) }
                    </main>
                }
                { self.notice() }
            </div>
        }
    }
}
