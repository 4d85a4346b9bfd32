//! Shows the logs. `quorumscope_figure::draw::logs` draws them.

use quorumscope_figure::draw::logs;
use quorumscope_lab::view::View;
use yew::prelude::*;

use super::canvas::{canvas, resting};
use super::part::part;
use crate::model::Action;
use crate::model::selection::Selection;
use crate::scene::layout::Size;
use crate::scene::motion::{Micros, Pace};
use crate::shared::Shared;
use crate::words::regions;

/// The props of the table.
#[derive(PartialEq)]
pub struct Props {
    /// The view at the cursor.
    pub view: Shared<View>,
    /// The cursor's time, which animates entries and snapshots.
    pub time: Micros,
    /// Whether animations are smooth or move in steps.
    pub pace: Pace,
    /// The width in unscaled pixels, which determines the number of columns.
    pub width: f64,
    /// The height to fill in unscaled pixels, if the table is not to have its smallest height.
    pub height: Option<f64>,
    /// The current selection, if any.
    pub selection: Option<Selection>,
    /// Callback that dispatches actions to the model.
    pub on: Callback<Action>,
}

/// Renders the logs of all nodes.
pub fn log_table(props: &Props) -> Html {
    let Props { view, time, pace, width, height, selection, on } = props;
    let size = Size { width: *width, height: height.unwrap_or_else(|| logs::height(view, *width)) };
    let rows = part((view.clone(), size, *selection, on.clone()), |(view, size, selection, on)| {
        resting(logs::draw(view, *size, *selection), on)
    });
    html! {
        <div class="log" role="group" aria-label={regions::LOG} data-testid="log">
            <svg viewBox={view_box(size)} role="group">{ rows }{ canvas(&logs::moving(view, size, *time, *pace), &Callback::noop()) }</svg>
        </div>
    }
}

/// The `viewBox` of a picture.
pub(super) fn view_box(size: Size) -> String {
    format!("0 0 {} {}", size.width as u32, size.height.ceil() as u32)
}
