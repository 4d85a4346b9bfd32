//! The moves that every hard challenge has: when they are possible, and their commands.
//!
//! The page's menus, the replay of a link and the tests' random player all rely on [`Challenge::command`], so they
//! agree on which moves are possible.

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::{NodeId, RecordId};
use quorumscope_lab::scenario::{Groups, Links, MessageTarget, Scenario, Selector, StepCommand};
use quorumscope_lab::state::{Liveness, MessageView};
use quorumscope_view::{View, view_model};

use super::{Challenge, Control, Move};
use crate::scene::ring::is_cut;

/// Identifies a message in flight. Unlike a record id, it stays valid if a protocol emits other events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageName {
    /// The sender.
    pub from: Endpoint,
    /// The receiver.
    pub to: Endpoint,
    /// The position among the messages in flight from `from` to `to`. The oldest is 1.
    pub position: u32,
}

impl MessageName {
    /// Names the message with this key in `view`.
    #[must_use]
    pub fn for_key(view: &View, key: (RecordId, u32)) -> Option<Self> {
        let &MessageView { from, to, .. } = view.messages.get(&key)?;
        let index = messages_on_link(view, from, to).position(|(other_key, _)| *other_key == key)?;
        Some(Self { from, to, position: index as u32 + 1 })
    }

    /// Returns the message's id and the message, if it is in flight.
    fn resolve(self, view: &View) -> Option<(RecordId, &MessageView)> {
        let index = self.position.checked_sub(1)?;
        let ((id, _), message) = messages_on_link(view, self.from, self.to).nth(index as usize)?;
        Some((*id, message))
    }

    /// Parses the sender, the receiver and an optional position.
    pub(super) fn read(words: &[&str], scenario: &Scenario) -> Result<Self, &'static str> {
        const SYNTAX_ERROR: &str = "expected a message's sender, receiver and optional position, such as n1 n2 2";
        let parse_endpoint = |word: &str| {
            let named = scenario.names().find(word);
            let nodes = scenario.nodes.iter().map(|node| Endpoint::Node(*node));
            let clients = scenario.clients.iter().map(|client| Endpoint::Client(client.id));
            nodes
                .chain(clients)
                .find(|candidate| candidate.to_string() == word || named == Some(*candidate))
                .ok_or(SYNTAX_ERROR)
        };
        let (from, to, position) = match words {
            [from, to] => (from, to, 1),
            [from, to, position] => (from, to, position.parse().map_err(|_| SYNTAX_ERROR)?),
            _ => return Err(SYNTAX_ERROR),
        };
        Ok(Self { from: parse_endpoint(from)?, to: parse_endpoint(to)?, position })
    }
}

fn messages_on_link(
    view: &View,
    from: Endpoint,
    to: Endpoint,
) -> impl Iterator<Item = (&(RecordId, u32), &MessageView)> {
    view.messages.iter().filter(move |(_, message)| message.from == from && message.to == to)
}

impl Challenge {
    /// Like [`label`](Self::label), with the name that the move's message has in `view`: `Drop Commit s1 n4→n3`.
    #[must_use]
    pub fn label_in_view(&self, next_move: &Move, view: &View) -> String {
        let Some((_, message)) = next_move.message.and_then(|name| name.resolve(view)) else {
            return self.label(next_move);
        };
        let verb = self.label(&Move::new(next_move.kind, Vec::new()));
        let name = view_model::message_display(&message.content, &view.names).name;
        format!("{verb} {name} {}→{}", view.names.given_or_id(message.from), view.names.given_or_id(message.to))
    }

    /// Returns every move that is possible after `moves` have led to `view`. The cost is exponential in the number of
    /// nodes, which a hard challenge limits.
    pub(super) fn possible_moves(&self, moves: &[Move], view: &View) -> Vec<Move> {
        let mut offers = Vec::new();
        for (index, (kind, resolved)) in self.file.moves.iter().zip(&self.resolved_kinds).enumerate() {
            if kind.takes_message() {
                for key in view.messages.keys() {
                    offers.push(Move { kind: index, nodes: Vec::new(), message: MessageName::for_key(view, *key) });
                }
                continue;
            }
            for size in kind.select.clone() {
                for nodes in subsets(&resolved.selectable, size) {
                    offers.push(Move::new(index, nodes));
                }
            }
        }
        offers
            .retain(|next_move| self.command(next_move, view).is_ok() && self.check_allowed(moves, next_move).is_ok());
        offers
    }

    /// Returns the command of a [`Control`] in `view`, or the reason why the move is impossible. Other moves, and
    /// controls that only let time pass, have no command.
    pub(super) fn command(&self, next_move: &Move, view: &View) -> Result<Option<StepCommand>, &'static str> {
        let Some(control) = self.file.moves[next_move.kind].control else { return Ok(None) };
        let targets: Vec<Selector> = next_move.nodes.iter().copied().map(Selector::Node).collect();
        let node = next_move.nodes.first().and_then(|node| view.nodes.get(node));
        let liveness = node.map(|node| node.liveness);
        let find_message = || -> Result<_, &'static str> {
            let (id, message) =
                next_move.message.and_then(|name| name.resolve(view)).ok_or("this message is not in flight")?;
            Ok((MessageTarget::Id(id.sequence), message))
        };
        let command = match control {
            Control::Step | Control::Run => return Ok(None),
            Control::Crash => {
                require(liveness == Some(Liveness::Up), "this node is not running")?;
                StepCommand::Crash(targets)
            }
            Control::Restart => {
                require(liveness == Some(Liveness::Crashed), "this node has not crashed")?;
                StepCommand::Restart(targets)
            }
            Control::Timeout => {
                require(liveness == Some(Liveness::Up), "this node is not running")?;
                require(node.is_some_and(|node| node.status.timer.is_some()), "this node's timer is not running")?;
                StepCommand::Timeout(targets)
            }
            Control::Partition => {
                require(2 * targets.len() <= view.nodes.len(), "select the smaller side of the partition")?;
                StepCommand::Partition(Groups::Listed(vec![targets, vec![Selector::Rest]]))
            }
            Control::Cut => {
                StepCommand::Cut(link_in_state(&next_move.nodes, view, false).ok_or("this link is already cut")?)
            }
            Control::HealLink => {
                StepCommand::HealLink(link_in_state(&next_move.nodes, view, true).ok_or("this link is not cut")?)
            }
            Control::Heal => {
                require(!view.cut.is_empty(), "no link is cut")?;
                StepCommand::Heal
            }
            Control::Drop => {
                let (target, _) = find_message()?;
                StepCommand::Drop(target)
            }
            Control::Hold => {
                let (target, message) = find_message()?;
                require(!message.held, "this message is already held")?;
                StepCommand::Hold(target)
            }
            Control::Deliver => {
                let (target, message) = find_message()?;
                if let Endpoint::Node(to) = message.to {
                    let is_up = view.nodes.get(&to).is_some_and(|node| node.liveness == Liveness::Up);
                    require(is_up, "the receiver is not running")?;
                }
                StepCommand::Deliver(target)
            }
        };
        Ok(Some(command))
    }
}

/// Returns all subsets of `nodes` that have `size` members.
fn subsets(nodes: &[NodeId], size: usize) -> Vec<Vec<NodeId>> {
    let mut subsets = Vec::new();
    // Bit `i` of the mask selects `nodes[i]`.
    for mask in 0..1_usize << nodes.len() {
        if mask.count_ones() as usize == size {
            let indexes = (0..nodes.len()).filter(|&index| mask & (1 << index) != 0);
            subsets.push(indexes.map(|index| nodes[index]).collect());
        }
    }
    subsets
}

fn require(condition: bool, reason: &'static str) -> Result<(), &'static str> {
    if condition { Ok(()) } else { Err(reason) }
}

/// Returns both directions of the link between two `nodes`, if at least one is cut (`must_be_cut`) or open (otherwise).
fn link_in_state(nodes: &[NodeId], view: &View, must_be_cut: bool) -> Option<Links> {
    let &[first, second] = nodes else { return None };
    if is_cut(view, first, second) != must_be_cut && is_cut(view, second, first) != must_be_cut {
        return None;
    }
    Some(Links { from: vec![Selector::Node(first)], to: vec![Selector::Node(second)], both_ways: true })
}
