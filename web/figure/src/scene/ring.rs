//! The shapes that stay fixed between two events.
//!
//! These are the nodes, with their roles and disks, and the links between them. They change per event, not per frame;
//! `motion` has the moving shapes.

use quorumscope_core::record::{DiskSpeed, Endpoint, Role};
use quorumscope_core::types::{NodeId, Term, TimeDelta};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::state::{Liveness, NodeView};
use quorumscope_view::View;
use quorumscope_view::equivocation::{Equivocation, Face};
use quorumscope_view::members::MemberStatus;
use quorumscope_view::view_model::{self, Conflict, RingStyle, RoleDisplay, ThreatDisplay};

use super::geometry::{FixedDecimal, Lane, Point};
use super::layout::{Layout, MAX_RING_NODES};
use super::names::Abbreviations;
use super::route::route;
use super::sides::connected_components;

/// The number of hues that terms cycle through. The term's number is always shown too.
pub const HUE_COUNT: u64 = 8;

/// The hue of a term: one of [`HUE_COUNT`], or 0 before the first term. It depends only on the displayed number, so a
/// tab, which is not told the instance, agrees with the projector.
#[must_use]
pub fn hue(term: Term) -> u64 {
    if term.0 == 0 { 0 } else { (term.within_instance().0 + HUE_COUNT - 1) % HUE_COUNT + 1 }
}

/// The hue of a term in the cluster panel. Byzantine protocols do real work in view 0, so that view is not grey.
#[must_use]
pub fn hue_in(view: &View, term: Term) -> u64 {
    if view.is_bft() { non_grey_hue(term) } else { hue(term) }
}

/// The hue of a term in which a node leads, sends or appends. Never grey.
#[must_use]
pub fn non_grey_hue(term: Term) -> u64 {
    match hue(term) {
        0 => HUE_COUNT,
        hue => hue,
    }
}

/// The static shape of a node.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeShape {
    /// The node's id.
    pub id: NodeId,
    /// The position of the node's centre.
    pub position: Point,
    /// Whether the node is up, paused or down.
    pub liveness: Liveness,
    /// The node's protocol role.
    pub role: Role,
    /// The display style and name of the role.
    pub role_display: RoleDisplay,
    /// The node's membership status, such as voter or learner.
    pub membership: MemberStatus,
    /// Whether the node is Byzantine.
    pub is_byzantine: bool,
    /// While the node equivocates, the direction of its second face: -1 for left, and 1 for right.
    pub second_face_side: Option<f64>,
    /// Whether the node runs in a browser tab.
    pub is_tab: bool,
    /// The name that an author or a tab's user has chosen.
    pub name: Option<String>,
    /// The part of the name that replaces the id in the circle. Without one, a named node's id is drawn small.
    pub abbreviation: Option<String>,
    /// The name of the node's zone.
    pub zone_name: Option<String>,
    /// A description of the node's proven misbehaviour, if any.
    pub conviction: Option<String>,
    /// If honest nodes have committed conflicting entries, a label for this node's entry at that index.
    pub conflict_label: Option<String>,
    /// The node's threat level, if the protocol has one.
    pub threat: Option<ThreatDisplay>,
    /// The current term, or the persisted term while the node is down.
    pub term: Term,
    /// The hue of `term`.
    pub hue: u64,
    /// The term as text: `term 3`, `epoch 1, view 0`. `None` if the term is not known.
    pub term_label: Option<String>,
    /// The term without its epoch: `view 0`.
    pub short_term_label: Option<String>,
    /// Protocol-specific state to display, such as a Paxos acceptor's promise and accepted value.
    pub notes: Vec<String>,
    /// Whether a disk write is in progress.
    pub is_writing: bool,
    /// The speed of the node's disk.
    pub disk: DiskSpeed,
}

impl NodeShape {
    /// Describes the node's role and any additional status: `follower, lies`.
    #[must_use]
    pub fn status_label(&self) -> String {
        let status = view_model::with_byzantine_remarks(
            &view_model::status_label(self.role_display, self.membership),
            self.is_byzantine,
            self.conviction.is_some(),
        );
        match &self.threat {
            Some(threat) if threat.step > 0 => format!("{status}, threat {}", threat.level),
            Some(_) | None => status,
        }
    }

    /// The accessible name for screen readers: `n1, leader, term 2`, or `etcd-1 (n1), leader, term 2, in eu-west`.
    #[must_use]
    pub fn label(&self) -> String {
        let mut label = match &self.name {
            _ if self.is_tab => format!("{}, browser tab, ", self.id),
            Some(name) => format!("{name} ({}), ", self.id),
            None => format!("{}, ", self.id),
        };
        label += &self.status_label();
        let is_down = self.role_display.ring == RingStyle::Crossed;
        if !is_down && let Some(term_label) = &self.term_label {
            label += &format!(", {term_label}");
        }
        for note in self.conflict_label.iter().chain(&self.notes) {
            label += &format!(", {note}");
        }
        if let Some(zone_name) = &self.zone_name {
            label += &format!(", in {zone_name}");
        }
        if let Some([problem, detail]) = describe_disk(self.disk) {
            label += &format!(", {problem} {detail}");
        }
        label
    }
}

/// Describes a disk in two parts, unless its speed is normal: `slow disk` and `2 s`.
#[must_use]
pub fn describe_disk(speed: DiskSpeed) -> Option<[String; 2]> {
    match speed {
        DiskSpeed::Normal => None,
        DiskSpeed::Slow(low, high) => Some(["slow disk".into(), format_latency(low, high)]),
        DiskSpeed::Hung => Some(["disk".into(), "hangs".into()]),
    }
}

/// Formats a range of latencies, with one unit for both ends: `2 s`, `250–280 ms`.
fn format_latency(low: TimeDelta, high: TimeDelta) -> String {
    let (micros_per_unit, unit) = if low.0 >= 1_000_000 { (1_000_000.0, "s") } else { (1_000.0, "ms") };
    let number = |latency: TimeDelta| {
        let text = FixedDecimal(latency.0 as f64 / micros_per_unit, 2).to_string();
        String::from(text.trim_end_matches('0').trim_end_matches('.'))
    };
    if number(low) == number(high) {
        format!("{} {unit}", number(low))
    } else {
        format!("{}–{} {unit}", number(low), number(high))
    }
}

/// Returns the shapes of all nodes in `view`, ordered by id.
#[must_use]
pub fn nodes(view: &View, layout: &Layout) -> Vec<NodeShape> {
    let members = view.members();
    let conflict = find_conflict(view);
    let abbreviations = Abbreviations::new(view);
    let mut shapes = Vec::new();
    for (id, node) in &view.nodes {
        let Some(position) = layout.node_position(*id) else { continue };
        let known_term = node.current_term().or_else(|| initial_term(view, node));
        let term = known_term.unwrap_or_default();
        shapes.push(NodeShape {
            id: *id,
            position,
            liveness: node.liveness,
            role: node.status.role,
            role_display: view.role_display(node),
            membership: view.member_status_in(*id, &members),
            is_byzantine: node.is_byzantine,
            second_face_side: view.equivocation(*id).map(|equivocation| second_face_side(&equivocation, layout)),
            is_tab: view.tabs.contains(*id),
            name: view.names.given(Endpoint::Node(*id)).map(String::from),
            abbreviation: abbreviations.get(*id).map(String::from),
            zone_name: view.names.zone_index(*id).and_then(|zone| view.names.zones()[zone].name.clone()),
            conviction: view_model::conviction_display(view, *id).map(|verdict| verdict.text),
            conflict_label: conflict.as_ref().and_then(|conflict| conflict_label(conflict, *id)),
            threat: view_model::threat_display(view, node),
            term,
            hue: hue_in(view, term),
            term_label: known_term.map(|term| view_model::term_label(view.protocol_name(), node.epoch(), term)),
            short_term_label: known_term.map(|term| view_model::term_label(view.protocol_name(), 0, term)),
            notes: view.notes(node),
            is_writing: is_alive(node) && !node.writing.is_empty(),
            disk: node.disk,
        });
    }
    shapes
}

/// The side on which the recipients of the second face are, seen from those of the first: -1 for left, and 1 for right.
#[must_use]
pub fn second_face_side(equivocation: &Equivocation, layout: &Layout) -> f64 {
    let mean_x = |face: &Face| {
        let positions = face.recipients.iter().filter_map(|node| layout.final_position(*node));
        positions.map(|position| position.x).sum::<f64>() / face.recipients.len() as f64
    };
    let [first, second] = &equivocation.faces;
    if mean_x(second) <= mean_x(first) { -1.0 } else { 1.0 }
}

/// Describes the entry that `node` has at the index of `conflict`, if it has one.
fn conflict_label(conflict: &Conflict, node: NodeId) -> Option<String> {
    let entry = conflict.side_of(node)?;
    Some(format!("≠ entry {}: {}", conflict.index.0, entry.label))
}

/// Whether the node still has its volatile state: it is up or paused.
fn is_alive(node: &NodeView) -> bool {
    matches!(node.liveness, Liveness::Up | Liveness::Paused)
}

/// The term of a node that has run but never stored one. After a gap, the record of that write may be missing.
fn initial_term(view: &View, node: &NodeView) -> Option<Term> {
    let first_term = if view.protocol_name() == ProtocolName::HotStuff { Term(1) } else { Term(0) };
    let has_run = node.incarnation.0 > 0;
    if has_run && view.gaps == 0 { Some(first_term) } else { None }
}

/// Finds a conflict between the committed entries of honest nodes. This scans all logs, so it only runs after a
/// violation.
#[must_use]
pub fn find_conflict(view: &View) -> Option<Conflict> {
    if view.violations.is_empty() { None } else { view_model::first_conflict(view) }
}

/// One direction of a link as it is drawn.
#[derive(Clone, Debug, PartialEq)]
pub struct LaneShape {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The curve to draw.
    pub lane: Lane,
    /// Whether messages can pass in this direction.
    pub state: LaneState,
    /// Whether the picture has this lane even if it is not selected.
    pub is_shown: bool,
}

/// The state of one direction of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LaneState {
    /// Messages are delivered.
    Open,
    /// The link is intact, but one of its nodes is not running.
    Idle,
    /// The link is cut in both directions, but its nodes are connected through others.
    Cut,
    /// The nodes are on different sides of a partition.
    Apart,
    /// This direction is cut, but the opposite one is open.
    CutOneWay,
}

/// Returns both directions of the link between each pair of nodes.
#[must_use]
pub fn lanes(view: &View, layout: &Layout) -> Vec<LaneShape> {
    let is_running = |id: &NodeId| view.nodes.get(id).is_some_and(is_alive);
    let groups = groups(view);
    let mut lanes = Vec::new();
    for from in view.nodes.keys() {
        let side = groups.iter().find(|group| group.contains(from)).map_or(&[][..], Vec::as_slice);
        let sketch = Sketch::of(view, side);
        for to in view.nodes.keys().filter(|to| *to != from) {
            let (sender, receiver) = (Endpoint::Node(*from), Endpoint::Node(*to));
            let Some(mut lane) = layout.lane(sender, receiver) else { continue };
            let state = match (is_cut(view, *from, *to), is_cut(view, *to, *from)) {
                (true, true) if side.contains(to) => LaneState::Cut,
                (true, true) => LaneState::Apart,
                (true, false) => LaneState::CutOneWay,
                (false, _) if !is_running(from) || !is_running(to) => LaneState::Idle,
                (false, _) => LaneState::Open,
            };
            let is_shown = match state {
                // One line stands for both directions of a link that works.
                LaneState::Open | LaneState::Idle => {
                    sketch.has_working_links && (from < to || is_cut(view, *to, *from))
                }
                LaneState::Cut => sketch.has_cut_links,
                LaneState::CutOneWay => true,
                LaneState::Apart => false,
            };
            // In a row of nodes, the one in the middle would hide the link.
            if is_shown && passes_behind_node(lane, layout, [*from, *to]) {
                lane = route(layout, &[], sender, receiver).unwrap_or(lane);
            }
            lanes.push(LaneShape { from: *from, to: *to, lane, state, is_shown });
        }
    }
    lanes
}

/// The links that the picture draws among the nodes of one side. A side without cuts needs none.
struct Sketch {
    /// Whether the links that work are drawn. A large cluster with few cuts has too many of them.
    has_working_links: bool,
    /// Whether the links that are cut in both directions are drawn. They are while they are the exception.
    has_cut_links: bool,
}

impl Sketch {
    fn of(view: &View, side: &[NodeId]) -> Self {
        let is_inside = |endpoint: &Endpoint| matches!(endpoint, Endpoint::Node(node) if side.contains(node));
        let cut_count = view.cut.iter().filter(|(from, to)| is_inside(from) && is_inside(to)).count();
        let are_cuts_rare = 2 * cut_count < side.len() * side.len().saturating_sub(1);
        Self {
            has_working_links: cut_count > 0 && (side.len() <= MAX_RING_NODES || !are_cuts_rare),
            has_cut_links: are_cuts_rare,
        }
    }
}

fn passes_behind_node(lane: Lane, layout: &Layout, ends: [NodeId; 2]) -> bool {
    let mut other_nodes = layout.nodes().filter(|(node, _)| !ends.contains(node));
    other_nodes.any(|(_, center)| [0.3, 0.5, 0.7].iter().any(|t| center.distance(lane.point_at(*t)) < layout.radius))
}

/// Whether one direction of a link is cut.
#[must_use]
pub fn is_cut(view: &View, from: NodeId, to: NodeId) -> bool {
    view.cut.contains(&(Endpoint::Node(from), Endpoint::Node(to)))
}

/// The sides of a view's partition, or all its nodes as one group.
#[must_use]
pub fn groups(view: &View) -> Vec<Vec<NodeId>> {
    connected_components(view, &view.cut)
}

/// The name of a node's status, for assistive technology and tests.
#[must_use]
pub fn status_name(liveness: Liveness) -> &'static str {
    liveness.into()
}

#[cfg(test)]
mod tests {
    use quorumscope_core::protocols::raft::HardState;
    use quorumscope_core::record::AnyHard;
    use quorumscope_core::types::Time;

    use super::*;
    use crate::scene::layout::Size;
    use crate::scene::layout::tests::layout;

    fn running_cluster(count: u32) -> View {
        let mut view = View::default();
        for id in 1..=count {
            view.nodes.insert(NodeId(id), NodeView { liveness: Liveness::Up, ..NodeView::default() });
        }
        view
    }

    fn cut_link(view: &mut View, from: u32, to: u32) {
        view.cut.insert((Endpoint::Node(NodeId(from)), Endpoint::Node(NodeId(to))));
    }

    #[test]
    fn cuts_without_a_partition_show_the_links_that_work() {
        let shown = |node_count: u32, cut_pairs: &[(u32, u32)], state: LaneState| {
            let mut view = running_cluster(node_count);
            for (first, second) in cut_pairs {
                cut_link(&mut view, *first, *second);
                cut_link(&mut view, *second, *first);
            }
            let lanes = lanes(&view, &layout(Size::default(), node_count));
            Vec::from_iter(
                lanes.iter().filter(|lane| lane.is_shown && lane.state == state).map(|lane| (lane.from.0, lane.to.0)),
            )
        };
        let sparse = [(4, 1), (4, 3), (4, 5), (5, 1), (5, 2)];
        assert_eq!(shown(5, &sparse, LaneState::Open), [(1, 2), (1, 3), (2, 3), (2, 4), (3, 5)]);
        assert_eq!(shown(5, &sparse, LaneState::Cut), []);

        assert_eq!(shown(3, &[(1, 3)], LaneState::Open), [(1, 2), (2, 3)]);
        assert_eq!(shown(3, &[(1, 3)], LaneState::Cut), [(1, 3), (3, 1)]);
        assert_eq!(shown(3, &[(1, 3), (2, 3)], LaneState::Open), [], "a partition needs no lines");
        assert_eq!(shown(12, &[(1, 3)], LaneState::Open), []);
        assert_eq!(shown(12, &[(1, 3)], LaneState::Cut), [(1, 3), (3, 1)]);
    }

    #[test]
    fn crashed_node_shows_only_a_term_that_it_has_stored() {
        let mut view = View::default();
        let stored = AnyHard::Raft(HardState { current_term: Term(2), ..HardState::default() });
        for (id, durable_hard) in [(1, Some(stored)), (2, None)] {
            view.nodes
                .insert(NodeId(id), NodeView { liveness: Liveness::Crashed, durable_hard, ..NodeView::default() });
        }
        let labels = nodes(&view, &layout(Size::default(), 2)).into_iter().map(|shape| shape.term_label);
        assert_eq!(Vec::from_iter(labels), [Some("term 2".into()), None]);
    }

    #[test]
    fn crashed_node_keeps_its_term_in_every_protocol() {
        for name in [
            "leader-lost",
            "paxos-duelling-proposers",
            "pbft-members",
            "hotstuff-members",
            "hotstuff-silent-leader",
            "hybrid-members",
        ] {
            let script = crate::Script::read(name, &crate::Overrides::default()).expect(name);
            let end = script.end;
            let mut figure = crate::Figure::new(script).expect(name);
            while !figure.prepare(end) {}
            let mut compared_count = 0;
            for at in (1..=10).map(|tenth| Time(end.0 * tenth / 10)) {
                for (id, node) in &figure.view(at).nodes {
                    if node.liveness == Liveness::Up && node.durable_hard.is_some() && node.writing.is_empty() {
                        let crashed = NodeView { liveness: Liveness::Crashed, ..node.clone() };
                        assert_eq!(crashed.current_term(), Some(node.status.term), "{name}: {id} at {at:?}");
                        compared_count += 1;
                    }
                }
            }
            assert!(compared_count > 10, "{name}");
        }
    }

    #[test]
    fn node_that_crashes_before_its_first_write_keeps_its_term() {
        for name in ProtocolName::ALL.map(ProtocolName::name) {
            let source = format!("protocol = '{name}'\nnodes = 4\nstep = [{{ at = '1ms', crash = 'n4' }}]");
            let script = crate::Script::read(&source, &crate::Overrides::default()).expect(name);
            let mut figure = crate::Figure::new(script).expect(name);
            while !figure.prepare(Time(2_000)) {}
            let shapes = nodes(figure.view(Time(2_000)), &layout(Size::default(), 4));
            assert_eq!(shapes[3].liveness, Liveness::Crashed);
            assert_eq!(shapes[3].term_label, shapes[2].term_label, "{name}");
        }
    }

    #[test]
    fn node_outside_voters_is_spare() {
        let mut view = running_cluster(4);
        view.voters = vec![NodeId(1), NodeId(2), NodeId(3)];
        let layout = layout(Size::default(), 4);
        let shapes = nodes(&view, &layout);
        let memberships: Vec<MemberStatus> = shapes.iter().map(|shape| shape.membership).collect();
        assert_eq!(memberships, [MemberStatus::Voter, MemberStatus::Voter, MemberStatus::Voter, MemberStatus::Spare]);
    }

    #[test]
    fn one_way_cut_does_not_split_groups() {
        let mut view = running_cluster(3);
        cut_link(&mut view, 1, 2);
        assert_eq!(groups(&view).len(), 1);
        cut_link(&mut view, 2, 1);
        cut_link(&mut view, 1, 3);
        cut_link(&mut view, 3, 1);
        assert_eq!(groups(&view), [vec![NodeId(1)], vec![NodeId(2), NodeId(3)]]);
    }

    #[test]
    fn lane_state_distinguishes_one_way_cuts() {
        let mut view = running_cluster(2);
        cut_link(&mut view, 1, 2);
        let layout = layout(Size::default(), 2);
        let states = |view: &View| lanes(view, &layout).iter().map(|lane| lane.state).collect::<Vec<_>>();
        assert_eq!(states(&view), [LaneState::CutOneWay, LaneState::Open]);
        cut_link(&mut view, 2, 1);
        assert_eq!(states(&view), [LaneState::Apart, LaneState::Apart]);
    }

    #[test]
    fn hues_cycle_and_term_zero_is_grey() {
        assert_eq!(hue(Term(0)), 0);
        assert_eq!(hue(Term(1)), 1);
        assert_eq!(hue(Term(HUE_COUNT + 1)), 1);
        for term in [Term(0), Term(1)] {
            assert!((1..12).all(|instance| hue(term.in_instance(instance)) == non_grey_hue(term)));
        }
    }
}
