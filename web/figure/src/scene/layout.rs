//! The positions of nodes and clients.
//!
//! A connected cluster is one ring that fills the picture. During a partition, each side is a ring in its own box, with
//! a gap between the boxes. Clients are placed at the edges. `arrange` computes the node positions, and `occupancy`
//! places the labels. If the nodes have names or zones, `cells` takes the place of `arrange`.

use litemap::LiteMap;
use quorumscope_core::internal::small_sort;

use quorumscope_core::record::{Endpoint, Names};
use quorumscope_core::types::{ClientId, NodeId};
use strum::IntoStaticStr;

use super::arrange::{self, NodeExtent};
use super::cells::{self, Arrangement};
use super::geometry::{BEND, Lane, Point};
use super::names::{self, FittedName, LINE_HEIGHT, Name};
use crate::shape::colour::FOREGROUND;
use crate::shape::{Bounds, Font, font};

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
    /// The smallest font size of any text but a chosen name, in pixels. A text that would have to be smaller is left out.
    pub min_font_size: f64,
}

impl Space {
    /// The font size of a text that is `scale` times as large as the node labels, in pixels.
    #[must_use]
    pub fn text_size(self, scale: f64) -> f64 {
        (self.font_size * scale).max(self.min_font_size)
    }

    /// Whether clients are placed below the nodes instead of beside them.
    #[must_use]
    pub fn is_narrow(self) -> bool {
        self.size.width < NARROW.max(NARROW_EM * self.font_size)
    }
}

impl From<Size> for Space {
    fn from(size: Size) -> Self {
        Self { size, reserved: (0.0, 0.0), font_size: 12.0, min_font_size: names::MIN_FONT_SIZE }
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
    pub label_lines: usize,
    /// Whether a table shares the picture. The nodes then shrink before the picture scrolls.
    pub has_table: bool,
    /// The report above the nodes.
    pub banner: Option<Banner>,
    /// The names and zones to reserve space for.
    pub names: Names,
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

/// The region of a zone, or of its part on one side of a partition.
#[derive(Clone, Debug, PartialEq)]
pub struct ZoneBox {
    /// The zone's position among the zones of the run.
    pub index: usize,
    /// The nodes in this region.
    pub nodes: Vec<NodeId>,
    /// The box around the nodes and the title.
    pub bounds: Bounds,
    /// The zone's name, if it has one and there is space.
    pub title: Option<FittedName>,
}

impl ZoneBox {
    /// The space of the title.
    #[must_use]
    pub fn title_bounds(&self) -> Option<Bounds> {
        let title = self.title.as_ref()?;
        Some(Bounds::new(self.bounds.from.moved(TITLE_INSET.x, TITLE_INSET.y), title.width(), title.height()))
    }
}

/// The name above or below a node.
#[derive(Clone, Debug, PartialEq)]
pub struct PlacedName {
    /// The lines, which are centred on the node.
    pub name: FittedName,
    /// The upper edge relative to the node's centre, in pixels.
    pub top: f64,
}

impl PlacedName {
    /// The space of the name, if its node is at `center`.
    #[must_use]
    pub fn bounds(&self, center: Point) -> Bounds {
        let width = self.name.width();
        Bounds::new(center.moved(-width / 2.0, self.top), width, self.name.height())
    }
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
    pub client_radius: f64,
    /// The space for the report of a violation, if there is one.
    pub banner: Option<Bounds>,
    /// The sides of the partition, or empty if there is no partition.
    pub sides: Vec<PartitionSide>,
    /// The progress of the transition to this layout, from 0 to 1.
    pub transition_progress: f64,
    /// The regions of the zones.
    pub zones: Vec<ZoneBox>,
    /// Whether names or zones have taken the space of the nodes' labels.
    pub is_cramped: bool,
    /// Whether the nodes are large enough for the page, and have their whole names and their labels.
    is_legible: bool,
    node_names: LiteMap<NodeId, PlacedName>,
    client_names: LiteMap<ClientId, FittedName>,
    nodes: LiteMap<NodeId, NodePosition>,
    clients: LiteMap<ClientId, Point>,
}

/// A node's position during the transition between two layouts.
#[derive(Clone, Copy, Debug, PartialEq)]
struct NodePosition {
    current: Point,
    /// The position at the end of the transition.
    target: Point,
}

/// The maximum number of nodes in a ring. Larger groups are arranged in a grid.
pub const MAX_RING_NODES: usize = 9;

/// The smallest radius of a node on the page, in pixels. It makes a touch target of 44 pixels.
pub const MIN_RADIUS: f64 = 22.0;

/// The smallest radius of a node that shares the picture with a table. It still holds the node's ID.
const MIN_RADIUS_BESIDE_TABLE: f64 = 12.0;

/// The duration of the transition when a partition changes, in milliseconds of real time.
pub const TRANSITION_MS: f64 = 600.0;

/// How far a node's timer and selection halo extend beyond its circle, in pixels.
pub const RIM_WIDTH: f64 = 11.0;

/// The widths below which a picture is narrow, in pixels and in multiples of the font size.
pub const NARROW: f64 = 560.0;
const NARROW_EM: f64 = 39.0;

/// The space beside and above the title of a zone, in pixels.
pub(super) const TITLE_INSET: Point = Point::new(7.0, 3.0);

/// The margin around the picture, in pixels.
const MARGIN: f64 = 5.0;

impl Layout {
    /// Lays out `participants` for a picture that can scroll. If the nodes of a ring would be smaller than
    /// [`MIN_RADIUS`], the result's `space` is higher than the given one.
    #[must_use]
    pub fn scrollable(mut space: Space, participants: &Participants) -> Self {
        const HEIGHT_STEP: f64 = 24.0;
        const MAX_HEIGHT: f64 = 1_600.0;
        loop {
            if let Some(layout) = Self::without_scrolling(space, participants) {
                return layout;
            }
            if space.size.height > MAX_HEIGHT {
                return Self::new(space, participants);
            }
            space.size.height += HEIGHT_STEP;
        }
    }

    /// Lays out `participants` within `space`. Returns `None` if the nodes of a ring would be smaller than
    /// [`MIN_RADIUS`], or if their names would leave no space for their labels.
    #[must_use]
    pub fn without_scrolling(space: Space, participants: &Participants) -> Option<Self> {
        let layout = Self::new(space, participants);
        let may_be_small =
            participants.has_table && layout.radius >= MIN_RADIUS_BESIDE_TABLE && layout.zones.is_empty();
        if layout.is_legible || may_be_small || layout.nodes.len() > MAX_RING_NODES { Some(layout) } else { None }
    }

    /// Lays out the nodes and clients of `participants` within `space`, and shrinks the nodes if necessary.
    #[must_use]
    pub fn new(space: Space, participants: &Participants) -> Self {
        let Space { size, reserved: (reserved_top, reserved_bottom), font_size, .. } = space;
        let is_narrow = space.is_narrow();
        let bottom = size.height - reserved_bottom - MARGIN;
        let client_radius = font_size * if is_narrow { 1.3 } else { 1.55 };
        let banner = participants.banner.map(|banner| banner_bounds(banner, space));
        let top = banner.map_or(reserved_top, |banner| banner.to.y - 2.0);

        let client_names = fit_client_names(participants, space, client_radius);
        let client_extent = ClientExtent::new(client_radius, &client_names);

        // The clients take a strip below the nodes, or one on each side.
        let (side_margin, client_strip) = match participants.clients.len() {
            0 => (MARGIN, 0.0),
            _ if is_narrow => (MARGIN, 2.0 * client_radius + 4.0 + client_extent.extra_height),
            _ => (2.0 * client_extent.half_width + client_inset(client_radius) + 12.0, 0.0),
        };
        // A single client is on the left, and its name needs no space on the right.
        let right_margin = if client_names.len() == 1 { MARGIN } else { side_margin };
        let area = Bounds {
            from: Point::new(side_margin, top + MARGIN),
            to: Point::new(size.width - right_margin, bottom - client_strip),
        };

        let node_count = participants.groups.iter().map(Vec::len).sum();
        let radius = preferred_radius(space, node_count, participants.label_lines);
        let extent = NodeExtent { radius, font_size, label_lines: participants.label_lines };
        let has_cells = !participants.names.nodes.is_empty() || !participants.names.zones().is_empty();
        let cells = if has_cells { cells::arrange(participants, area, extent) } else { None };
        let Arrangement { radius, nodes: placed_nodes, zones, sides, has_label_space, is_complete } = match cells {
            Some(arrangement) => arrangement,
            None if has_cells => Arrangement { is_complete: false, ..arrange_rings(participants, area, extent) },
            None => arrange_rings(participants, area, extent),
        };
        let mut nodes = Vec::new();
        let mut node_names = Vec::new();
        for (node, position, name) in placed_nodes {
            nodes.push((node, NodePosition { current: position, target: position }));
            if let Some(name) = name {
                node_names.push((node, name));
            }
        }

        // Place each client above a side if there is enough space for all of them.
        let client_count = participants.clients.len();
        let sides_top = sides.iter().map(|side| side.bounds.from.y).fold(size.height, f64::min);
        let is_one_row = sides.windows(2).all(|pair| pair[0].bounds.to.x < pair[1].bounds.from.x);
        let has_space_above = sides_top - area.from.y > 2.0 * client_radius + 16.0;
        let are_clients_above = client_count <= sides.len() && is_one_row && has_space_above && client_names.is_empty();
        let mut clients = Vec::new();
        for (index, client) in participants.clients.iter().enumerate() {
            let position = if are_clients_above {
                let y = (sides_top - 3.5 * client_radius).max(area.from.y + client_radius);
                Point::new(sides[index].bounds.center().x, y)
            } else {
                client_position(index, client_count, space, bottom, client_extent)
            };
            clients.push((*client, position));
        }

        Self {
            space,
            area,
            radius,
            client_radius,
            banner,
            sides,
            transition_progress: 1.0,
            zones,
            is_cramped: !has_label_space,
            is_legible: is_complete,
            node_names: small_sort::map(node_names),
            client_names: small_sort::map(client_names),
            nodes: small_sort::map(nodes),
            clients: small_sort::map(clients),
        }
    }

    /// A layout without positions, for a picture that places its own nodes of this `radius`, in pixels.
    #[must_use]
    pub fn empty(space: Space, radius: f64) -> Self {
        Self {
            space,
            area: Bounds::new(Point::default(), space.size.width, space.size.height),
            radius,
            client_radius: 0.0,
            banner: None,
            sides: Vec::new(),
            transition_progress: 1.0,
            zones: Vec::new(),
            is_cramped: false,
            is_legible: true,
            node_names: LiteMap::new(),
            client_names: LiteMap::new(),
            nodes: LiteMap::new(),
            clients: LiteMap::new(),
        }
    }

    /// Interpolates from `earlier` (`share` = 0) to this layout (`share` = 1) with smoothstep easing.
    #[must_use]
    pub fn interpolated_from(&self, earlier: &Self, share: f64) -> Self {
        let share = share.clamp(0.0, 1.0);
        let transition_progress = share * share * (3.0 - 2.0 * share);
        let radius = earlier.radius + (self.radius - earlier.radius) * transition_progress;
        let nodes = self.nodes.iter().map(|(node, position)| {
            let target = position.target;
            let start = earlier.node_position(*node).unwrap_or(target);
            (*node, NodePosition { current: start.towards(target, transition_progress), target })
        });
        let clients = self.clients().map(|(client, target)| {
            let start = earlier.clients.get(&client).unwrap_or(&target);
            (client, start.towards(target, transition_progress))
        });
        // A region starts as the one that held its first node, so a zone divides and merges with its nodes.
        let mut zones = self.zones.clone();
        for zone in &mut zones {
            if let Some(start) = zone.nodes.first().and_then(|node| earlier.zone(*node)) {
                zone.bounds.from = start.bounds.from.towards(zone.bounds.from, transition_progress);
                zone.bounds.to = start.bounds.to.towards(zone.bounds.to, transition_progress);
            }
        }
        Self {
            radius,
            zones,
            transition_progress,
            clients: small_sort::map(clients),
            nodes: small_sort::map(nodes),
            ..self.clone()
        }
    }

    /// A node's position.
    #[must_use]
    pub fn node_position(&self, node: NodeId) -> Option<Point> {
        self.nodes.get(&node).map(|position| position.current)
    }

    /// A node's position at the end of the transition.
    #[must_use]
    pub fn final_position(&self, node: NodeId) -> Option<Point> {
        self.nodes.get(&node).map(|position| position.target)
    }

    /// Iterates over all nodes and their positions.
    pub fn nodes(&self) -> impl Iterator<Item = (NodeId, Point)> {
        self.nodes.iter().map(|(node, position)| (*node, position.current))
    }

    /// Iterates over all clients and their positions.
    pub fn clients(&self) -> impl Iterator<Item = (ClientId, Point)> {
        self.clients.iter().map(|(client, position)| (*client, *position))
    }

    /// The name that was chosen for `node`, if it has one and there is space.
    #[must_use]
    pub fn node_name(&self, node: NodeId) -> Option<&PlacedName> {
        self.node_names.get(&node)
    }

    /// The name of `client`, if any client has a chosen name.
    #[must_use]
    pub fn client_name(&self, client: ClientId) -> Option<&FittedName> {
        self.client_names.get(&client)
    }

    /// The region that contains `node`, if it is in a zone.
    #[must_use]
    pub fn zone(&self, node: NodeId) -> Option<&ZoneBox> {
        self.zones.iter().find(|zone| zone.nodes.contains(&node))
    }

    /// The side of the partition that contains `node`, if there is a partition.
    #[must_use]
    pub fn side(&self, node: NodeId) -> Option<&PartitionSide> {
        self.sides.iter().find(|side| side.nodes.contains(&node))
    }

    /// Returns the region and the centroid of the group that contains `node`.
    #[must_use]
    pub fn group_region(&self, node: NodeId) -> (Bounds, Point) {
        let side = self.side(node);
        let mut sum = Point::default();
        let mut count = 0.0;
        for (other, position) in self.nodes.iter() {
            if side.is_none_or(|side| side.nodes.contains(other)) {
                sum = sum.moved(position.target.x, position.target.y);
                count += 1.0;
            }
        }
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
        let circle_around = |endpoint| match endpoint {
            Endpoint::Node(node) => self.node_position(node).map(|position| (position, self.radius + 4.0)),
            Endpoint::Client(client) => self.clients.get(&client).map(|position| (*position, self.client_radius + 4.0)),
        };
        let (from_center, from_radius) = circle_around(from)?;
        let (to_center, to_radius) = circle_around(to)?;
        Some(Lane::between(from_center, from_radius, to_center, to_radius, bend))
    }
}

/// Arranges the nodes as one ring for each side of a partition.
fn arrange_rings(participants: &Participants, area: Bounds, extent: NodeExtent) -> Arrangement {
    let group_sizes: Vec<usize> = participants.groups.iter().map(Vec::len).collect();
    let (radius, group_layouts) = arrange::arrange(&group_sizes, area, extent);
    let mut nodes = Vec::new();
    let mut sides = Vec::new();
    for (group, layout) in participants.groups.iter().zip(group_layouts) {
        for (node, position) in group.iter().zip(layout.positions) {
            nodes.push((*node, position, None));
        }
        if participants.groups.len() > 1 {
            sides.push(PartitionSide { nodes: group.clone(), bounds: layout.bounds, inside: layout.inside });
        }
    }
    Arrangement { radius, nodes, zones: Vec::new(), sides, has_label_space: true, is_complete: radius >= MIN_RADIUS }
}

/// The font of a client's name.
#[must_use]
pub fn client_font(space: Space) -> Font {
    font(FOREGROUND, space.text_size(0.9).max(11.0)).bold()
}

/// Wraps the names of all clients, if any of them has a chosen name.
fn fit_client_names(participants: &Participants, space: Space, client_radius: f64) -> Vec<(ClientId, FittedName)> {
    let Participants { clients, names, .. } = participants;
    // A client also loses its default name if a node has been given that name.
    if clients.iter().all(|client| names.client_name(*client) == Names::NONE.client_name(*client)) {
        return Vec::new();
    }
    let font = client_font(space);
    // In a narrow picture, the clients share one row, and each further line is taken from the nodes.
    let (width, max_lines) = if space.is_narrow() {
        let share = (space.size.width / 2.0 - 2.0 * client_radius) / clients.len().div_ceil(2) as f64;
        ((share - 3.0).min(font.size * 9.7), 2.0)
    } else {
        (font.size * 7.4, 3.0)
    };
    let texts: Vec<Name> = clients.iter().map(|id| Name { text: names.client(*id), id: id.to_string() }).collect();
    let fitted = names::fit(&texts, font, Size { width, height: max_lines * font.size * LINE_HEIGHT + 0.01 });
    clients.iter().copied().zip(fitted).collect()
}

/// The space that each client takes with its name, in pixels.
#[derive(Clone, Copy)]
struct ClientExtent {
    radius: f64,
    half_width: f64,
    /// The height of the lines after the first.
    extra_height: f64,
}

impl ClientExtent {
    fn new(radius: f64, names: &[(ClientId, FittedName)]) -> Self {
        let mut extent = Self { radius, half_width: radius, extra_height: 0.0 };
        for (_, name) in names {
            extent.half_width = extent.half_width.max(name.width() / 2.0);
            extent.extra_height = extent.extra_height.max(name.height() - name.font.size * LINE_HEIGHT);
        }
        extent
    }
}

/// The box of `banner` at the top of the picture.
fn banner_bounds(banner: Banner, space: Space) -> Bounds {
    let Space { size, reserved: (reserved_top, _), font_size, .. } = space;
    let height_em = match banner {
        Banner::Violation if size.height < font_size * 27.0 => 1.9,
        Banner::Violation => 4.0,
        Banner::StaleRead => 5.8,
    };
    Bounds::new(Point::new(MARGIN, reserved_top + MARGIN), size.width - 2.0 * MARGIN, font_size * height_em)
}

/// The radius of a node, unless the arrangement has to shrink it.
fn preferred_radius(space: Space, node_count: usize, label_lines: usize) -> f64 {
    let Space { size, font_size, .. } = space;
    let share = if node_count <= 3 { 0.11 } else { 0.088 };
    // A node should be large enough for its role, unless longer labels need the space.
    let min_radius = font_size * if label_lines > 1 { 2.5 } else { 2.9 };
    (size.width.min(size.height) * share).clamp(min_radius, font_size * 3.9)
}

/// The distance of a client from the side of a wide picture. A large client needs more for its request.
fn client_inset(client_radius: f64) -> f64 {
    (2.2 * client_radius - 30.0).max(12.0)
}

/// Places clients in the two lower corners, and further ones beside or above them.
fn client_position(index: usize, count: usize, space: Space, bottom: f64, extent: ClientExtent) -> Point {
    let size = space.size;
    let ClientExtent { radius, half_width, extra_height } = extent;
    let is_narrow = space.is_narrow();
    let available = if is_narrow { size.width / 2.0 - 2.0 * (radius + half_width) } else { size.height * 0.7 };
    let length = if is_narrow { 2.0 * half_width } else { 2.0 * radius + extra_height };
    let gap_count = count.div_ceil(2).max(2) - 1;
    let pitch = (available / gap_count as f64).min(length + 14.0);
    let offset = (index / 2) as f64 * pitch;
    let (inset, rise) = if is_narrow { (MARGIN + 4.0 + offset, 0.0) } else { (client_inset(radius), 6.0 + offset) };
    let x = if index.is_multiple_of(2) { inset + half_width } else { size.width - inset - half_width };
    Point::new(x, bottom - radius - rise - extra_height)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A layout with `count` nodes, two clients and no partition.
    pub fn layout(size: Size, count: u32) -> Layout {
        let groups = vec![(1..=count).map(NodeId).collect()];
        Layout::new(
            size.into(),
            &Participants {
                groups,
                clients: vec![ClientId(1), ClientId(2)],
                label_lines: 1,
                ..Participants::default()
            },
        )
    }

    #[test]
    fn nodes_fit_without_overlapping_nodes_or_clients() {
        for (width, height) in [(860.0, 500.0), (390.0, 420.0), (390.0, 340.0), (1600.0, 900.0)] {
            for count in 1..=25 {
                let layout = layout(Size { width, height }, count);
                let case = format!("{count} at {width}×{height}");
                for (node, position) in layout.nodes() {
                    assert!(
                        Bounds::new(position, 0.0, 0.0).grown(layout.radius + RIM_WIDTH).is_within(layout.space.size),
                        "{case}"
                    );
                    let mut others = layout.nodes().filter(|(other, _)| *other != node);
                    assert!(others.all(|(_, other)| position.distance(other) > layout.radius * 3.0), "{case}");
                    assert!(
                        layout
                            .clients()
                            .all(|(_, client)| position.distance(client) > layout.radius + layout.client_radius),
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
        let connected = layout(Size::default(), 3);
        let groups = vec![vec![NodeId(1), NodeId(3)], vec![NodeId(2)]];
        let partitioned =
            Layout::new(connected.space, &Participants { groups, label_lines: 1, ..Participants::default() });
        let total_distance = |share, other: &Layout| {
            let blended = partitioned.interpolated_from(&connected, share);
            blended.nodes().zip(other.nodes()).map(|((_, a), (_, b))| a.distance(b)).sum::<f64>()
        };
        assert!(total_distance(0.0, &connected) < 0.01 && total_distance(1.0, &partitioned) < 0.01);
        assert!(total_distance(0.5, &connected) > 50.0 && total_distance(0.5, &partitioned) > 50.0);
    }
}
