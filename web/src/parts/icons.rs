//! Draws the icons of the controls, in the colour of the text.

pub use quorumscope_figure::icons::Icon;
use yew::prelude::*;

/// Draws an icon. The enclosing control has the label.
pub fn glyph(icon: Icon) -> Html {
    html! { <svg class="icon" viewBox="0 0 16 16" aria-hidden="true"><path d={icon.path()} /></svg> }
}
