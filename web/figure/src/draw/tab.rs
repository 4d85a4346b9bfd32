//! Draws the cluster and the log as one browser tab knows them.
//!
//! A tab knows its own state and the leader of its term. The other voters are grey and have no role, because the tab
//! does not even know whether they run.
//!
//! A phone downloads this code with its node, so it must not use a `View`, which would link every protocol.

use core::f64::consts::TAU;

use quorumscope_core::record::{DiskSpeed, Names, Role};
use quorumscope_core::types::{NodeId, Term};
use quorumscope_lab::state::Liveness;
use quorumscope_view::members::MemberStatus;
pub use quorumscope_view::view_model::{RingStyle, Tally, pbft_status_tally};
use quorumscope_view::view_model::{RoleDisplay, ShownValue};

use super::cell::{CELL_HEIGHT, CellStyle, EntryStage};
use super::cluster::{Details, Highlights};
use super::tally::{Form, TallyStyle};
use super::text_fit::{MIN_FONT_SIZE, label};
use super::{FrameOptions, Theme, client, node, still_image, wording};
use crate::scene::geometry::{Point, sin};
use crate::scene::glyph;
use crate::scene::layout::{Anchor, Layout, MIN_RADIUS, RIM_WIDTH, Size, Space};
use crate::scene::names::Abbreviations;
use crate::scene::ring::{self, NodeShape};
use crate::shape::colour::{BAD, FAINT, FOREGROUND, MUTED, SOFT, TERMS};
use crate::shape::{Shape, fill, font, stroke};

/// The width of both pictures, in pixels. It fits a phone of 360 pixels without scaling.
const WIDTH: f64 = 328.0;
/// The radius of a node whose role is known, and the font size at which "candidate" fits it, in pixels.
const RADIUS: f64 = 31.0;
const FONT_SIZE: f64 = 11.6;
/// The font size of a name, in pixels.
const NAME_SIZE: f64 = 14.0;
/// The space of a node with its name, in pixels.
const NODE_WIDTH: f64 = 94.0;
const NODE_HEIGHT: f64 = 94.0;
/// The space that the ring leaves in each upper corner, in pixels.
const CORNER_SIZE: Size = Size { width: 120.0, height: 45.0 };

/// A node that the tab knows of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownNode {
    /// The node's id.
    pub id: NodeId,
    /// The text below the node.
    pub name: String,
    /// Whether `name` refers to a person, and is therefore more prominent than the id.
    pub is_person: bool,
    /// The outline and the name of the node's role in the tab's term, if the tab knows it.
    pub role: Option<(RingStyle, &'static str)>,
    /// Whether the tab knows that the node attacks.
    pub is_byzantine: bool,
    /// Whether the tab has applied a conviction of the node.
    pub is_convicted: bool,
    /// Whether the link between the tab and the node is cut.
    pub is_cut_off: bool,
}

/// The cluster as a tab knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownCluster {
    /// The tab's node. Without a role, the tab is a client.
    pub own: KnownNode,
    /// The other voters, ordered by id.
    pub peers: Vec<KnownNode>,
    /// Whether the tab is on the ring of voters. Otherwise it is in their middle.
    pub is_voter: bool,
    /// The tab's term.
    pub term: Term,
    /// The protocol's word for a term.
    pub term_word: &'static str,
    /// Whether the protocol is Byzantine, and therefore works in view 0.
    pub is_bft: bool,
    /// The votes that the tab has counted.
    pub tally: Option<Tally>,
}

/// An entry in the tab's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownEntry {
    /// The log index.
    pub index: u64,
    /// The entry's term.
    pub term: Term,
    /// A summary of the entry.
    pub text: String,
    /// Whether the tab knows that the entry is committed.
    pub is_committed: bool,
}

impl KnownCluster {
    /// Draws the cluster as SVG. The tab's timer is full; the page animates its `stroke-dashoffset`.
    #[must_use]
    pub fn svg(&self) -> String {
        let mut description = format!("The cluster: {}", self.own.name);
        for peer in &self.peers {
            description += &format!(", {} ({})", peer.id, peer.name);
        }
        let (shapes, height) = self.shapes();
        to_svg(shapes, height, &description)
    }

    /// The picture after the tab has stopped, when it knows nothing current about the others.
    #[must_use]
    pub fn crashed(mut self) -> Self {
        if self.own.role.is_some() {
            self.own.role = Some((RingStyle::Crossed, "crashed"));
        }
        self.tally = None;
        for peer in &mut self.peers {
            peer.role = None;
            peer.is_cut_off = false;
        }
        self
    }

    /// Returns the shapes, and their height in pixels.
    fn shapes(&self) -> (Vec<Shape>, f64) {
        let own_position = self.position(self.own.id);
        let mut max_y = own_position.y;
        let mut links = Vec::new();
        let mut nodes = vec![self.draw_node(&self.own, own_position)];
        for peer in &self.peers {
            let position = self.position(peer.id);
            max_y = max_y.max(position.y);
            nodes.push(self.draw_node(peer, position));
            if peer.is_cut_off {
                links.push(Shape::line(own_position, position, stroke(FAINT, 1.0).dashed(2.0, 5.0)));
                // The cross keeps clear of the upper node's name.
                let cross = own_position.towards(position, if position.y < own_position.y { 0.4 } else { 0.62 });
                links.push(Shape::path(glyph::cross(cross, 5.0), stroke(BAD, 2.4)));
            }
        }
        if let Some(tally) = &self.tally {
            nodes.push(self.draw_tally(tally, own_position));
        }
        let timer = node::timer(own_position, RADIUS, TERMS[self.hue() as usize], 1.0);
        (vec![timer, Shape::group(links), Shape::group(nodes)], max_y + RADIUS + RIM_WIDTH + NAME_SIZE)
    }

    /// Draws the tally in the upper corner that is nearest to the tab's node.
    fn draw_tally(&self, tally: &Tally, own_position: Point) -> Shape {
        let style = TallyStyle { form: Form::Full, font_size: FONT_SIZE, colour: TERMS[self.hue() as usize] };
        let style = style.fitted(tally, CORNER_SIZE);
        let is_right = own_position.x > WIDTH / 2.0 + 1.0;
        let left = if is_right { WIDTH - 1.0 - style.size(tally).width } else { 1.0 };
        style.draw(self.own.id, Names::NONE, &Abbreviations::default(), tally, Point::new(left, 1.0))
    }

    fn hue(&self) -> u64 {
        if self.is_bft { ring::non_grey_hue(self.term) } else { ring::hue(self.term) }
    }

    /// Places the voters clockwise from the top, as on the projector. The ring grows downwards by a row for each pair.
    fn position(&self, id: NodeId) -> Point {
        let voter_count = if self.is_voter { self.peers.len() + 1 } else { self.peers.len() };
        // The row of the node that is this many places from the top, in either direction.
        let row_of = |places_from_top: usize| match places_from_top {
            0 => 0.0,
            _ if 2 * places_from_top == voter_count => (places_from_top as f64 - 1.0).max(1.0),
            _ => places_from_top as f64 - 0.5,
        };
        let last_row = row_of(voter_count / 2);
        let rows = last_row.max(if self.is_voter { 1.2 } else { 2.0 });
        let top = Point::new(WIDTH / 2.0, RADIUS + RIM_WIDTH);
        if id == self.own.id && !self.is_voter {
            return top.moved(0.0, if voter_count == 0 { 0.0 } else { NODE_HEIGHT * rows / 2.0 });
        }

        let mut index = self.peers.iter().filter(|peer| peer.id < id).count();
        if self.is_voter && self.own.id < id {
            index += 1;
        }
        let places_from_top = index.min(voter_count - index);
        if places_from_top == 0 {
            return top;
        }
        let ellipse_x = sin(TAU * index as f64 / voter_count as f64) * (WIDTH - NODE_WIDTH) / 2.0;
        // The distance from the axis that leaves space for the nodes between this one and its mirror image.
        let clearance = match voter_count - 2 * places_from_top {
            0 => 0.0,
            1 => NODE_WIDTH / 2.0,
            _ => NODE_WIDTH,
        };
        let offset_x = ellipse_x.abs().max(clearance).copysign(ellipse_x);
        let offset_y = NODE_HEIGHT * rows * row_of(places_from_top) / last_row;
        top.moved(offset_x, offset_y)
    }

    fn draw_node(&self, known: &KnownNode, position: Point) -> Shape {
        let is_own = known.id == self.own.id;
        let has_role = known.role.is_some();
        let radius = if has_role { RADIUS } else { MIN_RADIUS };
        let name_font = if known.is_person { font(FOREGROUND, NAME_SIZE).bold() } else { font(MUTED, FONT_SIZE) };
        let name_position = Point::new(0.0, radius + if is_own { 14.0 } else { 11.0 });
        let name = label(name_position, name_font.fit(&known.name, NODE_WIDTH - 2.0), name_font);
        if is_own && !has_role {
            let person = Shape::glyph(client::PERSON, Point::new(0.0, radius), 2.0, fill(SOFT));
            return Shape::placed(position, 1.0, vec![person, name]);
        }

        let (ring, text) = known.role.unwrap_or((RingStyle::Plain, ""));
        let term_label = has_role.then(|| wording::term(self.term_word, self.term));
        let shape = NodeShape {
            id: known.id,
            position,
            // `liveness` and `role` only become data attributes, which an SVG document omits.
            liveness: Liveness::Up,
            role: Role::Follower,
            role_display: RoleDisplay { ring, text },
            membership: MemberStatus::Voter,
            is_byzantine: known.is_byzantine,
            second_face_side: None,
            is_tab: false,
            name: known.is_person.then(|| known.name.clone()),
            abbreviation: None,
            zone_name: None,
            conviction: known.is_convicted.then(String::new),
            conflict_label: None,
            threat: None,
            term: self.term,
            hue: if has_role { self.hue() } else { 0 },
            term_label: term_label.clone(),
            short_term_label: term_label,
            notes: Vec::new(),
            is_writing: false,
            disk: DiskSpeed::Normal,
        };
        let space = Space { font_size: FONT_SIZE, ..Size { width: NODE_WIDTH, height: NODE_HEIGHT }.into() };
        let details = Details { roles: has_role, controls: false, ..Details::default() };
        node::draw(&shape, &[name], &Layout::empty(space, radius), details, &Highlights::default())
    }
}

/// Draws `entries` as SVG, one in each row. `term_word` is the protocol's word for a term.
#[must_use]
pub fn log(entries: &[KnownEntry], term_word: &'static str) -> String {
    const CELL_FONT_SIZE: f64 = 13.0;
    const GAP: f64 = 4.0;
    let style = CellStyle { term_word: Some(term_word), font_size: CELL_FONT_SIZE, min_font_size: MIN_FONT_SIZE };
    let index_font = font(MUTED, CELL_FONT_SIZE).anchor(Anchor::End);
    let index_width = entries.iter().map(|entry| index_font.width(&entry.index.to_string())).fold(0.0, f64::max);
    let gutter = index_width + 2.0 * GAP;
    let cell_width = WIDTH - gutter - 1.0;
    let cell_height = CELL_HEIGHT * CELL_FONT_SIZE;

    let mut corner = Point::new(gutter, 1.0);
    let mut shapes = Vec::new();
    let mut description = String::from("The log");
    for KnownEntry { index, term, text, is_committed } in entries {
        let (stage, status) = if *is_committed {
            (EntryStage::Committed, "committed")
        } else {
            (EntryStage::Uncommitted, "not known to be committed")
        };
        let value = ShownValue { label: text.clone(), term: Some(*term), ..ShownValue::default() };
        shapes.push(label(corner.moved(-1.5 * GAP, cell_height / 2.0), index.to_string(), index_font));
        shapes.push(style.draw_entry(&value, stage, (corner, (cell_width, cell_height))));
        description += &format!(". {index}: {text}, {}, {status}", wording::term(term_word, *term));
        corner.y += cell_height + GAP;
    }
    to_svg(shapes, corner.y, &description)
}

fn to_svg(shapes: Vec<Shape>, height: f64, description: &str) -> String {
    let options = FrameOptions {
        width: WIDTH,
        height: Some(height),
        panels: Vec::new(),
        theme: Theme::App,
        ..FrameOptions::default()
    };
    still_image(shapes.into_iter().map(|shape| (Point::default(), shape)).collect(), &options, description)
}

#[cfg(test)]
mod tests {
    use quorumscope_core::membership::Membership;

    use super::*;
    use crate::draw::round_tests::{find_by_test_id, texts};
    use crate::shape::legibility_faults;

    /// A cluster in term 3 whose voters are n1 to n`voter_count`.
    fn cluster(voter_count: u32, own_id: u32, leader_id: u32, name: &str) -> KnownCluster {
        let node = |id: u32| KnownNode {
            id: NodeId(id),
            name: name.into(),
            is_person: true,
            role: (id == leader_id).then_some((RingStyle::Crowned, "leader")),
            is_byzantine: false,
            is_convicted: false,
            is_cut_off: false,
        };
        let members = Membership { voters: (1..=voter_count).map(NodeId).collect(), ..Membership::default() };
        KnownCluster {
            own: KnownNode { name: "you".into(), role: Some((RingStyle::Plain, "follower")), ..node(own_id) },
            peers: (1..=voter_count).filter(|id| *id != own_id).map(node).collect(),
            is_voter: own_id <= voter_count,
            term: Term(3),
            term_word: "term",
            is_bft: false,
            tally: Some(Tally::of_candidate("term 3".into(), "votes", Term(3), &members, &[], false)),
        }
    }

    fn node_texts(cluster: &KnownCluster, node: &str) -> String {
        let (shapes, _) = cluster.shapes();
        let node_shape = find_by_test_id(&shapes, &format!("node-{node}"))[0];
        texts(node_shape.children()).join("|")
    }

    #[test]
    fn only_known_roles_and_terms_are_drawn() {
        let running = cluster(3, 2, 1, "Ada");
        assert_eq!(node_texts(&running, "n1"), "n1|leader|term 3|Ada");
        assert_eq!(node_texts(&running, "n2"), "n2|follower|term 3|you");
        assert_eq!(node_texts(&running, "n3"), "n3|Ada");
        let crashed = running.crashed();
        assert_eq!(node_texts(&crashed, "n1"), "n1|Ada");
        assert_eq!(node_texts(&crashed, "n2"), "n2|crashed|term 3|you");
    }

    #[test]
    fn own_tally_is_drawn_until_the_crash() {
        let tally_count = |cluster: &KnownCluster| find_by_test_id(&cluster.shapes().0, "tally-n2").len();
        let running = cluster(3, 2, 1, "Ada");
        assert_eq!(tally_count(&running), 1);
        assert_eq!(tally_count(&running.crashed()), 0);
    }

    #[test]
    fn nodes_and_long_names_never_overlap() {
        for voter_count in 0..=13 {
            for (own_id, leader_id) in
                (1..=voter_count + 1).flat_map(|own_id| (0..=voter_count).map(move |leader_id| (own_id, leader_id)))
            {
                let cluster = cluster(voter_count, own_id, leader_id, "Wolfgang Amadeus");
                let case = format!("n{own_id} follows n{leader_id} of {voter_count}");
                let (shapes, height) = cluster.shapes();
                assert_eq!(legibility_faults(&shapes, Size { width: WIDTH, height }, &[]), [""; 0], "{case}");
                let own_position = cluster.position(NodeId(own_id));
                for peer in &cluster.peers {
                    let peer_position = cluster.position(peer.id);
                    assert!(
                        (own_position.x - peer_position.x).abs() > NODE_WIDTH - 0.1
                            || (own_position.y - peer_position.y).abs() > NODE_HEIGHT - 0.1,
                        "{case}"
                    );
                }
            }
        }
    }

    /// The page inserts both pictures as markup, and other people choose the names and values.
    #[test]
    fn names_and_values_are_escaped() {
        let hostile = "\"><a>&";
        let entry = KnownEntry { index: 7, term: Term(2), text: hostile.into(), is_committed: true };
        for svg in [cluster(3, 2, 1, hostile).svg(), log(&[entry], "term")] {
            let document = roxmltree::Document::parse(&svg).expect("well-formed XML");
            assert!(document.descendants().any(|node| node.text() == Some(hostile)));
        }
    }

    #[test]
    fn entry_is_dashed_until_committed() {
        for is_committed in [false, true] {
            let svg = log(&[KnownEntry { index: 7, term: Term(2), text: "no-op".into(), is_committed }], "view");
            assert!(svg.contains(">v2<") && svg.contains(TERMS[2].token()));
            assert_eq!(svg.contains("stroke-dasharray"), !is_committed);
        }
    }
}
