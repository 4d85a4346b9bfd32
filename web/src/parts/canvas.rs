//! Converts a list of shapes to SVG elements.
//!
//! Colours become design tokens in presentation attributes, so any style sheet rule overrides them. Wrap a static list
//! in `memoized` so that it is not rebuilt on every frame.

use std::rc::Rc;

use quorumscope_figure::shape::colour::BACKGROUND;
use quorumscope_figure::shape::{Geometry, Motion, Selection, Shape};
use yew::html::{onclick, onkeydown};
use yew::prelude::*;
use yew::virtual_dom::{AttributeOrProperty, Attributes, VTag};

use super::part::{memoized, memoized_with_key};
use crate::model::Action;
use crate::scene::geometry::FixedDecimal;

/// The attributes that Yew compares by position, which is faster than by name.
static COMMON_ATTRIBUTES: [&str; 25] = [
    "transform",
    "class",
    "fill",
    "stroke",
    "stroke-width",
    "d",
    "x",
    "y",
    "cx",
    "cy",
    "r",
    "width",
    "height",
    "rx",
    "font-size",
    "text-anchor",
    "font-weight",
    "data-testid",
    "opacity",
    "fill-opacity",
    "stroke-dasharray",
    "stroke-dashoffset",
    "paint-order",
    "style",
    "aria-hidden",
];

/// Renders the shapes as an SVG group. `on_select` receives the selection made by a click or a key press.
pub fn canvas(shapes: &[Shape], on_select: &Callback<Selection>) -> Html {
    svg_group(render_shapes(shapes, on_select))
}

fn svg_group(elements: Html) -> Html {
    html! { <g fill="none" stroke-linecap="round" stroke-linejoin="round">{ elements }</g> }
}

/// Adapts an action callback to dispatch `Action::Select`.
pub fn selection_callback(on_action: &Callback<Action>) -> Callback<Selection> {
    on_action.reform(|selection| Action::Select(Some(selection)))
}

fn render_shapes(shapes: &[Shape], on_select: &Callback<Selection>) -> Html {
    shapes.iter().map(|shape| render_shape(shape, on_select)).collect()
}

fn render_shape(shape: &Shape, on_select: &Callback<Selection>) -> Html {
    let mut common_values = vec![None; COMMON_ATTRIBUTES.len()];
    let mut other_attributes = Vec::new();
    let mut set_attribute =
        |name: &'static str, value: AttrValue| match COMMON_ATTRIBUTES.iter().position(|common| *common == name) {
            Some(index) => common_values[index] = Some(AttributeOrProperty::Attribute(value)),
            None => other_attributes.push((name, value)),
        };

    let mut tag = VTag::new(shape.element(&mut |name, value| set_attribute(name, value.into())));
    if let Some((name, value)) = shape.motion.attribute() {
        set_attribute(name, value.into());
    }
    for (name, paint) in [("fill", shape.paint.fill), ("stroke", shape.paint.stroke)] {
        if let Some((colour, _)) = paint {
            set_attribute(name, colour.token().into());
        }
    }

    if let Some(hooks) = &shape.interaction {
        tag.key = hooks.key.as_deref().map(Into::into);
        for (name, value) in &hooks.attributes {
            set_attribute(name, AttrValue::Rc(value.as_str().into()));
        }
        if !hooks.class.is_empty() {
            set_attribute("class", AttrValue::Rc(hooks.class.as_str().into()));
        }
        if let Some(test_id) = &hooks.test_id {
            set_attribute("data-testid", AttrValue::Rc(test_id.as_str().into()));
        }

        if let Some(selection) = hooks.selects {
            tag.add_listener(Rc::new(onclick::Wrapper::new(on_select.reform(move |_| selection))));
        }
        if let Some(selection) = hooks.button {
            tag.add_listener(Rc::new(onkeydown::Wrapper::new(select_on_key(selection, on_select.clone()))));
        }
        if let Some(title) = &hooks.title {
            tag.add_child(html! { <title>{ title.clone() }</title> });
        }
    }

    match &shape.geometry {
        Geometry::Group { shapes, .. } if shape.motion == Motion::Rest => {
            tag.add_child(render_shapes(shapes, on_select))
        }
        // An animated group moves on every frame, but its children rarely change, so memoize them.
        Geometry::Group { shapes, .. } => tag
            .add_child(memoized((shapes.clone(), on_select.clone()), |(shapes, on_select)| {
                render_shapes(shapes, on_select)
            })),
        Geometry::Text(_, text, font) => {
            if font.halo {
                set_attribute("stroke", BACKGROUND.token().into());
                set_attribute("stroke-width", "3.5".into());
                set_attribute("paint-order", "stroke".into());
            }
            if font.mono {
                set_attribute("style", "font-family:var(--mono)".into());
            }
            tag.add_child(text.clone().into());
        }
        Geometry::Circle(..) | Geometry::Rect(..) | Geometry::Path(_) => {}
    }

    tag.set_attributes(Attributes::Dynamic { keys: &COMMON_ATTRIBUTES, values: common_values.into() });
    for (name, value) in other_attributes {
        tag.add_attribute(name, value);
    }
    tag.into()
}

/// Makes Enter and Space select, as they press a button.
fn select_on_key(selection: Selection, on_select: Callback<Selection>) -> Callback<KeyboardEvent> {
    Callback::from(move |event: KeyboardEvent| {
        if event.key() == "Enter" || event.key() == " " {
            event.prevent_default();
            on_select.emit(selection);
        }
    })
}

/// Renders shapes centred on the origin as a legend icon.
pub fn legend_icon(shapes: &[Shape]) -> Html {
    html! { <svg class="legend-glyph" viewBox="-15 -15 30 30" aria-hidden="true">{ canvas(shapes, &Callback::noop()) }</svg> }
}

/// Formats a coordinate for SVG with one decimal place.
#[must_use]
pub fn px(value: f64) -> String {
    FixedDecimal(value, 1).to_string()
}

/// Like [`canvas`], but memoizes each shape so that unchanged ones are not rebuilt.
pub fn memoized_canvas(shapes: Vec<Shape>, on_action: &Callback<Action>) -> Html {
    svg_group(shapes.into_iter().map(|shape| memoized_shape(shape, on_action, false)).collect())
}

/// Like `memoized_canvas`, but a click on a node toggles it in the partition being selected.
pub fn partition_canvas(shapes: Vec<Shape>, on_action: &Callback<Action>) -> Html {
    svg_group(shapes.into_iter().map(|shape| memoized_shape(shape, on_action, true)).collect())
}

fn memoized_shape(shape: Shape, on_action: &Callback<Action>, is_choosing: bool) -> Html {
    let key = shape.interaction.as_ref().and_then(|hooks| hooks.key.as_deref()).map(Into::into);
    memoized_with_key(key, (shape, on_action.clone(), is_choosing), |&(ref shape, ref on_action, is_choosing)| {
        let on_select = on_action.reform(move |selection| match selection {
            Selection::Node(node) if is_choosing => Action::ToggleNode(node),
            selection => Action::Select(Some(selection)),
        });
        render_shape(shape, &on_select)
    })
}
