//! Connects the first screen to the model.

use yew::prelude::*;

use super::model::Home;
use super::view::{self, ControlsProps};
use crate::app::App;
use crate::narration::model::Narration;
use crate::narration::view::rule_button;
use crate::parts::part::memoized;
use crate::text::regions;
use crate::timeline::view::TimelineBar;
use crate::{help, js, narration};

/// The windows in which `home.css` has no column for the list of episodes: a phone, upright or on its side.
const PHONE_LAYOUTS: &str =
    "(max-width: 900px) and (max-aspect-ratio: 1), (max-height: 520px) and (min-aspect-ratio: 1)";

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
        let class = classes!("app", "at-home", is_starting.then_some("starting"), is_playing.then_some("playing"));
        html! {
            <div key="home" {class}>
                <div class="top">
                    <shell-header page="home" link="run" offers="save-trace embed" note={model.player().note.clone()} />
                    if let Some(container) = &self.legend_container { { create_portal(memoized((), |()| help::view::symbol_legend()), container.clone()) } }
                </div>
                if has_run {
                    <main ref={self.stage_ref.clone()} class={classes!("home", model.preferences.lecture.then_some("projected"))} data-testid="home">
                        { memoized((home.view.clone(), is_slowed), view::render_headline) }
                        <div class="picture" ref={self.picture_ref.clone()}>if is_measured { { view::render_picture(home, model.preferences.pace, self.picture_size, &self.on_home) } }</div>
                        { self.phase_strip() }
                        <div class="narration">{ self.narrated_caption(None) }</div>
                        { memoized(self.on_action.clone(), narration::view::step_buttons) }
                        { self.live_region() }
                        { memoized(ControlsProps { view: home.view.clone(), committed: home.committed, on_action: self.on_action.clone() }, view::render_controls) }
                        { self.home_timeline(home) }
                        { self.home_episodes() }
                        { memoized(home.view.protocol_name(), |protocol| view::render_links(*protocol)) }
                    </main>
                }
                { self.notice() }
            </div>
        }
    }

    /// The list of episodes. A phone has it in a drawer, with the link to the rule, for which its caption may lack space.
    fn home_episodes(&self) -> Html {
        let Narration { caption, episodes, .. } = &self.model.run().narration;
        if !js::matches_media(PHONE_LAYOUTS) {
            return html! {
                <section class="what-happened" aria-label={narration::text::EPISODES}>
                    if !episodes.is_empty() { <h2>{ narration::text::EPISODES }</h2>{ self.episode_list() } }
                </section>
            };
        }
        html! {
            <details class="what-happened">
                <summary>{ narration::text::EPISODES }</summary>
                <div class="drawer">
                    if episodes.is_empty() { <p>{ narration::text::NO_EPISODES }</p> } else { { self.episode_list() } }
                    { rule_button(caption, &self.on_action) }
                </div>
            </details>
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
