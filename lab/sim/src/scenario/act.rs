//! Translates scenario steps to simulator commands and back.
//!
//! A step names its targets with selectors, while the simulator takes IDs. The reverse translation lets an interactive
//! command be recorded as a step.

use quorumscope_core::internal::small_sort;
use quorumscope_core::membership::MembershipChange;
use quorumscope_core::record::{Command, Direction, Endpoint, Ids, Translate};
use quorumscope_core::types::{NodeId, RecordId};

use super::document::{Groups, Links, MemberChange, MessageTarget, Pattern, Selector, Selectors, StepCommand, Targets};
use super::select::{Bindings, resolve, resolve_nodes};
use crate::protocols::is_kind;
use crate::sim::{MessageEvent, Simulation};
use crate::state::Content;

/// A pattern with its endpoints resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MessageFilter {
    from: Option<Vec<Endpoint>>,
    to: Option<Vec<Endpoint>>,
    kind: Option<String>,
}

impl MessageFilter {
    /// Resolves the endpoints of a pattern.
    pub(super) fn new(simulation: &Simulation, bindings: &Bindings, pattern: &Pattern) -> Result<Self, String> {
        let named_endpoints = named_endpoints(simulation, bindings, &[&pattern.from, &pattern.to]);
        let resolve_side = |targets: &Targets| {
            if targets.is_empty() {
                return Ok(None);
            }
            resolve(simulation, bindings, targets, &named_endpoints).map(Some)
        };
        Ok(Self { from: resolve_side(&pattern.from)?, to: resolve_side(&pattern.to)?, kind: pattern.kind.clone() })
    }

    /// Whether a message matches.
    pub(super) fn matches(&self, message: &MessageEvent) -> bool {
        self.matches_parts(message.from, message.to, &message.content)
    }

    fn matches_parts(&self, from: Endpoint, to: Endpoint, content: &Content) -> bool {
        let matches_sender = self.from.as_ref().is_none_or(|senders| senders.contains(&from));
        let matches_receiver = self.to.as_ref().is_none_or(|receivers| receivers.contains(&to));
        matches_sender && matches_receiver && self.kind.as_ref().is_none_or(|kind| is_kind(kind, content))
    }
}

/// Builds the command for a single message.
pub(super) type MessageCommand = fn(RecordId) -> Command;

/// Returns the pattern of a message command, and the command to apply to each matching message.
pub(super) fn pattern_of(command: &StepCommand) -> Option<(&Pattern, MessageCommand)> {
    match command {
        StepCommand::Hold(MessageTarget::Pattern(pattern)) => Some((pattern, Command::Hold)),
        StepCommand::Drop(MessageTarget::Pattern(pattern)) => Some((pattern, Command::Drop)),
        StepCommand::Deliver(MessageTarget::Pattern(pattern)) => Some((pattern, Command::Deliver)),
        StepCommand::Duplicate(MessageTarget::Pattern(pattern)) => Some((pattern, Command::Duplicate)),
        _ => None,
    }
}

/// Resolves a step's command against the current simulation state.
pub(super) fn resolve_commands(
    simulation: &Simulation,
    bindings: &Bindings,
    command: &StepCommand,
) -> Result<Vec<Command>, String> {
    command.translate(&ToIds { simulation, bindings, skip_held: matches!(command, StepCommand::Hold(_)) })
}

/// Converts an interactive command to a step's command.
pub(super) fn to_step_command(mut command: Command) -> Result<StepCommand, String> {
    match &mut command {
        Command::Partition(groups) if groups.iter().all(Vec::is_empty) => return Ok(StepCommand::Heal),
        Command::Ask { consistency: Some(_), class, .. } => *class = None,
        _ => {}
    }
    command.translate(&ToSelectors)?.pop().ok_or_else(|| "the command has no target".into())
}

/// Translates the selectors of a step to the IDs that they match now.
struct ToIds<'a> {
    simulation: &'a Simulation,
    bindings: &'a Bindings,
    skip_held: bool,
}

impl Translate<Selectors, Ids> for ToIds<'_> {
    fn node(&self, node: &Selector, purpose: &str) -> Result<NodeId, String> {
        match self.nodes(&vec![node.clone()])?[..] {
            [node] => Ok(node),
            _ => Err(format!("{purpose} exactly one node")),
        }
    }

    fn each_node(&self, targets: &Targets) -> Result<Vec<NodeId>, String> {
        self.nodes(targets)
    }

    fn nodes(&self, targets: &Targets) -> Result<Vec<NodeId>, String> {
        resolve_nodes(self.simulation, self.bindings, targets, &[])
    }

    fn endpoints(&self, ends: &Targets, other_targets: &Targets) -> Result<Vec<Endpoint>, String> {
        let other_endpoints = resolve(self.simulation, self.bindings, other_targets, &[])?;
        resolve(self.simulation, self.bindings, ends, &other_endpoints)
    }

    fn links(&self, links: &Links) -> Result<Vec<Direction>, String> {
        let Self { simulation, bindings, .. } = self;
        let named_endpoints = named_endpoints(simulation, bindings, &[&links.from, &links.to]);
        let from = resolve(simulation, bindings, &links.from, &named_endpoints)?;
        let to = resolve(simulation, bindings, &links.to, &named_endpoints)?;

        let mut forward_pairs = Vec::new();
        for sender in &from {
            for receiver in to.iter().filter(|receiver| *receiver != sender) {
                forward_pairs.push((*sender, *receiver));
            }
        }
        if forward_pairs.is_empty() {
            return Err("a link needs two different endpoints".into());
        }

        let mut pairs = forward_pairs.clone();
        if links.both_ways {
            let backward_pairs = forward_pairs.iter().map(|(sender, receiver)| (*receiver, *sender));
            pairs.extend(backward_pairs.filter(|pair| !forward_pairs.contains(pair)));
        }
        Ok(pairs.into_iter().map(|(from, to)| Direction { from, to }).collect())
    }

    fn groups(&self, groups: &Groups) -> Result<Vec<Vec<NodeId>>, String> {
        let bridge = match groups {
            Groups::Listed(groups) => return resolve_partition(self.simulation, self.bindings, groups),
            Groups::Bridge(bridge) => self.node(bridge, "a bridge must be")?,
        };
        let other_nodes: Vec<_> =
            self.simulation.setup().nodes.iter().copied().filter(|node| *node != bridge).collect();
        let half_size = other_nodes.len().div_ceil(2).max(1);
        Ok(other_nodes.chunks(half_size).map(|half| [half, &[bridge]].concat()).collect())
    }

    fn messages(&self, target: &MessageTarget) -> Result<Vec<RecordId>, String> {
        let filter = match target {
            MessageTarget::Id(sequence) => return Ok(vec![RecordId { origin: NodeId(0), sequence: *sequence }]),
            MessageTarget::Pattern(pattern) => MessageFilter::new(self.simulation, self.bindings, pattern)?,
        };
        let state = self.simulation.state();
        let mut matching_ids = Vec::new();
        for ((id, _), message) in state.messages.iter() {
            let is_skipped = self.skip_held && message.held;
            if !is_skipped && filter.matches_parts(message.from, message.to, &message.content) {
                matching_ids.push(*id);
            }
        }
        Ok(matching_ids)
    }

    fn change(&self, change: &MemberChange) -> Result<MembershipChange, String> {
        Ok(MembershipChange {
            add: self.nodes(&change.add)?,
            promote: self.nodes(&change.promote)?,
            remove: self.nodes(&change.remove)?,
            observe: self.nodes(&change.observe)?,
            demote: self.nodes(&change.demote)?,
            edge: Vec::new(),
        })
    }
}

/// Translates the IDs of an interactive command to selectors.
struct ToSelectors;

impl Translate<Ids, Selectors> for ToSelectors {
    fn node(&self, node: &NodeId, _: &str) -> Result<Selector, String> {
        Ok(Selector::Node(*node))
    }

    fn each_node(&self, node: &NodeId) -> Result<Vec<Targets>, String> {
        Ok(vec![vec![Selector::Node(*node)]])
    }

    fn nodes(&self, nodes: &Vec<NodeId>) -> Result<Targets, String> {
        Ok(nodes.iter().copied().map(Selector::Node).collect())
    }

    fn endpoints(&self, ends: &Vec<Endpoint>, _: &Vec<NodeId>) -> Result<Targets, String> {
        Ok(ends.iter().copied().map(selector_of).collect())
    }

    fn links(&self, link: &Direction) -> Result<Vec<Links>, String> {
        Ok(vec![Links::one_way(vec![selector_of(link.from)], vec![selector_of(link.to)])])
    }

    fn groups(&self, groups: &Vec<Vec<NodeId>>) -> Result<Groups, String> {
        let groups = groups.iter().filter(|group| !group.is_empty());
        groups.map(|group| self.nodes(group)).collect::<Result<_, _>>().map(Groups::Listed)
    }

    fn messages(&self, message: &RecordId) -> Result<Vec<MessageTarget>, String> {
        Ok(vec![MessageTarget::Id(message.sequence)])
    }

    fn change(&self, change: &MembershipChange) -> Result<MemberChange, String> {
        if !change.edge.is_empty() {
            return Err("an edge can join only by subscribing to keys".into());
        }
        Ok(MemberChange {
            add: self.nodes(&change.add)?,
            promote: self.nodes(&change.promote)?,
            remove: self.nodes(&change.remove)?,
            observe: self.nodes(&change.observe)?,
            demote: self.nodes(&change.demote)?,
        })
    }
}

/// Resolves all selectors in `lists` except `rest`.
fn named_endpoints(simulation: &Simulation, bindings: &Bindings, lists: &[&Targets]) -> Vec<Endpoint> {
    let selectors = lists.iter().flat_map(|list| list.iter()).filter(|selector| **selector != Selector::Rest);
    selectors
        .filter_map(|selector| resolve(simulation, bindings, core::slice::from_ref(selector), &[]).ok())
        .flatten()
        .collect()
}

/// Resolves the groups of a partition. Fails if a node is in two groups. Unlisted nodes form an additional group.
fn resolve_partition(
    simulation: &Simulation,
    bindings: &Bindings,
    groups: &[Targets],
) -> Result<Vec<Vec<NodeId>>, String> {
    let named_endpoints = named_endpoints(simulation, bindings, &groups.iter().collect::<Vec<_>>());
    let groups = groups
        .iter()
        .map(|group| resolve_nodes(simulation, bindings, group, &named_endpoints))
        .collect::<Result<Vec<_>, _>>()?;
    let mut listed_nodes: Vec<NodeId> = groups.iter().flatten().copied().collect();
    small_sort::sort(&mut listed_nodes, |a, b| a < b);
    match listed_nodes.windows(2).find(|pair| pair[0] == pair[1]) {
        Some(pair) => Err(format!("{} is in two groups of the partition", pair[0])),
        None => Ok(groups),
    }
}

fn selector_of(endpoint: Endpoint) -> Selector {
    match endpoint {
        Endpoint::Node(node) => Selector::Node(node),
        Endpoint::Client(client) => Selector::Client(client),
    }
}
