//! The positions of nodes and clients.
//!
//! A connected cluster is one ring that fills the picture. During a partition, each side is a ring in its own box, with
//! a gap between the boxes. Clients are placed at the edges. `arrange` computes the node positions, and `occupancy`
//! places the labels.

use litemap::LiteMap;
use quorumscope_core::internal::small_sort;

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::{ClientId, NodeId};
use strum::IntoStaticStr;

use super::arrange::{self, NodeExtent};
use super::geometry::{BEND, Lane, Point};
use crate::shape::Bounds;

/// A size in pixels.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Size {
    /// Width.
    pub width: f64,
    /// Height.
    pub height: f64,
}

impl Default for Size {
    /// The size to assume until the browser reports the actual one.
    fn default() -> Self {
        Self { width: 860.0, height: 500.0 }
    }
}

/// The horizontal alignment of text relative to its position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Anchor {
    /// Right-aligned.
    End,
    /// Centred.
    Middle,
    /// Left-aligned.
    Start,
}

impl Anchor {
    /// The value of SVG's `text-anchor`.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// The space available for drawing the cluster.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Space {
    /// The size of the whole picture.
    pub size: Size,
    /// The heights reserved at the top and bottom for a legend or toolbar, in pixels.
    pub reserved: (f64, f64),
    /// The font size of node labels, in pixels.
    pub font_size: f64,
}

impl From<Size> for Space {
    fn from(size: Size) -> Self {
        Self { size, reserved: (0.0, 0.0), font_size: 12.0 }
    }
}

/// The nodes and clients to lay out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Participants {
    /// The sides of a partition, or all nodes as one group.
    pub groups: Vec<Vec<NodeId>>,
    /// The clients.
    pub clients: Vec<ClientId>,
    /// The number of lines in a node's label.
    pub lines: usize,
    /// The report above the nodes.
    pub banner: Option<Banner>,
}

/// The kind of report above the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Banner {
    /// A violated property, with its details if they fit.
    Violation,
    /// A stale read and the write that it missed, on a time axis.
    StaleRead,
}

/// One side of a partition.
#[derive(Clone, Debug, PartialEq)]
pub struct PartitionSide {
    /// The nodes on this side.
    pub nodes: Vec<NodeId>,
    /// The box around this side.
    pub bounds: Bounds,
    /// The part of the box below its caption.
    pub inside: Bounds,
}

/// The positions of all static elements.
#[derive(Clone, Debug, PartialEq)]
pub struct Layout {
    /// The available space.
    pub space: Space,
    /// The region for nodes and their labels.
    pub area: Bounds,
    /// A node's radius.
    pub radius: f64,
    /// Half the width and height of a client.
    pub client: f64,
    /// The space for the report of a violation, if there is one.
    pub banner: Option<Bounds>,
    /// The sides of the partition, or empty if there is no partition.
    pub sides: Vec<PartitionSide>,
    /// The progress of the transition to this layout, from 0 to 1.
    pub settled: f64,
    /// The current and final position of each node.
    nodes: LiteMap<NodeId, (Point, Point)>,
    clients: LiteMap<ClientId, Point>,
}

/// The maximum number of nodes in a ring. Larger groups are arranged in a grid.
pub const RING_LIMIT: usize = 9;

/// The smallest radius of a node on the page, in pixels. It makes a touch target of 44 pixels.
pub const MIN_RADIUS: f64 = 22.0;

/// The duration of the transition when a partition changes, in milliseconds of real time.
pub const GLIDE_MS: f64 = 600.0;

/// How far a node's timer and selection halo extend beyond its circle, in pixels.
pub const RIM: f64 = 11.0;

/// Below this width, clients are placed below the nodes instead of beside them.
pub const NARROW: f64 = 560.0;

/// The margin around the picture, in pixels.
const MARGIN: f64 = 5.0;

impl Layout {
    /// Lays out `cast` for a picture that can scroll. If the nodes of a ring would be smaller than [`MIN_RADIUS`], the
    /// result's `space` is higher than the given one.
    #[must_use]
    pub fn scrollable(mut space: Space, cast: &Participants) -> Self {
        const STEP: f64 = 24.0;
        const MAX_HEIGHT: f64 = 1_600.0;
        loop {
            let layout = Self::new(space, cast);
            if layout.radius >= MIN_RADIUS || layout.nodes.len() > RING_LIMIT || space.size.height > MAX_HEIGHT {
                return layout;
            }
            space.size.height += STEP;
        }
    }

    /// Lays out the nodes and clients of `cast` within `space`, and shrinks the nodes if necessary.
    #[must_use]
    pub fn new(space: Space, cast: &Participants) -> Self {
        let Space { size, reserved: (head, foot), font_size: letters } = space;
        let floor = size.height - foot - MARGIN;
        let half = letters * if size.width < NARROW { 1.3 } else { 1.55 };
        let banner = cast.banner.map(|banner| {
            let lines = match banner {
                Banner::Violation if size.height < letters * 27.0 => 1.9,
                Banner::Violation => 4.0,
                Banner::StaleRead => 5.8,
            };
            let height = letters * lines;
            Bounds::new(Point::new(MARGIN, head + MARGIN), size.width - 2.0 * MARGIN, height)
        });
        let head = banner.map_or(head, |banner| banner.to.y - 2.0);
        let (edge, strip) = match cast.clients.len() {
            0 => (MARGIN, 0.0),
            _ if size.width < NARROW => (MARGIN, 2.0 * half + 4.0),
            _ => (2.0 * half + client_inset(half) + 12.0, 0.0),
        };
        let area = Bounds { from: Point::new(edge, head + MARGIN), to: Point::new(size.width - edge, floor - strip) };
        let counts: Vec<usize> = cast.groups.iter().map(Vec::len).collect();
        let share = if counts.iter().sum::<usize>() <= 3 { 0.11 } else { 0.088 };
        // A node should be large enough for its role, unless longer labels need the space.
        let least = letters * if cast.lines > 1 { 2.5 } else { 2.9 };
        let radius = (size.width.min(size.height) * share).clamp(least, letters * 3.9);
        let (radius, seats) =
            arrange::arrange(&counts, area, NodeExtent { radius, font_size: letters, lines: cast.lines });
        let (mut nodes, mut sides) = (Vec::new(), Vec::new());
        for (group, seats) in cast.groups.iter().zip(seats) {
            nodes.extend(group.iter().copied().zip(seats.positions.into_iter().map(|place| (place, place))));
            if cast.groups.len() > 1 {
                sides.push(PartitionSide { nodes: group.clone(), bounds: seats.bounds, inside: seats.inside });
            }
        }
        // Place each client above a side if there is enough space for all of them.
        let top = sides.iter().map(|side| side.bounds.from.y).fold(size.height, f64::min);
        let is_one_row = sides.windows(2).all(|pair| pair[0].bounds.to.x < pair[1].bounds.from.x);
        let is_above = cast.clients.len() <= sides.len() && is_one_row && top - area.from.y > 2.0 * half + 16.0;
        let client = |(index, client): (usize, &ClientId)| match sides.get(index).filter(|_| is_above) {
            Some(side) => (*client, Point::new(side.bounds.center().x, (top - 3.5 * half).max(area.from.y + half))),
            None => (*client, client_position(index, cast.clients.len(), size, (floor, half))),
        };
        let clients = small_sort::map(cast.clients.iter().enumerate().map(client));
        Self { space, area, radius, client: half, banner, sides, settled: 1.0, nodes: small_sort::map(nodes), clients }
    }

    /// A layout without positions, for a picture that places its own nodes of this `radius`, in pixels.
    #[must_use]
    pub fn empty(space: Space, radius: f64) -> Self {
        Self {
            space,
            area: Bounds::new(Point::default(), space.size.width, space.size.height),
            radius,
            client: 0.0,
            banner: None,
            sides: Vec::new(),
            settled: 1.0,
            nodes: LiteMap::new(),
            clients: LiteMap::new(),
        }
    }

    /// Interpolates from `earlier` (`share` = 0) to this layout (`share` = 1) with smoothstep easing.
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
        let clients = small_sort::map(self.clients().map(follow));
        Self { radius, settled, clients, nodes: small_sort::map(self.nodes.iter().map(glide)), ..self.clone() }
    }

    /// A node's position.
    #[must_use]
    pub fn node(&self, node: NodeId) -> Option<Point> {
        self.nodes.get(&node).map(|(place, _)| *place)
    }

    /// A node's position at the end of the transition.
    #[must_use]
    pub fn goal(&self, node: NodeId) -> Option<Point> {
        self.nodes.get(&node).map(|(_, goal)| *goal)
    }

    /// Iterates over all nodes and their positions.
    pub fn nodes(&self) -> impl Iterator<Item = (NodeId, Point)> {
        self.nodes.iter().map(|(node, (place, _))| (*node, *place))
    }

    /// Iterates over all clients and their positions.
    pub fn clients(&self) -> impl Iterator<Item = (ClientId, Point)> {
        self.clients.iter().map(|(client, place)| (*client, *place))
    }

    /// The side of the partition that contains `node`, if there is a partition.
    #[must_use]
    pub fn side(&self, node: NodeId) -> Option<&PartitionSide> {
        self.sides.iter().find(|side| side.nodes.contains(&node))
    }

    /// Returns the region and the centroid of the group that contains `node`.
    #[must_use]
    pub fn home(&self, node: NodeId) -> (Bounds, Point) {
        let side = self.side(node);
        let near = self.nodes.iter().filter(|(other, _)| side.is_none_or(|side| side.nodes.contains(other)));
        let (sum, count) =
            near.fold((Point::default(), 0.0), |(sum, count), (_, (_, at))| (sum.moved(at.x, at.y), count + 1.0));
        (side.map_or(self.area, |side| side.inside), Point::new(sum.x / count, sum.y / count))
    }

    /// Returns the curve for one direction of a link, or `None` if an endpoint is not in the layout.
    #[must_use]
    pub fn lane(&self, from: Endpoint, to: Endpoint) -> Option<Lane> {
        self.bent_lane(from, to, BEND)
    }

    /// Like [`lane`](Self::lane), with the `bend` of [`Lane::between`].
    #[must_use]
    pub fn bent_lane(&self, from: Endpoint, to: Endpoint, bend: f64) -> Option<Lane> {
        let end = |endpoint| match endpoint {
            Endpoint::Node(node) => self.node(node).map(|place| (place, self.radius + 4.0)),
            Endpoint::Client(client) => self.clients.get(&client).map(|place| (*place, self.client + 4.0)),
        };
        let ((a, a_radius), (b, b_radius)) = (end(from)?, end(to)?);
        Some(Lane::between(a, a_radius, b, b_radius, bend))
    }
}

/// The distance of a client from the side of a wide picture. A large client needs more for its request.
fn client_inset(half: f64) -> f64 {
    (2.2 * half - 30.0).max(12.0)
}

/// Places clients in the two lower corners, and further ones beside or above them.
fn client_position(index: usize, count: usize, size: Size, (floor, half): (f64, f64)) -> Point {
    let narrow = size.width < NARROW;
    let room = if narrow { size.width / 2.0 - 4.0 * half } else { size.height * 0.7 };
    let along = (index / 2) as f64 * (room / (count.div_ceil(2).max(2) - 1) as f64).min(2.0 * half + 14.0);
    let (inset, rise) = if narrow { (MARGIN + 4.0 + along, 0.0) } else { (client_inset(half), 6.0 + along) };
    let x = if index.is_multiple_of(2) { inset + half } else { size.width - inset - half };
    Point::new(x, floor - half - rise)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A layout with `count` nodes, two clients and no partition.
    pub fn layout(size: Size, count: u32) -> Layout {
        let groups = vec![(1..=count).map(NodeId).collect()];
        Layout::new(
            size.into(),
            &Participants { groups, clients: vec![ClientId(1), ClientId(2)], lines: 1, banner: None },
        )
    }

    #[test]
    fn nodes_fit_without_overlapping_nodes_or_clients() {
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
    fn lane_requires_both_endpoints() {
        let layout = layout(Size::default(), 3);
        let node = |number| Endpoint::Node(NodeId(number));
        assert!(layout.lane(node(1), node(2)).is_some());
        assert!(layout.lane(node(1), node(9)).is_none());
        assert!(layout.lane(Endpoint::Client(ClientId(1)), node(1)).is_some());
    }

    #[test]
    fn transition_interpolates_between_layouts() {
        let whole = layout(Size::default(), 3);
        let groups = vec![vec![NodeId(1), NodeId(3)], vec![NodeId(2)]];
        let apart = Layout::new(whole.space, &Participants { groups, lines: 1, ..Participants::default() });
        let gap = |share, other: &Layout| {
            let between = apart.coming_from(&whole, share);
            between.nodes().zip(other.nodes()).map(|((_, a), (_, b))| a.distance(b)).sum::<f64>()
        };
        assert!(gap(0.0, &whole) < 0.01 && gap(1.0, &apart) < 0.01);
        assert!(gap(0.5, &whole) > 50.0 && gap(0.5, &apart) > 50.0);
    }
}
