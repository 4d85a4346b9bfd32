//! The line below a live cluster that states the view's speed, with the controls of a teaching cluster.

use yew::prelude::*;

use crate::live::model::{LiveStatus, Pacing};
use crate::live::text;
use crate::model::Action;
use crate::parts::click_handler;
use crate::source::Connection;

/// Renders the line.
pub fn live_status((status, on_action): &(LiveStatus, Callback<Action>)) -> Html {
    let (speed, duration) = match &status.pacing {
        Some(Pacing::SlowMotion(period)) => {
            (text::SLOW_MOTION, Some(text::real_duration(period, status.protocol, &status.names)))
        }
        Some(Pacing::CatchingUp) => (text::CATCHING_UP, None),
        Some(Pacing::RealTime) => (text::REAL_TIME, None),
        None => (text::RECORDING, None),
    };
    let speed = match status.connection {
        Connection::NoCluster => text::WAITING.into(),
        Connection::Lost => text::RECONNECTING.into(),
        Connection::Open { lag_seconds: lag_seconds @ 1.. } if status.pacing.is_some() && duration.is_none() => {
            text::lag(lag_seconds)
        }
        Connection::Open { .. } => speed.to_owned(),
    };
    html! {
        <div class={classes!("live-status", duration.is_some().then_some("slow"))}>
            <b data-testid="playback">{ speed }</b>
            <p>
                <span data-testid="episode">{ duration }</span>
                <small>
                    <span data-testid="history">{ text::history_length(status.history_seconds, status.unbroken_seconds) }</span>
                    if status.is_sampling { { " " }<span data-testid="sampling">{ text::SAMPLING }</span> }
                </small>
            </p>
            if let Some(is_writing) = status.demo_client {
                <button data-testid="demo-client" onclick={click_handler(on_action, Action::ToggleDemoClient)}>
                    { if is_writing { text::STOP_WRITES } else { text::START_WRITES } }
                </button>
            }
        </div>
    }
}
