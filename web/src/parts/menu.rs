//! The action menu of the selection. `model::menu` lists its items.
//!
//! In the cluster picture it is next to its subject. The lanes, logs and boards have no free space, so it is a row
//! below them.

use quorumscope_figure::shape::colour::FOREGROUND;
use quorumscope_figure::shape::{Bounds, font};
use quorumscope_lab::view::View;
use yew::prelude::*;

use super::attacks::attack_form;
use super::canvas::px;
use crate::model::Action;
use crate::model::insight::Insight;
use crate::model::menu::{Menu, MenuItem, MenuPage};
use crate::parts::click_handler;
use crate::scene::layout::Size;
use crate::scene::menu::{Surroundings, grid_sizes};
use crate::shared::Shared;
use crate::words::act;

/// The selector of the menu's buttons.
pub const BUTTONS: &str = ".action-menu button";

/// The possible sizes of the attack form, which scrolls.
const FORM_SIZES: [Size; 2] = [Size { width: 340.0, height: 300.0 }, Size { width: 320.0, height: 440.0 }];

/// The props of the menu.
#[derive(PartialEq)]
pub struct Props {
    menu: Menu,
    surroundings: Option<Surroundings>,
    /// The inputs of the attack form. The other pages omit them, so that an event does not render them again.
    attack_form_inputs: Option<(Shared<View>, Shared<Insight>)>,
    on_action: Callback<Action>,
}

impl Props {
    /// Without `surroundings`, the menu is a row in the flow of the page.
    #[must_use]
    pub fn new(
        menu: Menu,
        surroundings: Option<Surroundings>,
        view: &Shared<View>,
        insight: &Shared<Insight>,
        on_action: &Callback<Action>,
    ) -> Self {
        let attack_form_inputs = (menu.page == MenuPage::Attacks).then(|| (view.clone(), insight.clone()));
        Self { menu, surroundings, attack_form_inputs, on_action: on_action.clone() }
    }
}

/// Renders the menu.
pub fn menu(Props { menu, surroundings, attack_form_inputs, on_action }: &Props) -> Html {
    let has_no_messages = menu.page == MenuPage::Messages && menu.items.len() == 1;
    let width = button_width(&menu.items);
    let mut style = format!("--button:{}px", px(width));
    if let Some(surroundings) = surroundings {
        // The note that there are no messages takes the place of a button.
        let cell_count = if has_no_messages { menu.items.len() + 1 } else { menu.items.len() };
        let grids = grid_sizes(cell_count, width);
        let Bounds { from, to } =
            surroundings.place_menu(if attack_form_inputs.is_some() { &FORM_SIZES } else { &grids });
        for (name, value) in [("left", from.x), ("top", from.y), ("width", to.x - from.x), ("height", to.y - from.y)] {
            style.extend([";", name, ":", &px(value), "px"]);
        }
    }
    let button = |(index, item): (usize, &MenuItem)| {
        // The run adds and removes items. The key keeps a focused button from turning into an unrelated action.
        let occurrence = menu.items[..index].iter().filter(|other| button_key(other) == button_key(item)).count();
        html! { <button key={format!("{}/{occurrence}", button_key(item))} data-testid={item.id} onclick={click_handler(on_action, item.action.clone())}>{ &item.label }</button> }
    };
    html! {
        <div class={classes!("action-menu", surroundings.is_none().then_some("docked"))} {style} role="group"
            aria-label={act::menu_label(menu.subject)} data-testid="action-menu">
            // The key resets the scroll position and the focus for each page.
            <div key={menu.page as usize}>
                <>{ for menu.items.iter().enumerate().map(button) }</>
                if has_no_messages { <p class="quiet">{ act::NO_MESSAGES }</p> }
                if let Some(((view, insight), node)) = attack_form_inputs.as_ref().zip(menu.subject.node()) {
                    { attack_form(node, insight.attack.as_ref(), view, on_action) }
                }
            </div>
        </div>
    }
}

/// Identifies an item's button. An action and its opposite share one, which keeps the focus.
fn button_key(item: &MenuItem) -> &'static str {
    match item.id {
        "menu-restart" => "menu-crash",
        "menu-heal-link" => "menu-cut",
        id => id,
    }
}

/// Returns the width, in pixels, at which each label fits on two lines.
fn button_width(items: &[MenuItem]) -> f64 {
    const FONT_SIZE: f64 = 12.5;
    const PADDING: f64 = 10.0;
    const MIN_WIDTH: f64 = 68.0;
    const MAX_WIDTH: f64 = 260.0;
    let font = font(FOREGROUND, FONT_SIZE);
    let mut widest_label: f64 = 0.0;
    for MenuItem { label, .. } in items {
        let mut narrowest_wrap = font.width(label);
        for (index, _) in label.match_indices(' ') {
            let (first_line, second_line) = label.split_at(index);
            narrowest_wrap = narrowest_wrap.min(font.width(first_line).max(font.width(second_line)));
        }
        widest_label = widest_label.max(narrowest_wrap);
    }
    (widest_label + PADDING).ceil().clamp(MIN_WIDTH, MAX_WIDTH)
}
