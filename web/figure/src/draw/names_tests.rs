//! Checks that names, zones and slow disks are drawn and stay legible, for generated names, zones and sizes.

use proptest::prelude::*;
use quorumscope_core::record::{DiskSpeed, Endpoint, Names, Zone};
use quorumscope_core::types::{ClientId, NodeId, Time, TimeDelta};
use quorumscope_lab::scenario::ProtocolName;
use quorumscope_lab::state::{ClientView, Liveness, NodeView};
use quorumscope_view::View;
use quorumscope_view::chart::Charts;
use roxmltree::Document;

use super::cluster::{ClusterPicture, Details, Highlights};
use super::round_tests::{find_by_test_id, run_timeline, texts};
use super::{PANELS, board, lanes, logs, ring, round, timers};
use crate::draw::TableOptions;
use crate::scene::lanes::{LanesLayout, window};
use crate::scene::layout::{Layout, MIN_RADIUS, RIM_WIDTH, Size, Space};
use crate::scene::motion::{Micros, Pace};
use crate::scene::names::MIN_FONT_SIZE;
use crate::shape::{Bounds, Geometry, Shape, legibility_faults};
use crate::{Figure, FrameOptions, Overrides, Panel, Script};

/// The picture of an embedded figure on a phone.
const PHONE: Size = Size { width: 356.0, height: 326.0 };
const SIZES: [Size; 3] = [PHONE, Size { width: 720.0, height: 340.0 }, Size { width: 1440.0, height: 760.0 }];

/// The patterns of names of 1 to 24 characters. Each `#` stands for a letter that tells the names apart.
const NAME_PATTERNS: [&str; 8] = [
    "#",
    "etcd-#",
    "etcd-prod-eu-west-1a-00#",
    "WWWWWWWWWWW#WWWWWWWWWWWW",
    "東京第一データセンター合意ノード本番環境第一号#",
    "#averylongnamewithoutgap",
    "Frankfurt am Main # (DE)",
    "storage.#.prod.internal",
];

fn name(pattern: &str, index: usize) -> String {
    pattern.replace('#', &char::from(b'a' + index as u8).to_string())
}

/// Names the nodes of `view` and its clients. `zones` has the zone of each node; from `zone_count` on, it is in none.
fn give_names(view: &mut View, [nodes, clients, titles]: [&str; 3], zones: &[usize], zone_count: usize) {
    let node_ids = || view.nodes.keys().copied();
    let zone = |index: usize| Zone {
        name: Some(name(titles, index)),
        nodes: node_ids().zip(zones).filter(|(_, zone)| **zone == index).map(|(node, _)| node).collect(),
    };
    view.names = Names {
        nodes: node_ids().enumerate().map(|(index, node)| (node, name(nodes, index))).collect(),
        clients: view.clients.keys().enumerate().map(|(index, id)| (*id, name(clients, 25 - index))).collect(),
        zones: (0..zone_count).map(zone).filter(|zone| !zone.nodes.is_empty()).collect(),
    };
}

/// A cluster of running followers, each on the side of a partition that `sides` has for it.
fn cluster(sides: &[u8], client_count: u64) -> View {
    let mut view = View::default();
    let nodes = || (1..).map(NodeId).zip(sides);
    for (id, side) in nodes() {
        view.voters.push(id);
        view.nodes.insert(id, NodeView { liveness: Liveness::Up, ..NodeView::default() });
        for (other, _) in nodes().filter(|(_, other_side)| *other_side != side) {
            view.cut.insert((Endpoint::Node(id), Endpoint::Node(other)));
        }
    }
    for id in 1..=client_count {
        view.clients.insert(ClientId(id), ClientView::default());
    }
    view
}

fn draw_cluster(view: &View, layout: Layout) -> Vec<Shape> {
    let picture = ClusterPicture::new(view, layout, Details::default(), false);
    [picture.background(view, None), picture.nodes(&Highlights::default())].concat()
}

fn contains(outer: Bounds, inner: Bounds) -> bool {
    outer.grown(0.01).union(inner) == outer.grown(0.01)
}

/// The text in the shapes with this test id, without spaces, at which a name may wrap.
fn shown_text(shapes: &[Shape], test_id: &str) -> String {
    let lines: Vec<String> =
        find_by_test_id(shapes, test_id).iter().flat_map(|shape| texts(shape.children())).collect();
    lines.concat().replace(' ', "")
}

fn smallest_font(shape: &Shape) -> f64 {
    match &shape.geometry {
        Geometry::Text(_, _, font) => font.size,
        _ => shape.children().iter().map(smallest_font).fold(f64::INFINITY, f64::min),
    }
}

/// The faults of a cluster picture: covered text, names that look alike, and nodes outside their zones.
fn cluster_faults(view: &View, layout: &Layout) -> Vec<String> {
    let shapes = draw_cluster(view, layout.clone());
    let mut faults = legibility_faults(&shapes, layout.space.size, &[]);
    let mut require = |holds: bool, fault: String| {
        if !holds {
            faults.push(fault);
        }
    };

    let mut shown_names = Vec::new();
    for (node, center) in layout.nodes() {
        let mut bounds = Bounds::new(center, 0.0, 0.0).grown(layout.radius);
        let mut others = layout.nodes().filter(|(other, _)| *other != node);
        require(
            others.all(|(_, other)| other.distance(center) > 2.0 * layout.radius),
            format!("{node} touches a node"),
        );
        if let Some(name) = layout.node_name(node) {
            let name_bounds = name.bounds(center);
            let is_clear = layout.nodes().all(|(_, other)| name_bounds.distance(other) > layout.radius);
            require(is_clear, format!("the name of {node} touches a node"));
            bounds = bounds.union(name_bounds);
            let text = shown_text(&shapes, &format!("name-{node}"));
            require(!text.is_empty() && !shown_names.contains(&text), format!("{node} is called \"{text}\""));
            shown_names.push(text);
        }
        require(bounds.is_within(layout.space.size), format!("{node} is cut off"));
        require(contains(layout.group_region(node).0, bounds), format!("{node} leaves its side"));
        for zone in &layout.zones {
            let is_member = view.names.zone_index(node) == Some(zone.index) && zone.nodes.contains(&node);
            let is_right = if is_member { contains(zone.bounds, bounds) } else { !zone.bounds.overlaps(bounds) };
            require(is_right, format!("{node} is on the wrong side of the outline of zone {}", zone.index));
            let title = zone.title_bounds();
            require(title.is_none_or(|title| title.distance(center) > layout.radius), format!("{node} covers a title"));
        }
    }
    for (index, zone) in layout.zones.iter().enumerate() {
        require(layout.zones[..index].iter().all(|other| !other.bounds.overlaps(zone.bounds)), "zones overlap".into());
        require(zone.title_bounds().is_none_or(|title| contains(zone.bounds, title)), "a title leaves its zone".into());
    }
    let name_ids = layout.nodes().map(|(node, _)| format!("name-{node}"));
    for test_id in name_ids.chain(["zone-name".into()]) {
        let is_legible = find_by_test_id(&shapes, &test_id).iter().all(|shape| smallest_font(shape) >= MIN_FONT_SIZE);
        require(is_legible, format!("{test_id} is too small"));
    }
    faults
}

/// Every division of seven nodes into three zones shows each name whole, even beside two clients with long names.
#[test]
fn seven_nodes_in_three_zones_keep_whole_names_on_a_phone() {
    let mut faults = Vec::new();
    for (first, second) in (1..=5).flat_map(|first| (1..=6 - first).map(move |second| (first, second))) {
        let zones = [vec![0; first], vec![1; second], vec![2; 7 - first - second]].concat();
        for pattern in NAME_PATTERNS {
            let mut view = cluster(&[0; 7], 2);
            give_names(&mut view, [pattern; 3], &zones, 3);
            let layout = ring_layout(&view, PHONE);
            let mut new_faults = cluster_faults(&view, &layout);
            let shapes = draw_cluster(&view, layout);
            let titles = shown_text(&shapes, "zone-name");
            for (endpoint, name) in view.names.all_given() {
                let kind = if matches!(endpoint, Endpoint::Node(_)) { "name" } else { "client" };
                let is_in_circle = pattern == "#" && shown_text(&shapes, &format!("node-{endpoint}")).starts_with(name);
                if !is_in_circle && shown_text(&shapes, &format!("{kind}-{endpoint}")) != name.replace(' ', "") {
                    new_faults.push(format!("the name of {endpoint} is not whole"));
                }
            }
            if (0..3).any(|zone| !titles.contains(&name(pattern, zone).replace(' ', ""))) {
                new_faults.push(format!("the titles are {titles}"));
            }
            faults.extend(new_faults.iter().take(1).map(|fault| format!("{pattern} in {zones:?}: {fault}")));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

proptest! {
    #![proptest_config(quorumscope_testing::property_config!(150))]

    /// A partition may follow the zones or cut across them, and a node may be in no zone.
    #[test]
    fn names_and_zones_are_legible_in_any_partition(
        nodes in prop::collection::vec((0..4_usize, 0..2_u8), 1..=7),
        patterns in prop::array::uniform3(prop::sample::select(&NAME_PATTERNS[..])),
        client_count in 0..=4_u64,
        is_partitioned: bool,
        size in prop::sample::select(&SIZES[..]),
    ) {
        let zones: Vec<usize> = nodes.iter().map(|(zone, _)| *zone).collect();
        let sides: Vec<u8> = nodes.iter().map(|(_, side)| if is_partitioned { *side } else { 0 }).collect();
        let mut view = cluster(&sides, client_count);
        give_names(&mut view, patterns, &zones, 3);

        let figure = ring_layout(&view, size);
        let page = Layout::scrollable(Space::from(size), &Details::default().participants(&view));
        prop_assert!(page.radius >= MIN_RADIUS && !page.is_cramped);
        for (node, center) in page.nodes() {
            let rim = Bounds::new(center, 0.0, 0.0).grown(page.radius + RIM_WIDTH);
            prop_assert!(contains(page.group_region(node).0, rim));
        }
        for layout in [figure, page] {
            prop_assert_eq!(cluster_faults(&view, &layout), [""; 0]);
            for (node, _) in layout.nodes() {
                // A single letter stands inside the circle.
                prop_assert_eq!(layout.node_name(node).is_some(), patterns[0] != "#", "the name of {}", node);
                prop_assert_eq!(layout.zone(node).map(|zone| zone.index), view.names.zone_index(node));
            }
        }
    }
}

/// The largest cluster loses its names on a phone, but never a node or a zone.
#[test]
fn large_clusters_keep_their_zones() {
    for (count, zone_count, size) in
        [(12, 4, PHONE), (25, 5, PHONE), (25, 25, SIZES[1]), (99, 3, PHONE), (99, 9, SIZES[2])]
    {
        let mut view = cluster(&vec![0; count], 1);
        let zones: Vec<usize> = (0..count).map(|index| index % zone_count).collect();
        give_names(&mut view, ["", "app", "region-#"], &zones, zone_count);
        view.names.nodes =
            view.nodes.keys().map(|node| (*node, format!("etcd-prod-eu-west-1a-{:03}", node.0))).collect();
        let layout = ring_layout(&view, size);
        assert_eq!(layout.zones.len(), zone_count, "{count} nodes");
        let mut faults = cluster_faults(&view, &layout);
        // The ID and the term inside a tiny circle are not the layout's concern.
        faults.retain(|fault| layout.radius > 12.0 || !fault.starts_with('"'));
        assert_eq!(faults, [""; 0], "{count} nodes");
    }
}

/// No panel has covered text, and each panel with a row for each node tells the nodes apart by more than their IDs.
#[test]
fn all_panels_show_names_in_every_protocol() {
    const AT: Time = Time(415_000);
    let mut faults = Vec::new();
    for (protocol, patterns) in ProtocolName::ALL.into_iter().zip(NAME_PATTERNS[1..].windows(3)) {
        let signer = if protocol.is_bft() { "signer = 'cheap'" } else { "" };
        let source = format!(
            "protocol = '{}'\nnodes = 7\n{signer}\nopen_sessions = true\nclient = [{{ id = 'c1' }}]\n\
             step = [{{ at = '300ms', crash = 'n6' }}, {{ at = '400ms', propose = {{ set = {{ key = 'x', value = '1' }} }} }}]",
            protocol.name()
        );
        let mut timeline = run_timeline(&source, 450);
        let time = Micros::from(AT);
        let chart = Charts::default().chart_if_changed(&timeline, AT).unwrap_or_default();
        let (from, to) = window(time, Micros(120_000.0), Micros::ZERO);
        let events = timeline.lanes(Time(from.whole_micros()), Time(to.whole_micros()));
        let mut view = timeline.view_at(timeline.position_at(AT)).clone();
        for (pattern, size) in patterns.iter().flat_map(|pattern| SIZES.map(|size| (*pattern, size))) {
            give_names(&mut view, [pattern; 3], &[0, 1, 2, 0, 1, 2, 0], 3);
            let mut report = |panel: &str, fault: &str| {
                faults.push(format!("{protocol:?}, {pattern}, {panel} in {}: {fault}", size.width));
            };
            for fault in cluster_faults(&view, &ring_layout(&view, size)) {
                report("cluster", &fault);
            }
            for fault in legibility_faults(&board::within(&view, size, false, None), size, &[]) {
                report("board", &fault);
            }

            let with_height = |height| Size { height, ..size };
            let lanes_layout = LanesLayout::compact(with_height(220.0), &view, (from, to));
            for (panel, size, shapes) in [
                ("round", size, round::draw(&view, &chart, size, 0.0, time, Pace::Smooth, false)),
                ("lanes", lanes_layout.size, lanes::draw(&view, &events, &lanes_layout, Some(time))),
                ("logs", with_height(150.0), logs::draw(&view, &TableOptions::logs(with_height(150.0)), None, None)),
                ("large logs", size, logs::draw(&view, &TableOptions::logs(size), None, None)),
                ("timers", with_height(110.0), timers::draw(&view, with_height(110.0), time, Details::default())),
            ] {
                for fault in legibility_faults(&shapes, size, &[]).iter().take(2) {
                    report(panel, fault);
                }
                if texts(&shapes).contains(&"n3".into()) {
                    report(panel, "a node has its ID for a name");
                }
                if find_by_test_id(&shapes, "zone").len() != 3 {
                    report(panel, "the rows of a zone are not together");
                }
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

fn prepared_figure(source: &str, at: Time) -> Figure {
    let mut figure = Figure::new(Script::read(source, &Overrides::default()).expect(source)).expect(source);
    while !figure.prepare(at) {}
    figure
}

/// Names reach text and attributes, in still pictures and in animations.
#[test]
fn names_cannot_inject_markup() {
    const NODE: &str = "\"><script>&'";
    let source = r#"
        nodes = 3
        node.n1.name = "\"><script>&'"
        node.n2.name = "\" onload=\"x"
        zones = { "]]><a href='x'>" = ["n1", "n2"] }
        client = [{ id = "c1", name = "</text><image/>" }]
    "#;
    let at = Time(400_000);
    let mut figure = prepared_figure(source, at);
    let options =
        FrameOptions { width: 900.0, panels: PANELS.map(|(panel, _)| panel).into(), ..FrameOptions::default() };
    let animation = loop {
        if let Some(svg) = figure.animation(Time(395_000), at, &options).expect("a short animation") {
            break svg;
        }
    };
    let still = figure.frame(at, &options);
    for svg in [&still, &animation] {
        let document = Document::parse(svg).expect("well-formed XML");
        for element in document.descendants() {
            assert!(!["script", "a", "image"].contains(&element.tag_name().name()) && !element.has_attribute("onload"));
        }
        for name in [NODE, "</text><image/>", "]]><a href='x'>"] {
            assert!(document.descendants().any(|node| node.text() == Some(name)), "{name}");
        }
    }
    let document = Document::parse(&still).expect("well-formed XML");
    assert!(document.root_element().attribute("aria-label").is_some_and(|label| label.contains(NODE)));
}

#[test]
fn slow_disk_shows_its_latency_while_it_lasts() {
    let source = "nodes = 5\nstep = [
        { at = '100ms', disk = { node = 'n1', latency = '2s' } },
        { at = '200ms', disk = { node = 'n1', latency = ['250ms', '280ms'] } },
        { at = '300ms', disk = { node = 'n1', latency = '3600s' } },
        { at = '400ms', disk = { node = 'n1', latency = '1ms' } },
    ]";
    let mut figure = prepared_figure(source, Time(450_000));
    for (ms, expected) in [(50, ""), (150, "slowdisk2s"), (250, "slowdisk250–280ms"), (350, "diskhangs"), (450, "")] {
        for size in SIZES {
            let view = figure.view(Time(ms * 1_000));
            let shapes = draw_cluster(view, ring_layout(view, size));
            assert_eq!(shown_text(&shapes, "slow-disk-n1"), expected, "at {ms} ms in {size:?}");
            assert_eq!(legibility_faults(&shapes, size, &[]), [""; 0]);
        }
    }
}

#[test]
fn slow_disk_finds_space_at_any_node_on_a_phone() {
    for (count, pattern) in [(3, None), (5, None), (7, None), (7, Some(NAME_PATTERNS[1])), (7, Some(NAME_PATTERNS[2]))]
    {
        for slow in (1..=count).map(NodeId) {
            let mut view = cluster(&vec![0; count as usize], 1);
            if let Some(pattern) = pattern {
                give_names(&mut view, [pattern, "app", "region-#"], &[0, 0, 0, 1, 1, 2, 2], 3);
            }
            let latency = TimeDelta::from_millis(1_500);
            view.nodes.get_mut(&slow).expect("a node").disk = DiskSpeed::Slow(latency, latency);
            let layout = ring_layout(&view, PHONE);
            assert_eq!(cluster_faults(&view, &layout), [""; 0]);
            let tag = shown_text(&draw_cluster(&view, layout), &format!("slow-disk-{slow}"));
            assert!(tag.ends_with("1.5s"), "{slow} of {count} with {pattern:?}: {tag}");
        }
    }
}

#[test]
fn both_faces_of_a_named_liar_find_space_on_a_phone() {
    let at = Time(555_000);
    let mut timeline = run_timeline("pbft-two-faced-primary/1", 560);
    let mut view = timeline.view_at(timeline.position_at(at)).clone();
    for pattern in NAME_PATTERNS {
        give_names(&mut view, [pattern, "app-#", "region-#"], &[0, 0, 1, 1], 2);
        let layout = ring_layout(&view, PHONE);
        assert_eq!(cluster_faults(&view, &layout), [""; 0]);
        assert_eq!(find_by_test_id(&draw_cluster(&view, layout), "face-n1").len(), 2, "{pattern}");
    }
}

/// The page scrolls until each node has space for its name.
#[test]
fn named_nodes_are_legible_on_the_page() {
    let mut timeline = run_timeline("nodes = 7\n[[client]]\noperations = 3", 600);
    let mut view = timeline.view_at(u64::MAX).clone();
    let details = Details { table: Some(logs::TableParts::LOGS_AND_VOTES), ..Details::default() };
    for (pattern, size) in NAME_PATTERNS.into_iter().flat_map(|pattern| SIZES.map(|size| (pattern, size))) {
        give_names(&mut view, [pattern; 3], &[0, 1, 2, 0, 1, 2, 0], 3);
        let layout = Layout::scrollable(size.into(), &details.participants(&view));
        let size = layout.space.size;
        let shapes = ClusterPicture::new(&view, layout, details, false).nodes(&Highlights::default());
        assert_eq!(legibility_faults(&shapes, size, &[]), [""; 0], "{pattern} in {size:?}");
    }
}

/// The layout of a figure's ring.
fn ring_layout(view: &View, size: Size) -> Layout {
    Layout::new(ring::stage(view, size, Details::default(), false, None).ring, &Details::default().participants(view))
}

/// The replicas have the numbers of the PBFT paper, which differ from those of their IDs.
#[test]
fn short_name_is_the_only_label_of_its_node() {
    let source = "protocol = 'pbft'\nnodes = ['0', '1', '2', '3']\nopen_sessions = true\n\
                  step = [{ at = '10ms', propose = { set = { key = 'x', value = '7' } } }]";
    let at = Time(35_000);
    let mut figure = prepared_figure(source, at);
    for width in [360.0, 900.0] {
        let options = FrameOptions { width, panels: PANELS.map(|(panel, _)| panel).into(), ..FrameOptions::default() };
        let svg = figure.frame(at, &options);
        let document = Document::parse(&svg).expect("well-formed XML");
        let text_elements = document.descendants().filter(|element| element.has_tag_name("text"));
        let texts: Vec<&str> = text_elements.filter_map(|element| element.text()).collect();
        assert!(texts.contains(&"0") && texts.contains(&"Ann") && !texts.contains(&"An"), "{texts:?}");
        assert!(texts.windows(5).any(|row| row == ["commit", "0", "1", "2", "3"]), "{texts:?}");
        assert!(!texts.iter().any(|text| text.contains("n2")), "{texts:?}");
    }
}

#[test]
fn no_node_hides_a_cut_link() {
    for pattern in NAME_PATTERNS {
        let mut view = cluster(&[0; 3], 1);
        give_names(&mut view, [pattern; 3], &[0, 1, 2], 3);
        let ends = [NodeId(1), NodeId(3)].map(Endpoint::Node);
        view.cut.extend([(ends[0], ends[1]), (ends[1], ends[0])]);
        for size in SIZES {
            let layout = ring_layout(&view, size);
            let middle = layout.node_position(NodeId(2)).unwrap();
            for link in crate::scene::ring::lanes(&view, &layout) {
                let is_cut = view.cut.contains(&(Endpoint::Node(link.from), Endpoint::Node(link.to)));
                assert!(!is_cut || middle.distance(link.lane.point_at(0.47)) > layout.radius, "{pattern} in {size:?}");
            }
        }
    }
}

/// Twelve prepares cross each other, and so do twelve commits.
#[test]
fn messages_in_flight_together_have_one_name_in_the_lanes() {
    let source = "protocol = 'pbft'\nnodes = 4\nopen_sessions = true\n\
                  step = [{ at = '10ms', propose = { set = { key = 'x', value = '7' } } }]";
    let at = Time(70_000);
    let options = FrameOptions { width: 900.0, panels: vec![Panel::Lanes], ..FrameOptions::default() };
    let svg = prepared_figure(source, at).frame(at, &options);
    assert_eq!([">prepare<", ">commit<"].map(|name| svg.matches(name).count()), [2, 2], "a phase and one message");
}
