//! The positions of nodes and clients.
//!
//! A whole cluster is one ring that fills the stage. In a partition, each side is a ring in a box of its own, with a
//! gap between the boxes. Clients stand at the edges. `seating` has the arithmetic, and `floor` finds room for words.

use litemap::LiteMap;
use quorumscope_core::few;

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::{ClientId, NodeId};

use super::geometry::{Lane, Point};
use super::seating::{self, Need};
use crate::shape::Bounds;

/// The stage's size in pixels.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Size {
    /// Width.
    pub width: f64,
    /// Height.
    pub height: f64,
}

impl Default for Size {
    /// The stage's size until the browser reports the real one.
    fn default() -> Self {
        Self { width: 860.0, height: 500.0 }
    }
}

/// The anchor of the text beside a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Anchor {
    /// Ends at the point.
    End,
    /// Is centred on the point.
    Middle,
    /// Starts at the point.
    Start,
}

impl Anchor {
    /// The value of SVG's `text-anchor`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::End => "end",
            Self::Middle => "middle",
            Self::Start => "start",
        }
    }
}

/// The room for a picture of the cluster.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Space {
    /// The whole picture.
    pub size: Size,
    /// Pixels at the top and at the bottom that belong to a legend or to tools.
    pub reserved: (f64, f64),
    /// The size of the words beside a node, in pixels.
    pub letters: f64,
}

impl From<Size> for Space {
    fn from(size: Size) -> Self {
        Self { size, reserved: (0.0, 0.0), letters: 12.0 }
    }
}

/// Who is on the stage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cast {
    /// The sides of a partition, or all nodes as one group.
    pub groups: Vec<Vec<NodeId>>,
    /// The clients.
    pub clients: Vec<ClientId>,
    /// How many lines of words stand beside a node.
    pub lines: usize,
}

/// One side of a partition.
#[derive(Clone, Debug, PartialEq)]
pub struct Side {
    /// Its nodes.
    pub nodes: Vec<NodeId>,
    /// Its box.
    pub bounds: Bounds,
    /// The part of the box below its caption.
    pub inside: Bounds,
}

/// The positions of all static elements.
#[derive(Clone, Debug, PartialEq)]
pub struct Layout {
    /// The stage.
    pub space: Space,
    /// The part of it for the nodes and their words.
    pub area: Bounds,
    /// A node's radius.
    pub radius: f64,
    /// Half the side of a client's box.
    pub client: f64,
    /// The sides of a partition; empty without one.
    pub sides: Vec<Side>,
    /// How far the nodes have glided to their places, from 0 to 1.
    pub settled: f64,
    /// Where each node is, and where it will rest.
    nodes: LiteMap<NodeId, (Point, Point)>,
    clients: LiteMap<ClientId, Point>,
}

/// More nodes than this do not read as a ring.
pub const RING_LIMIT: usize = 9;

/// How long the nodes glide when the sides of a partition change, in milliseconds of real time.
pub const GLIDE_MS: f64 = 600.0;

/// How far a node's timer and halo reach beyond its circle.
pub const RIM: f64 = 11.0;

/// Below this width the clients stand below the nodes, not beside them.
const NARROW: f64 = 560.0;

/// Free pixels along the edges of the stage.
const MARGIN: f64 = 5.0;

impl Layout {
    /// Places a cast on a stage.
    #[must_use]
    pub fn new(space: Space, cast: &Cast) -> Self {
        let Space { size, reserved: (head, foot), letters } = space;
        let (floor, half) = (size.height - foot - MARGIN, letters.max(letters * 2.4 - 18.0).max(13.0));
        let (edge, strip) = match cast.clients.len() {
            0 => (MARGIN, 0.0),
            _ if size.width < NARROW => (MARGIN, 2.0 * half + 4.0),
            _ => (2.0 * half + 24.0, 0.0),
        };
        let area = Bounds { from: Point::new(edge, head + MARGIN), to: Point::new(size.width - edge, floor - strip) };
        let counts: Vec<usize> = cast.groups.iter().map(Vec::len).collect();
        let share = if counts.iter().sum::<usize>() <= 3 { 0.11 } else { 0.088 };
        let radius = (size.width.min(size.height) * share).clamp(letters * 2.5, letters * 3.9);
        let (radius, seats) = seating::seat(&counts, area, Need { radius, letters, lines: cast.lines });
        let (mut nodes, mut sides) = (Vec::new(), Vec::new());
        for (group, seats) in cast.groups.iter().zip(seats) {
            nodes.extend(group.iter().copied().zip(seats.places.into_iter().map(|place| (place, place))));
            if cast.groups.len() > 1 {
                sides.push(Side { nodes: group.clone(), bounds: seats.bounds, inside: seats.inside });
            }
        }
        // Each client goes above its side, if all sides have room.
        let top = sides.iter().map(|side| side.bounds.from.y).fold(size.height, f64::min);
        let is_one_row = sides.windows(2).all(|pair| pair[0].bounds.to.x < pair[1].bounds.from.x);
        let is_above = cast.clients.len() <= sides.len() && is_one_row && top - area.from.y > 2.0 * half + 16.0;
        let client = |(index, client): (usize, &ClientId)| match sides.get(index).filter(|_| is_above) {
            Some(side) => (*client, Point::new(side.bounds.center().x, (top - 3.5 * half).max(area.from.y + half))),
            None => (*client, client_place(index, cast.clients.len(), size, (floor, half))),
        };
        let clients = few::map(cast.clients.iter().enumerate().map(client));
        Self { space, area, radius, client: half, sides, settled: 1.0, nodes: few::map(nodes), clients }
    }

    /// This layout, a share of the way from an earlier one. The nodes start and stop gently.
    #[must_use]
    pub fn coming_from(&self, earlier: &Self, share: f64) -> Self {
        let share = share.clamp(0.0, 1.0);
        let settled = share * share * (3.0 - 2.0 * share);
        let glide = |(node, (_, goal)): (&NodeId, &(Point, Point))| {
            (*node, (earlier.node(*node).unwrap_or(*goal).towards(*goal, settled), *goal))
        };
        let radius = earlier.radius + (self.radius - earlier.radius) * settled;
        let follow = |(client, at): (ClientId, Point)| {
            (client, earlier.clients.get(&client).unwrap_or(&at).towards(at, settled))
        };
        let clients = few::map(self.clients().map(follow));
        Self { radius, settled, clients, nodes: few::map(self.nodes.iter().map(glide)), ..self.clone() }
    }

    /// A node's position.
    #[must_use]
    pub fn node(&self, node: NodeId) -> Option<Point> {
        self.nodes.get(&node).map(|(place, _)| *place)
    }

    /// Where a node will rest.
    #[must_use]
    pub fn goal(&self, node: NodeId) -> Option<Point> {
        self.nodes.get(&node).map(|(_, goal)| *goal)
    }

    /// All nodes, with their places.
    pub fn nodes(&self) -> impl Iterator<Item = (NodeId, Point)> {
        self.nodes.iter().map(|(node, (place, _))| (*node, *place))
    }

    /// All clients, with their places.
    pub fn clients(&self) -> impl Iterator<Item = (ClientId, Point)> {
        self.clients.iter().map(|(client, place)| (*client, *place))
    }

    /// The side that holds a node.
    #[must_use]
    pub fn side(&self, node: NodeId) -> Option<&Side> {
        self.sides.iter().find(|side| side.nodes.contains(&node))
    }

    /// The room of a node and its neighbours, and the middle of their ring.
    #[must_use]
    pub fn home(&self, node: NodeId) -> (Bounds, Point) {
        let side = self.side(node);
        let near = self.nodes.iter().filter(|(other, _)| side.is_none_or(|side| side.nodes.contains(other)));
        let (sum, count) =
            near.fold((Point::default(), 0.0), |(sum, count), (_, (_, at))| (sum.moved(at.x, at.y), count + 1.0));
        (side.map_or(self.area, |side| side.inside), Point::new(sum.x / count, sum.y / count))
    }

    /// One direction of a link; `None` if an end is not on the stage.
    #[must_use]
    pub fn lane(&self, from: Endpoint, to: Endpoint) -> Option<Lane> {
        let end = |endpoint| match endpoint {
            Endpoint::Node(node) => self.node(node).map(|place| (place, self.radius + 4.0)),
            Endpoint::Client(client) => self.clients.get(&client).map(|place| (*place, self.client + 4.0)),
        };
        let ((a, a_radius), (b, b_radius)) = (end(from)?, end(to)?);
        Some(Lane::between(a, a_radius, b, b_radius))
    }
}

/// Places clients in the two lower corners, and further ones beside or above them.
fn client_place(index: usize, count: usize, size: Size, (floor, half): (f64, f64)) -> Point {
    let narrow = size.width < NARROW;
    let room = if narrow { size.width / 2.0 - 4.0 * half } else { size.height * 0.7 };
    let along = (index / 2) as f64 * (room / (count.div_ceil(2).max(2) - 1) as f64).min(2.0 * half + 14.0);
    let (inset, rise) = if narrow { (MARGIN + 4.0 + along, 0.0) } else { (12.0, 6.0 + along) };
    let x = if index.is_multiple_of(2) { inset + half } else { size.width - inset - half };
    Point::new(x, floor - half - rise)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// So many nodes without a partition, and two clients.
    pub fn layout(size: Size, count: u32) -> Layout {
        let groups = vec![(1..=count).map(NodeId).collect()];
        Layout::new(size.into(), &Cast { groups, clients: vec![ClientId(1), ClientId(2)], lines: 1 })
    }

    #[test]
    fn nodes_keep_apart_on_the_stage_and_clear_of_clients_at_every_size() {
        for (width, height) in [(860.0, 500.0), (390.0, 420.0), (390.0, 340.0), (1600.0, 900.0)] {
            for count in 1..=25 {
                let (layout, case) = (layout(Size { width, height }, count), format!("{count} at {width}×{height}"));
                for (node, at) in layout.nodes() {
                    assert!(
                        Bounds::new(at, 0.0, 0.0).grown(layout.radius + RIM).is_within(layout.space.size),
                        "{case}"
                    );
                    let mut others = layout.nodes().filter(|(other, _)| *other != node);
                    assert!(others.all(|(_, other)| at.distance(other) > layout.radius * 3.0), "{case}");
                    assert!(
                        layout.clients().all(|(_, client)| at.distance(client) > layout.radius + layout.client),
                        "{case}"
                    );
                }
            }
        }
    }

    #[test]
    fn a_lane_needs_both_of_its_ends_on_the_stage() {
        let layout = layout(Size::default(), 3);
        let node = |number| Endpoint::Node(NodeId(number));
        assert!(layout.lane(node(1), node(2)).is_some());
        assert!(layout.lane(node(1), node(9)).is_none());
        assert!(layout.lane(Endpoint::Client(ClientId(1)), node(1)).is_some());
    }

    #[test]
    fn a_glide_begins_in_the_earlier_layout_and_ends_in_the_later() {
        let whole = layout(Size::default(), 3);
        let groups = vec![vec![NodeId(1), NodeId(3)], vec![NodeId(2)]];
        let apart = Layout::new(whole.space, &Cast { groups, lines: 1, ..Cast::default() });
        let gap = |share, other: &Layout| {
            let between = apart.coming_from(&whole, share);
            between.nodes().zip(other.nodes()).map(|((_, a), (_, b))| a.distance(b)).sum::<f64>()
        };
        assert!(gap(0.0, &whole) < 0.01 && gap(1.0, &apart) < 0.01);
        assert!(gap(0.5, &whole) > 50.0 && gap(0.5, &apart) > 50.0);
    }
}
