//! Is the cluster legible at every key moment, and in every partition?
//!
//! The tests measure the list of shapes that the page draws. A browser test checks that the pictures of the three
//! windows are at least as large as these.

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::{NodeId, Time};
use quorumscope_figure::draw::cluster::{Cluster, Details, Pointed};
use quorumscope_figure::draw::traffic::Instant;
use quorumscope_figure::shape::{Bounds, Form, Shape, faults};
use quorumscope_figure::{Figure, Options, Script, names, pages};
use quorumscope_lab::view::View;

use super::geometry::Point;
use super::layout::{Layout, RIM, Size, Space};
use super::motion::Pace;
use super::room::Room;
use crate::parts::menu;
use crate::sweep;

/// A width and a height.
type Pixels = (f64, f64);

/// Each window, whether it is in lecture mode, and the smallest picture that it has with the panels beside and below.
const STAGES: [(Pixels, bool, Pixels); 3] = [
    ((1440.0, 900.0), false, (860.0, 400.0)),
    ((1280.0, 720.0), true, (800.0, 280.0)),
    ((390.0, 844.0), false, (390.0, 260.0)),
];

fn spaces() -> impl Iterator<Item = Space> {
    let size = |(width, height)| Size { width, height };
    STAGES.into_iter().map(move |(window, lecture, picture)| {
        Room::new(size(window), lecture).space(size(picture), Details::default())
    })
}

/// The picture of a lesson in the same three windows.
const LESSONS: [(f64, f64); 3] = [(795.0, 638.0), (488.0, 368.0), (390.0, 354.0)];

fn figure(source: &str) -> Figure {
    Figure::new(Script::read(source, &Options::default()).expect(source)).expect(source)
}

/// How many texts have this class.
fn count(shapes: &[Shape], class: &str) -> usize {
    let has = |shape: &Shape| {
        matches!(shape.form, Form::Text(..)) && shape.hooks.as_ref().is_some_and(|hooks| hooks.class == class)
    };
    shapes.iter().map(|shape| usize::from(has(shape)) + count(shape.children(), class)).sum()
}

/// All that is wrong with the picture of a view.
fn flaws(view: &View, time: Time, space: Space, details: Details) -> Vec<String> {
    let cluster = Cluster::new(view, Layout::new(space, &details.cast(view)), details, false);
    let (layout, time) = (&cluster.layout, time.0 as f64);
    let mut shapes = cluster.ground(view, None);
    shapes.extend(
        cluster.messages(view, Instant { time, pace: Pace::Smooth, losses: &[], linger: 0.0, selection: None }),
    );
    shapes.extend(cluster.nodes(&Pointed::default()));
    shapes.extend(cluster.commit(["entry 12 is committed", "on 3 of 5 disks"], &[NodeId(1)], 1.0));
    let legend = Bounds::new(Point::default(), space.size.width, space.reserved.0);
    let mut flaws = faults(&shapes, space.size, &[legend]);
    let mut demand = |holds: bool, flaw: String| flaws.extend((!holds).then_some(flaw));
    demand(count(&shapes, "name") == view.nodes.len(), "a name is missing".into());
    demand(!details.roles || count(&shapes, "role") >= view.nodes.len(), "a role is missing".into());
    let notes: usize = view.nodes.values().map(|node| view.notes(node).len()).sum();
    demand(count(&shapes, "role note") >= notes || !layout.sides.is_empty(), "a note is missing".into());
    demand(layout.radius >= 15.0, format!("the radius is {:.0}", layout.radius));
    for (index, side) in layout.sides.iter().enumerate() {
        let mut others = layout.sides[..index].iter();
        demand(others.all(|other| !other.bounds.grown(20.0).overlaps(side.bounds)), "two sides have no gap".into());
        demand(side.bounds.is_within(space.size) && !side.bounds.overlaps(legend), "a side is cut off".into());
    }
    for (node, at) in layout.nodes() {
        let (home, disc) = (layout.home(node).0, Bounds::new(at, 0.0, 0.0).grown(layout.radius + RIM));
        demand(home.with(disc) == home, format!("{node} leaves its side"));
        let mut others = layout.nodes().filter(|(other, _)| *other != node);
        demand(
            others.all(|(_, other)| other.distance(at) > 2.0 * (layout.radius + RIM)),
            format!("{node} touches a node"),
        );
        let is_clear = |(_, menu): (usize, Bounds)| {
            menu.is_within(space.size) && layout.nodes().all(|(_, at)| menu.distance(at) >= layout.radius)
        };
        demand(
            !details.actions || cluster.menu(node, &menu::sizes(4, space.letters)).is_some_and(is_clear),
            format!("{node} has no room for its menu"),
        );
    }
    flaws
}

fn flaws_in_all_windows(case: &str, view: &View, time: Time) -> impl Iterator<Item = String> {
    spaces().flat_map(move |space| {
        flaws(view, time, space, Details::default())
            .into_iter()
            .map(move |flaw| format!("{case}, {} wide: {flaw}", space.size.width))
    })
}

#[test]
fn no_name_is_covered_or_cut_off_at_any_key_moment() {
    let mut flaws = Vec::new();
    for name in names().map(String::from).chain(pages()).step_by(sweep::stride()) {
        let mut figure = figure(&name);
        let Script { scenario, captions, start, end, details, .. } = figure.script().clone();
        while !figure.prepare(end) {}
        let steps = scenario.steps.iter().map(|step| step.at);
        let events = figure.events().iter().map(|event| event.at);
        let mut moments: Vec<Time> =
            captions.iter().map(|(at, _)| *at).chain(steps).chain(events).chain([start, end]).collect();
        moments.retain(|at| *at <= end);
        moments.sort_unstable();
        moments.dedup();
        for at in moments {
            flaws.extend(flaws_in_all_windows(&format!("{name} at {}us", at.0), figure.view(at), at));
            for ((window, lecture, _), picture) in STAGES.into_iter().zip(LESSONS).filter(|_| name.contains('/')) {
                let size = |(width, height)| Size { width, height };
                let space = Room::new(size(window), lecture).space(size(picture), details);
                let found = self::flaws(figure.view(at), at, space, details).into_iter();
                flaws.extend(found.map(|flaw| format!("{name} at {}us, lesson {} wide: {flaw}", at.0, picture.0)));
            }
        }
    }
    assert!(flaws.is_empty(), "{} flaws:\n{}", flaws.len(), flaws.join("\n"));
}

#[test]
fn the_sides_of_every_two_way_split_stand_apart() {
    let (mut flaws, at) = (Vec::new(), Time(700_000));
    for (protocol, nodes) in [("raft", 3..=7), ("paxos", 3..=5)] {
        for nodes in nodes {
            let mut figure = figure(&format!("protocol = '{protocol}'\nnodes = {nodes}\nuntil = '1s'\n[[client]]"));
            while !figure.prepare(at) {}
            let mut view = figure.view(at).clone();
            // The bits are the nodes of one side. The last node is always on the other.
            for split in 1..1_u32 << (nodes - 1) {
                let ends = || (0..nodes).map(|bit| (split >> bit & 1, Endpoint::Node(NodeId(bit + 1))));
                let across =
                    |(side, from)| ends().filter(move |(other, _)| *other != side).map(move |(_, to)| (from, to));
                view.cut = ends().flat_map(across).collect();
                assert_eq!(Details::default().cast(&view).groups.len(), 2);
                flaws.extend(flaws_in_all_windows(&format!("{protocol}, {nodes} nodes, {split:b}"), &view, at));
            }
        }
    }
    assert!(flaws.is_empty(), "{} flaws:\n{}", flaws.len(), flaws.join("\n"));
}

#[test]
fn the_messages_of_a_broadcast_stand_apart_as_they_leave() {
    let mut figure = figure("nodes = 5\nuntil = '1s'\nopen_sessions = true");
    while !figure.prepare(Time(1_000_000)) {}
    let departed = |figure: &mut Figure, ms: u64| {
        figure.view(Time(ms * 1_000)).messages.values().next().map(|message| message.departed)
    };
    let at = (0..1_000).find_map(|ms| departed(&mut figure, ms)).expect("a node asks for votes");
    let view = figure.view(at);
    for space in spaces() {
        let layout = Layout::new(space, &Details::default().cast(view));
        let places: Vec<Point> = super::motion::messages(view, &layout, at.0 as f64, Pace::Smooth)
            .iter()
            .map(|message| message.at)
            .collect();
        assert_eq!(places.len(), 4);
        for (index, place) in places.iter().enumerate() {
            assert!(places[..index].iter().all(|other| other.distance(*place) > 20.0), "{space:?}: {places:?}");
            assert!(layout.nodes().all(|(_, node)| node.distance(*place) > layout.radius + RIM), "{space:?}");
        }
    }
}
