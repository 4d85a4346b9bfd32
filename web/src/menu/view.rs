//! The action menu of the selection. `model` lists its items.
//!
//! In the cluster picture it is next to its subject. The lanes, logs and boards have no free space, so it is a row
//! below them.

use quorumscope_figure::shape::colour::FOREGROUND;
use quorumscope_figure::shape::{Bounds, font};
use yew::prelude::*;

use super::layout::{Surroundings, grid_sizes};
use super::model::{Menu, MenuItem, MenuPage};
use super::text;
use crate::model::Action;
use crate::parts::canvas::px;
use crate::parts::click_handler;

/// The selector of the menu's buttons.
pub const BUTTONS: &str = ".action-menu button";

/// The props of the menu.
#[derive(PartialEq)]
pub struct Props {
    /// The menu.
    pub menu: Menu,
    /// The picture around the menu's subject. Without it, the menu is a row in the flow of the page.
    pub surroundings: Option<Surroundings>,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// Renders the menu.
pub fn menu(Props { menu, surroundings, on_action }: &Props) -> Html {
    let has_no_messages = menu.page == MenuPage::Messages && menu.items.len() == 1;
    let width = button_width(&menu.items);
    let mut style = format!("--button:{}px", px(width));
    if let Some(surroundings) = surroundings {
        // The note that there are no messages takes the place of a button.
        let cell_count = if has_no_messages { menu.items.len() + 1 } else { menu.items.len() };
        let Bounds { from, to } = surroundings.place_menu(&grid_sizes(cell_count, width));
        for (name, value) in [("left", from.x), ("top", from.y), ("width", to.x - from.x), ("height", to.y - from.y)] {
            style.extend([";", name, ":", &px(value), "px"]);
        }
    }
    let button = |(index, item): (usize, &MenuItem)| {
        // The run adds and removes items. The key keeps a focused button from turning into an unrelated action.
        let occurrence = menu.items[..index].iter().filter(|other| button_key(other) == button_key(item)).count();
        html! { <button key={format!("{}/{occurrence}", button_key(item))} data-testid={item.id} title={(!item.description.is_empty()).then_some(item.description)} onclick={click_handler(on_action, item.action.clone())}>{ &item.label }</button> }
    };
    html! {
        <div class={classes!("action-menu", surroundings.is_none().then_some("docked"))} {style} role="group"
            aria-label={menu.label.clone()} data-testid="action-menu">
            // The key resets the scroll position and the focus for each page.
            <div key={page_key(menu.page)}>
                <>{ for menu.items.iter().enumerate().map(button) }</>
                if has_no_messages { <p class="quiet">{ text::NO_MESSAGES }</p> }
            </div>
        </div>
    }
}

fn page_key(page: MenuPage) -> usize {
    match page {
        MenuPage::Main => 0,
        MenuPage::More => 1,
        MenuPage::Links => 2,
        MenuPage::Messages => 3,
        MenuPage::Attacks(number) => 4 + usize::from(number),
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
