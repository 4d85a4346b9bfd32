//! The context menu of the selected node.
//!
//! It has the most common actions; the inspector has the others. If the labels do not fit, it becomes a row of icons.

use quorumscope_core::record::Command;
use quorumscope_core::types::NodeId;
use quorumscope_figure::draw::cluster::ClusterPicture;
use quorumscope_lab::view::{Liveness, View};
use yew::prelude::*;

use super::icons::{Icon, glyph};
use crate::model::Action;
use crate::parts::emits;
use crate::scene::ring::groups;
use crate::shared::Shared;
use crate::source::Capabilities;
use crate::words::{act, stage as words};

/// The props of the menu.
#[derive(PartialEq)]
pub struct Props {
    /// The view at the cursor.
    pub view: Shared<View>,
    /// The cluster picture in which the menu is placed.
    pub cluster: Shared<ClusterPicture>,
    /// The selected node.
    pub node: NodeId,
    /// The source's capabilities.
    pub offers: Capabilities,
    /// Callback that dispatches actions to the model.
    pub on: Callback<Action>,
}

/// A menu item: icon, label, test ID and command.
type Item = (Icon, &'static str, &'static str, Command);

/// Returns the size of a menu with `count` buttons, as a list and as a row of icons. `letters` is the font size.
#[must_use]
pub fn sizes(count: usize, letters: f64) -> [(f64, f64); 2] {
    [(letters * 7.4 + 46.0, 28.0 * count as f64 + 8.0), (32.0 * count as f64 + 6.0, 38.0)]
}

/// Renders the menu, or nothing if the node has no actions.
pub fn menu(Props { view, cluster, node, offers, on }: &Props) -> Html {
    let (items, letters) = (items(view, *node, offers.for_node(view, *node)), cluster.layout.space.font_size);
    let sizes = sizes(items.len(), letters);
    let Some((form, bounds)) = cluster.menu(*node, &sizes).filter(|_| !items.is_empty()) else {
        return Html::default();
    };
    let (at, (width, height)) = (bounds.from, sizes[form]);
    let style =
        format!("left:{:.0}px;top:{:.0}px;width:{width:.0}px;height:{height:.0}px;font-size:{letters}px", at.x, at.y);
    // The key keeps the focus on a button that turns from Crash into Restart.
    let button = |(index, (icon, text, test, command)): (usize, Item)| {
        html! {
            <button key={index} title={text} aria-label={text} data-testid={test} onclick={emits(on, Action::Act(command))}>{ glyph(icon) }<span>{ text }</span></button>
        }
    };
    html! {
        <div class={classes!("node-menu", (form > 0).then_some("icons"))} {style} role="group" aria-label={words::actions(*node)} data-testid="node-menu">
            { for items.into_iter().enumerate().map(button) }
        </div>
    }
}

fn items(view: &View, id: NodeId, offers: Capabilities) -> Vec<Item> {
    let crash = (offers.crash, (Icon::Close, act::CRASH, "menu-crash", Command::Crash(id)));
    let mut items = match view.nodes.get(&id).map(|node| node.liveness) {
        Some(Liveness::Up) => vec![
            crash,
            (offers.pause, (Icon::Pause, act::PAUSE, "menu-pause", Command::Pause(id))),
            (offers.pause, (Icon::Timer, act::TIMEOUT, "menu-timeout", Command::Timeout(id))),
        ],
        Some(Liveness::Paused) => vec![crash, (true, (Icon::Resume, act::RESUME, "menu-resume", Command::Resume(id)))],
        Some(Liveness::Down | Liveness::Crashed | Liveness::Broken) => {
            vec![(offers.crash, (Icon::Redo, act::RESTART, "menu-restart", Command::Restart(id)))]
        }
        None => return Vec::new(),
    };
    let mut sides = groups(view);
    let is_alone = sides.contains(&vec![id]);
    sides.iter_mut().for_each(|side| side.retain(|other| *other != id));
    sides.push(vec![id]);
    let network = match is_alone {
        true => (Icon::Heal, act::HEAL, "menu-heal", Command::Heal),
        false => (Icon::Split, act::PARTITION, "menu-partition", Command::Partition(sides)),
    };
    items.push((offers.network && view.nodes.len() > 1, network));
    items.into_iter().filter(|(offered, _)| *offered).map(|(_, item)| item).collect()
}
