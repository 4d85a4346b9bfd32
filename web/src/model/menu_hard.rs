//! The menus of a hard challenge. They sort the attempt's offers by node, link and message, and add no move.

use quorumscope_core::types::NodeId;
use quorumscope_figure::challenges::{Control, MessageName, Move, MoveKind};

use super::{Action, ChallengeAction, Game, Menu, MenuItem, MenuPage, Model, Selection, item};
use crate::model::challenge::ChallengeScreen;
use crate::words::{act, challenge as words};

/// The further pages of a node's menu: page, item id and label.
const PAGES: [(MenuPage, &str, &str); 3] = [
    (MenuPage::More, "menu-attacks", words::ATTACKS),
    (MenuPage::Links, "menu-links", act::LINKS),
    (MenuPage::Messages, "menu-messages", act::MESSAGES),
];

impl Model {
    pub(super) fn hard_menu(&self, screen: &ChallengeScreen) -> Option<Menu> {
        let game = &screen.game;
        let subject = self.player().selection?;
        if !self.run().has_arrived() || screen.finished_turns() < game.attempt.moves.len() {
            return None;
        }
        let page = self.player().menu_page;
        let items = match subject {
            Selection::Node(node) => self.hard_node_items(game, node, page),
            Selection::Link(from, to) => self.offered_moves(game, &|offer, kind| {
                matches!(kind.control, Some(Control::Cut | Control::HealLink))
                    && offer.nodes == [from.min(to), from.max(to)]
            }),
            Selection::Message(id, copy) => {
                let name = MessageName::for_key(&self.run().cursor.view, (id, copy))?;
                self.offered_moves(game, &|offer, _| offer.message == Some(name))
            }
            Selection::Entry(..) | Selection::Client(_) | Selection::Record(_) => return None,
        };
        (!items.is_empty()).then_some(Menu { subject, page, items })
    }

    fn hard_node_items(&self, game: &Game, node: NodeId, page: MenuPage) -> Vec<MenuItem> {
        if page == MenuPage::Messages {
            return self.node_items(node, page);
        }
        let mut items = self.offered_moves(game, &|offer, kind| page_of(offer, kind, node) == Some(page));
        if page != MenuPage::Main {
            items.insert(0, item("menu-back", act::BACK, Action::Menu(MenuPage::Main)));
            return items;
        }
        for (other, id, label) in PAGES {
            // Each page begins with a Back item.
            if self.hard_node_items(game, node, other).len() > 1 {
                items.push(item(id, label, Action::Menu(other)));
            }
        }
        items
    }

    fn offered_moves(&self, game: &Game, is_wanted: &dyn Fn(&Move, &MoveKind) -> bool) -> Vec<MenuItem> {
        let mut items = Vec::new();
        for offer in &game.attempt.offers {
            if is_wanted(offer, &game.challenge.file.moves[offer.kind]) {
                let action = Action::Challenge(ChallengeAction::Move(offer.clone()));
                items.push(item("menu-move", &game.challenge.label_in_view(offer, &self.run().cursor.view), action));
            }
        }
        items
    }
}

/// Returns the page of the menu of `node` that has the move `offer`, if any.
fn page_of(offer: &Move, kind: &MoveKind, node: NodeId) -> Option<MenuPage> {
    if let Some(attacker) = &kind.by {
        return (attacker.text.parse().ok() == Some(node)).then_some(MenuPage::More);
    }
    if !offer.nodes.contains(&node) {
        return None;
    }
    let is_link = matches!(kind.control, Some(Control::Partition | Control::Cut | Control::HealLink));
    Some(if is_link { MenuPage::Links } else { MenuPage::Main })
}
