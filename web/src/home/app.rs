//! Connects the first screen to the model.

use yew::prelude::*;

use super::model::Home;
use super::text;
use super::view::{self, ControlsProps};
use crate::app::App;
use crate::parts::part::memoized;
use crate::text::regions;
use crate::timeline::view::TimelineBar;
use crate::{help, narration};

impl App {
    /// Renders the first screen.
    pub(crate) fn home_page(&self, home: &Home) -> Html {
        let model = &self.model;
        let has_run = !home.view.nodes.is_empty();
        // Before the picture is measured, its nodes would appear in the wrong places.
        let is_measured = self.picture_watch.is_some();
        // `static/laboratory/start.js` shows the still image for as long as the page is starting.
        let is_starting = if has_run { !is_measured } else { model.player().is_computing() };
        let is_slowed = model.player().playback.speed.factor().is_some_and(|factor| factor < 1.0);
        let is_playing = model.player().playback.playing;
        let is_lecture = model.preferences.lecture;
        let space = view::picture_space(self.picture_size, is_lecture);
        let controls = ControlsProps {
            view: home.view.clone(),
            faults: home.player.fault_buttons(&home.view),
            is_resizable: home.is_resizable(),
            on_action: self.on_action.clone(),
        };
        let class = classes!(
            "app",
            "at-home",
            is_starting.then_some("starting"),
            is_playing.then_some("playing"),
            self.has_caught_up.then_some("caught-up")
        );
        html! {
            <div key="home" {class}>
                <div class="top" inert={model.is_blank}>
                    <shell-header page="home" link="run" offers="save-trace embed" note={model.player().note.clone()}
                        lecture={is_lecture.to_string()} blank={model.is_blank.to_string()} />
                    if let Some(container) = &self.legend_container { { create_portal(memoized((), |()| help::view::symbol_legend()), container.clone()) } }
                </div>
                if has_run {
                    <main ref={self.stage_ref.clone()} class={classes!("home", is_lecture.then_some("projected"), (home.has_acted || is_lecture).then_some("wide"))}
                        inert={model.is_blank} data-testid="home">
                        { memoized((home.view.clone(), is_slowed), view::render_headline) }
                        { memoized(controls, view::render_controls) }
                        <div class="picture" ref={self.picture_ref.clone()}>if is_measured { { view::render_picture(home, model.preferences.pace, space, &self.on_home) } }</div>
                        { self.phase_strip() }
                        <div class="narration">{ self.narrated_caption(None) }</div>
                        { memoized(self.on_action.clone(), narration::view::step_buttons) }
                        { self.note() }
                        { self.live_region() }
                        { self.home_timeline(home) }
                        <p data-testid="score">{ text::score_line(home.committed, home.view.violations.len()) }</p>
                        { self.episode_popover() }
                        { memoized(home.view.protocol_name(), |protocol| view::render_links(*protocol)) }
                    </main>
                }
                { self.notice() }
                if model.is_blank { { self.blank_overlay() } }
            </div>
        }
    }

    fn home_timeline(&self, home: &Home) -> Html {
        let cursor = &self.model.run().cursor;
        let playback = &self.model.player().playback;
        html! {
            <section class="time" aria-label={regions::TIMELINE}>
                <TimelineBar
                    second_run={None}
                    marks={cursor.marks.clone()}
                    hits={None}
                    protocol={home.view.protocol_name()}
                    time={cursor.time}
                    position={cursor.position}
                    time_window={home.timeline_window()}
                    width={self.timeline_width}
                    playing={playback.playing}
                    following={None}
                    speed={playback.speed}
                    by_steps={Some(home.player.plays_by_steps())}
                    strip={self.timeline_ref.clone()}
                    on_action={self.on_home.clone()}
                />
            </section>
        }
    }
}
