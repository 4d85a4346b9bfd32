//! Checks that the cluster, round and lanes pictures are legible at every key moment, and the cluster in every two-way
//! partition.
//!
//! The tests measure the shapes that the page draws. A browser test checks that the real pictures in the three window
//! sizes are at least as large as the ones used here.

use proptest::prelude::*;
use quorumscope_core::record::{AnyHard, Endpoint};
use quorumscope_core::types::{ClientId, NodeId, Time};
use quorumscope_figure::draw::cluster::{ClusterPicture, Details, Highlights};
use quorumscope_figure::draw::logs::{self, TableParts};
use quorumscope_figure::draw::stage::Stage;
use quorumscope_figure::draw::traffic::TrafficFrame;
use quorumscope_figure::draw::{lanes, round};
use quorumscope_figure::lessons::{self, PageDisplay, Panels};
use quorumscope_figure::scene::route::route;
use quorumscope_figure::shape::{Bounds, Geometry, Selection, Shape, legibility_faults};
use quorumscope_figure::{Figure, Overrides, Script, pages, scenarios};
use quorumscope_lab::scenario::Run;
use quorumscope_lab::state::{ClientView, Liveness, NodeView};
use quorumscope_view::View;
use quorumscope_view::chart::{Chart, Charts};
use quorumscope_view::lanes::Lanes;
use quorumscope_view::timeline::Timeline;

use crate::lanes::view::drawing_size;
use crate::menu::layout::{Surroundings, grid_sizes};
use crate::scene::geometry::Point;
use crate::scene::lanes::{LanesLayout, window};
use crate::scene::layout::{Layout, RIM_WIDTH, Size, Space};
use crate::scene::motion::{Micros, Pace, position};
use crate::scene::viewport::Viewport;
use crate::sweep;

/// A width and a height.
type Pixels = (f64, f64);

/// For each tested window: its size, whether lecture mode is on, and the smallest picture size with all panels shown.
const WINDOWS: [(Pixels, bool, Pixels); 3] = [
    ((1440.0, 900.0), false, (860.0, 400.0)),
    ((1280.0, 720.0), true, (800.0, 280.0)),
    ((390.0, 844.0), false, (390.0, 260.0)),
];

/// The smallest sizes of the cluster's picture in the same windows. It has no panel below it.
const CLUSTER_PICTURES: [Pixels; 3] = [(1060.0, 640.0), (800.0, 270.0), (390.0, 490.0)];

fn spaces_for(details: Details) -> impl Iterator<Item = Space> {
    let size = |(width, height)| Size { width, height };
    WINDOWS.into_iter().zip(CLUSTER_PICTURES).map(move |((window, lecture, _), picture)| {
        Viewport::new(size(window), lecture).cluster_space(size(picture), details)
    })
}

fn cluster_spaces() -> impl Iterator<Item = Space> {
    spaces_for(Details::default())
}

/// The picture sizes of a lesson in the same three windows.
const LESSON_PICTURES: [(f64, f64); 3] = [(795.0, 638.0), (488.0, 368.0), (390.0, 354.0)];

fn load_figure(source: &str) -> Figure {
    Figure::new(Script::read(source, &Overrides::default()).expect(source)).expect(source)
}

/// Counts the text shapes with this class.
fn count_texts(shapes: &[Shape], class: &str) -> usize {
    let mut total = 0;
    for shape in shapes {
        let is_text = matches!(shape.geometry, Geometry::Text(..));
        if is_text && shape.interaction.as_ref().is_some_and(|hooks| hooks.class == class) {
            total += 1;
        }
        total += count_texts(shape.children(), class);
    }
    total
}

/// Whether a message is drawn as a plain dot.
fn is_dot(message: &Shape) -> bool {
    message.children().iter().any(|part| matches!(part.geometry, Geometry::Circle(..)))
}

/// Whether a shape is a message with a label.
fn is_label(shape: &Shape) -> bool {
    shape.interaction.as_ref().is_some_and(|hooks| hooks.class.ends_with("labelled"))
}

fn message_shapes(cluster: &ClusterPicture, view: &View, time: Micros) -> Vec<Shape> {
    cluster.messages(view, TrafficFrame::at(time), &[])
}

/// The smallest legible radius of a node, in pixels.
const MIN_NODE_RADIUS: f64 = 22.0;

/// Returns all layout defects in the cluster picture of a view.
fn cluster_flaws(view: &View, time: Time, space: Space, details: Details) -> Vec<String> {
    let picture = Bounds::new(Point::default(), space.size.width, space.size.height);
    let Stage { ring: space, details, table } = Stage::new(view, space, details, false, None);
    let cluster = ClusterPicture::new(view, Layout::scrollable(space, &details.participants(view)), details, false);
    let space = cluster.layout.space;
    let layout = &cluster.layout;
    let time = Micros::from(time);
    let mut shapes = cluster.background(view, None);
    let messages = message_shapes(&cluster, view, time);
    let mut from_first_label = messages.iter().skip_while(|message| !is_label(message));
    let dots_are_behind = !from_first_label.any(is_dot);
    shapes.extend(messages);
    shapes.extend(cluster.nodes(&Highlights::default()));
    shapes.extend(cluster.commit_notice(["entry 12 is committed", "on 3 of 5 disks"], &[NodeId(1)], 1.0));
    let legend = Bounds::new(Point::default(), space.size.width, space.reserved.0);
    let mut flaws = legibility_faults(&shapes, space.size, &[legend]);
    if let Some((_, options)) = &table {
        flaws.extend(legibility_faults(&logs::draw(view, options, None, None), options.space.size, &[]));
    }

    let mut require = |holds: bool, flaw: String| {
        if !holds {
            flaws.push(flaw);
        }
    };
    require(dots_are_behind, "a heartbeat can cover a named message".into());
    require(count_texts(&shapes, "name") == view.nodes.len(), "a name is missing".into());
    require(
        !details.roles || table.is_some() || count_texts(&shapes, "role") >= view.nodes.len(),
        "a role is missing".into(),
    );
    let notes: usize = view.nodes.values().map(|node| view.notes(node).len()).sum();
    require(
        count_texts(&shapes, "role note") >= notes || !details.notes || !layout.sides.is_empty(),
        "a note is missing".into(),
    );
    let running = view.nodes.values().filter(|node| node.liveness == Liveness::Up).count();
    // Beside a table, the nodes shrink before the picture scrolls.
    let is_shrunk = table.is_some() && layout.radius < MIN_NODE_RADIUS;
    require(!details.terms || is_shrunk || count_texts(&shapes, "term") >= running, "a term is missing".into());
    require(layout.radius >= MIN_NODE_RADIUS || is_shrunk, format!("the radius is {:.0}", layout.radius));

    for (index, side) in layout.sides.iter().enumerate() {
        let mut others = layout.sides[..index].iter();
        require(others.all(|other| !other.bounds.grown(20.0).overlaps(side.bounds)), "two sides have no gap".into());
        require(side.bounds.is_within(space.size) && !side.bounds.overlaps(legend), "a side is cut off".into());
    }

    // Without timers and selections, only the leader's thick outline reaches beyond a node.
    let rim = if (details.timers || details.controls) && !is_shrunk { RIM_WIDTH } else { 2.5 };
    for (node, at) in layout.nodes() {
        let side_bounds = layout.group_region(node).0;
        let disc = Bounds::new(at, 0.0, 0.0).grown(layout.radius + RIM_WIDTH);
        require(side_bounds.union(disc) == side_bounds, format!("{node} leaves its side"));
        let mut others = layout.nodes().filter(|(other, _)| *other != node);
        require(
            others.all(|(_, other)| other.distance(at) > 2.0 * (layout.radius + rim)),
            format!("{node} touches a node"),
        );
        if details.actions {
            let picture = picture.union(Bounds::new(Point::default(), space.size.width, space.size.height));
            let surroundings =
                Surroundings::new(layout, Selection::Node(node), None, picture).expect("the node is drawn");
            let menu = surroundings.place_menu(&grid_sizes(4, 68.0));
            require(layout.nodes().all(|(_, at)| menu.distance(at) > 0.0), format!("the menu of {node} hides a node"));
        }
    }
    flaws
}

fn flaws_in_all_windows(case: &str, view: &View, time: Time) -> Vec<String> {
    let mut reports = Vec::new();
    for table in [None, Some(TableParts { progress: true, ..TableParts::LOGS_AND_VOTES })] {
        let details = Details { table, ..Details::default() };
        for space in spaces_for(details) {
            for flaw in cluster_flaws(view, time, space, details) {
                reports.push(format!("{case}, {} wide, table {}: {flaw}", space.size.width, table.is_some()));
            }
        }
    }
    reports
}

/// Returns the display settings of the lesson page `name`, given as `ID/PAGE`.
fn lesson_display(name: &str) -> Option<PageDisplay> {
    let (id, page) = name.split_once('/')?;
    let page: usize = page.parse().expect(name);
    Some(lessons::by_id(id).expect(name).slides[page - 1].show.clone())
}

/// Returns the size left for a lesson's picture above the log or the board.
fn size_above_table(display: &PageDisplay, viewport: Viewport, view: &View, (width, height): Pixels) -> Size {
    if viewport.lesson_panels(display) != Panels::Both || display.details.table.is_some() {
        return Size { width, height };
    }
    let table = viewport.table_size(display, view, width);
    let scaled_table_height = table.height * width / table.width;
    Size { width, height: height - scaled_table_height }
}

/// The times of a script's captions and steps, its start and its end, and those of these events.
fn key_moments(script: &Script, events: impl Iterator<Item = Time>) -> Vec<Time> {
    let Script { scenario, captions, start, end, .. } = script;
    let steps = scenario.steps.iter().map(|step| step.at);
    let mut moments: Vec<Time> =
        captions.iter().map(|(at, _)| *at).chain(steps).chain(events).chain([*start, *end]).collect();
    moments.retain(|at| at <= end);
    moments.sort_unstable();
    moments.dedup();
    moments
}

/// Returns the names, titles and phase headings that are truncated with an ellipsis.
fn truncated_headings(shapes: &[Shape], is_in_heading: bool) -> Vec<String> {
    let mut reports = Vec::new();
    for shape in shapes {
        let has_heading_hook = shape.interaction.as_ref().is_some_and(|hooks| {
            hooks.class == "name" || matches!(hooks.test_id.as_deref(), Some("phase" | "step" | "round-title"))
        });
        let is_heading = is_in_heading || has_heading_hook;
        match &shape.geometry {
            Geometry::Text(_, text, _) if is_heading && text.ends_with('…') => {
                reports.push(format!("{text:?} is cut short"));
            }
            _ => reports.extend(truncated_headings(shape.children(), is_heading)),
        }
    }
    reports
}

/// Returns all layout defects in the round and lanes pictures, in the three windows and in an embedded figure on a
/// phone.
fn lanes_flaws(
    view: &View,
    chart: &Chart,
    (time_lanes, span): (&Lanes, (Micros, Micros)),
    time: Micros,
) -> Vec<String> {
    let size = |(width, height)| Size { width, height };
    let stages = WINDOWS.map(|(_, lecture, picture)| (size(picture), lecture));
    let lesson_stages =
        WINDOWS.into_iter().zip(LESSON_PICTURES).map(|((_, lecture, _), picture)| (size(picture), lecture));
    let mut reports = Vec::new();
    let mut check = |name: &str, size: Size, shapes: &[Shape]| {
        for flaw in [legibility_faults(shapes, size, &[]), truncated_headings(shapes, false)].concat() {
            reports.push(format!("{name} in {:.0}x{:.0}: {flaw}", size.width, size.height));
        }
    };

    for (stage, lecture) in stages.into_iter().chain(lesson_stages) {
        let (picture, reserved) = drawing_size(stage, true, lecture);
        check("round", picture, &round::draw(view, chart, picture, reserved, time, Pace::Smooth, false));
    }
    let embedded_round = size((390.0, 340.0));
    check("round", embedded_round, &round::draw(view, chart, embedded_round, 0.0, time, Pace::Smooth, false));

    for (stage, lecture) in stages {
        let (picture, _) = drawing_size(stage, false, lecture);
        let layout = LanesLayout::new(picture, view, span);
        check("lanes", layout.size, &lanes::draw(view, time_lanes, &layout, Some(time)));
    }
    let embedded_lanes = LanesLayout::compact(size((390.0, 220.0)), view, span);
    check("lanes", embedded_lanes.size, &lanes::draw(view, time_lanes, &embedded_lanes, Some(time)));
    reports
}

/// The scenarios of the gallery, and the lesson pages.
fn audited_names() -> impl Iterator<Item = String> {
    scenarios::without_papers().map(|scenario| scenario.id.to_owned()).chain(pages())
}

#[test]
fn round_and_lane_labels_are_never_obscured() {
    let mut flaws = Vec::new();
    for name in audited_names().step_by(sweep::long::stride()) {
        let script = Script::read(&name, &Overrides::default()).expect(&name);
        let mut run = Run::new(&script.scenario).expect(&name);
        let mut timeline = Timeline::new();
        run.set_lenient(true);
        run.run_until(Time(script.end.0 + 200_000));
        timeline.push(run.take_records());
        let mut charts = Charts::default();
        let mut chart = Chart::default();
        for at in key_moments(&script, timeline.marks().iter().map(|mark| mark.at)) {
            let time = Micros::from(at);
            let span = window(Micros::from(at), Micros(120_000.0), Micros::ZERO);
            chart = charts.chart_if_changed(&timeline, at).unwrap_or(chart);
            let time_lanes = timeline.lanes(Time(span.0.whole_micros()), Time(span.1.whole_micros()));
            let new_flaws = lanes_flaws(timeline.view_at(timeline.position_at(at)), &chart, (&time_lanes, span), time);
            flaws.extend(new_flaws.iter().map(|flaw| format!("{name} at {}us, {flaw}", at.0)));
        }
    }
    assert!(flaws.is_empty(), "{} flaws:\n{}", flaws.len(), flaws.join("\n"));
}

#[test]
fn cluster_labels_are_never_obscured() {
    let mut flaws = Vec::new();
    for name in audited_names().step_by(sweep::long::stride()) {
        let mut figure = load_figure(&name);
        let script = figure.script().clone();
        let display = lesson_display(&name);
        while !figure.prepare(script.end) {}
        for at in key_moments(&script, figure.events().iter().map(|event| event.at)) {
            flaws.extend(flaws_in_all_windows(&format!("{name} at {}us", at.0), figure.view(at), at));
            for ((window, lecture, _), picture) in WINDOWS.into_iter().zip(LESSON_PICTURES) {
                let Some(display) = &display else { continue };
                let viewport = Viewport::new(Size { width: window.0, height: window.1 }, lecture);
                if viewport.lesson_panels(display) == Panels::Table {
                    continue;
                }
                let details = viewport.lesson_details(display);
                let space =
                    viewport.cluster_space(size_above_table(display, viewport, figure.view(at), picture), details);
                let new_flaws = cluster_flaws(figure.view(at), at, space, details).into_iter();
                flaws.extend(new_flaws.map(|flaw| format!("{name} at {}us, lesson {} wide: {flaw}", at.0, picture.0)));
            }
        }
    }
    assert!(flaws.is_empty(), "{} flaws:\n{}", flaws.len(), flaws.join("\n"));
}

#[test]
fn commit_text_fits_its_background() {
    let mut figure = load_figure("nodes = 5\nuntil = '1s'");
    let at = Time(500_000);
    while !figure.prepare(at) {}
    let view = figure.view(at);
    for space in cluster_spaces() {
        let cluster = ClusterPicture::new(
            view,
            Layout::new(space, &Details::default().participants(view)),
            Details::default(),
            false,
        );
        let commit_notice = cluster
            .commit_notice(["entry 12 is committed", "on 3 of 5 disks"], &[NodeId(1)], 1.0)
            .expect("it has room");
        let Geometry::Rect(corner, (width, height), _) = commit_notice.children()[0].geometry else {
            panic!("no plate: {commit_notice:?}")
        };
        let background = Bounds::new(corner, width, height);
        for shape in commit_notice.children() {
            let Geometry::Text(at, text, font) = &shape.geometry else { continue };
            assert_eq!(background.union(Bounds::of_text(*at, text, *font)), background, "{text}");
        }
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn partition_sides_never_overlap() {
    let mut flaws = Vec::new();
    let at = Time(700_000);
    for (protocol, nodes) in [("raft", 3..=7), ("paxos", 3..=5)] {
        for nodes in nodes {
            let mut figure =
                load_figure(&format!("protocol = '{protocol}'\nnodes = {nodes}\nuntil = '1s'\n[[client]]"));
            while !figure.prepare(at) {}
            let mut view = figure.view(at).clone();
            // The bits are the nodes of one side. The last node is always on the other.
            for side_mask in 1..1_u32 << (nodes - 1) {
                let side = |bit: u32| (side_mask >> bit) & 1;
                let endpoint = |bit: u32| Endpoint::Node(NodeId(bit + 1));
                view.cut.clear();
                for from in 0..nodes {
                    for to in 0..nodes {
                        if side(from) != side(to) {
                            view.cut.insert((endpoint(from), endpoint(to)));
                        }
                    }
                }
                assert_eq!(Details::default().participants(&view).groups.len(), 2);
                flaws.extend(flaws_in_all_windows(&format!("{protocol}, {nodes} nodes, {side_mask:b}"), &view, at));
            }
        }
    }
    assert!(flaws.is_empty(), "{} flaws:\n{}", flaws.len(), flaws.join("\n"));
}

#[test]
fn broadcast_messages_do_not_overlap_at_departure() {
    /// The height of a copy without the label on a phone, in pixels.
    const COPY_HEIGHT: f64 = 14.0;
    let mut figure = load_figure("nodes = 5\nuntil = '1s'\nopen_sessions = true");
    while !figure.prepare(Time(1_000_000)) {}
    let departed = |figure: &mut Figure, ms: u64| {
        figure.view(Time(ms * 1_000)).messages.values().next().map(|message| message.departed)
    };
    let at = (0..1_000).find_map(|ms| departed(&mut figure, ms)).expect("a node asks for votes");
    let view = figure.view(at);
    for space in cluster_spaces() {
        let layout = Layout::new(space, &Details::default().participants(view));
        let shapes = message_shapes(
            &ClusterPicture::new(view, layout.clone(), Details::default(), false),
            view,
            Micros::from(at),
        );
        let labels = shapes.iter().filter(|shape| is_label(shape));
        assert_eq!(labels.count(), 1, "a broadcast has one label");
        let mut positions = Vec::new();
        for message in view.messages.values() {
            let lane = route(&layout, &[], message.from, message.to).expect("both nodes are in the layout");
            positions.push(position(message.from, message.to, &lane, 0.0));
        }
        assert_eq!(positions.len(), 4);
        for (index, point) in positions.iter().enumerate() {
            assert!(
                positions[..index].iter().all(|other| other.distance(*point) > COPY_HEIGHT),
                "{positions:.0?} in {space:?}"
            );
            assert!(layout.nodes().all(|(_, node)| node.distance(*point) > layout.radius + RIM_WIDTH), "{space:?}");
        }
    }
}

proptest! {
    #![proptest_config(quorumscope_testing::property_config!(1_000 / sweep::stride() as u32))]

    /// Panels can leave the picture any part of the window.
    #[test]
    fn nodes_keep_their_size_and_term_in_any_viewport(
        width in prop_oneof![360..500_u32, 500..=2560_u32],
        height in 600..=1440_u32,
        share in 0.0..1.0_f64,
        sides in prop::collection::vec((0..4_u8, any::<bool>()), 1..=7),
        is_partitioned: bool,
        lecture: bool,
    ) {
        let mut view = View::default();
        let nodes = || (1..).map(NodeId).zip(&sides);
        for (id, (side, is_up)) in nodes() {
            let liveness = if *is_up { Liveness::Up } else { Liveness::Crashed };
            view.voters.push(id);
            view.nodes.insert(id, NodeView { liveness, durable_hard: Some(AnyHard::default()), ..NodeView::default() });
            for (other, _) in nodes().filter(|(_, (other_side, _))| is_partitioned && other_side != side) {
                view.cut.insert((Endpoint::Node(id), Endpoint::Node(other)));
            }
        }
        view.clients.insert(ClientId(1), ClientView::default());
        let window = Size { width: f64::from(width), height: f64::from(height) };
        let picture = Size { width: (window.width * share).max(360.0), height: window.height * share };
        let details = Details::default();
        let layout = Layout::scrollable(Viewport::new(window, lecture).cluster_space(picture, details), &details.participants(&view));
        prop_assert!(layout.radius >= MIN_NODE_RADIUS, "the radius is {}", layout.radius);
        for (node, at) in layout.nodes() {
            prop_assert!(Bounds::new(at, 0.0, 0.0).grown(layout.radius).is_within(layout.space.size));
            prop_assert!(layout.nodes().all(|(other, center)| other == node || center.distance(at) > 2.0 * layout.radius));
        }
        let shapes = ClusterPicture::new(&view, layout, details, false).nodes(&Highlights::default());
        prop_assert_eq!(count_texts(&shapes, "term"), sides.len());
    }
}
