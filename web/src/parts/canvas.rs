//! Converts a list of shapes to SVG elements.
//!
//! Colours become design tokens in presentation attributes, so any style sheet rule overrides them. Wrap a static list
//! in a `part` so that it is not rebuilt on every frame.

use std::rc::Rc;

use quorumscope_figure::shape::colour::BACKGROUND;
use quorumscope_figure::shape::{Geometry, Motion, Selection, Shape};
use yew::html::{onclick, onkeydown};
use yew::prelude::*;
use yew::virtual_dom::{AttributeOrProperty, Attributes, VTag};

use super::part::{keyed_part, part};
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

/// Renders the shapes as an SVG group. `on` receives the selection made by a click or a key press.
pub fn canvas(shapes: &[Shape], on: &Callback<Selection>) -> Html {
    group(list(shapes, on))
}

fn group(elements: Html) -> Html {
    html! { <g fill="none" stroke-linecap="round" stroke-linejoin="round">{ elements }</g> }
}

/// Adapts an action callback to dispatch `Action::Select`.
pub fn selects(on: &Callback<Action>) -> Callback<Selection> {
    on.reform(|selection| Action::Select(Some(selection)))
}

fn list(shapes: &[Shape], on: &Callback<Selection>) -> Html {
    shapes.iter().map(|shape| element(shape, on)).collect()
}

fn element(shape: &Shape, on: &Callback<Selection>) -> Html {
    let (mut values, mut other_attributes) = (vec![None; COMMON_ATTRIBUTES.len()], Vec::new());
    let mut set =
        |name: &'static str, value: AttrValue| match COMMON_ATTRIBUTES.iter().position(|common| *common == name) {
            Some(index) => values[index] = Some(AttributeOrProperty::Attribute(value)),
            None => other_attributes.push((name, value)),
        };

    let mut tag = VTag::new(shape.element(&mut |name, value| set(name, value.into())));
    if let Some((name, value)) = shape.motion.attribute() {
        set(name, value.into());
    }
    for (name, paint) in [("fill", shape.paint.fill), ("stroke", shape.paint.stroke)] {
        if let Some((ink, _)) = paint {
            set(name, ink.token().into());
        }
    }

    if let Some(hooks) = &shape.interaction {
        tag.key = hooks.key.as_deref().map(Into::into);
        for (name, value) in &hooks.attributes {
            set(name, AttrValue::Rc(value.as_str().into()));
        }
        if !hooks.class.is_empty() {
            set("class", AttrValue::Rc(hooks.class.as_str().into()));
        }
        if let Some(test_id) = &hooks.test_id {
            set("data-testid", AttrValue::Rc(test_id.as_str().into()));
        }

        if let Some(selection) = hooks.selects {
            tag.add_listener(Rc::new(onclick::Wrapper::new(on.reform(move |_| selection))));
        }
        if let Some(selection) = hooks.button {
            tag.add_listener(Rc::new(onkeydown::Wrapper::new(select_on_key(selection, on.clone()))));
        }
        if let Some(title) = &hooks.title {
            tag.add_child(html! { <title>{ title.clone() }</title> });
        }
    }

    match &shape.geometry {
        Geometry::Group { shapes, .. } if shape.motion == Motion::Rest => tag.add_child(list(shapes, on)),
        // An animated group moves on every frame, but its children rarely change, so memoize them.
        Geometry::Group { shapes, .. } => {
            tag.add_child(part((shapes.clone(), on.clone()), |(shapes, on)| list(shapes, on)))
        }
        Geometry::Text(_, text, font) => {
            if font.halo {
                set("stroke", BACKGROUND.token().into());
                set("stroke-width", "3.5".into());
                set("paint-order", "stroke".into());
            }
            if font.mono {
                set("style", "font-family:var(--mono)".into());
            }
            tag.add_child(text.clone().into());
        }
        Geometry::Circle(..) | Geometry::Rect(..) | Geometry::Path(_) => {}
    }

    tag.set_attributes(Attributes::Dynamic { keys: &COMMON_ATTRIBUTES, values: values.into() });
    for (name, value) in other_attributes {
        tag.add_attribute(name, value);
    }
    tag.into()
}

/// Makes Enter and Space select, as they press a button.
fn select_on_key(selection: Selection, on: Callback<Selection>) -> Callback<KeyboardEvent> {
    Callback::from(move |event: KeyboardEvent| {
        if event.key() == "Enter" || event.key() == " " {
            event.prevent_default();
            on.emit(selection);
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
pub fn resting(shapes: Vec<Shape>, on: &Callback<Action>) -> Html {
    group(shapes.into_iter().map(|shape| memoized(shape, on, false)).collect())
}

/// Like `resting`, but a click on a node toggles it in the partition being selected.
pub fn choosing(shapes: Vec<Shape>, on: &Callback<Action>) -> Html {
    group(shapes.into_iter().map(|shape| memoized(shape, on, true)).collect())
}

fn memoized(shape: Shape, on: &Callback<Action>, is_choosing: bool) -> Html {
    let key = shape.interaction.as_ref().and_then(|hooks| hooks.key.as_deref()).map(Into::into);
    keyed_part(key, (shape, on.clone(), is_choosing), |&(ref shape, ref on, is_choosing)| {
        let on = on.reform(move |selection| match selection {
            Selection::Node(node) if is_choosing => Action::Choose(node),
            other => Action::Select(Some(other)),
        });
        element(shape, &on)
    })
}
