//! Which commands does a step come to?
//!
//! An action speaks of leaders and followers; the world takes commands that
//! name nodes and messages. The way back, from a command by hand to an action,
//! stands here too, so that what was done by hand can be written down.

use quorumscope_core::entry::Class;
use quorumscope_core::few;
use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::membership::MembershipChange;
use quorumscope_core::protocol::ReadHow;
use quorumscope_core::record::{Command, Endpoint};
use quorumscope_core::types::{ClientId, NodeId, RecordId};

use super::document::{Action, Links, MessageVerb, NodeVerb, Pattern, Selector, Targets, Which};
use super::select::{Bindings, nodes, resolve};
use crate::adversary::Trick;
use crate::protocols::is_kind;
use crate::sim::{Passing, Simulation};
use crate::view::{Content, MessageView};

/// A pattern with its ends resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Filter {
    from: Option<Vec<Endpoint>>,
    to: Option<Vec<Endpoint>>,
    kind: Option<&'static str>,
}

impl Filter {
    /// Resolves the ends of a pattern.
    pub(super) fn new(simulation: &Simulation, bindings: &Bindings, pattern: &Pattern) -> Result<Self, String> {
        let named = named(simulation, bindings, &[&pattern.from, &pattern.to]);
        let side = |targets: &Targets| {
            (!targets.is_empty()).then(|| resolve(simulation, bindings, targets, &named)).transpose()
        };
        Ok(Self { from: side(&pattern.from)?, to: side(&pattern.to)?, kind: pattern.kind })
    }

    /// Whether a message fits.
    pub(super) fn fits(&self, message: &Passing) -> bool {
        self.means(message.from, message.to, &message.content)
    }

    fn means(&self, from: Endpoint, to: Endpoint, content: &Content) -> bool {
        let side = |wanted: &Option<Vec<Endpoint>>, end| wanted.as_ref().is_none_or(|wanted| wanted.contains(&end));
        side(&self.from, from) && side(&self.to, to) && self.kind.is_none_or(|kind| is_kind(kind, content))
    }
}

/// What is done to a message.
pub(super) fn message_command(verb: MessageVerb, message: RecordId) -> Command {
    match verb {
        MessageVerb::Hold => Command::Hold(message),
        MessageVerb::Drop => Command::Drop(message),
        MessageVerb::Deliver => Command::Deliver(message),
        MessageVerb::Duplicate => Command::Duplicate(message),
    }
}

/// Whether the message can be treated so: a held one is not held again.
pub(super) fn applies(verb: MessageVerb, message: &MessageView) -> bool {
    verb != MessageVerb::Hold || !message.held
}

/// The commands of an action; for messages by pattern, those on their way now.
pub(super) fn commands(simulation: &Simulation, bindings: &Bindings, action: &Action) -> Result<Vec<Command>, String> {
    let whom = |targets: &Targets| nodes(simulation, bindings, targets, &[]);
    Ok(match action {
        Action::Partition(groups) => vec![Command::Partition(partition(simulation, bindings, groups)?)],
        Action::Heal => vec![Command::Heal],
        Action::Nodes(verb, targets) => whom(targets)?.into_iter().map(|node| node_command(*verb, node)).collect(),
        Action::Bridge(middle) => {
            let middle = one_node(simulation, bindings, middle, "a bridge is")?;
            let others: Vec<NodeId> = simulation.setup().nodes.iter().copied().filter(|node| *node != middle).collect();
            let halves = others.chunks(others.len().div_ceil(2).max(1));
            vec![Command::Partition(halves.map(|half| [half, &[middle]].concat()).collect())]
        }
        Action::Cut(wanted) => {
            let links = links(simulation, bindings, wanted)?.into_iter();
            links.map(|(from, to)| Command::Cut { from, to }).collect()
        }
        Action::Mend(wanted) => {
            let links = links(simulation, bindings, wanted)?.into_iter();
            links.map(|(from, to)| Command::Mend { from, to }).collect()
        }
        Action::Messages(verb, Which::Id(sequence)) => {
            vec![message_command(*verb, RecordId { origin: NodeId(0), sequence: *sequence })]
        }
        Action::Messages(verb, Which::Pattern(pattern)) => {
            let filter = Filter::new(simulation, bindings, pattern)?;
            let view = simulation.view();
            let fits = |message: &MessageView| filter.means(message.from, message.to, &message.content);
            let fitting = view.messages.iter().filter(|(_, message)| fits(message) && applies(*verb, message));
            fitting.map(|((id, _), _)| message_command(*verb, *id)).collect()
        }
        Action::Propose { client, to, operation, class } => {
            let to = to.as_ref().map(|to| one_node(simulation, bindings, to, "a proposal goes to")).transpose()?;
            let operation = operation.encode();
            vec![match (*client, *class) {
                (Some(client), class) => Command::Ask { client, to, operation, class, how: None },
                (None, None) => Command::Propose { to, operation },
                (None, Some(class)) => Command::ProposeAs { to, operation, class },
            }]
        }
        Action::Members { to, add, promote, remove, observe, demote } => {
            let whom = |targets: &Targets| if targets.is_empty() { Ok(Vec::new()) } else { whom(targets) };
            let [add, promote, remove, observe] = [whom(add)?, whom(promote)?, whom(remove)?, whom(observe)?];
            let change = MembershipChange { add, promote, remove, observe, demote: whom(demote)?, edge: Vec::new() };
            match nodes(simulation, bindings, core::slice::from_ref(to), &[])?.as_slice() {
                [node] => vec![Command::Reconfigure { node: *node, change }],
                _ => return Err("a change of members goes to one node".into()),
            }
        }
        Action::Subscribe { to, node, keys } => {
            let (edges, keys) = (whom(node)?, keys.clone());
            let node = one_node(simulation, bindings, to, "a subscription goes to")?;
            vec![Command::Subscribe { node, edges, keys }]
        }
        Action::Transfer { from, to } => {
            let from = from.as_ref().unwrap_or(&Selector::Foremost);
            let from = one_node(simulation, bindings, from, "leadership is handed over by")?;
            vec![Command::Transfer { from, to: one_node(simulation, bindings, to, "leadership goes to")? }]
        }
        Action::Read { client, to, query, how } => {
            let to = to.as_ref().map(|to| one_node(simulation, bindings, to, "a read goes to")).transpose()?;
            let (how, query) = (*how, query.encode());
            vec![match *client {
                Some(client) => Command::Ask { client, to, operation: query, class: None, how: Some(how) },
                None => Command::Read { to, how, query },
            }]
        }
        Action::Byzantine { node, tricks, against } => {
            let nodes = whom(node)?;
            let named: Vec<Endpoint> = nodes.iter().copied().map(Endpoint::Node).collect();
            let against = resolve(simulation, bindings, against, &named)?;
            let tricks = tricks.iter().map(|trick| trick.name().into()).collect();
            vec![Command::Byzantine { nodes, tricks, against }]
        }
        Action::Skew { node, by } => whom(node)?.into_iter().map(|node| Command::Skew { node, by: *by }).collect(),
        Action::Drift { node, rate_ppm } => {
            whom(node)?.into_iter().map(|node| Command::Drift { node, rate_ppm: *rate_ppm }).collect()
        }
        Action::Disk { node, latency } => {
            whom(node)?.into_iter().map(|node| Command::Disk { node, latency: *latency }).collect()
        }
        Action::Loss(ppm) => vec![Command::Loss { ppm: *ppm }],
        Action::Duplication(ppm) => vec![Command::Duplication { ppm: *ppm }],
        Action::Latency(between) => vec![Command::Latency { between: *between }],
        Action::Expect(_) => Vec::new(),
    })
}

/// Each direction of links that is meant.
fn links(simulation: &Simulation, bindings: &Bindings, links: &Links) -> Result<Vec<(Endpoint, Endpoint)>, String> {
    let named = named(simulation, bindings, &[&links.from, &links.to]);
    let from = resolve(simulation, bindings, &links.from, &named)?;
    let to = resolve(simulation, bindings, &links.to, &named)?;
    let pairs = from.iter().flat_map(|one| to.iter().map(move |other| (*one, *other)));
    let there: Vec<_> = pairs.filter(|(one, other)| one != other).collect();
    if there.is_empty() {
        return Err("both ends are the same: there is no such link".into());
    }
    let back = there.iter().filter(|_| links.both_ways).map(|(one, other)| (*other, *one));
    let back: Vec<_> = back.filter(|way| !there.contains(way)).collect();
    Ok([there, back].concat())
}

/// The one node that a selector names.
fn one_node(simulation: &Simulation, bindings: &Bindings, selector: &Selector, what: &str) -> Result<NodeId, String> {
    match nodes(simulation, bindings, core::slice::from_ref(selector), &[])?.as_slice() {
        [node] => Ok(*node),
        _ => Err(format!("{what} one node")),
    }
}

fn node_command(verb: NodeVerb, node: NodeId) -> Command {
    match verb {
        NodeVerb::Crash => Command::Crash(node),
        NodeVerb::Restart => Command::Restart(node),
        NodeVerb::Pause => Command::Pause(node),
        NodeVerb::Resume => Command::Resume(node),
        NodeVerb::Timeout => Command::Timeout(node),
        NodeVerb::LoseDisk => Command::LoseDisk(node),
        NodeVerb::Snapshot => Command::Snapshot(node),
    }
}

/// Whom the lists name without `rest`.
fn named(simulation: &Simulation, bindings: &Bindings, lists: &[&Targets]) -> Vec<Endpoint> {
    let selectors = lists.iter().flat_map(|list| list.iter()).filter(|selector| **selector != Selector::Rest);
    selectors
        .filter_map(|selector| resolve(simulation, bindings, core::slice::from_ref(selector), &[]).ok())
        .flatten()
        .collect()
}

/// Every node stands in one group; who is not named at all stands alone with the others like it.
fn partition(simulation: &Simulation, bindings: &Bindings, groups: &[Targets]) -> Result<Vec<Vec<NodeId>>, String> {
    let named = named(simulation, bindings, &groups.iter().collect::<Vec<_>>());
    let groups =
        groups.iter().map(|group| nodes(simulation, bindings, group, &named)).collect::<Result<Vec<_>, _>>()?;
    let mut all: Vec<NodeId> = groups.iter().flatten().copied().collect();
    few::sort(&mut all, |a, b| a < b);
    match all.windows(2).find(|pair| pair[0] == pair[1]) {
        Some(pair) => Err(format!("{} stands in two groups of the partition", pair[0])),
        None => Ok(groups),
    }
}

fn proposal(
    client: Option<ClientId>,
    to: Option<NodeId>,
    operation: &[u8],
    class: Option<Class>,
) -> Result<Action, String> {
    let operation = AnyCommand::decode(operation).ok_or("the proposal is no command of any machine")?;
    Ok(Action::Propose { client, to: to.map(Selector::Node), operation, class })
}

fn read(client: Option<ClientId>, to: Option<NodeId>, query: &[u8], how: ReadHow) -> Result<Action, String> {
    let query = AnyCommand::decode(query).filter(|query| query.asks_for().is_some());
    let query = query.ok_or("only a get can be read beside the log")?;
    Ok(Action::Read { client, to: to.map(Selector::Node), query, how })
}

/// A command by hand as an action that says the same.
pub(super) fn action_of(command: &Command) -> Result<Action, String> {
    let verb = |verb, node: &NodeId| Action::Nodes(verb, vec![Selector::Node(*node)]);
    let message = |verb, id: &RecordId| Action::Messages(verb, Which::Id(id.sequence));
    Ok(match command {
        Command::Propose { to, operation } => proposal(None, *to, operation, None)?,
        Command::ProposeAs { to, operation, class } => proposal(None, *to, operation, Some(*class))?,
        Command::Ask { client, to, operation, class, how } => match how {
            None => proposal(Some(*client), *to, operation, *class)?,
            Some(how) => read(Some(*client), *to, operation, *how)?,
        },
        Command::Crash(node) => verb(NodeVerb::Crash, node),
        Command::Restart(node) => verb(NodeVerb::Restart, node),
        Command::Pause(node) => verb(NodeVerb::Pause, node),
        Command::Resume(node) => verb(NodeVerb::Resume, node),
        Command::Timeout(node) => verb(NodeVerb::Timeout, node),
        Command::LoseDisk(node) => verb(NodeVerb::LoseDisk, node),
        Command::Reconfigure { node, change } => {
            let list = |nodes: &[NodeId]| nodes.iter().copied().map(Selector::Node).collect();
            let MembershipChange { add, promote, remove, observe, edge, demote } = change;
            if !edge.is_empty() {
                return Err("edges are asked for by the keys that they hold".into());
            }
            let to = Selector::Node(*node);
            let [add, promote, remove, observe] = [list(add), list(promote), list(remove), list(observe)];
            Action::Members { to, add, promote, remove, observe, demote: list(demote) }
        }
        Command::Subscribe { node, edges, keys } => Action::Subscribe {
            to: Selector::Node(*node),
            node: edges.iter().copied().map(Selector::Node).collect(),
            keys: keys.clone(),
        },
        Command::Snapshot(node) => verb(NodeVerb::Snapshot, node),
        Command::Cut { from, to } => Action::Cut(Links::one_way(vec![end(*from)], vec![end(*to)])),
        Command::Mend { from, to } => Action::Mend(Links::one_way(vec![end(*from)], vec![end(*to)])),
        Command::Partition(groups) if groups.iter().all(Vec::is_empty) => Action::Heal,
        Command::Partition(groups) => {
            let groups = groups.iter().filter(|group| !group.is_empty());
            Action::Partition(groups.map(|group| group.iter().copied().map(Selector::Node).collect()).collect())
        }
        Command::Heal => Action::Heal,
        Command::Hold(id) => message(MessageVerb::Hold, id),
        Command::Drop(id) => message(MessageVerb::Drop, id),
        Command::Deliver(id) => message(MessageVerb::Deliver, id),
        Command::Duplicate(id) => message(MessageVerb::Duplicate, id),
        Command::Skew { node, by } => Action::Skew { node: vec![Selector::Node(*node)], by: *by },
        Command::Drift { node, rate_ppm } => Action::Drift { node: vec![Selector::Node(*node)], rate_ppm: *rate_ppm },
        Command::Disk { node, latency } => Action::Disk { node: vec![Selector::Node(*node)], latency: *latency },
        Command::Loss { ppm } => Action::Loss(*ppm),
        Command::Duplication { ppm } => Action::Duplication(*ppm),
        Command::Latency { between } => Action::Latency(*between),
        Command::Transfer { from, to } => {
            Action::Transfer { from: Some(Selector::Node(*from)), to: Selector::Node(*to) }
        }
        Command::Byzantine { nodes, tricks, against } => {
            let trick = |name: &String| Trick::named(name).ok_or_else(|| format!("nobody knows the trick \"{name}\""));
            Action::Byzantine {
                node: nodes.iter().copied().map(Selector::Node).collect(),
                tricks: tricks.iter().map(trick).collect::<Result<_, _>>()?,
                against: against.iter().copied().map(end).collect(),
            }
        }
        Command::Read { to, how, query } => read(None, *to, query, *how)?,
    })
}

fn end(endpoint: Endpoint) -> Selector {
    match endpoint {
        Endpoint::Node(node) => Selector::Node(node),
        Endpoint::Client(client) => Selector::Client(client),
    }
}
