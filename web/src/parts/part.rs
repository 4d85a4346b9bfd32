//! Memoized rendering of stateless UI parts.
//!
//! One component serves all parts that are pure functions of their props, and keeps the output while the props are
//! equal. A separate component for each would duplicate several kilobytes of lifecycle code. A part with its own state
//! (a form, a drag) is still a component.

use core::any::Any;
use std::rc::Rc;

use yew::prelude::*;
use yew::virtual_dom::{Key, VChild};

/// Renders `props` with `draw`, and again only if they differ from the previous props at this position in the tree.
pub fn part<P: PartialEq + 'static>(props: P, draw: fn(&P) -> Html) -> Html {
    keyed_part(None, props, draw)
}

/// A [`part`] that keeps its elements when it changes its place in a list.
pub fn keyed_part<P: PartialEq + 'static>(key: Option<Key>, props: P, draw: fn(&P) -> Html) -> Html {
    VChild::<Part>::new(Props { part: Drawn(Rc::new((props, draw))) }, key).into()
}

trait Draw {
    fn draw(&self) -> Html;
    fn is_same(&self, other: &dyn Draw) -> bool;
    fn as_any(&self) -> &dyn Any;
}

impl<P: PartialEq + 'static> Draw for (P, fn(&P) -> Html) {
    fn draw(&self) -> Html {
        let (props, draw) = self;
        draw(props)
    }

    fn is_same(&self, other: &dyn Draw) -> bool {
        let (props, _) = self;
        other.as_any().downcast_ref::<Self>().is_some_and(|(other_props, _)| props == other_props)
    }

    fn as_any(&self) -> &dyn Any {
        self
    }
}

#[derive(Clone)]
struct Drawn(Rc<dyn Draw>);

impl PartialEq for Drawn {
    fn eq(&self, other: &Self) -> bool {
        self.0.is_same(&*other.0)
    }
}

#[derive(Properties, PartialEq)]
struct Props {
    part: Drawn,
}

#[component]
fn Part(props: &Props) -> Html {
    props.part.0.draw()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drawn<P: PartialEq + 'static>(props: P) -> Drawn {
        Drawn(Rc::new((props, (|_| Html::default()) as fn(&P) -> Html)))
    }

    #[test]
    fn parts_compare_by_props() {
        assert!(drawn(7) == drawn(7));
        assert!(drawn(7) != drawn(8));
        assert!(drawn(7_u8) != drawn(7_u16));
    }
}
