//! Checks the projector's picture of a classroom cluster in which agreement is broken, and that its values differ.

use quorumscope_core::types::NodeId;
use quorumscope_lab::scenario::{Run, Scenario};
use quorumscope_view::View;

use super::cluster::{ClusterPicture, Details, Highlights};
use super::logs::{self, TableOptions};
use super::round_tests::{find_by_test_id, run_timeline, texts};
use crate::scene::layout::{Layout, Size, Space};
use crate::scene::ring::find_conflict;
use crate::shape::colour::CONFLICT;
use crate::shape::{Geometry, Shape};

const NAMES: [&str; 4] = ["Ada", "Grace", "Leslie", "Barbara"];

fn classroom_with_conflict() -> (View, Vec<Shape>) {
    let mut view = run_timeline("pbft-two-faced-primary/3", 600).view_at(u64::MAX).clone();
    view.tabs.roster.tabs = view.nodes.keys().copied().zip(NAMES.map(String::from)).collect();
    view.names.nodes.clone_from(&view.tabs.roster.tabs);
    let details = Details::default();
    let space = Space { font_size: 14.0, ..Size { width: 986.0, height: 520.0 }.into() };
    let picture = ClusterPicture::new(&view, Layout::new(space, &details.participants(&view)), details, false);
    (view, picture.nodes(&Highlights::default()))
}

/// All shapes within a node's group.
fn node_shapes(shapes: &[Shape], node: NodeId) -> Vec<&Shape> {
    fn flatten(shape: &Shape) -> Vec<&Shape> {
        shape.children().iter().flat_map(flatten).chain([shape]).collect()
    }
    flatten(find_by_test_id(shapes, &format!("node-{node}"))[0])
}

#[test]
fn conflicting_values_of_one_view_differ_in_colour() {
    let (view, _) = classroom_with_conflict();
    let rows = logs::draw(&view, &TableOptions::votes(&view, Size { width: 600.0, height: 300.0 }, false), None, None);
    let sides = find_conflict(&view).expect("a conflict").sides;
    assert_eq!(sides.len(), 2);
    for (side, colour) in sides.iter().zip(CONFLICT) {
        let is_entry = |cell: &&Shape| cell.interaction.as_ref().is_some_and(|own| own.class.starts_with("entry"));
        let has_colour = |cell: &&Shape| cell.children().iter().any(|part| part.paint.fill == Some((colour, 1.0)));
        let cells: Vec<&Shape> = rows.iter().flat_map(Shape::children).filter(is_entry).filter(has_colour).collect();
        assert!(!cells.is_empty() && cells.iter().all(|cell| texts(cell.children()).contains(&side.label)), "{side:?}");
    }
}

#[test]
fn names_are_more_prominent_than_ids() {
    let (view, shapes) = classroom_with_conflict();
    let banner = texts(find_by_test_id(&shapes, "violation-banner")[0].children()).concat();
    for (id, name) in &view.tabs.roster.tabs {
        let font_of = |expected_text: &str| {
            let matching_font = node_shapes(&shapes, *id).into_iter().find_map(|shape| {
                let Geometry::Text(_, text, font) = &shape.geometry else { return None };
                (text == expected_text).then_some(*font)
            });
            matching_font.expect(expected_text)
        };
        let id = id.to_string();
        assert!(font_of(name).size > font_of(&id).size && !font_of(&id).bold, "{name}");
        assert!(!banner.contains(&id), "{banner}");
    }
}

/// The banner, the faces, the tallies and the logs all show both values, however alike and long they are.
#[test]
fn similar_values_of_a_conflict_look_different() {
    let filler = "0123456789".repeat(5);
    for values in [["100".into(), "150".into()], ["A", "B"].map(|middle| format!("{filler}{middle}{filler}"))] {
        let [first, second] = &values;
        let toml = format!(
            "protocol = 'pbft'\nnodes = 4\nsigner = 'cheap'\nuntil = '200ms'\nopen_sessions = true\n\
             network.latency = '10ms'\nprotocol-config.evidence = false\nclient = [{{ id = 'c1' }}, {{ id = 'c2' }}]\n\
             [[step]]\nat = '50ms'\nbyzantine = {{ node = ['n1', 'n2'], as = ['equivocate'], against = 'n4' }}\n\
             [[step]]\nat = '50ms'\npropose = {{ client = 'c1', set = {{ key = 'balance', value = '{first}' }} }}\n\
             [[step]]\nat = '50ms'\npropose = {{ client = 'c2', set = {{ key = 'balance', value = '{second}' }} }}"
        );
        let mut run = Run::new(&Scenario::from_toml(&toml).expect("it is a scenario")).expect("it can run");
        run.run_to_end();
        let mut view = View::default();
        for record in run.take_records() {
            view.fold(&record);
        }

        let details = Details::default();
        let space = Space { font_size: 14.0, ..Size { width: 986.0, height: 620.0 }.into() };
        let picture = ClusterPicture::new(&view, Layout::new(space, &details.participants(&view)), details, false);
        let table = logs::draw(&view, &TableOptions::votes(&view, space.size, false), None, None);
        let shapes = [picture.nodes(&Highlights::default()), table].concat();
        let shown =
            |id: &str| Vec::from_iter(find_by_test_id(&shapes, id).iter().flat_map(|shape| texts(shape.children())));
        let sides = find_conflict(&view).expect("a conflict").sides;
        assert_ne!(sides[0].label, sides[1].label);
        assert_ne!(sides[0].long_label, sides[1].long_label);
        for side in &sides {
            let node = side.nodes[0];
            assert!(shown("face-n1").contains(&side.label), "{node}: {:?}", shown("face-n1"));
            assert!(
                texts(&shapes).iter().filter(|text| **text == side.label).count() > 1,
                "{node}: {:?}",
                texts(&shapes)
            );
            let banner = shown("violation-banner").concat();
            assert!(banner.contains(&side.long_label) || banner.contains(&side.label), "{banner}");
        }
    }
}
