//! Memoized rendering of stateless UI parts.
//!
//! One component serves all parts that are pure functions of their props, and keeps the output while the props are
//! equal. A separate component for each would duplicate several kilobytes of lifecycle code. A part with its own state
//! (a form, a drag) is still a component.

use core::any::Any;
use std::rc::Rc;

use yew::prelude::*;
use yew::virtual_dom::{Key, VChild};

/// Renders `props` with `render`, and again only if they differ from the previous props at this position in the tree.
pub fn memoized<P: PartialEq + 'static>(props: P, render: fn(&P) -> Html) -> Html {
    memoized_with_key(None, props, render)
}

/// Like [`memoized`], but keeps the elements when their position in a list changes.
pub fn memoized_with_key<P: PartialEq + 'static>(key: Option<Key>, props: P, render: fn(&P) -> Html) -> Html {
    VChild::<Part>::new(Props { content: Content { renderer: Rc::new((props, render)) } }, key).into()
}

/// Props with their render function, with the type of the props erased.
trait Render {
    fn render(&self) -> Html;
    fn has_same_props(&self, other: &dyn Render) -> bool;
    fn as_any(&self) -> &dyn Any;
}

impl<P: PartialEq + 'static> Render for (P, fn(&P) -> Html) {
    fn render(&self) -> Html {
        let (props, render) = self;
        render(props)
    }

    fn has_same_props(&self, other: &dyn Render) -> bool {
        let (props, _) = self;
        other.as_any().downcast_ref::<Self>().is_some_and(|(other_props, _)| props == other_props)
    }

    fn as_any(&self) -> &dyn Any {
        self
    }
}

#[derive(Clone)]
struct Content {
    renderer: Rc<dyn Render>,
}

impl PartialEq for Content {
    fn eq(&self, other: &Self) -> bool {
        self.renderer.has_same_props(&*other.renderer)
    }
}

#[derive(Properties, PartialEq)]
struct Props {
    content: Content,
}

#[component]
fn Part(props: &Props) -> Html {
    props.content.renderer.render()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn content_with<P: PartialEq + 'static>(props: P) -> Content {
        let render: fn(&P) -> Html = |_| Html::default();
        Content { renderer: Rc::new((props, render)) }
    }

    #[test]
    fn parts_compare_by_props() {
        assert!(content_with(7) == content_with(7));
        assert!(content_with(7) != content_with(8));
        assert!(content_with(7_u8) != content_with(7_u16));
    }
}
