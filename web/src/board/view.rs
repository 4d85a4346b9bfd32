//! Shows the votes or blocks that the replicas hold. `quorumscope_figure::draw::board` draws them.

use quorumscope_figure::draw;
use quorumscope_view::View;
use quorumscope_view::step::Compared;
use yew::prelude::*;

use crate::log_table::view::view_box;
use crate::model::Action;
use crate::model::selection::Selection;
use crate::parts::canvas::{canvas, memoized_canvas};
use crate::scene::layout::Size;
use crate::shared::Shared;
use crate::text::regions;

/// The props of the board.
#[derive(PartialEq)]
pub struct Props {
    /// The view at the cursor.
    pub view: Shared<View>,
    /// The available width in unscaled pixels.
    pub width: f64,
    /// Whether the board is the only view on the stage.
    pub is_only_view: bool,
    /// Whether quorums are one vote too small.
    pub weakened: bool,
    /// The current selection, if any.
    pub selection: Option<Selection>,
    /// The votes that the debugger's selected rule has read.
    pub compared: Option<Compared>,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// The board, if the protocol has one.
pub fn board(props: &Props) -> Html {
    let Props { view, width, is_only_view, weakened, selection, compared, on_action } = props;
    let Some((shapes, height)) = draw::board::draw(view, *width, *weakened, *selection, compared.as_ref()) else {
        return Html::default();
    };
    html! {
        <div class={classes!("board", is_only_view.then_some("alone"))} role="group" aria-label={regions::BOARD} tabindex="0" data-testid="board">
            <svg viewBox={view_box(Size { width: *width, height })} role="group">{ memoized_canvas(shapes, on_action) }</svg>
        </div>
    }
}

/// The board of a lesson, scaled to fill `size`.
pub fn fitted_board((view, size, weakened, compared): &(Shared<View>, Size, bool, Option<Compared>)) -> Html {
    html! {
        <div class="board" role="group" aria-label={regions::BOARD} data-testid="board">
            <svg viewBox={view_box(*size)} role="group">{ canvas(&draw::board::within(view, *size, *weakened, compared.as_ref()), &Callback::noop()) }</svg>
        </div>
    }
}
