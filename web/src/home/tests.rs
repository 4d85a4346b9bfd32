//! Plays the first screen's cluster frame by frame. Durations are sums of frame times, not wall time.

use std::path::Path;

use quorumscope_core::types::{NodeId, Time};
use quorumscope_figure::draw::cluster::{ClusterPicture, Highlights};
use quorumscope_figure::draw::still_image;
use quorumscope_figure::shape::{Shape, faults};
use quorumscope_figure::{FrameOptions, Theme};
use quorumscope_lab::trace::view_model::{self, LogSlot};

use super::demo::{Demo, Fault, MAX_AGE, PROTOCOLS};
use super::{details, narration, space};
use crate::scene::geometry_tests::LabelCoverage;
use crate::scene::layout::{Layout, Size};
use crate::scene::motion::Pace;
use crate::sweep;

const FRAME_MS: f64 = 50.0;

/// The picture's size in windows of 1440×900, 1280×720 and 390×844.
const PICTURES: [Size; 3] =
    [Size { width: 1022.0, height: 744.0 }, Size { width: 909.0, height: 564.0 }, Size { width: 390.0, height: 452.0 }];

fn demo(protocol: usize) -> Demo {
    Demo::new(protocol).expect("the scenario is valid")
}

/// Plays until `holds` is true, and returns the milliseconds played. Panics after a minute.
fn play_until(demo: &mut Demo, holds: impl Fn(&Demo) -> bool) -> f64 {
    let mut played = 0.0;
    while !holds(demo) {
        demo.advance(FRAME_MS);
        played += FRAME_MS;
        assert!(played < 60_000.0, "{}: {}", demo.view.name, narration::describe(demo));
    }
    played
}

fn picture(demo: &Demo, size: Size) -> Vec<Shape> {
    let details = details(Pace::Smooth);
    let cluster =
        ClusterPicture::new(&demo.view, Layout::scrollable(space(size), &details.cast(&demo.view)), details, false);
    [cluster.background(&demo.view, None), cluster.nodes(&Highlights::default())].concat()
}

#[test]
fn write_commits_within_four_seconds() {
    let mut demo = demo(0);
    assert!(!demo.view.messages.is_empty() && demo.committed == 2, "the third write is in flight");
    assert!(play_until(&mut demo, |demo| demo.committed == 3) < 4_000.0);
}

/// The time depends on the moment of the click, so this tries one every 250 ms.
#[test]
fn crashed_leader_is_replaced_within_eight_seconds() {
    let mut slowest: f64 = 0.0;
    for click in (0..120).step_by(sweep::stride()) {
        let mut demo = demo(0);
        (0..click * 5).for_each(|_| demo.advance(FRAME_MS));
        let old = demo.view.leader().expect("a healthy cluster has a leader");
        demo.inject(Fault::CrashLeader);
        slowest = slowest.max(play_until(&mut demo, |demo| demo.view.leader().is_some_and(|leader| leader != old)));
    }
    assert!(slowest < 7_500.0, "{slowest} ms");
}

#[test]
fn every_protocol_commits_through_each_fault() {
    for protocol in 0..PROTOCOLS.len() {
        let mut demo = demo(protocol);
        for fault in [Fault::CrashLeader, Fault::RestartAll, Fault::TogglePartition, Fault::TogglePartition] {
            play_until(&mut demo, |demo| demo.view.leader().is_some());
            demo.inject(fault);
            let before = demo.committed;
            play_until(&mut demo, |demo| demo.committed > before);
            play_until(&mut demo, |demo| demo.committed > before + 1);
            for size in PICTURES {
                let shapes = picture(&demo, size);
                assert_eq!(faults(&shapes, size, &[]), [""; 0], "{} after {fault:?} in {size:?}", demo.view.name);
                assert_eq!(
                    count_logs(&shapes),
                    demo.view.nodes.len(),
                    "{} after {fault:?} in {size:?}",
                    demo.view.name
                );
            }
        }
        assert_eq!(demo.view.violations, []);
    }
}

fn count_logs(shapes: &[Shape]) -> usize {
    let is_log = |shape: &Shape| shape.hooks.as_ref().is_some_and(|hooks| hooks.class == "log-tail");
    shapes.iter().map(|shape| usize::from(is_log(shape)) + count_logs(shape.children())).sum()
}

#[test]
fn moving_labels_are_rarely_covered() {
    for protocol in (0..PROTOCOLS.len()).step_by(sweep::stride()) {
        for is_cut in [false, true] {
            let mut demo = demo(protocol);
            if is_cut {
                demo.inject(Fault::TogglePartition);
            }
            let mut counts = PICTURES.map(|size| LabelCoverage::new(space(size), details(Pace::Smooth)));
            for _ in 0..200 {
                demo.advance(100.0);
                for count in &mut counts {
                    count.add_frame(&demo.view, demo.time);
                }
            }
            for count in counts {
                count.assert_rare(&format!("{}, cut: {is_cut}", demo.view.name));
            }
        }
    }
}

#[test]
fn two_leaders_and_their_resolution_are_narrated() {
    let says = |text: &'static str| move |demo: &Demo| narration::describe(demo).contains(text);
    // After 20 writes, the old leader needs a snapshot.
    for (protocol, writes) in [(0, 1), (0, 20), (1, 1), (2, 1)] {
        let mut demo = demo(protocol);
        demo.inject(Fault::TogglePartition);
        play_until(&mut demo, says(if protocol == 0 { "both act as leader. n1 has missed term" } else { "writes" }));
        for _ in 0..writes {
            let before = demo.committed;
            play_until(&mut demo, |demo| demo.committed > before);
        }
        let had_two_leaders = says("both act as")(&demo);
        demo.inject(Fault::TogglePartition);
        if had_two_leaders {
            play_until(&mut demo, says("has stepped down"));
        }
        if protocol == 0 {
            assert!(had_two_leaders);
            play_until(&mut demo, says("x=3 from term 1 was never committed"));
        }
        play_until(&mut demo, says("knows it"));
    }
}

#[test]
fn minority_commits_nothing_and_says_why() {
    let mut demo = demo(0);
    (1..=3).for_each(|node| demo.inject(Fault::Toggle(NodeId(node))));
    (0..400).for_each(|_| demo.advance(FRAME_MS));
    assert_eq!(demo.committed, 2);
    assert!(narration::describe(&demo).starts_with("A commit needs 3 of 5"));
    demo.inject(Fault::Toggle(NodeId(2)));
    play_until(&mut demo, |demo| demo.committed == 3);
}

#[test]
fn cluster_is_renewed_with_its_faults_and_stays_small() {
    let mut demo = demo(0);
    demo.inject(Fault::Toggle(NodeId(2)));
    let mut previous = 0.0;
    while demo.time >= previous {
        previous = demo.time;
        demo.advance(100.0);
        let logs = demo.view.nodes.values().map(|node| node.log.len());
        assert!(logs.max() < Some(64) && demo.view.decided.len() <= 64 && Time(demo.time as u64) < MAX_AGE);
    }
    assert!(demo.committed > 500 && demo.crashed().eq([NodeId(2)]), "{} writes", demo.committed);
    let before = demo.committed;
    play_until(&mut demo, |demo| demo.committed > before);
}

#[test]
fn opening_logs_hold_a_write_of_each_client() {
    for protocol in 0..PROTOCOLS.len() {
        let demo = demo(protocol);
        for (node, slots) in view_model::log_tails(&demo.view, 3) {
            let labels: Vec<_> = slots.iter().filter_map(LogSlot::value).map(|value| value.label.as_str()).collect();
            assert!(labels.ends_with(&["x=1", "y=2"]), "{} {node}: {labels:?}", demo.view.name);
        }
    }
}

/// `index.html` shows these pictures while the module loads. `BLESS=1` redraws them.
#[test]
fn still_images_are_up_to_date() {
    for (file, size) in [("wide.svg", PICTURES[0]), ("phone.svg", PICTURES[2])] {
        let options = FrameOptions {
            width: size.width,
            height: Some(size.height),
            theme: Theme::Auto,
            ..FrameOptions::default()
        };
        let svg = still_image(picture(&demo(0), size), &options, "A Raft cluster of five servers, and two clients");
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("still").join(file);
        if std::env::var_os("BLESS").is_some() {
            std::fs::write(&path, &svg).expect(file);
        }
        assert!(std::fs::read_to_string(path).expect(file) == svg, "{file} is stale; run this test with BLESS=1");
    }
}
