//! The line below a live cluster that states the view's speed, with the switch of the demo client.

use yew::prelude::*;

use super::click_handler;
use crate::model::Action;
use crate::model::live::{LiveStatus, Pacing};
use crate::words::live as words;

/// Renders the line.
pub fn live_status((status, on_action): &(LiveStatus, Callback<Action>)) -> Html {
    let (speed, episode) = match &status.pacing {
        Some(Pacing::SlowMotion(episode)) => {
            (words::SLOW_MOTION, Some(words::episode_summary(episode, status.protocol)))
        }
        Some(Pacing::CatchingUp) => (words::CATCHING_UP, None),
        Some(Pacing::RealTime) => (words::REAL_TIME, None),
        None => (words::RECORDING, None),
    };
    html! {
        <div class={classes!("live-status", episode.is_some().then_some("slow"))}>
            <b data-testid="playback">{ speed }</b>
            <p>
                <span data-testid="episode">{ episode }</span>
                if status.is_sampling { <small data-testid="sampling">{ words::SAMPLING }</small> }
            </p>
            if let Some(is_writing) = status.demo_client {
                <button data-testid="demo-client" onclick={click_handler(on_action, Action::ToggleDemoClient)}>
                    { if is_writing { words::STOP_WRITES } else { words::START_WRITES } }
                </button>
            }
        </div>
    }
}
