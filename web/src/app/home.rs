//! Connects the first screen to the model.

use yew::prelude::*;

use super::App;
use crate::home::{self, Controls};
use crate::model::home::Home;
use crate::parts::help;
use crate::parts::part::part;
use crate::parts::timeline::TimelineBar;
use crate::words::regions;

impl App {
    /// Renders the first screen.
    pub(super) fn home_page(&self, home: &Home) -> Html {
        let model = &self.model;
        let has_run = !home.view.nodes.is_empty();
        // Before the picture is measured, its nodes would appear in the wrong places.
        let is_measured = self.ring_watch.is_some();
        // `static/laboratory/start.js` shows the still image for as long as the page is starting.
        let is_starting = if has_run { !is_measured } else { model.player().is_computing() };
        let is_slowed = model.player().playback.speed.factor().is_some_and(|factor| factor < 1.0);
        let is_playing = model.player().playback.playing;
        let class = classes!("app", "at-home", is_starting.then_some("starting"), is_playing.then_some("playing"));
        html! {
            <div key="home" {class}>
                <div class="top">
                    <shell-header page="home" link="run" offers="save-trace embed" note={model.player().note.clone()} />
                    if let Some(container) = &self.help { { create_portal(part((), |()| help::signs()), container.clone()) } }
                </div>
                if has_run {
                    <main ref={self.stage.clone()} class="home" data-testid="home">
                        { part((home.view.clone(), is_slowed), home::pitch) }
                        <div class="picture" ref={self.ring.clone()}>if is_measured { { home::picture(home, model.preferences.pace, self.ring_size, &self.on_home) } }</div>
                        <p class="narration" data-testid="narration">{ home.narration() }</p>
                        { part(Controls { view: home.view.clone(), committed: home.committed, on: self.on.clone() }, home::controls) }
                        { self.home_timeline(home) }
                        { part((), |()| home::links()) }
                    </main>
                }
                { self.notice() }
            </div>
        }
    }

    fn home_timeline(&self, home: &Home) -> Html {
        let cursor = &self.model.run().cursor;
        let playback = &self.model.player().playback;
        html! {
            <section class="time" aria-label={regions::TIMELINE}>
                <TimelineBar
                    second={None}
                    marks={cursor.marks.clone()}
                    hits={None}
                    protocol={home.view.protocol_name()}
                    time={cursor.time}
                    position={cursor.position}
                    shown={home.timeline_window()}
                    width={self.strip_width}
                    playing={playback.playing}
                    following={None}
                    speed={playback.speed}
                    strip={self.strip.clone()}
                    on={self.on_home.clone()}
                />
            </section>
        }
    }
}
