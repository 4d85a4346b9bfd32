//! Display data and labels for nodes.
//!
//! Role and liveness determine the ring and the label. Membership, from `members`, adds to the label.

use quorumscope_core::membership::Membership;
use quorumscope_core::quorum::Byzantine;
use quorumscope_core::record::{Endpoint, Role, TimerKind};
use quorumscope_core::types::{NodeId, Term};

use crate::adversary::Attack;
use crate::protocols::ProtocolName;
use crate::text::text;
use crate::trace::members::Part;
use crate::view::{Liveness, NodeView, View};

/// The outline style of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Ring {
    /// Follower: a plain circle.
    Plain,
    /// (Pre-)candidate: a dashed ring with vote dots.
    Dashed,
    /// Leader: a thick ring with a crown mark.
    Crowned,
    /// Learner, observer or edge: a smaller hollow circle.
    Small,
    /// Paused: the node does not react, but keeps its memory.
    Paused,
    /// Down: grey with a cross.
    Crossed,
}

/// Display data for a node's role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoleFace {
    /// The outline style.
    pub ring: Ring,
    /// Whether votes are shown as dots.
    pub votes: bool,
    /// The label, such as `leader` or `crashed`.
    pub words: &'static str,
}

impl RoleFace {
    /// The style of a node that has lost its disk and may not vote.
    pub(crate) fn with_new_disk(self) -> Self {
        Self { ring: Ring::Small, words: "new disk, no vote", ..self }
    }

    /// The style of a leader without followers, such as the leader of a past view.
    pub(crate) fn left_behind(self, words: &'static str) -> Self {
        Self { ring: Ring::Plain, words, ..self }
    }
}

/// Builds the display data for a node with this role and liveness.
#[must_use]
pub fn role(protocol: ProtocolName, liveness: Liveness, role: Role) -> RoleFace {
    let votes = matches!(role, Role::PreCandidate | Role::Candidate);
    let ring = match role {
        Role::Follower => Ring::Plain,
        Role::PreCandidate | Role::Candidate => Ring::Dashed,
        Role::Leader => Ring::Crowned,
        Role::Learner | Role::Observer | Role::Edge => Ring::Small,
    };
    match liveness {
        Liveness::Up => RoleFace { ring, votes, words: (protocol.presentation().role_words)(role) },
        Liveness::Paused => RoleFace { ring: Ring::Paused, votes, words: "paused" },
        Liveness::Down => RoleFace { ring: Ring::Crossed, votes: false, words: "not started" },
        Liveness::Crashed => RoleFace { ring: Ring::Crossed, votes: false, words: "crashed" },
        Liveness::Broken => RoleFace { ring: Ring::Crossed, votes: false, words: "halted" },
    }
}

/// A node's label: its role, and a remark if its membership is changing or it has none.
#[must_use]
pub fn standing(look: RoleFace, part: Part) -> String {
    match (look.ring, part) {
        (Ring::Small, Part::StandsBy) => "standby, no vote".into(),
        (Ring::Small, Part::Retired) => "retired, no vote".into(),
        // A node that is down or lagging may not know yet that it is retired.
        (_, Part::Retired) => text!("{role}, retired", role = look.words),
        (_, Part::StandsBy) => text!("{role}, no vote", role = look.words),
        (Ring::Crossed | Ring::Paused, _) | (_, Part::Voter | Part::Learner | Part::Observer | Part::Edge) => {
            look.words.into()
        }
        (_, Part::Joining) => text!("{role}, joining", role = look.words),
        (_, Part::Leaving) => text!("{role}, leaving", role = look.words),
        (Ring::Small, Part::Spare) => "not a member".into(),
        // A leader that has removed itself stays leader until the change is committed.
        (Ring::Crowned, Part::Spare) => text!("{role}, leaving", role = look.words),
        // A removed node may not know it yet.
        (Ring::Plain | Ring::Dashed, Part::Spare) => text!("{role}, not a member", role = look.words),
    }
}

/// A node's role for narrow layouts: [`standing`] without the remark that it has no vote.
#[must_use]
pub fn short_role(view: &View, id: NodeId, node: &NodeView) -> String {
    let look = view.role_face(node);
    match (look.ring, view.part(id)) {
        (Ring::Small, Part::StandsBy) => "standby".into(),
        (Ring::Small, Part::Retired) => "retired".into(),
        (_, Part::StandsBy) => look.words.into(),
        (Ring::Small, part) if view.has_no_say(node) => standing(RoleFace { words: "new disk", ..look }, part),
        (_, part) => standing(look, part),
    }
}

/// Extends a node's label if the node is Byzantine or the cluster has convicted it.
#[must_use]
pub fn marked(standing: &str, lies: bool, convicted: bool) -> String {
    let marks = [(lies, "{role}, lies"), (convicted, "{role}, convicted")];
    let told = marks.into_iter().filter(|(is_so, _)| *is_so).map(|(_, mark)| mark);
    told.fold(standing.to_owned(), |standing, mark| text!(mark, role = standing))
}

/// The Byzantine attacks available in this run, as pairs of command name and description. Empty for crash-tolerant
/// protocols.
#[must_use]
pub fn tricks(view: &View) -> Vec<(&'static str, &'static str)> {
    Attack::of(view.runs()).map(|trick| (trick.name(), trick_words(trick))).collect()
}

fn trick_words(trick: Attack) -> &'static str {
    match trick {
        Attack::Twins => {
            "it runs as two copies with one key, each talking to one side, so it equivocates on everything"
        }
        Attack::Withhold => "it sends nothing to some nodes",
        Attack::Delay => "it delays its messages",
        Attack::Replay => "it replays old messages",
        Attack::OtherCluster => "it signs its messages for another cluster",
        Attack::Corrupt => "it flips bytes in its messages",
        Attack::Repeat => "it sends each message many times",
        Attack::Silent => "it sends no messages",
        Attack::Censor => "it ignores a client's requests",
        Attack::Inflate => "it claims to be in a much later view",
        Attack::Forge => "its certificates contain forged signatures",
        Attack::FalseReply => "it sends clients false results",
        Attack::HidePrepared => "its view changes hide what it prepared",
        Attack::FalseNewView => "its new views do not follow from the view changes",
        Attack::FalseAlarm => "it raises alarms without a threat",
        Attack::BadParent => "its blocks do not extend the highest certified block",
        Attack::VoteTwice => "it votes for two blocks of one view",
        Attack::VoteAll => "it votes for every proposal",
        Attack::ForgeRival => "it starts a rival chain with forged certificates",
        Attack::SignThrice => "it starts a rival chain whose certificates repeat its own signature",
        Attack::Rename => "it relabels an old certificate with a later view",
        Attack::FalseTime => "it stamps its blocks with time zero",
        Attack::FalseOpening => "it proposes an initial state for PBFT without stop statements",
        Attack::FalseEnd => "it claims that PBFT ended with an empty state",
    }
}

/// The endpoints that `liars` can target with the attack `trick`: honest nodes or clients, depending on the attack.
#[must_use]
pub fn victims(view: &View, trick: &str, liars: &[NodeId]) -> Vec<Endpoint> {
    let trick = Attack::of(view.runs()).find(|known| known.name() == trick);
    let (of_nodes, of_clients) =
        trick.map_or((false, false), |trick| (trick.is_against_nodes(), trick.is_against_clients()));
    let honest = |(id, node): &(&NodeId, &NodeView)| of_nodes && !node.lies && !liars.contains(id);
    let nodes = view.nodes.iter().filter(honest).map(|(id, _)| Endpoint::Node(*id));
    let clients = view.clients.keys().filter(|_| of_clients).map(|client| Endpoint::Client(*client));
    nodes.chain(clients).collect()
}

/// The endpoints in `against` that at least one of these attacks can target.
#[must_use]
pub fn picked(view: &View, tricks: &[String], against: &[Endpoint]) -> Vec<Endpoint> {
    let tricks = || Attack::of(view.runs()).filter(|trick| tricks.iter().any(|name| name == trick.name()));
    let is_meant = |victim: &&Endpoint| match victim {
        Endpoint::Node(_) => tricks().any(Attack::is_against_nodes),
        Endpoint::Client(_) => tricks().any(Attack::is_against_clients),
    };
    against.iter().filter(is_meant).copied().collect()
}

/// Formats a term for display. In the hybrid, each instance numbers its own terms, and the label names the inner
/// protocol. The epoch is included unless it is 0.
#[must_use]
pub fn term(protocol: ProtocolName, epoch: u64, term: Term) -> String {
    let number = term.within_instance().0;
    let shown = protocol.presentation();
    let name = (shown.inner_era)(term).unwrap_or(shown.era);
    match epoch {
        0 => format!("{name} {number}"),
        _ => text!("epoch {epoch}, {name} {number}", epoch, name, number),
    }
}

/// The Byzantine voters of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Liars {
    /// The Byzantine voters.
    pub nodes: Vec<NodeId>,
    /// Whether they exceed f, which voids the protocol's guarantees.
    pub too_many: bool,
    /// A sentence that names them and the bound f.
    pub words: String,
}

/// The Byzantine voters in this run; `None` if there are none.
#[must_use]
pub fn liars(view: &View) -> Option<Liars> {
    let quorum = Byzantine::of(&view.voters, false);
    let liars = view.nodes.iter().filter(|(id, node)| node.lies && quorum.is_voter(**id));
    let nodes: Vec<NodeId> = liars.map(|(id, _)| *id).collect();
    if nodes.is_empty() {
        return None;
    }
    let too_many = nodes.len() > quorum.faulty() as usize;
    let lie = if nodes.len() == 1 { "{nodes} is Byzantine" } else { "{nodes} are Byzantine" };
    let subject = text!(lie, nodes);
    let bound = if too_many {
        "{they}, but only {most} of {voters} can be tolerated: no guarantee holds, and honest nodes may disagree."
    } else {
        "{they}. Up to {most} of {voters} can be tolerated, so all guarantees still hold."
    };
    let voters = quorum.voters().len();
    let words = text!(bound, they = subject, most = quorum.faulty(), voters);
    Some(Liars { nodes, too_many, words })
}

/// The label for a membership status.
#[must_use]
pub fn part_words(part: Part) -> &'static str {
    match part {
        Part::Voter => "voter",
        Part::Joining => "incoming voter",
        Part::Leaving => "outgoing voter",
        Part::Learner => "learner",
        Part::Observer => "observer",
        Part::Edge => "edge",
        Part::Spare => "not a member",
        Part::StandsBy => "standby, no vote",
        Part::Retired => "retired, no vote",
    }
}

/// Formats a configuration, for example `voters n1, n2; together with voters n3; learners n4`.
#[must_use]
pub fn members(members: &Membership) -> String {
    crate::text::members(members)
}

/// The label of a timer.
#[must_use]
pub fn timer_words(kind: TimerKind) -> &'static str {
    match kind {
        TimerKind::Election => "election timeout",
        TimerKind::Heartbeat => "next heartbeat",
        TimerKind::Request => "request timeout",
        TimerKind::Pacemaker => "view timeout",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn standing_labels_removed_nodes_by_role() {
        let of = |of| standing(role(ProtocolName::Raft, Liveness::Up, of), Part::Spare);
        assert_eq!(of(Role::Leader), "leader, leaving");
        assert_eq!([Role::Follower, Role::Candidate].map(of), ["follower, not a member", "candidate, not a member"]);
        assert_eq!(of(Role::Learner), "not a member");
    }

    #[test]
    fn role_labels_follow_each_paper() {
        let of = |protocol| [Role::Leader, Role::Follower].map(|of| role(protocol, Liveness::Up, of).words);
        assert_eq!(of(ProtocolName::Raft), ["leader", "follower"]);
        assert_eq!(of(ProtocolName::Pbft), ["primary", "backup"]);
        assert_eq!(of(ProtocolName::HotStuff), ["leader", "replica"]);
    }

    #[test]
    fn byzantine_and_convicted_marks_are_independent() {
        let told = [(false, false), (true, false), (false, true), (true, true)];
        let words = told.map(|(lies, convicted)| marked("backup", lies, convicted));
        assert_eq!(words, ["backup", "backup, lies", "backup, convicted", "backup, lies, convicted"]);
    }

    #[test]
    fn term_label_names_instance_and_epoch() {
        let of = |era, epoch, instance, number| term(era, epoch, Term(number).in_instance(instance));
        let hybrid = |epoch, instance, number| of(ProtocolName::Hybrid, epoch, instance, number);
        assert_eq!(
            [hybrid(0, 0, 7), hybrid(0, 1, 0), hybrid(0, 2, 3), hybrid(0, 3, 1)],
            ["term 7", "switch 0", "PBFT 3", "term 1"]
        );
        assert_eq!([hybrid(1, 6, 2), hybrid(2, 11, 3)], ["epoch 1, term 2", "epoch 2, PBFT 3"]);
        let view = |epoch, number| of(ProtocolName::Pbft, epoch, epoch, number);
        assert_eq!([view(0, 7), view(1, 0), view(2, 3)], ["view 7", "epoch 1, view 0", "epoch 2, view 3"]);
    }

    #[test]
    fn byzantine_summary_warns_above_f() {
        use crate::view::NodeView;
        let mut view = View { voters: (1..=4).map(NodeId).collect(), ..View::default() };
        for id in 1..=5 {
            view.nodes.insert(NodeId(id), NodeView::default());
        }
        let mut told = Vec::new();
        for liar in [5, 2, 4] {
            view.nodes.get_mut(&NodeId(liar)).expect("it is there").lies = true;
            told.push(liars(&view).map(|liars| (liars.too_many, liars.words)));
        }
        assert_eq!(told[0], None, "who has no vote breaks nothing");
        let (some, many) = (told[1].clone().expect("one lies"), told[2].clone().expect("two lie"));
        assert_eq!((some.0, many.0), (false, true));
        assert_eq!(some.1, "n2 is Byzantine. Up to 1 of 4 can be tolerated, so all guarantees still hold.");
        assert!(
            many.1.starts_with("n2, n4 are Byzantine, but only 1 of 4 can be tolerated: no guarantee holds"),
            "{}",
            many.1
        );
    }
}
